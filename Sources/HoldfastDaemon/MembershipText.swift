import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Hosts and votes in sentences.
enum MembershipText {
    /// What to type on a host that is in no cluster.
    static let entrance =
        "holdfast init NAME, or holdfast join with an invitation of a host that is in one"

    /// "3 hosts, 3 votes: h1 h2 h3; any one may fail".
    ///
    /// - Parameters:
    ///   - hosts: How many there are.
    ///   - voters: Those that vote.
    ///   - away: Those of them that are silent.
    /// - Returns: The sentence.
    static func summary(hosts: Int, voters: [HostName], away: [HostName]) -> String {
        let names = voters.map(\.text).joined(separator: " ")
        let text = "\(Self.count(hosts, "host")), \(Self.count(voters.count, "vote")): \(names)"
        let failures = (voters.count - 1) / 2
        guard failures > 0 else { return text }
        guard away.isEmpty else {
            let silent = away.map(\.text).joined(separator: ", ")
            let left = failures - away.count
            return text + "; \(silent) \(away.count == 1 ? "is" : "are") away, and "
                + (left > 0 ? "\(Self.number(left)) more may fail" : "no other may fail")
        }
        return text + "; any \(Self.number(failures)) may fail"
    }

    /// Explains why the wall clock cannot provide new fencing tokens, and what to do (R7).
    private static func explain(_ error: RecoveryBase.ClockError) -> (why: String, next: String) {
        func why(_ clock: WallTime, _ problem: String) -> String {
            "new fencing tokens are derived from this host's clock, but its time, "
                + "\(Timestamp.text(clock)), \(problem)"
        }
        let next =
            "correct the clock; if it is right, add --above with the highest token ever issued"
        return switch error {
        case .outOfRange(let clock): (why(clock, "cannot be right"), "correct the clock")
        case .beforeBackup(let clock, let backup):
            (
                why(
                    clock,
                    "is before that of the backup or surviving data, \(Timestamp.text(backup))"),
                next
            )
        case .behindCounter(let clock, let stored):
            (why(clock, "gives tokens below the stored token \(stored)"), next)
        }
    }

    /// Why hosts and votes stay as they are.
    ///
    /// - Parameters:
    ///   - refusal: The node's reason.
    ///   - what: What did not happen.
    ///   - cluster: The name of this host's cluster.
    ///   - members: Who belongs to it.
    /// - Returns: The same for people, with an exit status.
    static func failure(
        _ refusal: MembershipRefusal, _ what: String, in cluster: String, _ members: [HostName]
    ) -> APIFailure {
        func refused(
            _ why: String, next: String, _ exit: ExitStatusCode, what other: String? = nil
        ) -> APIFailure {
            APIFailure(status: 409, what: other ?? what, why: why, next: next, exit: exit)
        }
        switch refusal {
        case .belongs(let name):
            let names = members.map(\.text).joined(separator: ", ")
            return refused(
                "this host belongs to \(name) (\(names))", next: "holdfast leave first",
                .configuration)
        case .inNoCluster:
            return refused("this host is in no cluster", next: Self.entrance, .unavailable)
        case .unknownHost(let host):
            return refused(
                "no host '\(host)' belongs to \(cluster)",
                next: "see 'holdfast hosts' for those that do", .badData)
        case .nameTaken(let host):
            return refused(
                "a host named \(host) belongs to \(cluster) already, with another data directory",
                next: "if that one is gone for good, add --replace \(host); otherwise give this "
                    + "host another name", .configuration)
        case .isOld(let host):
            return refused(
                "\(host) has an earlier release",
                next: "install this one there first", .temporary)
        case .isAlive(let host):
            return refused(
                "\(host) answers, and only a host that is gone can be replaced",
                next: "stop it first, or leave --replace out", .temporary)
        case .wasRemoved:
            return refused(
                "this host was removed from \(cluster), and what it holds is out of date",
                next: "holdfast leave, then join", .notPermitted)
        case .losesMajority(let host, let away, let have, let total):
            let names = away.map(\.text).joined(separator: ", ")
            let verb = away.count == 1 ? "is" : "are"
            return refused(
                (away.isEmpty ? "" : "\(names) \(verb) away, ")
                    + "without \(host) only \(have) of \(total) votes "
                    + (have == 1 ? "answers" : "answer"),
                next: away.isEmpty
                    ? "let another host join first"
                    : "bring \(names) back or replace \(away.count == 1 ? "it" : "them")",
                .temporary, what: "\(host) stays")
        case .lastHost(let host):
            return refused(
                "\(host) is the last host of \(cluster), and has its jobs and values",
                next: "to destroy all that: holdfast leave --destroy \(cluster)", .notPermitted)
        case .tooFewHosts(let seats, let hosts):
            return refused(
                "\(Self.count(hosts, "host")) \(hosts == 1 ? "is" : "are") up, and \(seats) are "
                    + "to vote", next: "let more hosts join first, or bring back who is away",
                .temporary)
        case .tooManyHosts:
            return refused(
                "\(cluster) already has the maximum of \(Limits.hostCount) hosts",
                next: "remove a host with 'holdfast remove HOST', then join again", .configuration)
        case .overtaken(let configuration):
            let names = configuration.voters.map(\.host.text).joined(separator: " ")
            return refused(
                "another change came first: now \(names) vote", next: "look, and try again",
                .temporary)
        case .hasJustStarted:
            return refused(
                "the host that was asked has just started, and doesn't know yet who is up",
                next: "try again in some seconds", .temporary)
        case .recoverOn(let host):
            return refused(
                "only one host may recover the cluster, and \(host) comes first",
                next: "run the same command on \(host)", .temporary)
        case .reachesQuorum(let host):
            return refused(
                "\(host) still reaches a majority of the voters, so they are not lost",
                next: "repair the network between this host and the voters", .temporary)
        case .balancing(let left):
            return refused(
                "\(Self.count(left, "job")) of an earlier one are still to move",
                next: "wait for that", .temporary)
        case .hasNoData(let others):
            return refused(
                "this host has no copy of the data", next: Self.recover(on: others, cluster),
                .temporary)
        case .hasForgotten(let others):
            return refused(
                "the data directory of this host was rolled back",
                next: Self.recover(on: others, cluster), .temporary)
        case .isSilent(let hosts):
            let names = hosts.map(\.text).joined(separator: ",")
            return refused(
                "there is no answer from \(names), where the cluster may still be running",
                next: "start or reconnect \(names); only if the loss is permanent, add \(names) "
                    + "to --lost", .temporary)
        case .hasMajority(let have, let total):
            return refused(
                "\(have) of \(total) votes answer, which is a majority",
                next: "see 'holdfast remove'", .temporary)
        case .wrongClock(let error):
            let (why, next) = Self.explain(error)
            return refused(why, next: next, .configuration)
        case .notAhead(let hosts):
            let names = hosts.map(\.text).joined(separator: ", ")
            return refused(
                "\(names) had not copied everything in time",
                next: "see that it is up and its disk has room, then try again", .temporary)
        case .busy:
            return refused(
                "a change of the votes is under way", next: "try again in some seconds", .temporary)
        }
    }

    private static func recover(on hosts: [HostName], _ cluster: String) -> String {
        guard !hosts.isEmpty else { return RecoveryAdvice.restoreSteps(for: cluster) }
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
