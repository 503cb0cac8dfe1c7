package import HoldfastCore
import HoldfastRecords

/// The replicated alert state of one job, queue or cluster problem: the most recent failure or
/// recovery that the hosts agreed to report.
package struct AlertState: Codable, Hashable, Sendable {
    package var kind: UInt8
    package var token: UInt64
    package var host: String?
    package var reason: String
    /// The cluster time at which this notification was decided, in milliseconds since 1970.
    package var at: Int64
    /// The number of failure notifications since the job was last healthy.
    package var count: Int
    /// Whether the job has recovered from the reported failure.
    package var isOver = false
    /// The ID of the message that still has to be sent for this state, if any.
    package var unsent: String?
    /// The number of consecutive times that the job failed again soon after a recovery was
    /// reported.
    package var relapses: Int?
    /// The task failures that this notification reports for the first time.
    package var tasks: TaskBatch?
    /// The task failures that this and earlier notifications about a queue have reported.
    package var reportedTasks: ReportedTaskFailures?
    /// What kept the failed run from starting, and may therefore keep the alert's command too.
    ///
    /// For a queue, it is that of the latest batch. For a job that was stopped or deleted, it is that
    /// of the resolved failure.
    package var launchFailure: LaunchFailureCause?
    /// Set if the failed run had no process, and therefore has no log.
    package var failedToStart: Bool?
    /// Set if the failure was resolved by deleting the job.
    package var isDeleted: Bool?
    /// The number of a template's failed keys, which is reported again as soon as it doubles.
    package var failedKeys: Int?
}

extension AlertState {
    /// The tasks in one notification, of which `AlertState.reason` describes the first.
    package struct TaskBatch: Codable, Hashable, Sendable {
        /// The slot in which the first task ran.
        package var slot: UInt16
        /// The number of all tasks.
        package var count: Int
        /// The descriptions of the tasks after the first, as far as they fit.
        package var others: [String] = []
        /// The ID of the first task, whose variables are masked in its output.
        package var task: String?
    }

    /// The maximum size of `TaskBatch.others` in JSON.
    private static let maxListBytes = 12_000

    /// Makes this state report task failures, of which `reason` already describes the first (C24).
    mutating func report(_ failures: [TaskFailure]) {
        guard let first = failures.first else { return }
        var (batch, bytes) = (TaskBatch(slot: first.id.slot, count: failures.count), 0)
        for alert in failures.lazy.dropFirst().map(\.alert) {
            let line = alert.text + (alert.host.map { " (run \(alert.token) on \($0))" } ?? "")
            bytes += line.utf8.reduce(3) { $0 + ($1 < 0x20 ? 6 : $1 == 0x22 || $1 == 0x5C ? 2 : 1) }
            guard bytes <= Self.maxListBytes else { break }
            batch.others.append(line)
        }
        batch.task = first.task.text
        var reported = self.reportedTasks ?? ReportedTaskFailures()
        reported.add(failures.map(\.id))
        (self.tasks, self.reportedTasks) = (batch, reported)
        self.launchFailure = first.alert.launchFailure
    }
}
