import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Formats summaries and error messages about cluster membership and voters.
enum MembershipFormatter {
    /// The hint for a host that is not in a cluster.
    static let createOrJoinHint =
        "run 'holdfast init NAME' to create one, or 'holdfast join' with an invitation"
    /// The state of a host without a configuration, which it also has between two attempts to join.
    static let outsideCluster = "this host is not in a cluster, or is still joining one"
    static let waitOrJoinHint =
        "wait for 'holdfast join' if it is running. Otherwise, " + Self.createOrJoinHint

    /// Returns a summary such as "3 hosts, 3 voters: h1 h2 h3; tolerates one failure".
    ///
    /// - Parameters:
    ///   - hosts: The number of members.
    ///   - voters: The hosts that vote.
    ///   - unavailable: The voters that cannot currently vote.
    /// - Returns: The summary, without a final period.
    static func summary(hosts: Int, voters: [HostName], unavailable: [HostName]) -> String {
        let names = voters.map(\.text).joined(separator: " ")
        let text = "\(Self.count(hosts, "host")), \(Self.count(voters.count, "voter")): \(names)"
        let failures = (voters.count - 1) / 2
        guard failures > 0 else { return text }
        func noun(_ count: Int) -> String { count == 1 ? "failure" : "failures" }
        guard unavailable.isEmpty else {
            let silent = unavailable.map(\.text).joined(separator: ", ")
            let remaining = failures - unavailable.count
            return text
                + "; \(silent) \(unavailable.count == 1 ? "is" : "are") unavailable; tolerates "
                + (remaining > 0
                    ? "\(Self.number(remaining)) more \(noun(remaining))" : "no further failure")
        }
        return text + "; tolerates \(Self.number(failures)) \(noun(failures))"
    }

    /// Explains why the wall clock cannot provide new fencing tokens, and how to fix that (R7).
    private static func explain(_ error: RecoveryCounterBase.ClockError) -> (
        why: String, next: String
    ) {
        func why(_ clock: WallTime, _ problem: String) -> String {
            "new fencing tokens are derived from this host's clock, but its time, "
                + "\(Timestamp.format(clock)), \(problem)"
        }
        let next =
            "correct the clock. If it is correct, add --above with the highest token ever issued"
        return switch error {
        case .outOfRange(let clock): (why(clock, "is out of range"), "correct the clock")
        case .beforeBackup(let clock, let backup):
            (
                why(
                    clock,
                    "is earlier than the backup or surviving data, \(Timestamp.format(backup))"),
                next
            )
        case .behindCounter(let clock, let stored):
            (why(clock, "gives tokens below the stored token \(stored)"), next)
        }
    }

