import HoldfastAPI
import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos

/// Describes the state of a cluster on an external store, and what an operator should do about it.
struct EngineAdvice {
    typealias Description = (text: String, hint: String)

    private let status: NodeStatus
    private let store: StoreHealth
    private let configuration: ClusterConfiguration

    /// Returns `nil` on the built-in engine.
    init?(_ status: NodeStatus) {
        guard let store = status.store, let configuration = status.configuration else { return nil }
        (self.status, self.store, self.configuration) = (status, store, configuration)
    }

    private var engine: Engine { self.configuration.engine }
    private var voter: HostName { self.configuration.voters[0].host }
    /// The voter as a peer, or `nil` if it is this host.
    private var voterPeer: NodeStatus.Peer? { self.status.peers.first { $0.host == self.voter } }

    private var isVoterReachable: Bool {
        self.voterPeer.map { $0.sinceLastMessage ?? .seconds(1e9) < self.status.livenessTimeout }
            ?? true
    }

    /// The standbys, without those that this host knows to be unreachable.
    var standbys: [HostName] {
        let down = self.status.peers.filter { $0.isUnreachable(for: self.status.livenessTimeout) }
        // Without a quorum, non-voters know nothing about each other.
        guard self.voterPeer == nil || self.status.quorum.renewsLeases else {
            return self.store.standbys
        }
        return Set(self.store.standbys).subtracting(down.map(\.host)).sorted()
    }

    var document: EngineDocument {
        var document = EngineDocument(
            name: "\(self.engine)", voter: self.voter.text, standbys: self.standbys.map(\.text))
        document.outageSeconds = self.outage?.inSeconds
        document.commitSeconds =
            self.store.commitTime > .zero ? self.store.commitTime.inSeconds : nil
        document.toleratesOutage =
            self.status.quorum.awaitsStore
            || self.status.quorum.isAvailable && self.store.missingStandby == nil
        guard self.store.problem != .notConfigured else { return document }
        let problem = self.lastingProblem == .notStandby ? nil : self.lastingProblem
        document.ok = problem == nil
        document.error = problem?.text(of: self.engine)
        document.latencySeconds = self.store.latency?.inSeconds
        (document.commits, document.failures) = (self.store.commitCount, self.store.failureCount)
        return document
    }

    /// The time for which the voter has been unable to commit, if this host knows it.
    private var outage: Duration? { self.isVoterReachable ? self.store.outage : nil }

    /// This host's problem with the store, unless a retry at another server may still clear it.
    private var lastingProblem: StoreHealth.Problem? {
        guard case .failed = self.store.problem, self.store.latency != nil else {
            return self.store.problem
        }
        return self.store.problemDuration >= self.status.livenessTimeout / 3
            ? self.store.problem : nil
    }

    // MARK: Problems

    var lostStore: Description? {
        guard let problem = self.store.problem, !self.status.quorum.renewsLeases,
            problem.isLoss
        else { return nil }
        let host = self.status.recoverySources.first { $0.isVoter && $0.canRecover }?.host
        let lost = self.status.unreachableMembers.map(\.text).joined(separator: ",")
        if problem == .restored, self.outage != nil, let standby = self.store.missingStandby {
            return (
                problem.text(of: self.engine) + ", so nothing runs",
                "start or reconnect the standby \(standby), so that \(self.voter) can repair it. If "
                    + "\(standby) is up and this problem stays, run 'holdfast recover' on \(self.voter). Only if "
                    + "that host is lost permanently, add '--lost \(shell: standby)'."
            )
        }
        let steps =
            (problem == .empty
                ? "check that 'engine' names the right store. If the data is lost, "
                : problem == .restored ? "" : Self.hint(for: problem) + ". Otherwise, ")
            + "run 'holdfast recover' \(host.map { "on \($0)" } ?? "here"), which uses the newest "
            + "data of all hosts."
        return (
            problem.text(of: self.engine) + ", so nothing runs",
            lost.isEmpty
                ? steps
                : "\(steps) First start or reconnect \(lost); only if the loss is permanent, add "
                    + "'--lost \(lost)'."
        )
    }

    var unavailableStore: Description? {
        guard self.lostStore == nil else { return nil }
        let problem = self.lastingProblem == .notConfigured ? nil : self.lastingProblem
        if self.outage != nil { return self.describeOutage(problem) }
        guard let problem else { return nil }
        guard problem != .notStandby else {
            return (
                problem.text(of: self.engine),
                "\(Self.hint(for: problem)). Only if all of them are lost permanently, run "
                    + "\(QuorumLossAdvice.command(without: [self.voter], self.status)) here."
            )
        }
        let effect = self.status.quorum.isAvailable && self.voterPeer != nil
        return (
            problem.text(of: self.engine) + (effect ? ", so this host cannot take over" : ""),
            Self.hint(for: problem) + "."
                + (self.status.quorum.isAvailable || problem == .foreign
                    ? "" : " Jobs then resume automatically.")
        )
    }

