import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation

/// Mutation tests that call a single state machine directly.
///
/// They cover clauses that a second safeguard masks, or that no simulation reaches.
extension MutationTest {
    static var stateMachineTests: [MutationTest] {
        Self.acceptorTests + Self.sessionTests + Self.guardTests + Self.nodeTests
            + Self.lockUnitTests
    }

    /// Unit tests for lock queues and quotas.
    ///
    /// A simulation misses a grant to a closed session, because the lock soon passes to the next
    /// waiter.
    private static var lockUnitTests: [MutationTest] {
        [
            Self.unit(
                .c4SkipsClosed, "a waiter with a closed session is skipped", .liveness
            ) {
                func waiter(_ number: UInt64, _ epoch: Epoch) -> LockQueueEntry {
                    LockQueueEntry(
                        session: SessionID(host: Self.host, epoch: epoch),
                        nonce: Self.nonce(number), processID: 1, since: WallTime(milliseconds: 0))
                }
                var record = KeyRecord()
                record.lock = LockState(permits: 1, waiters: [waiter(1, 1), waiter(2, 2)])
                let change = KeyRecordChange.lock(.advance(at: WallTime(milliseconds: 0)))
                let result = change.apply(to: record, counter: 9) {
                    $0.epoch == 1
                }
                guard case .write(let next) = result else { return false }
                return next.lock?.holders.map(\.queueEntry) == [waiter(2, 2)]
            },
            Self.unit(.c4NumberIsFree, "a new holder gets a free number", .mutualExclusion) {
                let time = WallTime(milliseconds: 0)
                func entry(_ number: UInt64) -> LockQueueEntry {
                    LockQueueEntry(
                        session: SessionID(host: Self.host, epoch: 1), nonce: Self.nonce(number),
                        processID: 1, since: time)
                }
                var record = KeyRecord()
                let holder = LockHolder(queueEntry: entry(1), token: 1, since: time, number: 2)
                record.lock = LockState(permits: 2, holders: [holder])
                let change = KeyRecordChange.lock(.acquire(entry(2), permits: 2, waits: true))
                let result = change.apply(to: record, counter: 9) { _ in false }
                guard case .write(let next) = result else { return false }
                return next.lock?.holders.map(\.number) == [2, 1]
            },
            Self.unit(.c13QueueReserve, "the end of a lock's queue is reserved", .liveness) {
                func waiter(_ number: Int) -> LockQueueEntry {
                    LockQueueEntry(
                        session: SessionID(host: Self.host, epoch: 1),
                        nonce: Self.nonce(UInt64(number)), processID: 1,
                        since: WallTime(milliseconds: 0), owner: Self.user(1))
                }
                var record = KeyRecord()
                record.lock = LockState(
                    permits: 1, waiters: (1...LockState.unprivilegedWaiterCount).map(waiter))
                let change = KeyRecordChange.lock(.acquire(waiter(9999), permits: 1, waits: true))
                let result = change.apply(to: record, counter: 9) { _ in false }
                guard case .keep(.queueFull) = result else { return false }
                return true
            },
            Self.unit(.c13UserQuota, "a user has a quota of locks", .liveness) {
                var (usage, quota) = (LockAttemptCounts(), LockQuota())
                quota.perUser = 2
                usage.add(3, of: Self.user(1))
                return usage.check(Self.user(1), against: quota) == .exceeded(.userQuota(2))
            },
            Self.unit(.c13SharedQuota, "all users share a quota of locks", .liveness) {
                var (usage, quota) = (LockAttemptCounts(), LockQuota())
                quota.allUsers = 2
                for id: UInt32 in 1...3 { usage.add(1, of: Self.user(id)) }
                return usage.check(Self.user(1), against: quota) == .exceeded(.sharedQuota(2))
            },
        ]
    }

    private static func user(_ id: UInt32) -> LockOwner {
        LockOwner(userID: id, name: nil, isPrivileged: false)
    }

