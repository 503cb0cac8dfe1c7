import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// What the checker knows of configurations, and of who votes under which.
struct VoteWatch: Sendable {
    /// What an acceptance counts for.
    struct Vote: Sendable {
        /// The number of the voter, below 64.
        var number: Int
        var version: UInt64
        var majority: Int
        /// Whether it counts for all that the disk holds: nobody else has a say in what the only
        /// voter of a version begins with, but for sessions (M6).
        var isInheritance = false
    }

    /// What the disk of a host says of its vote.
    struct Seat: Sendable {
        var acceptor: AcceptorID
        var configuration: ClusterConfiguration?
        var serving: UInt64

        /// Whether the host answers as a voter of the newest configuration that it knows (M4).
        var isServing: Bool {
            guard let configuration = self.configuration else { return false }
            return self.serving == configuration.version
                && configuration.voters.contains { $0.acceptor == self.acceptor }
        }
    }

    /// Every data directory, by its number.
    var acceptors: [AcceptorID] = []
    var seats: [Int: Seat] = [:]
    var first: ClusterConfiguration?
    /// The configurations that were chosen to follow, by their version.
    var successors: [UInt64: ClusterConfiguration] = [:]

    /// The newest configuration that is chosen, whoever knows it.
    var newest: ClusterConfiguration? {
        self.successors.values.max { $0.version < $1.version } ?? self.first
    }
}

/// Checks of members and votes (M1, M4, M5).
extension Checker {
    /// What may be chosen to follow the newest configuration, or never.
    var proposedSuccessors: [ClusterConfiguration] {
        let newest = self.votes.newest?.version ?? 0
        return self.values(proposedFor: .successor)
            .compactMap { try? ClusterConfiguration(bytes: $0) }
            .filter { $0.version > newest }
    }

    /// Takes the disk of a host whose agent starts.
    mutating func open(_ disk: DurableState, of host: Int) {
        self.votes.seats[host] = VoteWatch.Seat(
            acceptor: disk.acceptor,
            configuration: disk.configuration.flatMap { try? ClusterConfiguration(bytes: $0) },
            serving: disk.serving?.version ?? 1)
    }

    /// Takes a batch that has become durable.
    ///
    /// - Returns: As what its acceptances count; `nil` if it only copies what others accepted (M6).
    mutating func vote(of host: Int, with writes: [DurableWrite]) -> VoteWatch.Vote? {
        guard var seat = self.votes.seats[host] else { return nil }
        var isCopying = false
        for write in writes {
            switch write {
            case .configuration(let bytes):
                guard let configuration = try? ClusterConfiguration(bytes: bytes) else {
                    self.fail(.defect, "\(self.names[host]) writes an unreadable configuration")
                    return nil
                }
                self.takes(configuration, host)
                seat.configuration = configuration
            case .serving(let serving):
                seat.serving = serving.version
                isCopying = true
                if let first = seat.configuration, first.isRecovered, seat.isServing {
                    self.beginRecovered(first.cluster)
                }
            default: break
            }
        }
        self.votes.seats[host] = seat
        guard seat.isServing, let configuration = seat.configuration,
            !isCopying || configuration.majority == 1,
            self.recovery.cluster ?? configuration.cluster == configuration.cluster
        else { return nil }
        return VoteWatch.Vote(
            number: self.number(of: seat.acceptor), version: configuration.version,
            majority: configuration.majority, isInheritance: isCopying)
    }

    private mutating func number(of acceptor: AcceptorID) -> Int {
        if let number = self.votes.acceptors.firstIndex(of: acceptor) { return number }
        self.votes.acceptors.append(acceptor)
        return self.votes.acceptors.count - 1
    }

    /// Checks that a host takes only the one configuration that is chosen (I9).
    private mutating func takes(_ configuration: ClusterConfiguration, _ host: Int) {
        let version = configuration.version
        if configuration.isRecovered, configuration.cluster != self.votes.newest?.cluster,
            configuration.voters.first?.acceptor == self.votes.seats[host]?.acceptor
        {
            // R1: the recovering host alone decides on the first version of its cluster.
            self.votes.successors = self.votes.successors.filter { $0.key < version }
            self.votes.successors[version] = configuration
        }
        let known = version == 1 ? self.votes.first : self.votes.successors[version]
        if version == 1, known == nil { self.votes.first = configuration }
        guard version > 1 || known != nil, known != configuration else { return }
        self.fail(
            .oneConfiguration,
            "\(self.names[host]) takes a version \(version) that is not the chosen one")
    }

    /// Checks that one configuration has one successor, whenever that is chosen (M1).
    mutating func choseSuccessor(_ accepted: Accepted) {
        guard let next = try? ClusterConfiguration(bytes: accepted.value) else {
            return self.fail(.defect, "the successor at \(accepted.ballot) cannot be read")
        }
        // A recovered cluster inherits the last proposal of its predecessor.
        guard self.recovery.cluster ?? next.cluster == next.cluster else { return }
        let before =
            next.version == 2 ? self.votes.first : self.votes.successors[next.version - 1]
        if let known = self.votes.successors[next.version], known != next {
            self.fail(.oneConfiguration, "version \(next.version - 1) has two successors")
        } else if next.before != before?.voters {
            self.fail(.oneConfiguration, "version \(next.version) follows no other")
        }
        self.votes.successors[next.version] = next
    }

    /// Checks that a directory that was removed or replaced is never a member again (M15).
    mutating func chose(
        _ register: RegisterID, _ record: HostRecord, after: RegisterHistory.Version?
    ) throws(MalformedBytes) {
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