    /// Describes a voter that responds but cannot commit, given this host's own problem with the store.
    private func describeOutage(_ problem: StoreHealth.Problem?) -> Description {
        let cause =
            problem?.text(of: self.engine)
            ?? "the voter \(self.voter) cannot commit to \(self.engine)"
        let remedy =
            problem.map(Self.hint(for:))
            ?? (self.voterPeer == nil
                ? "check \(self.engine)" : "run 'holdfast status' on \(self.voter) to see why")
        if problem == .restored, let standby = self.store.missingStandby {
            return (
                cause,
                "\(self.voter) repairs this once the standby \(standby) reaches the store; run 'holdfast status' "
                    + "there. Meanwhile, \(NodeStatus.Quorum.outageEffect). If \(standby) cannot be fixed, "
                    + "run 'holdfast recover' on \(self.voter), which ends all runs."
            )
        }
        if problem == .empty, self.status.quorum.awaitsStore {
            return (
                cause,
                "restore the latest backup of \(self.engine), which \(self.voter) then brings up to date, or check that "
                    + "'engine' names the right store. Meanwhile, \(NodeStatus.Quorum.outageEffect). If there is "
                    + "none since the last recovery, run 'holdfast recover' on \(self.voter), which keeps the data but ends all runs."
            )
        }
        guard self.status.quorum.awaitsStore else {
            let standby = self.store.missingStandby.map {
                ", or start or reconnect the standby \($0)"
            }
            return (cause, "\(remedy)\(standby ?? ""). Jobs then resume automatically.")
        }
        return (
            cause,
            "\(remedy). Meanwhile, \(NodeStatus.Quorum.outageEffect). Restarting or upgrading "
                + "\(self.voter), or stopping a standby, would freeze all jobs."
        )
    }

    /// Returns why nothing can be decided while leases are renewed, or `nil` in any other state.
    static func cause(ofOutage status: NodeStatus) -> String? {
        status.quorum.awaitsStore ? Self(status)?.unavailableStore?.text : nil
    }

    /// A warning if an outage of the store would freeze all jobs (V12).
    var outageToleranceWarning: String? {
        guard self.status.quorum.isAvailable, let standby = self.store.missingStandby else {
            return nil
        }
        return
            "an outage of \(self.engine) would freeze all jobs, because the standby \(standby) is "
            + "unreachable. Start or reconnect it. If it is lost, run 'holdfast remove \(shell: standby)'."
    }

    /// The reason why this host gets no responses from the voter.
    var lostQuorum: Description {
        if let problem = self.lostStore ?? self.unavailableStore {
            return ("no quorum: nothing can be committed to \(self.engine) from here", problem.hint)
        }
        let addEngine = "add 'engine' to the host configuration here and restart the agent"
        guard self.voterPeer != nil else {
            return self.store.problem == .notConfigured
                ? (
                    "no quorum: this host is the voter, but cannot use \(self.engine)",
                    "\(addEngine)."
                )
                : ("no quorum yet: this host is becoming the voter", "wait a few seconds.")
        }
        guard !self.isVoterReachable else {
            return (
                "no quorum: the voter \(self.voter) is reachable, but does not respond",
                "run 'holdfast status' on \(self.voter) to see whether \(self.engine) is available."
            )
        }
        return (
            "no quorum: this host cannot reach the voter \(self.voter)",
            self.store.problem == .notConfigured
                ? "start or reconnect \(self.voter) or a standby. If all of them are lost, "
                    + "\(addEngine), and then run 'holdfast status' again."
                : "a standby takes over within seconds if \(self.voter) is down; run 'holdfast status' again in a "
                    + "moment. Otherwise, repair the network between this host and \(self.voter)."
        )
    }

    /// A warning if the failure of the voter's host would stop the cluster.
    func faultToleranceWarning(without leaving: HostName?) -> String? {
        // During an outage, no host can tell which of the others reach the store.
        guard self.status.quorum.isAvailable,
            self.lastingProblem == nil || self.store.problem == .notConfigured,
            !self.standbys.contains(where: { $0 != leaving })
        else { return nil }
        return "no host failure is tolerated: there is no standby, so all jobs stop if "
            + "\(self.voter) fails. \(Self.addStandby.prefix(1).uppercased())\(Self.addStandby.dropFirst())."
    }

    static let addStandby =
        "start or join a second host that has the same 'engine' in its host configuration"

    /// Returns what to do about a host's problem with the store, without a final period.
    static func hint(for problem: StoreHealth.Problem) -> String {
        switch problem {
        case .failed(let error): error.advice
        case .notConfigured: "use a host that has 'engine' in its host configuration"
        case .restored:
            "the voter repairs this as soon as it and every standby reach the store; check "
                + "'holdfast status' on each"
        case .mismatched:
            "let the restore finish, or start the last voter if it is down, which writes its own data there again"
        case .incomplete: "keep the voter running, or start it again, so that it can finish"
        case .notStandby: "start or reconnect the voter or a standby"
        case .empty:
            "set 'engine' to the same store as on the other hosts, and restart the agent"
        case .foreign:
            "check that 'engine' names the right store. If this cluster was restored on other hosts, run holdfastd "
                + "with --reset-data here, and join them. If an old snapshot was restored "
                + "in the store, 'holdfast recover' says how to replace it"
        }
    }
}
