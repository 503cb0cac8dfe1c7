import HoldfastCore
package import HoldfastPaxos

/// Selects the hosts that should be voters.
///
/// The number of voters is odd, because an even number tolerates no additional failure. Two voters
/// are worse than one, because the failure of either stops the cluster.
package enum VoterSelection {
    /// A cluster member that can be selected as a voter.
    package struct Candidate: Hashable, Sendable {
        package var voter: ClusterConfiguration.Voter
        /// Whether the host's session is open and its heartbeats are arriving.
        package var isUp: Bool
        /// Whether the host's disk has lost writes, so that it can never vote (D4).
        package var isAmnesic = false
        /// Whether the host is a voter that has been down for longer than the replacement delay
        /// (M13).
        package var isOverdue = false
        /// Whether the host is drained.
        ///
        /// A drained host is probably about to shut down, so other non-voters are preferred.
        package var isDrained = false
        /// Whether the host only votes (M18).
        package var isWitness = false
        /// Whether the host has joined recently and may be up soon.
        package var isJoining: Bool
        /// The host's failure domain, or `nil` if it is unknown.
        package var zone: String?

        package init(
            voter: ClusterConfiguration.Voter, isUp: Bool, isJoining: Bool = false,
            zone: String? = nil
        ) {
            self.voter = voter
            self.isUp = isUp
            self.isJoining = isJoining
            self.zone = zone
        }
    }

    /// Computes the desired set of voters.
    ///
    /// A voter that is down keeps its slot until it is overdue and a non-voter is up (M13). A voter
    /// that is no longer a member loses its slot. Witnesses have priority for a minority of the
    /// slots, and are never the sole voter (M18).
    ///
    /// - Parameters:
    ///   - voters: The current voters.
    ///   - candidates: All cluster members, sorted by name.
    ///   - targetCount: The number of voters to select if there are enough hosts.
    ///   - isRequested: Whether an operator requested the selection. Non-voters then replace all
    ///     voters that are down. They also replace voters that are up if that spreads the voters
    ///     over more zones.
    /// - Returns: The desired voters, sorted by name. They equal `voters` if no change is needed.
    package static func plan(
        _ voters: [ClusterConfiguration.Voter], _ candidates: [Candidate], targetCount: Int,
        isRequested: Bool = false
    ) -> [ClusterConfiguration.Voter] {
        let present = candidates.filter { voters.contains($0.voter) }
        let nonVoters = candidates.filter {
            $0.isUp && !$0.isAmnesic && !voters.contains($0.voter)
        }
        let isHostJoining = candidates.contains {
            $0.isJoining && !$0.isUp && !voters.contains($0.voter)
        }
        let size = Self.voterCount(
            available: present.count + nonVoters.count, targetCount: targetCount)
        // A host that has just replaced another one gets time to start.
        guard size > 0, size >= min(voters.count, targetCount) || !isHostJoining else {
            return voters
        }
        let intact = present.filter { !$0.isAmnesic }
        let (up, down) = (intact.filter(\.isUp), intact.filter { !$0.isUp })
        let (drained, ready) = (nonVoters.filter(\.isDrained), nonVoters.filter { !$0.isDrained })
        let groups =
            isRequested
            ? [up + ready, drained, down]
            : [up, down.filter { !$0.isOverdue }, ready, drained, down.filter(\.isOverdue)]
        // The last group of each list consists of voters that should be replaced.
        let witnesses = groups.dropLast().joined().filter(\.isWitness)
        var chosen = Array(witnesses.prefix(size / 2))
        for group in groups + [present.filter(\.isAmnesic)] {
            var remaining = group.filter { !chosen.contains($0) && (size > 1 || !$0.isWitness) }
            while chosen.count < size, let next = Self.best(of: remaining, given: chosen) {
                chosen.append(next)
                remaining.removeAll { $0 == next }
            }
        }
        guard !chosen.isEmpty else { return voters }
        return chosen.map(\.voter).sorted { $0.host < $1.host }
    }

    /// Returns voters that survive the loss of any one zone, if the current ones do not and all are up.
    ///
    /// - Returns: `voters` if they need no change, or if no choice among the hosts that are up is enough.
    package static func spread(_ voters: [ClusterConfiguration.Voter], _ candidates: [Candidate])
        -> [ClusterConfiguration.Voter]
    {
        func criticalZone(of voters: [ClusterConfiguration.Voter]) -> String? {
            Self.criticalZone(among: candidates.filter { voters.contains($0.voter) }.map(\.zone))
        }
        guard voters.count > 1, criticalZone(of: voters) != nil else { return voters }
        let present = candidates.filter { voters.contains($0.voter) && $0.isUp && !$0.isAmnesic }
        guard present.count == voters.count else { return voters }
        // A host without a zone may be in any of them.
        let others = candidates.filter {
            !voters.contains($0.voter) && $0.zone != nil && !$0.isDrained
        }
        let spread = Self.plan(
            voters, present + others, targetCount: voters.count, isRequested: true)
        return criticalZone(of: spread) == nil ? spread : voters
    }

    /// Returns a zone without which the voters have no majority, given the zone of each voter.
    package static func criticalZone(among zones: [String?]) -> String? {
        zones.lazy.compactMap(\.self).first { zone in zones.count { $0 == zone } * 2 >= zones.count
        }
    }

    private static func voterCount(available count: Int, targetCount: Int) -> Int {
        guard count < targetCount else { return targetCount }
        return count % 2 == 1 ? count : count - 1
    }

    /// Returns the first candidate of `group` whose zone contains the fewest of the chosen voters.
    private static func best(of group: [Candidate], given chosen: [Candidate]) -> Candidate? {
        group.min { Self.votersInZone(of: $0, chosen) < Self.votersInZone(of: $1, chosen) }
    }

    private static func votersInZone(of candidate: Candidate, _ chosen: [Candidate]) -> Int {
        guard let zone = candidate.zone else { return 0 }
        return chosen.count { $0.zone == zone }
    }
}
