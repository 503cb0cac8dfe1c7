import HoldfastCore
package import HoldfastPaxos

/// Which hosts should vote.
///
/// An odd number votes, for a fourth vote protects from no further failure. Two are worse than one:
/// either could stop everything.
package enum Electorate {
    /// A host of the cluster.
    package struct Candidate: Hashable, Sendable {
        package var voter: ClusterConfiguration.Voter
        /// Whether its session is open, and its heartbeats come.
        package var isUp: Bool
        /// Whether its disk has forgotten something, so that it never votes (D4).
        package var hasForgotten = false
        /// Whether it is a voter that has been down for longer than the replacement delay (M13).
        package var isOverdue = false
        /// A drained host is probably about to be shut down, so other spare hosts are preferred.
        package var isDrained = false
        /// Whether it has only just joined, and may be up soon.
        package var isComing: Bool
        /// The failure that it shares with others; `nil`: not known.
        package var zone: String?

        package init(
            voter: ClusterConfiguration.Voter, isUp: Bool, isComing: Bool = false,
            zone: String? = nil
        ) {
            self.voter = voter
            self.isUp = isUp
            self.isComing = isComing
            self.zone = zone
        }
    }

    /// The voters that should be, sorted by host.
    ///
    /// A voter that is down keeps its seat until it is overdue and a spare host is up (M13). A voter
    /// that no longer belongs to the cluster loses its seat.
    ///
    /// - Parameters:
    ///   - voters: Who votes now.
    ///   - candidates: All hosts of the cluster, sorted by name.
    ///   - seats: How many are to vote, as soon as there are as many.
    ///   - isRequested: Whether an operator asked for the choice. Spare hosts then replace all voters
    ///     that are down, and voters that are up if that spreads the votes over more zones.
    /// - Returns: The same voters, if they are to stay.
    package static func plan(
        _ voters: [ClusterConfiguration.Voter], _ candidates: [Candidate], seats: Int,
        isRequested: Bool = false
    ) -> [ClusterConfiguration.Voter] {
        let present = candidates.filter { voters.contains($0.voter) }
        let spare = candidates.filter {
            $0.isUp && !$0.hasForgotten && !voters.contains($0.voter)
        }
        let coming = candidates.contains { $0.isComing && !$0.isUp && !voters.contains($0.voter) }
        let size = Self.size(of: present.count + spare.count, seats: seats)
        // One that has just joined in place of another is given the time to come up.
        guard size > 0, size >= min(voters.count, seats) || !coming else { return voters }
        var chosen: [Candidate] = []
        let sound = present.filter { !$0.hasForgotten }
        let (up, down) = (sound.filter(\.isUp), sound.filter { !$0.isUp })
        let (drained, ready) = (spare.filter(\.isDrained), spare.filter { !$0.isDrained })
        let groups =
            isRequested
            ? [up + ready, drained, down]
            : [up, down.filter { !$0.isOverdue }, ready, drained, down.filter(\.isOverdue)]
        for group in groups + [present.filter(\.hasForgotten)] {
            var rest = group
            while chosen.count < size, let next = Self.best(of: rest, beside: chosen) {
                chosen.append(next)
                rest.removeAll { $0 == next }
            }
        }
        return chosen.map(\.voter).sorted { $0.host < $1.host }
    }

    private static func size(of count: Int, seats: Int) -> Int {
        guard count < seats else { return seats }
        return count % 2 == 1 ? count : count - 1
    }

    /// The one whose zone has the fewest voters; of several, the first in the group.
    private static func best(of group: [Candidate], beside chosen: [Candidate]) -> Candidate? {
        group.min { Self.neighbours(of: $0, chosen) < Self.neighbours(of: $1, chosen) }
    }

    private static func neighbours(of candidate: Candidate, _ chosen: [Candidate]) -> Int {
        guard let zone = candidate.zone else { return 0 }
        return chosen.count { $0.zone == zone }
    }
}