    /// Converts the node's refusal of a membership change to an API error.
    ///
    /// - Parameters:
    ///   - refusal: The node's reason.
    ///   - summary: The summary of the failed operation, such as "cannot join".
    ///   - cluster: The name of this host's cluster.
    ///   - members: The cluster's members.
    /// - Returns: An error with an explanation, a hint and an exit status.
    static func failure(
        _ refusal: MembershipRefusal, _ summary: String, in cluster: String, _ members: [HostName]
    ) -> APIFailure {
        func refused(
            _ why: String, next: String, _ exit: ExitStatusCode, summary other: String? = nil
        ) -> APIFailure {
            APIFailure(status: 409, summary: other ?? summary, why: why, next: next, exit: exit)
        }
        switch refusal {
        case .alreadyMember(let name):
            let names = members.map(\.text).joined(separator: ", ")
            return refused(
                "this host is already in cluster \(name) (\(names))",
                next: "nothing was changed. Keep using \(name), or run the command on a host "
                    + "that is not in a cluster",
                .configuration)
        case .notInCluster:
            return refused(
                "this host is not in a cluster", next: Self.createOrJoinHint, .unavailable)
        case .unknownHost(let host):
            return refused(
                "host '\(host)' is not a member of \(cluster)",
                next: "run 'holdfast hosts' to list the members", .badData)
        case .nameTaken(let host):
            return refused(
                "\(cluster) already has a host named \(host), with a different data directory",
                next: "if that host is permanently lost, add --in-place-of \(host). Otherwise, "
                    + "give this host another name", .configuration)
        case .unreadableRecord(let register): return .unreadable(summary, register)
        case .hostIsAlive(let host):
            return refused(
                "\(host) is still up, and only a host that is down can be replaced",
                next: "stop \(host) and wait a few seconds, or omit --in-place-of", .temporary)
        case .wasRemoved:
            return refused(
                "this host was removed from \(cluster), and its data is out of date",
                next: "run 'holdfast leave', then join again", .notPermitted)
        case .losesMajority(let host, let away, let have, let total):
            let names = away.map(\.text).joined(separator: ", ")
            let verb = away.count == 1 ? "is" : "are"
            return refused(
                (away.isEmpty ? "" : "\(names) \(verb) unreachable, so ")
                    + "without \(host) only \(have) of \(total) voters would be reachable, "
                    + "which is not a quorum",
                next: away.isEmpty
                    ? "add another host first"
                    : "start or replace \(names) first",
                .temporary, summary: "cannot remove \(host)")
        case .lastHost(let host):
            return refused(
                "\(host) is the last host of \(cluster) and holds all of its jobs and data",
                next: "to delete the cluster and its data, run 'holdfast leave --destroy "
                    + "\(shell: cluster)'", .notPermitted)
        case .lastServer(let host):
            return refused(
                "\(host) is the only host of \(cluster) that is not a witness, and a witness can "
                    + "neither run jobs nor be the only voter",
                next:
                    "join a host without --witness first. To delete the cluster, remove the witness first",
                .notPermitted)
        case .isWitness(let host):
            return refused(
                "\(host) is a witness, which never runs jobs and is never the only voter",
                next: "to change its role, run 'holdfast leave' there, and join again without "
                    + "--witness", .configuration)
        case .needsNoWitness(let engine):
            return refused(
                "\(cluster) keeps its state in \(engine), so two hosts fail over without a witness",
                next: "join without --witness if this host should run jobs", .configuration)
        case .tooFewHosts(let voterCount, let hosts):
            return refused(
                "\(voterCount) voters were requested, but only \(Self.count(hosts, "host")) "
                    + "\(hosts == 1 ? "is" : "are") up",
                next: "add hosts, or start the hosts that are down",
                .temporary)
        case .notResponding(let voter, let host):
            return refused(
                "\(voter) would remain a voter, but does not respond: its messages reach \(host), "
                    + "but those from \(host) to \(voter) get no response",
                next: "check the firewall and the route from \(host) to \(voter), or add a host "
                    + "that can take its place", .temporary)
        case .tooManyHosts:
            return refused(
                "\(cluster) already has the maximum of \(Limits.hostCount) hosts",
                next: "remove a host with 'holdfast remove HOST', then join again", .configuration)
        case .superseded(let configuration):
            let names = configuration.voters.map(\.host.text).joined(separator: " ")
            return refused(
                "a concurrent change set the voters to \(names)",
                next: "check 'holdfast hosts', then try again",
                .temporary)
        case .hasJustStarted:
            return refused(
                "the agent has just started and does not know yet which hosts are up",
                next: "try again in a few seconds", .temporary)
        case .recoverOn(let host):
            return refused(
                "only one host may recover the cluster, and \(host) takes precedence",
                next: "run the same command on \(host)", .temporary)
        case .reachesQuorum(let host):
            return refused(
                "\(host) still reaches a majority of the voters, so they are not lost",
                next: "repair the network between this host and the voters", .temporary)
        case .rebalancing(let left):
            return refused(
                "an earlier 'holdfast balance' still has \(Self.count(left, "job")) to move",
                next: "wait until it has finished", .temporary)
        case .hasNoData(let others):
            return refused(
                "this host has no copy of the data", next: Self.recover(on: others),
                .temporary)
        case .amnesic(let others):
            return refused(
                "the data directory of this host was rolled back",
                next: Self.recover(on: others), .temporary)
        case .unreachableMembers(let hosts):
            let names = hosts.map(\.text).joined(separator: ",")
            return refused(
                "there is no answer from \(names), where the cluster may still be running",
                next: "start or reconnect \(names); only if the loss is permanent, add \(names) "
                    + "to --lost", .temporary)
        case .hasMajority(let have, let total):
            return refused(
                "the cluster still has a quorum: \(have) of \(total) voters are reachable",
                next: "use 'holdfast remove' to remove a failed host", .temporary)
        case .wrongClock(let error):
            let (why, next) = Self.explain(error)
            return refused(why, next: next, .configuration)
        case .notCaughtUp(let hosts):
            let names = hosts.map(\.text).joined(separator: ", ")
            return refused(
                "\(names) did not finish copying the cluster's data in time",
                next: "check the network and free disk space on \(names), then try again",
                .temporary)
        case .voterIsAutomatic(let engine):
            return refused(
                "a cluster on \(engine) has one voter, and a standby replaces it within seconds",
                next: "run 'holdfast hosts' to see the voter and the standbys", .configuration)
        case .noStandby(let host, let engine):
            return refused(
                "\(host) is the voter, and no other host that is up reaches \(engine)",
                next: EngineAdvice.addStandby, .temporary, summary: "cannot remove \(host)")
        case .store(let engine, let problem):
            return refused(
                problem.text(of: engine), next: EngineAdvice.hint(for: problem), .configuration)
        case .storeIsIntact(let engine):
            return refused(
                "\(engine) still has the cluster's data, so a standby can take over",
                next: "run 'holdfast status' for the next steps, and 'holdfast remove' for a "
                    + "failed host", .temporary)
        case .busy:
            return refused(
                "another change of voters is in progress", next: "try again in a few seconds",
                .temporary)
        }
    }

    private static func recover(on hosts: [HostName]) -> String {
        guard !hosts.isEmpty else { return DataDirectoryAdvice.adoptionReferral(to: "this host") }
        return "run the same command on a host that has the data: "
            + hosts.map(\.text).joined(separator: ", ")
    }

    static func count(_ number: Int, _ noun: String) -> String {
        number == 1 ? "1 \(noun)" : "\(number) \(noun)s"
    }

    private static func number(_ number: Int) -> String {
        let words = ["none", "one", "two", "three", "four", "five", "six", "seven"]
        return words.indices.contains(number) ? words[number] : "\(number)"
    }
}
