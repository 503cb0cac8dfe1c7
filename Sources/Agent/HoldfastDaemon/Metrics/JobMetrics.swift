package import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// The values of the metrics that have a `key` label.
package struct JobMetrics: Sendable {
    /// The maximum number of jobs that have metrics of their own.
    package static let maxJobs = 5000

    /// The values for one job or queue.
    ///
    /// A `nil` value has no sample.
    package struct Job: Hashable, Sendable {
        package var key: String
        package var hasFailed: Bool
        package var isUp: Bool?
        package var restartCount: UInt64?
        package var lastDurationSeconds: Double?
        package var lastSuccessUnixSeconds: Double?
        /// For a queue, the number of tasks in each state.
        package var taskCounts: [TaskDocument.State: Int] = [:]

        package init(key: String, hasFailed: Bool) {
            self.key = key
            self.hasFailed = hasFailed
        }
    }

    /// At most `maxJobs` jobs, with the failed ones first.
    package private(set) var jobs: [Job] = []
    /// The number of jobs that exceed `maxJobs`.
    package private(set) var omittedCount = 0

    package init(jobs: [Job] = []) { self.jobs = jobs }

    /// Collects the values of the jobs among `sortedKeys`.
    ///
    /// Beyond `limit`, failed jobs are preferred, and then those that sort first. The selection is
    /// therefore the same on every host and in every scrape.
    init(_ sortedKeys: [Key], _ builder: KeyDocumentBuilder, limit: Int = Self.maxJobs) {
        var failed = [Key]()
        var others = [Key]()
        for key in sortedKeys {
            guard let record = builder.cache.keys[key]?.record, Self.isMeasured(key, record) else {
                continue
            }
            if builder.failure(key, record) == nil {
                others.append(key)
            } else {
                failed.append(key)
            }
        }
        self.omittedCount = max(0, failed.count + others.count - limit)
        self.jobs = (failed + others).prefix(limit).enumerated().map { index, key in
            var job = Job(key: key.text, hasFailed: index < failed.count)
            guard let record = builder.cache.keys[key]?.record, record.kind != .queue else {
                let tasks = builder.cache.tasks[key] ?? TaskIndex()
                job.taskCounts = [
                    .pending: tasks.pendingCount, .running: tasks.busySlotCount,
                    .done: tasks.doneCount, .failed: tasks.failedCount, .held: tasks.heldCount,
                ]
                return job
            }
            job.isUp = builder.phase(key, record) == (record.isTemplate ? .scheduled : .running)
            job.restartCount = record.totals?.restartCount ?? 0
            job.lastDurationSeconds = record.lastOutcome?.duration.inSeconds
            job.lastSuccessUnixSeconds = record.totals?.lastSuccessAt.map {
                Double($0.milliseconds) / 1000
            }
            return job
        }
    }

    /// Returns `false` for locks and for one-off tasks, whose names would each leave a new series.
    private static func isMeasured(_ key: Key, _ record: KeyRecord) -> Bool {
        guard let job = record.job, !ReservedKeyPrefixes.contains(key.text) else { return false }
        switch job.kind {
        case .clusterAlerts, .templateKey: return false
        case .service, .oneTime, .untilSuccess, .scheduled, .queue, .task, .template, .attached,
            .hook:
            return !job.isTransient || job.spec.restart.condition != .never
        }
    }
}

extension JobService {
    /// Calls `completion` with the metrics of all jobs, or with none if this host cannot list them.
    func metrics(_ completion: @escaping (JobMetrics) -> Void) {
        self.context.requireCompleteCache("cannot list the jobs", { _ in completion(JobMetrics()) })
        {
            completion(JobMetrics(self.node.sortedKeys(), self.context.documentBuilder))
        }
    }
}
