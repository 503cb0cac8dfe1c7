import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The state that the invariant checker keeps about configurations and their voters.
struct MembershipCheckerState: Sendable {
    /// The configuration that a majority was serving when a disk was last emptied, so that its handover was complete.
    var servedBeforeLoss: ClusterConfiguration?

    /// The voter and the configuration for which an acceptance counts.
    struct Vote: Sendable {
        /// The index of the voter's data directory in `acceptors`, below 64.
        var voterIndex: Int
        var version: UInt64
        var majority: Int
        /// Whether the vote applies to every row on the disk.
        ///
        /// The rows with which a sole voter starts a version count as chosen, except for sessions
        /// (M6).
        var coversAllRows = false
    }

    /// The voting state that is stored on a host's disk.
    struct VoterState: Sendable {
        var acceptor: AcceptorID
        var configuration: ClusterConfiguration?
        var serving: UInt64

        /// Whether the host serves as a voter of the newest configuration that it knows (M4).
        var isServing: Bool {
            guard let configuration = self.configuration else { return false }
            return self.serving == configuration.version
                && configuration.voters.contains { $0.acceptor == self.acceptor }
        }
    }

    /// The acceptor IDs of all data directories that have voted, in order of first vote.
    var acceptors: [AcceptorID] = []
    var voters: [Int: VoterState] = [:]
    var first: ClusterConfiguration?
    /// The chosen configurations after the first, by version.
    var successors: [UInt64: ClusterConfiguration] = [:]
    /// The configurations of all swaps of the head, each of which is chosen once its voter stores it (V4).
    var swaps: [ClusterConfiguration] = []

    /// The newest chosen configuration, even if no host knows that it is chosen.
    var newest: ClusterConfiguration? {
        self.successors.values.max { $0.version < $1.version } ?? self.first
    }
}

/// Checks of membership and reconfiguration (M1, M4, M5).
extension InvariantChecker {
    /// The proposed configurations that could still be chosen as the next version.
    var proposedSuccessors: [ClusterConfiguration] {
        let newest = self.membership.newest?.version ?? 0
        return self.values(proposedFor: .successor)
            .compactMap { try? ClusterConfiguration(bytes: $0) }
            .filter { $0.version > newest }
    }

    /// Records the voting state on the disk of a host whose agent starts.
    mutating func recordAgentStart(_ disk: DurableAcceptorState, of host: Int) {
        self.membership.voters[host] = MembershipCheckerState.VoterState(
            acceptor: disk.acceptor,
            configuration: disk.configuration.flatMap { try? ClusterConfiguration(bytes: $0) },
            serving: disk.activeConfiguration?.version ?? 1)
    }

    /// Records a batch of writes that has become durable.
    ///
    /// - Returns: The vote for which its acceptances count, or `nil` if the host does not vote or
    ///   the batch is only a state transfer (M6).
    mutating func vote(of host: Int, with writes: [DurableAcceptorWrite]) -> MembershipCheckerState
        .Vote?
    {
        guard var voter = self.membership.voters[host] else { return nil }
        var isCopying = false
        for write in writes {
            switch write {
            case .configuration(let bytes):
                guard let configuration = try? ClusterConfiguration(bytes: bytes) else {
                    self.fail(.defect, "\(self.names[host]) writes an unreadable configuration")
                    return nil
                }
                self.checkAdoption(configuration, host)
                voter.configuration = configuration
            case .activeConfiguration(let serving):
                voter.serving = serving.version
                isCopying = true
                if let first = voter.configuration, first.isRecovered, voter.isServing {
                    self.startRecoveredCluster(first.cluster)
                }
            default: break
            }
        }
        self.membership.voters[host] = voter
        guard voter.isServing, let configuration = voter.configuration,
            !isCopying || configuration.majority == 1,
            self.recovery.cluster ?? configuration.cluster == configuration.cluster
        else { return nil }
        return MembershipCheckerState.Vote(
            voterIndex: self.voterIndex(of: voter.acceptor), version: configuration.version,
            majority: configuration.majority, coversAllRows: isCopying)
    }

    private mutating func voterIndex(of acceptor: AcceptorID) -> Int {
        if let number = self.membership.acceptors.firstIndex(of: acceptor) { return number }
        self.membership.acceptors.append(acceptor)
        return self.membership.acceptors.count - 1
    }

    /// Checks that a host adopts only the chosen configuration of a version (I9).
    private mutating func checkAdoption(_ configuration: ClusterConfiguration, _ host: Int) {
        let version = configuration.version
        if configuration.isRecovered, configuration.cluster != self.membership.newest?.cluster,
            configuration.voters.first?.acceptor == self.membership.voters[host]?.acceptor
        {
            // R1: the recovering host alone decides on the first version of its cluster.
            self.membership.successors = self.membership.successors.filter { $0.key < version }
            self.membership.successors[version] = configuration
        }
        self.completeTakeover(version, by: host)
        let known = version == 1 ? self.membership.first : self.membership.successors[version]
        if version == 1, known == nil { self.membership.first = configuration }
        guard version > 1 || known != nil, known != configuration else { return }
        self.fail(
            .oneConfiguration,
            "\(self.names[host]) adopts a version \(version) that is not the chosen one")
    }

    /// Records the configuration that a takeover chooses, and checks that its version is new (V5).
    mutating func recordTakeover(_ head: StoreHead) {
        guard let newest = self.membership.newest else { return }
        if head.version <= newest.version {
            self.fail(.oneConfiguration, "\(head.voter.host) takes over as version \(head.version)")
        }
        self.membership.swaps.append(head.configuration(like: newest))
    }

    /// Records that a host has stored or committed the version of its own swap.
    mutating func completeTakeover(_ version: UInt64, by host: Int) {
        guard self.membership.successors[version] == nil else { return }
        let (name, cluster) = (self.names[host], self.membership.newest?.cluster)
        self.membership.successors[version] = self.membership.swaps.last {
            $0.version == version && $0.voters[0].host == name && $0.cluster == cluster
        }
    }

    /// Checks that a configuration has exactly one chosen successor (M1).
    mutating func checkSuccessor(_ accepted: Accepted) {
        guard let next = try? ClusterConfiguration(bytes: accepted.value) else {
            return self.fail(.defect, "the successor at \(accepted.ballot) cannot be read")
        }
        // A recovered cluster inherits the last proposal of its predecessor.
        guard self.recovery.cluster ?? next.cluster == next.cluster else { return }
        let before =
            next.version == 2 ? self.membership.first : self.membership.successors[next.version - 1]
        if let known = self.membership.successors[next.version], known != next {
            self.fail(.oneConfiguration, "version \(next.version - 1) has two successors")
        } else if next.previousVoters != before?.voters {
            self.fail(.oneConfiguration, "version \(next.version) has no predecessor")
        }
        self.membership.successors[next.version] = next
    }

    /// Checks that a removed or replaced data directory never becomes a member again (M15).
    mutating func checkChosen(
        _ register: RegisterID, _ record: HostRecord, after: RegisterHistory.Version?
    ) throws(WireFormatError) {
        guard let after, record.isMember else { return }
        let before = try HostRecord(bytes: after.value)
        guard !before.isMember || before.acceptor != record.acceptor else { return }
        for version in self.registers[register]?.versions ?? [] where version.ballot <= after.ballot
        {
            guard try HostRecord(bytes: version.value).acceptor == record.acceptor else { continue }
            return self.fail(
                .oneConfiguration, "\(register): a removed or replaced directory is a member again")
        }
    }
}
