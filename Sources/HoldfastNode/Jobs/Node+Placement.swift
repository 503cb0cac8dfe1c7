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

    /// Returns how often each of `count` waiting keys is checked again.
    static func shareInterval(among count: Int) -> Duration { Self.rankDelay * (1 + count / 256) }

    func evenOrder(for key: Key, _ record: KeyRecord, last: RunOutcome?) -> ClaimOrder {
        let tiers = record.placementTiers(self.candidates, for: key, last: last)
        var order = ClaimOrder(hosts: tiers.flatMap(\.self))
        let groups = ServiceCensus.groups(of: key, record)
        guard !groups.isEmpty,
            let pool = tiers.lazy.map({ $0.filter { !self.isUnresponsive($0) } }).first(where: {
                !$0.isEmpty
            }), pool.count > 1
        else { return order }
        order.shares = [:]
        guard self.isVoter else { return order }
        var tally = self.tally(of: .all)
        tally.unclaimed = self.tally(of: groups[1]).unclaimed
        let level = tally.level(of: pool.map { tally.loads[$0] ?? 0 })
        let favored = pool.filter { tally.loads[$0] ?? 0 < level }
        for (rank, host) in favored.enumerated() {
            order.shares?[host] = ClaimShare(rank: rank, services: level)
        }
        order.hosts = favored + order.hosts.filter { order.shares?[$0] == nil }
        order.unclaimed = tally.unclaimed
        return order
    }

    private func tally(of group: ServiceCensus.Group) -> ServiceCensus.Tally {
        self.learner.dependencies.services.tally(of: group, isOver: self.isOver)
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
            self.claimShares.yieldDeadlines[key] ?? self.outbox.deadline(after: Self.shareDelay)
        let remaining = Duration.nanoseconds(deadline - self.outbox.deadline(after: .zero))
        guard share.map({ load(.all) < $0.services }) != true, remaining > .zero else {
            self.claimShares.startClaim(key, in: ServiceCensus.groups(of: key, record))
            return true
        }
        self.claimShares.yieldDeadlines[key] = deadline
        let interval = Self.shareInterval(among: self.claimShares.yieldDeadlines.count)
        let delay = interval / 2 + self.outbox.randomness.duration(upTo: interval)
        self.outbox.setTimer(.claim(key), after: min(delay, remaining))
        return false
    }
}
