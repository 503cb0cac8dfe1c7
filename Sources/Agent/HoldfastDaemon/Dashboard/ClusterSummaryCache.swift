import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastDashboard
import HoldfastRecords
import NIOCore

/// Builds the summary of the cluster that every page of the dashboard starts from.
///
/// Concurrent requests share one summary. Confined to the API loop.
final class ClusterSummaryCache {
    /// The minimum time for which a summary can be reused.
    ///
    /// It is reused for at least `reuseFactor` times its build time, up to `maxReuseTime`. That
    /// limits how much of the event loop's time anonymous clients can spend on summaries.
    private static let minReuseTime = TimeAmount.seconds(1)
    private static let maxReuseTime = TimeAmount.seconds(10)
    private static let reuseFactor: Int64 = 20

    private let service: ClusterService
    private var latest: (cluster: DashboardPage.Cluster, until: NIODeadline)?
    private var waiting: [UInt64: ReplyHandler<DashboardPage.Cluster>] = [:]
    private var lastWaiterID: UInt64 = 0
    private var isBuilding = false

    init(_ service: ClusterService) { self.service = service }

    /// Calls `completion` with a new summary, or with a recent one if `mayReuse` is set.
    func get(
        mayReuse: Bool, _ completion: @escaping ReplyHandler<DashboardPage.Cluster>
    ) -> Cancellation {
        if mayReuse, let latest, self.service.node.loop.now < latest.until {
            completion(.success(latest.cluster))
            return {}
        }
        self.lastWaiterID += 1
        let id = self.lastWaiterID
        self.waiting[id] = completion
        if !exchange(&self.isBuilding, with: true) { self.build() }
        return { self.waiting[id] = nil }
    }

    private func build() {
        let loop = self.service.node.loop
        let start = loop.now
        // This also completes the cache of a non-voter.
        self.service.hosts { hosts in
            self.service.node.refresh(.warnings) {
                let result = hosts.map { self.summary(self.service.statusWithoutJobCounts(), $0) }
                let reuseTime = max(Self.minReuseTime, (loop.now - start) * Self.reuseFactor)
                let until = loop.now + min(reuseTime, Self.maxReuseTime)
                self.latest = (try? result.get()).map { ($0, until) }
                self.isBuilding = false
                for reply in exchange(&self.waiting, with: [:]).values { reply(result) }
            }
        }
    }

    private func summary(_ status: StatusDocument, _ hosts: HostList) -> DashboardPage.Cluster {
        let sorted = self.service.node.sortedKeys()
        let builder = self.service.context.documentBuilder
        let cache = builder.cache
        let keys = sorted.compactMap { key -> JobSummary? in
            guard let record = cache.keys[key]?.record, record.isListed(key) else { return nil }
            let kind: JobSummary.Kind
            switch record.kind {
            // The runs of a queue's slots are shown as tasks.
            case .task: return nil
            case .queue: kind = .queue
            case .scheduled: kind = .schedule
            case nil, .service, .oneTime, .untilSuccess, .template, .templateKey, .attached, .hook,
                .clusterAlerts:
                kind = record.lock == nil ? .service : .lock
            }
            let holder = record.holder.flatMap { cache.isClosed($0.session) ? nil : $0 }
            return JobSummary(
                key: key, kind: kind,
                state: KeyDocument.State(
                    phase: builder.phase(key, record),
                    hasFailure: builder.failure(key, record) != nil),
                host: holder?.session.host, description: record.job?.spec.summary)
        }
        let deletedQueues = cache.tasks.filter { !$1.isDone && !cache.queueKeys.contains($0) }
        return DashboardPage.Cluster(
            status: status, hosts: hosts, keys: keys, deletedQueues: deletedQueues.keys.sorted(),
            isComplete: cache.isComplete || (status.quorum.ok && cache.health.isCacheComplete))
    }
}
