internal import HoldfastCore

/// The result of `holdfast drill`, which is also its JSON output.
struct DrillReport: Encodable {
    /// One interruption of the job.
    struct Step: Encodable {
        enum Action: String, Encodable {
            case kill, freeze, move, restart
        }

        enum Result: String, Encodable {
            case ok, failed, skipped, canceled
        }

        var action: Action
        /// The host on which the job was to run after the step.
        var host: String
        var result = Result.ok
        /// The time from the start of the interruption until the job was ready again.
        var downtimeSeconds: Double?
        /// The time from the launch of the new run until it was ready.
        var timeToReadySeconds: Double?
        /// The observations during a freeze.
        var freeze: FreezeObservation?
        /// The cause of a failure, or a remark.
        var message: String?
        var hint: String?

        var cells: [Table.Cell] {
            let color: TerminalStyle.Color? =
                switch self.result {
                case .ok: .success
                case .failed: .failure
                case .skipped, .canceled: .warning
                }
            let times = [self.downtimeSeconds, self.timeToReadySeconds].map {
                Table.Cell($0.map(Formatting.preciseDuration) ?? "-")
            }
            return [
                .init(self.action.rawValue), .init(self.host), .init(self.result.rawValue, color),
            ]
                + times + [.init(self.message ?? "")]
        }

        mutating func fail(_ message: String, hint: String) {
            (self.result, self.message, self.hint) = (.failed, message, hint)
        }

        enum CodingKeys: String, CodingKey {
            case action, host, result, freeze, message, hint
            case downtimeSeconds = "downtime_seconds"
            case timeToReadySeconds = "time_to_ready_seconds"
        }
    }

    var key: String
    var originalHost: String
    /// The host that runs the job after the drill, or `nil` if the job is not running.
    var finalHost: String?
    var steps: [Step] = []
    /// Whether the drill was completed, no step failed, and the job is running.
    var passed = false

    var summary: String {
        // An interrupt during the last step cancels no step, and leaves the job running.
        let isCanceled =
            self.failures.isEmpty
            && (self.finalHost != nil || self.steps.contains { $0.result == .canceled })
        return "drill \(self.passed ? "passed" : isCanceled ? "canceled" : "failed"): "
            + "'\(self.key)' is " + (self.finalHost.map { "running on \($0)" } ?? "not running")
    }

    /// An error for each step that failed.
    var failures: [CommandFailure] {
        self.steps.filter { $0.result == .failed }.map { step in
            let summary =
                switch step.action {
                case .kill: "'\(self.key)' did not recover from a crash on \(step.host)"
                case .freeze: "'\(self.key)' failed the freeze on \(step.host)"
                case .move, .restart: "\(step.host) could not run '\(self.key)'"
                }
            return CommandFailure(
                summary: summary, why: step.message ?? "", next: step.hint ?? "",
                exitStatus: .negative)
        }
    }

    enum CodingKeys: String, CodingKey {
        case key, steps, passed
        case originalHost = "original_host"
        case finalHost = "final_host"
    }
}
