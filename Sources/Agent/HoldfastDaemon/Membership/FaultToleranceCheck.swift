package import HoldfastCore
import HoldfastNode

/// Warns when one more host failure would stop the cluster.
package enum FaultToleranceCheck {
    /// Returns a warning if the cluster has exactly a quorum of available voters, and `nil`
    /// otherwise.
    ///
    /// - Parameters:
    ///   - hostCount: The number of members.
    ///   - voters: The hosts that vote.
    ///   - unavailable: The voters that are unreachable or can no longer vote.
    ///   - nonVoter: A live non-voter that could be promoted.
    ///   - delay: How long a voter may be down before a non-voter replaces it. `nil` disables
    ///     replacement.
    ///   - servers: The members that are not witnesses, or `nil` if there is no witness.
    ///   - cutOff: The unavailable voters that are up, but whose link to this host is broken.
    /// - Returns: A description of the risk and the commands that remove it.
    package static func warning(
        hostCount: Int, voters: [HostName], unavailable: [HostName], nonVoter: HostName?,
        delay: Duration?, servers: [HostName]? = nil, cutOff: [HostName] = []
    ) -> String? {
        if let servers, servers.count < 2 {
            let risk =
                servers.first.map { "no host failure is tolerated: only \($0) can run jobs" }
                ?? "no host can run jobs"
            return risk
                + ", because a witness runs none. Add a host with 'holdfast invite' and 'holdfast join'."
        }
        guard let first = voters.first, voters.count - unavailable.count == voters.count / 2 + 1
        else { return nil }
        let names = unavailable.map(\.text).joined(separator: ", ")
        if !unavailable.isEmpty, unavailable.allSatisfy(cutOff.contains) {
            return "no further host failure is tolerated until the link to \(names) is repaired."
        }
        if let missing = unavailable.first(where: { !cutOff.contains($0) }) {
            let risk = "no further host failure is tolerated while \(names) cannot vote."
            guard let nonVoter else {
                return "\(risk) Bring \(missing) back, or replace it: run 'holdfast invite' here "
                    + "and 'holdfast join --in-place-of \(shell: missing)' on a new host."
            }
            let automatic = delay.map {
                " That happens automatically once a voter has been down for "
                    + "\(DurationFormat.format($0))."
            }
            return
                "\(risk) Run 'holdfast voters \(shell: voters.count)' to promote a non-voter such "
                + "as \(nonVoter).\(automatic ?? "")"
        }
        let risk = "no host failure is tolerated: all jobs stop if \(first) fails."
        guard hostCount < 3 else { return risk + " Run 'holdfast voters 3' to tolerate one." }
        let suggestsWitness = hostCount == 2
        return risk
            + " Add \(hostCount == 2 ? "one host" : "two hosts") with 'holdfast invite' and "
            + "'holdfast join'."
            + (suggestsWitness ? " A small witness is enough: 'holdfast join --witness'." : "")
            + " With three hosts, replace a failed one with "
            + "'holdfast join --in-place-of HOST' instead of removing it."
    }

    /// Returns a warning if the hosts are in several zones, and the loss of one would stop the cluster.
    ///
    /// - Parameters:
    ///   - voters: The hosts that vote.
    ///   - zones: The zone of each member that is up and has one.
    ///   - areVotersNamed: Whether an operator has chosen the voters by name.
    /// - Returns: `nil` if the cluster survives the loss of any one zone, or has only one.
    package static func zoneWarning(
        voters: [HostName], zones: [HostName: String], areVotersNamed: Bool
    )
        -> String?
    {
        let names = Set(zones.values)
        guard voters.count > 1, names.count > 1,
            let zone = VoterSelection.criticalZone(among: voters.map { zones[$0] })
        else { return nil }
        let held = voters.filter { zones[$0] == zone }
        let risk =
            "all jobs stop if zone '\(zone)' fails, because it has \(held.count) of the \(voters.count) voters "
            + "(\(held.map(\.text).joined(separator: ", ")))."
        let capacity = names.reduce(0) { sum, name in
            sum + min(zones.values.count { $0 == name }, (voters.count - 1) / 2)
        }
        guard capacity >= voters.count else {
            return risk
                + " Add a host or a witness in another zone: no zone may have half of the voters."
        }
        return risk
            + (areVotersNamed
                ? " They were chosen by name. Run 'holdfast voters \(shell: voters.count)' to spread them."
                : " A vote moves to another zone once all voters are up, unless the hosts there are drained.")
    }
}