    /// Creates a mutation test that checks one state machine directly.
    ///
    /// - Parameters:
    ///   - mutant: The mutant to detect.
    ///   - name: The description in the report.
    ///   - rule: The invariant that depends on the clause.
    ///   - isCorrect: Returns whether the state machine behaves as the clause requires.
    /// - Returns: A test that runs once.
    static func unit(
        _ mutant: Mutant, _ name: String, _ rule: Violation.Rule,
        _ isCorrect: @escaping @Sendable () -> Bool
    ) -> MutationTest {
        MutationTest(mutant, .unit(name), violates: [rule], maxSeeds: 1) { _ in
            isCorrect() ? nil : Violation(rule, at: .zero, "check failed: \(name)")
        }
    }

    // MARK: Acceptors

    private static let register = RegisterID(bucket: RegisterID.keyBucket, key: "k")

    private static func ballot(_ counter: UInt64, _ incarnation: UInt64 = 7) -> Ballot {
        Ballot(counter: counter, incarnation: incarnation)
    }

    private static func durable(ceiling: UInt64, accepted: Ballot? = nil) -> DurableAcceptorState {
        var state = DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1), ceiling: ceiling)
        if let accepted { state.registers[Self.register] = Accepted(ballot: accepted, value: [1]) }
        return state
    }

    private static var acceptorTests: [MutationTest] {
        [
            Self.unit(
                .p3AcceptedIsPromised,
                "a ballot accepted above the ceiling stays promised after a restart",
                .durableBeforeReply
            ) {
                // This is the state after an accept request that did not prepare the next ballot.
                var acceptor = Acceptor(
                    restoring: Self.durable(ceiling: 1000, accepted: Self.ballot(5000)))
                let late = Accepted(ballot: Self.ballot(4000), value: [2])
                let response = acceptor.accept(Self.register, late, promiseNext: false)
                return response.reply == .nack(promised: Self.ballot(5000))
            },
            Self.unit(
                .p5CeilingAtStart, "a restarted voter rejects an accept below its ceiling",
                .durableBeforeReply
            ) {
                // The previous incarnation promised 900, but only in memory.
                var acceptor = Acceptor(
                    restoring: Self.durable(ceiling: 1000, accepted: Self.ballot(700)))
                let older = Accepted(ballot: Self.ballot(800), value: [2])
                let response = acceptor.accept(Self.register, older, promiseNext: false)
                guard case .nack = response.reply else { return false }
                return true
            },
            Self.unit(
                .p5WholeCounterAtStart, "no ballot with the ceiling's counter is promised twice",
                .durableBeforeReply
            ) {
                var acceptor = Acceptor(
                    restoring: Self.durable(ceiling: 1000))
                let response = acceptor.prepare(Self.register, ballot: Self.ballot(1000))
                guard case .nack = response.reply else { return false }
                return true
            },
            Self.unit(
                .p12TokenRises, "a claim needs a counter above the current token",
                .tokensIncrease
            ) {
                var record = KeyRecord()
                record.token = 9
                record.job = JobDefinition(
                    spec: MutationScenario.spec, generation: 1, isWanted: true, isTransient: false)
                let claim = KeyRecordChange.claim(
                    session: Self.session, nonce: Self.nonce(1), at: WallTime(milliseconds: 0))
                let result = claim.apply(to: record, counter: 9) { _ in
                    false
                }
                return result == .needsCounter(above: 9)
            },
        ]
    }

    // MARK: Sessions

    static let host: HostName = Self.hostName("h0")

    static func hostName(_ text: String) -> HostName {
        guard let name = try? HostName(text) else { preconditionFailure("invalid host name") }
        return name
    }

    static var session: SessionID { SessionID(host: Self.host, epoch: 1) }

    static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 0, low: number) }

    static func clockReading(_ milliseconds: Int64) -> ClockReading {
        let nanoseconds = 1_000_000_000_000 + milliseconds * 1_000_000
        return ClockReading(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds)
    }

    static let sessionDetails = SessionHostMetadata(
        labels: [], address: "h0:1", leaseDuration: .seconds(6))

    private static func heartbeat(
        _ nonce: Nonce, leaseDuration: Duration = .seconds(6)
    ) -> VoterLeaseTracker.Heartbeat {
        VoterLeaseTracker.Heartbeat(
            epoch: 1, nonce: nonce, agentNumber: 1, sequence: 1, leaseDuration: leaseDuration)
    }

    /// Returns a session voter whose startup quarantine is long over.
    private static func sessionVoter(
        leaseDuration: Duration = .seconds(6), record: SessionRecord? = nil
    ) -> VoterLeaseTracker {
        VoterLeaseTracker(
            records: record.map { [Self.host: $0] } ?? [:], startedAt: Self.clockReading(-100_000),
            leaseDuration: leaseDuration)
    }

    private static var sessionTests: [MutationTest] {
        [
            Self.unit(
                .s1CloseIsChosen, "a new session needs a chosen close",
                .noExecutionAfterClose
            ) {
                let record = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .closed(.expired))
                let change = SessionChange.open(epoch: 2, nonce: Self.nonce(2), Self.sessionDetails)
                let result = change.apply(to: record, isChosen: false)
                return result == .keep(.closingNotChosen)
            },
            Self.unit(
                .s1EpochsRise, "an epoch is never reused", .noExecutionAfterClose
            ) {
                let record = SessionRecord(
                    epoch: 2, nonce: Self.nonce(1), phase: .closed(.expired))
                let change = SessionChange.open(epoch: 2, nonce: Self.nonce(2), Self.sessionDetails)
                let result = change.apply(to: record, isChosen: true)
                return result == .keep(.wrongEpoch)
            },
            Self.unit(
                .s2ClosedIsFinal, "a close does not overwrite another close", .noExecutionAfterClose
            ) {
                let record = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .closed(.expired))
                let change = SessionChange.close(epoch: 1, nonce: Self.nonce(1), .byHolder)
                let result = change.apply(to: record, isChosen: false)
                return result == .keep(.already)
            },
            Self.unit(
                .s4LongerLeaseApplies, "a heartbeat's longer lease duration applies",
                .noExecutionAfterClose
            ) {
                var voter = Self.sessionVoter(leaseDuration: .seconds(2))
                _ = voter.receive(
                    Self.heartbeat(Self.nonce(1)), of: Self.host, at: Self.clockReading(0))
                return voter.refusesExpiry(of: Self.host, epoch: 1, at: Self.clockReading(5900))
            },
            Self.unit(
                .s8VoterUsesSlowerClock, "a voter's timer stops while its machine is suspended",
                .noExecutionAfterClose
            ) {
                var voter = Self.sessionVoter()
                _ = voter.receive(
                    Self.heartbeat(Self.nonce(1)), of: Self.host, at: Self.clockReading(0))
                var resumed = Self.clockReading(60_000)
                resumed.monotonicNanoseconds = Self.clockReading(10).monotonicNanoseconds
                return voter.refusesExpiry(of: Self.host, epoch: 1, at: resumed)
            },
            Self.unit(
                .s8HolderUsesFasterClock, "a holder's lease elapses while its machine is suspended",
                .noExecutionAfterClose
            ) {
                let lease = LeaseholderState(
                    epoch: 1, nonce: Self.nonce(1), agentNumber: 1, settings: .defaults(),
                    voterCount: 3, now: Self.clockReading(0))
                var resumed = Self.clockReading(10)
                resumed.bootNanoseconds = Self.clockReading(60_000).bootNanoseconds
                return lease.isPastDeadline(at: resumed)
            },
            Self.unit(
                .s12SessionNonceMatches, "a second process with the same host name is rejected",
                .noExecutionAfterClose
            ) {
                let record = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .open(Self.sessionDetails))
                var voter = Self.sessionVoter(record: record)
                let response = voter.receive(
                    Self.heartbeat(Self.nonce(2)), of: Self.host, at: Self.clockReading(0))
                return response == .refused(record)
            },
        ]
    }
}
