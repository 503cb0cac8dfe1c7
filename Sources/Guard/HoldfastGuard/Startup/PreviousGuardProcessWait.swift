import HoldfastCore
import HoldfastLinux

/// A starting guard's wait, with backoff, for the processes of a previous guard to exit (G8).
///
/// A killed process cannot execute, so the guard waits for it only until `timeout` (G14). It waits
/// longer only for a process in the previous cgroup that the kill did not reach, which no user can
/// cause. That process is logged after a few seconds, and then at growing intervals.
struct PreviousGuardProcessWait {
    /// How long a starting guard waits for processes that it has killed.
    static let timeout = Duration.seconds(2)
    private static let maxDelayMilliseconds: UInt32 = 100
    private static let maxLogInterval = Duration.seconds(600)

    private let start = Clocks.read()
    private var delayMilliseconds: UInt32 = 1
    private var logInterval = Duration.seconds(2)
    private var nextLogAfter = Duration.seconds(2)

    /// Whether `timeout` has elapsed.
    var hasTimedOut: Bool { Clocks.read().holderElapsed(since: self.start) >= Self.timeout }

    /// Logs that the guard is starting although the given processes have not exited.
    static func logStartingAnyway(_ survivors: [Int32]) {
        guard let example = survivors.first(where: ProcStat.isUninterruptible) ?? survivors.first
        else { return }
        GuardLog.write(
            "starting although processes possibly left by a previous guard still exist",
            [
                "processes": "\(survivors.count)", "pid": "\(example)",
                "command": ProcStat.name(example) ?? "unknown",
                "hint": "cat /proc/\(example)/stack shows what the process is waiting for",
            ])
    }

    /// Sleeps for the current backoff delay.
    ///
    /// It exits the guard if SIGTERM or SIGINT is pending.
    ///
    /// - Parameter survivors: Returns the PIDs that the guard is waiting for. It is called only for
    ///   logging.
    mutating func wait(for survivors: () -> [Int32]) {
        if SignalFD.isTerminationPending {
            GuardLog.write("stopped while waiting for a previous guard's processes to exit")
            CurrentProcess.terminate(ExitStatusCode.success.rawValue)
        }
        let waited = Clocks.read().holderElapsed(since: self.start)
        if waited >= self.nextLogAfter {
            self.logInterval = min(self.logInterval * 2, Self.maxLogInterval)
            self.nextLogAfter = waited + self.logInterval
            self.logWaiting(for: survivors())
        }
        CurrentProcess.sleep(milliseconds: self.delayMilliseconds)
        self.delayMilliseconds = min(self.delayMilliseconds * 2, Self.maxDelayMilliseconds)
    }

    private func logWaiting(for survivors: [Int32]) {
        guard let example = survivors.first(where: { !ProcStat.isDying($0) }) else { return }
        GuardLog.write(
            "not ready: waiting for a previous guard's killed processes to exit",
            [
                "processes": "\(survivors.count)", "pid": "\(example)",
                "command": ProcStat.name(example) ?? "unknown", "hint": "kill -KILL \(example)",
            ])
    }
}
