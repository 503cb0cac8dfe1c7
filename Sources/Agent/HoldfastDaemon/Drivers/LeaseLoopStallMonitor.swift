package import HoldfastCore
import HoldfastNode

/// Detects when the lease loop runs late, and identifies the cause.
///
/// It reads no clock. The loop reports when each step started and ended, and when its timer was
/// due.
package struct LeaseLoopStallMonitor {
    /// One occasion on which the lease loop was delayed beyond the threshold.
    package struct Delay: Hashable, Sendable {
        package var at: WallTime
        package var duration: Duration
        /// A description of the cause, such as "CPU starvation" or "busy with connections".
        package var cause: String
    }

    package struct Statistics: Hashable, Sendable {
        /// The longest step or timer delay since the agent started.
        package var longest = Duration.zero
        package var last: Delay?
    }

    /// The timing of one step of the lease loop, measured on the monotonic clock.
    struct Step {
        /// When the wake-up timer was due, or `nil` if no timer was set.
        var dueNanoseconds: Int64?
        var startNanoseconds: Int64
        var endNanoseconds: Int64
        /// The thread's total CPU time at the end of the step.
        var cpuNanoseconds: Int64
        var wall: WallTime
    }

    private(set) var statistics = Statistics()
    /// The delay above which a step is reported.
    let thresholdNanoseconds: Int64
    private var longestNanoseconds: Int64 = 0
    private var lastCPUNanoseconds: Int64 = 0
    /// The end of the last reported delay.
    ///
    /// Timers that were due earlier are late for the same reason and are not reported.
    private var reportedThroughNanoseconds: Int64 = .min

    init(threshold: Duration) { self.thresholdNanoseconds = threshold.wholeNanoseconds }

    /// Records the timing of a step.
    ///
    /// - Parameters:
    ///   - step: The step that has just ended.
    ///   - isFlooded: Whether strangers are flooding the loop. It is evaluated only if the step was slow.
    ///   - name: Returns the name of the step's event. It is called only if the step was slow.
    /// - Returns: The delay to report, if it exceeded the threshold.
    mutating func record(
        _ step: Step, isFlooded: @autoclosure () -> Bool = false, _ name: () -> String
    ) -> Delay? {
        // This runs for every step, so it computes with integers instead of `Duration`.
        let used = step.cpuNanoseconds - self.lastCPUNanoseconds
        self.lastCPUNanoseconds = step.cpuNanoseconds
        let worked = step.endNanoseconds - step.startNanoseconds
        let waited = max(0, step.startNanoseconds - (step.dueNanoseconds ?? step.startNanoseconds))
        if max(worked, waited) > self.longestNanoseconds {
            self.longestNanoseconds = max(worked, waited)
            self.statistics.longest = .nanoseconds(self.longestNanoseconds)
        }
        var cause: String
        if worked > self.thresholdNanoseconds {
            cause = used * 2 < worked ? Self.starvationCause : "busy with \(name())"
        } else if waited > self.thresholdNanoseconds, let due = step.dueNanoseconds,
            due > self.reportedThroughNanoseconds
        {
            // Between steps, the loop mostly reads sockets.
            cause = used * 2 < waited ? Self.starvationCause : "busy with connections"
        } else {
            return nil
        }
        if cause == Self.starvationCause || worked <= self.thresholdNanoseconds, isFlooded() {
            cause = "a flood of connections"
        }
        self.reportedThroughNanoseconds = step.endNanoseconds
        let delay = Delay(at: step.wall, duration: .nanoseconds(max(worked, waited)), cause: cause)
        self.statistics.last = delay
        return delay
    }

    private static let starvationCause = "CPU starvation"

    /// Returns the name of an event's kind, without any user-supplied data.
    static func name(of event: NodeEvent) -> String {
        guard case .received(let envelope, let host) = event else { return Self.caseName(event) }
        return "\(Self.caseName(envelope.messages[0])) from \(host)"
    }

    private static func caseName(_ value: Any) -> String {
        Mirror(reflecting: value).children.first?.label ?? "\(value)"
    }
}
