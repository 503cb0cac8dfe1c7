import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Deletes old alert hook jobs, and the jobs from `run` that have ended.
///
/// The first live voter scans all keys once a minute.
struct TemporaryJobCleanupController: Controller {
    /// How long finished jobs are kept.
    private static let retentionMilliseconds: Int64 = 86_400_000
    /// The maximum number of successful hook jobs that are kept.
    private static let maxRetainedMessages = 20

    static let maxInFlight = 32

    private let settings: ControllerManager.Settings

    init(_ settings: ControllerManager.Settings) { self.settings = settings }

    var interval: Duration? { .seconds(60) }

    func receive(_ response: NodeResponse, for tag: Void) -> Bool { false }

    func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Void>] {
        guard cache.isFirstVoter(at: now) else { return [] }
        let time = cache.clusterTime(at: now)
        let finished = cache.keys.filter { key, cached in
            let record = cached.record
            guard let job = record.job, job.isTransient, !job.kind.isCopy else { return false }
            if self.isHook(key) { return record.idleReason != .none }
            // A listener offers the job to its next client.
            return AutomaticJobChange.forget(record.token).affects(record)
                && (cache.ports[key] == nil || record.job?.spec.start != .onDemand)
        }
        guard !finished.isEmpty else { return [] }
        let dependencies = Set(cache.keys.values.flatMap { $0.record.job?.spec.dependencies ?? [] })
        let newestFirst = finished.map { (key: $0, last: $1.record.lastOutcome) }.sorted {
            ($0.last?.endedAt ?? time, $0.key) > ($1.last?.endedAt ?? time, $1.key)
        }
        var hookCount = 0
        return newestFirst.compactMap { job in
            if self.isHook(job.key) { hookCount += 1 }
            let ageMilliseconds = time.milliseconds - (job.last?.endedAt ?? time).milliseconds
            let isDelivered = self.isHook(job.key) && job.last?.status == .succeeded
            guard
                (isDelivered && hookCount > Self.maxRetainedMessages)
                    || ageMilliseconds > Self.retentionMilliseconds
            else { return nil }
            guard !self.isHook(job.key) else { return .node(.change(job.key, .remove), ()) }
            guard !dependencies.contains(job.key) else { return nil }
            let token = cache.keys[job.key]?.record.token ?? 0
            return .node(.change(job.key, .automatic(.forget(token))), ())
        }
    }

    private func isHook(_ key: Key) -> Bool { key.text.hasPrefix(self.settings.hookPrefix) }
}
