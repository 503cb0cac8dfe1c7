import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The workload and the only fault of a cluster whose hosts are far apart.
package enum DistanceScenario: CaseIterable, Sendable {
    case ordinaryLoad
    /// A client on each host overwrites the same entry as fast as it can.
    case sharedKey
    /// Clients write several megabytes at once.
    case bursts
    /// The bursts, after a host has lost power.
    case burstsWithoutHost
    /// The link between the first two hosts is cut.
    case cutLink
}

/// The links of a simulation with distance, and the progress of its scenario.
struct DistanceState: Sendable {
    /// One direction between two hosts.
    struct Link: Sendable {
        let delay: Duration
        let bytesPerSecond: Int
        /// The times at which the queued messages of normal priority, and all of them, are transmitted.
        var normalUntil = VirtualTime.zero
        var busyUntil = VirtualTime.zero

        func duration(ofBytes count: Int) -> Duration { .seconds(count) / self.bytesPerSecond }
    }

    var links: [[Int]: Link] = [:]
    var start: VirtualTime?
    var sharedWrites: Set<RequestID> = []
    var largeWrites: Set<RequestID> = []
    /// The newest ballot of each key at the recent ticks, oldest first.
    var chosenBallots: [[Ballot?]] = []
}

/// Links with delay and limited bandwidth, and the invariants of a healthy cluster on them (I35 to I37).
extension Simulation {
    /// The bandwidths of links in megabits per second.
    private static let bandwidths = [5, 10, 10, 100, 1000]
    /// The bytes in a connection's buffers, which no later frame can overtake.
    private static let bufferedBytes = 200 * 1024
    /// The number of writes to the shared entry, which bounds the length of its history.
    private static let sharedWriteLimit = 600
    /// The number of ticks within which every voter must learn a change.
    private static let announcementTicks = 6

    /// Queues an envelope on its link.
    ///
    /// - Returns: The time until it arrives, or `nil` if the sender's queue is full.
    mutating func transmit(_ envelope: Envelope, _ from: Int, _ to: Int) -> Duration? {
        var link = self.distance.links[[from, to]] ?? self.makeLink(from, to)
        let total = max(link.busyUntil, self.now) - self.now
        let buffered = min(total, link.duration(ofBytes: Self.bufferedBytes))
        let queued =
            switch envelope.priority {
            case .lease: buffered
            case .normal: max(buffered, max(link.normalUntil, self.now) - self.now)
            case .bulk: total
            }
        guard queued <= link.duration(ofBytes: Limits.peerBacklogBytes) else {
            self.log(from, "net", "  dropped, because the queue is full")
            return nil
        }
        let transmission = link.duration(ofBytes: envelope.bytes.count)
        if envelope.priority == .normal { link.normalUntil = self.now + queued + transmission }
        link.busyUntil = self.now + total + transmission
        self.distance.links[[from, to]] = link
        return queued + transmission + link.delay
    }

    /// Returns a link that depends only on the seed and the two hosts, so that both directions match.
    private func makeLink(_ from: Int, _ to: Int) -> DistanceState.Link {
        let pair = UInt64(min(from, to) << 16 | max(from, to))
        var random = SeededRandom(seed: self.settings.seed ^ pair << 32)
        let limit = self.plan.distance
        return DistanceState.Link(
            delay: random.pick([.microseconds(500), random.duration(upTo: limit), limit, limit]),
            bytesPerSecond: random.pick(Self.bandwidths) * 125_000)
    }

    mutating func stepDistance() {
        // The plan takes effect once the cluster has formed.
        guard let scenario = self.settings.distanceScenario, self.plan != .faultFree else { return }
        let start = self.distance.start ?? self.now
        if self.distance.start == nil { self.start(scenario) }
        // The hosts have measured their new links by then, and noticed the fault.
        guard self.now - start >= .seconds(4) else { return }
        self.checkLeases()
        switch scenario {
        case .ordinaryLoad: self.checkAnnouncements()
        case .cutLink: if self.now - start >= .seconds(8) { self.checkAnnouncements() }
        case .sharedKey:
            guard self.statistics.sharedWrites == 0 else { break }
            for host in self.hosts.indices { self.writeSharedEntry(on: host) }
        case .bursts, .burstsWithoutHost:
            if self.distance.largeWrites.isEmpty, self.occurs(10) { self.writeBurst() }
        }
    }

    private mutating func start(_ scenario: DistanceScenario) {
        self.distance.start = self.now
        if scenario == .burstsWithoutHost { self.cutPower(1) }
        guard scenario == .cutLink else { return }
        self.cut(0, 1, for: self.settings.faultPhase)
        self.cut(1, 0, for: self.settings.faultPhase)
    }

    private mutating func writeSharedEntry(on host: Int) {
        guard self.statistics.sharedWrites < Self.sharedWriteLimit,
            let id = self.put(self.entries[0], EntryLifetimeBindings(), .any, on: host)
        else { return }
        self.statistics.sharedWrites += 1
        self.distance.sharedWrites.insert(id)
    }

    private mutating func writeBurst() {
        let host = self.random.pick([0, self.hosts.count - 1])
        for index in 0..<self.random.pick([64, 128]) {
            self.statistics.largeWrites += 1
            let value =
                Array("\(self.statistics.largeWrites)".utf8) + repeatElement(0, count: 60_000)
            let put = EntryPut(value: value, condition: .any, at: WallTime(milliseconds: 0))
            let request = NodeRequest.changeEntry(Self.entry(100 + index), .put(put), within: nil)
            if let id = self.request(request, on: host) { self.distance.largeWrites.insert(id) }
        }
    }

    /// Checks that a response is definite (I36), and continues to write the shared entry.
    ///
    /// Only a large write may be refused, because its link can be too narrow for it.
    mutating func handleDistantResponse(_ id: RequestID, _ response: NodeResponse, on host: Int) {
        guard let scenario = self.settings.distanceScenario, !self.haveFaultsEnded else { return }
        let isLarge = self.distance.largeWrites.remove(id) != nil
        if scenario != .burstsWithoutHost, scenario != .cutLink,
            response == .unknown || response == .noQuorum && !isLarge
        {
            self.checker.fail(.outcomeIsDefinite, "request \(id) ends with \(response)")
        }
        if self.distance.sharedWrites.remove(id) != nil { self.writeSharedEntry(on: host) }
    }

    private mutating func checkLeases() {
        for host in self.hosts {
            guard let status = host.node?.value.status(at: host.clock.read(at: self.now)) else {
                continue
            }
            if case .serving(_, remaining: .some) = status.session, !status.isFenced { continue }
            self.checker.fail(.trafficIsHarmless, "\(host.name) has lost its lease")
        }
    }

    private mutating func checkAnnouncements() {
        self.distance.chosenBallots.append(
            self.keys.map { self.checker.registers[.key($0)]?.newest?.ballot })
        guard self.distance.chosenBallots.count > Self.announcementTicks else { return }
        let ballots = self.distance.chosenBallots.removeFirst()
        for host in self.hosts where self.chosenConfiguration?.voter(host.name) != nil {
            for case (let key, let chosen?) in zip(self.keys, ballots)
            where host.node?.value.cache.keys[key].map({ $0.ballot < chosen }) ?? true {
                self.checker.fail(
                    .changesArrive, "\(host.name) has not learned \(key) at \(chosen)")
            }
        }
    }
}
