import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// What the checker remembers about replicas, by data directory (I20).
struct ReplicaWatch: Sendable {
    /// The records that were chosen in one cluster at one moment.
    struct State: Sendable {
        let cluster: ClusterID
        let records: [RegisterID: RegisterHistory.Version]
    }

    /// The state when each replica first sent its latest poll.
    var polls: [AcceptorID: (attempt: UInt64, state: State)] = [:]
    /// The newest state that each replica has stored as complete.
    var complete: [AcceptorID: State] = [:]
    /// The cluster whose next only voter is to be lost as soon as it is chosen.
    var doomedCluster: ClusterID?
}

/// Clusters with one voter: changes to and from that state, and checks of replicas (R10, R11).
extension World {
    /// Changes between one voter and three, and sometimes loses the next only voter at once.
    ///
    /// - Returns: The host to lose now.
    mutating func tendOnlyVoter() -> Int? {
        guard !self.isQuiet, !self.recovery.backups.isEmpty,
            let configuration = self.chosenConfiguration
        else { return nil }
        let isAlone = configuration.voters.count == 1
        if isAlone, self.replicas.doomedCluster.take() == configuration.cluster {
            return self.hosts.firstIndex {
                $0.disk.durable.acceptor == configuration.voters[0].acceptor
            }
        }
        guard self.hosts.count >= 3, self.happens(self.plan.majorityLosses / 2) else { return nil }
        self.request(.seats(isAlone ? 3 : 1, []), on: self.random.below(self.hosts.count))
        if !isAlone, self.random.chance(0.5) { self.replicas.doomedCluster = configuration.cluster }
        return nil
    }

    /// Records what is chosen when a replica sends a new poll.
    mutating func notePoll(_ envelope: Envelope) {
        guard case .replica(.poll(let poll)) = envelope.message, let cluster = envelope.cluster,
            self.settings.founderCount != nil,
            self.replicas.polls[envelope.acceptor]?.attempt != poll.attempt
        else { return }
        // Until a recovered cluster serves, the checker has the records of its predecessor.
        let isCurrent =
            (self.checker.recovery.cluster ?? self.checker.votes.first?.cluster) == cluster
        let records = isCurrent ? self.checker.registers.compactMapValues(\.newest) : [:]
        self.replicas.polls[envelope.acceptor] = (
            poll.attempt, ReplicaWatch.State(cluster: cluster, records: records)
        )
    }

    /// Checks a batch that marks a replica as complete, or that begins a recovery without a voter.
    mutating func checkReplica(_ writes: [DurableWrite], of host: Int) {
        let acceptor = self.hosts[host].disk.durable.acceptor
        for write in writes {
            switch write {
            case .dataMark(let mark) where mark.isComplete:
                guard let state = self.replicas.polls[acceptor]?.state else { continue }
                self.require(state, on: host, "calls its replica complete")
                self.replicas.complete[acceptor] = state
            case .configuration(let bytes) where self.checker.votes.seats[host]?.isServing == false:
                guard let next = try? ClusterConfiguration(bytes: bytes), next.isRecovered,
                    next.voters[0].acceptor == acceptor, let origin = next.origin
                else { continue }
                for member in self.hosts[host].node?.members ?? []
                where !member.isLeaving && !origin.lost.contains(where: { $0.host == member.host })
                {
                    guard let state = self.replicas.complete[member.acceptor],
                        state.cluster == origin.cluster
                    else { continue }
                    self.require(state, on: host, "recovers with the replica of \(member.host)")
                }
            default: break
            }
        }
    }

    /// Requires that a disk has each record of `state` or a later one, unless it was deleted.
    private mutating func require(_ state: ReplicaWatch.State, on host: Int, _ claim: String) {
        guard (self.checker.recovery.cluster ?? state.cluster) == state.cluster else { return }
        for (register, expected) in state.records.sorted(by: { $0.key < $1.key }) {
            if let row = self.hosts[host].disk.durable.registers[register] {
                if row.ballot >= expected.ballot { continue }
                // An older tombstone may remain of a register that was deleted again and collected.
                if [row.value, expected.value].allSatisfy({ Self.isTombstone($0, of: register) }) {
                    continue
                }
            } else if self.checker.registers[register]?.versions.contains(where: {
                $0.ballot >= expected.ballot && Self.isTombstone($0.value, of: register)
            }) == true {
                continue
            }
            return self.checker.fail(
                .replicaIsComplete,
                "\(self.names[host]) \(claim), and lacks \(register) at \(expected.ballot)")
        }
    }

    private static func isTombstone(_ value: [UInt8], of register: RegisterID) -> Bool {
        if register.isOfEntries { return (try? EntryRecord(bytes: value))?.isEmpty ?? false }
        guard register.bucket == RegisterID.keyBucket else { return false }
        return (try? KeyRecord(bytes: value))?.isEmpty ?? false
    }
}
