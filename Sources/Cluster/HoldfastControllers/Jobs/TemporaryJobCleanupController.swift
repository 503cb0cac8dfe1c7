import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Deletes old alert hook jobs, and the jobs left behind by a killed `holdfast each`.
///
/// The first live voter scans all keys once a minute.
struct TemporaryJobCleanupController: Controller {
    /// How long finished jobs are kept.
    private static let retentionMilliseconds: Int64 = 86_400_000
    /// The maximum number of successful hook jobs that are kept.
    private static let maxRetainedMessages = 20

    private let settings: ControllerManager.Settings

    init(_ settings: ControllerManager.Settings) { self.settings = settings }

    var interval: Duration? { .seconds(60) }

    func receive(_ response: NodeResponse, for tag: Void) -> Bool { false }

    func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Void>] {
        guard cache.isFirstVoter(at: now) else { return [] }
        let time = cache.clusterTime(at: now)
        let finished = cache.keys.filter { key, cached in
            self.settings.temporaryPrefixes.contains { key.text.hasPrefix($0) }
                && cached.record.job?.isTransient == true && cached.record.idleReason != .none
        }
        let newestFirst = finished.map { (key: $0, last: $1.record.lastOutcome) }.sorted {
            ($0.last?.endedAt ?? time, $0.key) > ($1.last?.endedAt ?? time, $1.key)
        }
        return newestFirst.enumerated().compactMap { index, job in
            let ageMilliseconds = time.milliseconds - (job.last?.endedAt ?? time).milliseconds
            let isDelivered =
                job.key.text.hasPrefix(self.settings.hookPrefix) && job.last?.status == .succeeded
            guard
                isDelivered && index >= Self.maxRetainedMessages
                    || ageMilliseconds > Self.retentionMilliseconds
            else { return nil }
            return .node(.change(job.key, .remove), ())
        }
    }
}
