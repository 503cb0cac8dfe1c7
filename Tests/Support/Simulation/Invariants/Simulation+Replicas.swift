import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The state for checking that the replica of a sole voter is complete, by data directory (I20).
struct ReplicaCheckerState: Sendable {
    /// The newest chosen records of one cluster at one instant.
    struct Snapshot: Sendable {
        let cluster: ClusterID
        let records: [RegisterID: RegisterHistory.Version]
    }

    /// For each replica, the chosen records at the time that it first sent its latest poll.
    var polls: [AcceptorID: (attempt: UInt64, state: Snapshot)] = [:]
    /// The snapshot for each mark that is not durable yet.
    var marks: [AcceptorID: [ReplicaFreshnessMark: Snapshot]] = [:]
    /// For each replica, the newest snapshot that it has marked as complete.
    var complete: [AcceptorID: Snapshot] = [:]
    /// The cluster whose next sole voter will be lost as soon as that configuration is chosen.
    var doomedCluster: ClusterID?
}

/// Reconfigurations to and from a sole voter, and checks of its replica (R10, R11).
extension Simulation {
    /// Occasionally switches between one and three voters, and sometimes loses the new sole voter
    /// immediately.
    ///
    /// - Returns: The index of the host to lose now, if any.
    mutating func stepSoleVoter() -> Int? {
        guard !self.haveFaultsEnded, !self.recovery.backups.isEmpty,
            let configuration = self.chosenConfiguration
        else { return nil }
        let isSoleVoter = configuration.voters.count == 1
        if isSoleVoter, self.replicas.doomedCluster.take() == configuration.cluster {
            return self.hosts.firstIndex {
                $0.disk.durable.acceptor == configuration.voters[0].acceptor
            }
        }
        guard self.hosts.count >= 3, self.occurs(self.plan.majorityLosses / 2) else { return nil }
        self.request(.setVoters(isSoleVoter ? 3 : 1, []), on: self.random.below(self.hosts.count))
        if !isSoleVoter, self.random.chance(0.5) {
            self.replicas.doomedCluster = configuration.cluster
        }
        return nil
    }

    /// Takes a snapshot of the chosen records when a replica sends a new poll.
    mutating func recordReplicaPoll(_ envelope: Envelope) {
        guard case .replica(.poll(let poll)) = envelope.messages[0], let cluster = envelope.cluster,
            self.settings.initialMemberCount != nil,
            self.replicas.polls[envelope.acceptor]?.attempt != poll.attempt
        else { return }
        // Until a recovered cluster serves, the checker has the records of its predecessor.
        let isCurrent =
            (self.checker.recovery.cluster ?? self.checker.membership.first?.cluster) == cluster
        let records = isCurrent ? self.checker.registers.compactMapValues(\.newest) : [:]
        self.replicas.polls[envelope.acceptor] = (
            poll.attempt, ReplicaCheckerState.Snapshot(cluster: cluster, records: records)
        )
    }

    /// Remembers the poll that a mark answers, because a stalled disk can store it after later polls.
    mutating func recordReplicaMarks(_ writes: [DurableAcceptorWrite], of host: Int) {
        let acceptor = self.hosts[host].disk.durable.acceptor
        for case .completenessMark(let mark) in writes where mark.isComplete {
            self.replicas.marks[acceptor, default: [:]][mark] = self.replicas.polls[acceptor]?.state
        }
    }

    /// Checks a durable batch that marks a replica as complete, or that starts a recovery on a
    /// non-voter.
    mutating func checkReplica(_ writes: [DurableAcceptorWrite], of host: Int) {
        let acceptor = self.hosts[host].disk.durable.acceptor
        for write in writes {
            switch write {
            case .completenessMark(let mark) where mark.isComplete:
                guard let state = self.replicas.marks[acceptor]?.removeValue(forKey: mark) else {
                    continue
                }
                self.require(state, on: host, "marks its replica complete")
                self.replicas.complete[acceptor] = state
            case .configuration(let bytes)
            where self.checker.membership.voters[host]?.isServing == false:
                guard let next = try? ClusterConfiguration(bytes: bytes), next.isRecovered,
                    next.voters[0].acceptor == acceptor, let origin = next.origin
                else { continue }
                for member in self.hosts[host].node?.value.members ?? []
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

    /// Requires that a host's disk has each record of `state` or a later version, unless the record
    /// was deleted.
    private mutating func require(
        _ state: ReplicaCheckerState.Snapshot, on host: Int, _ claim: String
    ) {
        guard (self.checker.recovery.cluster ?? state.cluster) == state.cluster else { return }
        for (register, expected) in state.records.sorted(by: { $0.key < $1.key }) {
            // R13: a release deletes the hold.
            if register == RestoreHold.entry.register, self.recovery.isBusy { continue }
            if let row = self.hosts[host].disk.durable.registers[register] {
                if row.ballot >= expected.ballot { continue }
                // The replica may keep an older tombstone of a register that was deleted again and
                // collected.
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
        if register.isEntry { return (try? EntryRecord(bytes: value))?.isEmpty ?? false }
        guard register.bucket == RegisterID.keyBucket else { return false }
        return (try? KeyRecord(bytes: value))?.isEmpty ?? false
    }
}
