import HoldfastAPI
import HoldfastCore
import HoldfastServer
import NIOCore

/// Serves the metrics and the health checks from a cached snapshot of the cluster.
///
/// Confined to the API loop.
final class MetricsService {
    private static let metrics = Endpoint(
        .get, "/metrics", permission: .read, summary: "Get the Prometheus metrics.",
        response: .text)

    /// The minimum time for which a snapshot is cached.
    ///
    /// A snapshot is cached for at least `cacheTimeFactor` times its build time, which limits
    /// building to a twentieth of the event loop's time.
    private static let minCacheTime = TimeAmount.seconds(1)
    private static let cacheTimeFactor: Int64 = 20
    /// The build time above which snapshots are refreshed in the background, as long as a request
    /// arrived within `prefetchWindow`.
    private static let prefetchThreshold = TimeAmount.milliseconds(30)
    private static let prefetchWindow = TimeAmount.seconds(70)
    /// How long an expired snapshot may still be served while a background refresh builds the next
    /// one.
    private static let staleGracePeriod = TimeAmount.seconds(2)

    private let services: APIServices
    private var node: APILoopNodeClient { self.services.jobs.node }
    private var loop: any EventLoop { self.node.loop }
    private var cache: (rendered: RenderedSnapshot, until: NIODeadline)?
    private var waiting: [UInt64: (RenderedSnapshot?) -> Void] = [:]
    private var lastWaiterID: UInt64 = 0
    private var isRefreshing = false
    private var lastRequestTime = NIODeadline.distantPast
    private var prefetchTimer: Scheduled<Void>?

    init(_ services: APIServices) { self.services = services }

    /// Returns the router for the metrics, the health checks and the pages of the dashboard.
    func makeRouter(prerequisites: PrerequisiteService) -> Router {
        let router = Router([Self.metrics, .health, .readiness] + DashboardPages.endpoints)
        DashboardPages(self.services, prerequisites).register(with: router)
        router.handle(Self.metrics) { request in
            self.withSnapshot(for: request) {
                let hidesNames = request.anonymousVisibility == .nothing
                request.respond(
                    hidesNames ? $0.metricsWithoutJobs : $0.metrics,
                    type: "text/plain; version=0.0.4; charset=utf-8")
            }
        }
        router.handle(.health) { $0.reply(text: "ok\n") }
        router.handle(.readiness) { request in
            self.withSnapshot(for: request) {
                request.reply(readinessOf: $0.status, refusal: self.node.cache.refusalOfJobs)
            }
        }
        return router
    }

    /// Calls `body` with a snapshot that is at most a few seconds old, or responds with status 503.
    private func withSnapshot(
        for request: APIRequest<Void, String>, _ body: @escaping (RenderedSnapshot) -> Void
    ) {
        self.lastRequestTime = self.loop.now
        if let cache, self.lastRequestTime < cache.until { return body(cache.rendered) }
        self.lastWaiterID += 1
        let id = self.lastWaiterID
        self.waiting[id] = { snapshot in
            if let snapshot { return body(snapshot) }
            request.reply(text: "the status of this host is unavailable\n", status: 503)
        }
        request.cancelOnDisconnect { self.waiting[id] = nil }
        self.refresh()
    }

    private func refresh() {
        guard !exchange(&self.isRefreshing, with: true) else { return }
        self.prefetchTimer.take()?.cancel()
        let start = self.loop.now
        self.buildSnapshot { rendered in
            self.isRefreshing = false
            self.cache = rendered.map { ($0, self.loop.now + Self.minCacheTime) }
            for reply in exchange(&self.waiting, with: [:]).values { reply(rendered) }
            // The first responses render the metrics, so the measured build time includes
            // rendering.
            let now = self.loop.now
            let end = now + max(Self.minCacheTime, (now - start) * Self.cacheTimeFactor)
            let shouldPrefetch =
                now - start > Self.prefetchThreshold
                && now < self.lastRequestTime + Self.prefetchWindow
            self.cache?.until = shouldPrefetch ? end + Self.staleGracePeriod : end
            guard shouldPrefetch else { return }
            self.prefetchTimer = self.loop.assumeIsolated().scheduleTask(deadline: end) {
                self.refresh()
            }
        }
    }

    private func buildSnapshot(_ completion: @escaping (RenderedSnapshot?) -> Void) {
        self.services.cluster.status { status in
            guard case .success(let status) = status else { return completion(nil) }
            self.services.cluster.hosts { hosts in
                self.services.schedules.timers { timers in
                    self.services.jobs.metrics { jobMetrics in
                        var snapshot = MetricsSnapshot(
                            status: status, hosts: (try? hosts.get().hosts) ?? [],
                            timers: (try? timers.get().timers) ?? [],
                            hostMetrics: self.node.metrics)
                        snapshot.jobMetrics = jobMetrics
                        completion(RenderedSnapshot(of: snapshot))
                    }
                }
            }
        }
    }
}

/// A cluster snapshot with its rendered metrics.
///
/// They are rendered at most once, on first use.
private final class RenderedSnapshot {
    let status: StatusDocument
    private(set) lazy var metrics = Array(self.snapshot.prometheusText.utf8)
    private(set) lazy var metricsWithoutJobs = {
        var snapshot = self.snapshot
        snapshot.jobMetrics = JobMetrics()
        for index in (snapshot.status.deployments ?? []).indices {
            snapshot.status.deployments?[index].waitingFor = nil
        }
        return Array(snapshot.prometheusText.utf8)
    }()
    private let snapshot: MetricsSnapshot

    init(of snapshot: MetricsSnapshot) {
        self.snapshot = snapshot
        self.status = snapshot.status
    }
}
