import HoldfastCore
import HoldfastRecords

/// Spreads services evenly over the hosts that suit them equally well (C6).
///
/// All hosts see the same loads while many keys are free, so ranking by load is not enough. Each
/// host also counts its own claims in flight, and stops at its share.
extension Node {
    /// The hosts that should try to claim a key, best first, and their shares.
    struct ClaimOrder {
        var hosts: [HostName]
        /// The share of each host that has room for the key, or `nil` if loads do not matter.
        ///
        /// It is empty on a non-voter.
        var shares: [HostName: ClaimShare]?
        /// The number of similar keys that wait for a host.
        var unclaimed = 0
    }

    /// How long a host that has its share leaves a key to the others.
    static let shareDelay = Duration.milliseconds(900)

    /// The number of hosts that compete for one key, which bounds the work in a large cluster.
    static let shortlistLength = 64

    /// The maximum number of earlier instances that are considered in the choice of a zone.
    private static let siblingScanLimit = 32

    /// Returns how often each of `count` waiting keys is checked again.
    static func shareInterval(among count: Int) -> Duration { Self.rankDelay * (1 + count / 256) }

    func evenOrder(for key: Key, _ record: KeyRecord, last: RunOutcome?) -> ClaimOrder {
        let candidates = self.candidates(for: key, record, last: last)
        let groups = ServiceCensus.groups(of: key, record)
        // Instances that are kept apart must be able to reach every free host and zone.
        let limit = groups.count > 2 ? .max : Self.shortlistLength
        let (tiers, omitted) = record.placementTiers(candidates, for: key, last: last, limit: limit)
        var order = ClaimOrder(hosts: tiers.flatMap(\.self))
        guard !groups.isEmpty,
            var pool = tiers.map({ $0.filter { !self.isUnresponsive($0) } }).first(where: {
                !$0.isEmpty
            }), pool.count > 1
        else { return order }
        order.shares = [:]
        guard self.isVoter else { return order }
        var instanceLevel = 0
        if case .instances(let template)? = groups.last {
            var siblings = self.tally(of: .instances(of: template))
            if record.job?.spec.placement.spread == .zone {
                pool = self.hostsInZone(for: key, of: template, among: pool, siblings)
                // Nobody knows how many of the others will choose this zone.
                siblings.unclaimed = 1
            }
            instanceLevel = siblings.level(of: pool.map { siblings.loads[$0] ?? 0 })
            pool.removeAll { siblings.loads[$0] ?? 0 >= instanceLevel }
        }
        var tally = self.tally(of: .all)
        order.unclaimed = self.tally(of: groups[1]).unclaimed
        // Equally suitable hosts outside the shortlist take their part of the waiting services.
        let others = pool.last.map { tiers.last?.contains($0) == true ? omitted : 0 } ?? 0
        tally.unclaimed = order.unclaimed * max(pool.count, 1) / max(pool.count + others, 1)
        let level = tally.level(of: pool.map { tally.loads[$0] ?? 0 })
        let favored = pool.filter { tally.loads[$0] ?? 0 < level }
        for (rank, host) in favored.enumerated() {
            order.shares?[host] = ClaimShare(rank: rank, services: level, instances: instanceLevel)
        }
        order.hosts = favored + order.hosts.filter { order.shares?[$0] == nil }
        return order
    }

    /// Returns the hosts of the zone in which an instance should run.
    ///
    /// Hosts do not see each other's claims in flight, so each instance has its own order of zones.
    /// The result is empty while earlier instances are about to fill the zone.
    private func hostsInZone(
        for key: Key, of template: Key, among pool: [HostName], _ siblings: ServiceCensus.Tally
    ) -> [HostName] {
        let zoneOf = Dictionary(uniqueKeysWithValues: self.liveHosts.map { ($0.host, $0.zone) })
        var loads: [ByteEqualString?: Int] = [:]
        for (host, count) in siblings.loads { loads[zoneOf[host], default: 0] += count }
        let zones = Set(pool.compactMap { zoneOf[$0] }).sorted {
            (StableHash.of(template.text, $0.text), $0) < (
                StableHash.of(template.text, $1.text), $1
            )
        }
        let level = siblings.level(of: zones.map { loads[$0] ?? 0 })
        let withFreeHost = Set(pool.filter { siblings.loads[$0] == nil }.map { zoneOf[$0] })
        func zone(for key: Key) -> ByteEqualString? {
            let name = key.text.utf8.dropFirst(template.text.utf8.count)
            let first = Int(UInt32(Substring(name)) ?? UInt32(name.last ?? 0)) % zones.count
            let open = (zones[first...] + zones[..<first]).filter { loads[$0] ?? 0 < level }
            // Of zones with room for one more, prefer those in which the instance gets its own host.
            return open.first { (loads[$0] ?? 0) + 1 < level || withFreeHost.contains($0) }
                ?? open.first
        }
        let target = zone(for: key)
        var (room, budget) = (level - (loads[target] ?? 0), Self.siblingScanLimit)
        self.learner.keys.walk(after: template) { other, cached in
            guard other < key, budget > 0 else { return false }
            budget -= 1
            let record = cached.record
            let session = record.holder?.session ?? record.restartSession
            if record.shouldRun, session.map({ self.isOver($0) }) ?? (record.delay == .zero),
                zone(for: other) == target
            {
                room -= 1
            }
            return true
        }
        return room > 0 ? pool.filter { zoneOf[$0] == target } : []
    }

    private func tally(of group: ServiceCensus.Group) -> ServiceCensus.Tally {
        self.learner.dependencies.services.tally(of: group)
    }

    /// Returns whether this host may claim a key now, and otherwise schedules another attempt.
    mutating func takesShare(of key: Key, _ record: KeyRecord) -> Bool {
        let order = self.evenOrder(for: key, record, last: self.lostRun(of: record))
        guard let shares = order.shares else { return true }
        let host = self.settings.host
        func load(_ group: ServiceCensus.Group) -> Int {
            (self.tally(of: group).loads[host] ?? 0) + (self.claimShares.inFlight[group] ?? 0)
        }
        let share = self.isVoter ? shares[host] : self.claimShares.offered[key]
        let deadline =
            self.claimShares.yieldDeadlines[key]
            ?? self.outbox.deadline(after: Self.shareDelay + self.longestRoundTrip * 4)
        let remaining = Duration.nanoseconds(deadline - self.outbox.deadline(after: .zero))
        let groups = ServiceCensus.groups(of: key, record)
        let hasRoom = share.map { share in
            load(.all) < share.services
                && groups.dropFirst(2).allSatisfy { load($0) < share.instances }
        }
        guard hasRoom != true, remaining > .zero else {
            self.claimShares.startClaim(key, in: groups)
            return true
        }
        self.claimShares.yieldDeadlines[key] = deadline
        let interval = Self.shareInterval(among: self.claimShares.yieldDeadlines.count)
        let delay = interval / 2 + self.outbox.randomness.duration(upTo: interval)
        self.outbox.setTimer(.claim(key), after: min(delay, remaining))
        return false
    }
}
