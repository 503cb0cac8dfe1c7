import Glibc
import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastStorage
import NIOCore

/// Watches the free space of this host's disk and of the external store, and tells all hosts when
/// one of them is nearly full, or when this host's store is missing (D5).
///
/// Confined to the API loop.
package final class SpaceMonitor {
    typealias Shortage = SpaceMessage.Shortage

    /// The free space of a disk at which the shortage is critical, unless that exceeds a quarter.
    private static let diskMarginBytes = 128 << 20
    private static let reportLifetime = TimeAmount.seconds(4)

    private let node: APILoopNodeClient
    private var disk: Shortage?
    private var store: Shortage? {
        didSet { if self.store != oldValue { self.node.send(.storeNearlyFull(self.store != nil)) } }
    }
    /// The current shortages of all hosts, including this one.
    private var reports: [HostName: (shortage: Shortage, until: NIODeadline)] = [:]
    /// The shortage that restricts writes most.
    private(set) var worst: (host: HostName, shortage: Shortage)?

    /// The hosts whose stores are missing, each with the time at which its report expires.
    private var missingStores: [HostName: NIODeadline] = [:]

    /// Whether this host's agent writes to files that are no longer in its data directory.
    package var isStoreMissing = false {
        didSet { if self.isStoreMissing != oldValue { self.publish(repeats: true) } }
    }

    /// The voters whose stores are missing, if they could choose a value that no disk keeps.
    var quorumWithoutStores: [HostName]? {
        guard !self.missingStores.isEmpty, let configuration = self.node.cache.configuration,
            configuration.engine == .builtin
        else { return nil }
        let hosts = configuration.voters.map(\.host).filter { self.missingStores[$0] != nil }
        return hosts.count >= configuration.majority ? hosts : nil
    }

    /// Whether this host has a copy of all data, and its disk therefore grows with the cluster.
    private var keepsData: Bool {
        let status = self.node.cache.health.status
        return status.configuration?.voter(self.node.host) != nil
            || status.replica == self.node.host
    }

    init(_ node: APILoopNodeClient) { self.node = node }

    /// Starts measuring for the life of the process.
    func start(directory: String, store: StoreDriver?) {
        self.measureDisk(directory, StoreReserve(directory: directory))
        if let store { self.measure(store) }
        let this = NIOLoopBound(self, eventLoop: self.node.loop)
        self.node.loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            this.value.publish(repeats: true)
        }
    }

    // MARK: Measuring

    /// Measures on the data loop, which is allowed to block on a disk.
    private func measureDisk(_ directory: String, _ reserve: StoreReserve) {
        let reserves = self.keepsData
        self.node.dataLoop.submit { () -> HostDiagnosis.DiskSpace? in
            var usage = statvfs()
            guard statvfs(directory, &usage) == 0, usage.f_blocks > 0 else { return nil }
            let total = UInt64(usage.f_blocks * usage.f_frsize)
            if reserves { reserve.renew(diskBytes: total) }
            // Only root may use the reserved blocks.
            let free = geteuid() == 0 ? usage.f_bfree : usage.f_bavail
            return HostDiagnosis.DiskSpace(
                directory: directory, freeBytes: UInt64(free * usage.f_frsize), totalBytes: total,
                hasFreeInodes: usage.f_files == 0 || usage.f_favail > 0)
        }.hop(to: self.node.loop).assumeIsolated().whenSuccess { space in
            let headroom = space.map(self.record) ?? .max
            self.repeatMeasurement(headroom, bytesPerMillisecond: 200_000, atLeast: 20) {
                self.measureDisk(directory, reserve)
            }
        }
    }

    /// Records a measurement, and returns the bytes that remain until the shortage is critical.
    @discardableResult
    package func record(_ space: HostDiagnosis.DiskSpace) -> Int {
        self.node.diskSpace = space
        let margin = min(Self.diskMarginBytes, Int(clamping: space.totalBytes / 4))
        let headroom = Int(clamping: space.freeBytes) - margin
        self.disk = headroom < margin ? Shortage(isCritical: headroom < 0, isInStore: false) : nil
        self.publish(repeats: false)
        return headroom
    }

    private func measure(_ store: StoreDriver) {
        func finish(_ headroom: Int) {
            self.publish(repeats: false)
            self.repeatMeasurement(headroom, bytesPerMillisecond: 50_000, atLeast: 100) {
                self.measure(store)
            }
        }
        guard self.node.cache.configuration?.voter(self.node.host) != nil else {
            self.store = nil
            return finish(-1)
        }
        store.space(on: self.node.loop).assumeIsolated().whenSuccess { space in
            guard let (used, quota) = space else { return finish(-1) }
            let headroom = quota * 4 / 5 - used
            self.store =
                headroom < quota / 5 ? Shortage(isCritical: headroom < 0, isInStore: true) : nil
            finish(headroom)
        }
    }

    /// Schedules the next measurement before writes at the given rate could use up `headroom`.
    private func repeatMeasurement(
        _ headroom: Int, bytesPerMillisecond: Int, atLeast minimum: Int,
        _ body: @escaping () -> Void
    ) {
        let delay = headroom < 0 ? 1000 : min(max(headroom / bytesPerMillisecond, minimum), 5000)
        self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(delay)), body)
    }

    // MARK: Reporting

    private func publish(repeats: Bool) {
        // A host that can no longer write has failed, and the others continue without it.
        let isWorking = self.keepsData && !self.node.cache.health.status.isDiskStalled
        let own = (isWorking ? [self.disk, self.store] : []).compactMap(\.self)
            .max { $0.rank < $1.rank }
        if own != self.reports[self.node.host]?.shortage || repeats && own != nil {
            self.broadcast(.shortage(own))
        }
        self.receive(own, from: self.node.host)
        guard repeats else { return }
        let now = self.node.loop.now
        self.missingStores = self.missingStores.filter {
            $0.value > now && $0.key != self.node.host
        }
        guard self.isStoreMissing else { return }
        self.broadcast(.storeMissing)
        self.recordMissingStore(of: self.node.host)
    }

    private func broadcast(_ message: SpaceMessage) {
        for host in self.node.cache.hosts where host != self.node.host {
            self.node.send(.space(message), to: host)
        }
    }

    func recordMissingStore(of host: HostName) {
        self.missingStores[host] = self.node.loop.now + Self.reportLifetime
    }

    func receive(_ shortage: Shortage?, from host: HostName) {
        let now = self.node.loop.now
        self.reports[host] = shortage.map { ($0, now + Self.reportLifetime) }
        self.reports = self.reports.filter { $0.value.until > now }
        self.worst = self.reports.map { (host: $0.key, shortage: $0.value.shortage) }
            .max { ($0.shortage.rank, $0.host) < ($1.shortage.rank, $1.host) }
        let warning = self.worst.map { host, shortage in
            "\(shortage.reason(on: host)), so new data"
                + (shortage.isCritical ? "" : " from users other than operators")
                + " is refused; \(shortage.advice(on: host))"
        }
        self.node.setWarnings(.disk, [warning], about: "space")
    }
}

extension SpaceMessage.Shortage {
    fileprivate var rank: Int { (self.isCritical ? 2 : 0) + (self.isInStore ? 1 : 0) }

    func reason(on host: HostName) -> String {
        self.isInStore
            ? "the external store has used more than \(self.isCritical ? 80 : 60) % of its space quota"
            : "the disk of \(host) is nearly full"
    }

    func advice(on host: HostName) -> String {
        self.isInStore
            ? "compact the store's history, or raise its quota"
            : "free space on \(host), or delete values, tasks or jobs"
    }
}
