import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for recovery from quorum loss and for backups (R1 to R8, C11).
extension MutationTest {
    static var recoveryTests: [MutationTest] {
        Self.recoveringVoterTests + Self.replicaTests + Self.rejoinTests + Self.backupTests
            + Self.randomRecoveryTests
            + Self.recoveryHoldTests
    }

    // MARK: Random simulations

    private static var randomRecoveryTests: [MutationTest] {
        let repeating: [Mutant] = [
            .r8DueTicksAreUnknown, .r8SequencesAreHeld, .r8InvitationsAreRevoked, .r8JobsAreHeld,
        ]
        return repeating.map {
            Self.randomized(.recovery, $0, violates: [.noRepeatAfterRecovery])
        }
            + [
                Self.randomized(
                    .recovery, .r8TasksAreHeld, violates: [.noRepeatAfterRecovery, .queuePolicy]),
                Self.randomized(
                    .recovery, .r6SessionsAreClosed,
                    violates: [.noRunSurvivesRecovery, .noExecutionAfterClose]),
                Self.randomized(
                    .recovery, .r7BaseFromClock, violates: [.tokensIncrease]),
                Self.randomized(
                    .recovery, .r7OperatorTokenIsObeyed, violates: [.tokensIncrease]),
                Self.randomized(
                    .recovery, .r5AllPagesOfOneSnapshot, violates: [.backupIsPointInTime]),
            ]
    }

    // MARK: Holds

    private static let recoveryTime = WallTime(milliseconds: 1_700_000_000_000)

    /// Returns the record of a key after a recovery has applied its holds.
    private static func recovered(_ record: KeyRecord) -> KeyRecord {
        var holds = RecoveryRecordRewriter(base: 1 << 50, time: Self.recoveryTime)
        guard case .replace(let bytes) = holds.apply(to: .key(Self.key), value: record.bytes),
            let held = try? KeyRecord(bytes: bytes)
        else { return record }
        return held
    }

    /// The record of a job that ticks every second and has decided no tick in the last ten seconds.
    private static var scheduledJobRecord: KeyRecord {
        var (record, spec) = (KeyRecord(), JobSpec(command: ["tick"]))
        spec.schedule = JobSchedule(.every(.seconds(1), anchor: WallTime(milliseconds: 0)))
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        record.schedule = ScheduleState(
            since: WallTime(milliseconds: Self.recoveryTime.milliseconds - 10_000))
        return record
    }

    private static var recoveryHoldTests: [MutationTest] {
        [
            Self.unit(
                .r7SlowClockIsRefused, "a clock behind the stored tokens is rejected",
                .tokensIncrease
            ) {
                (try? RecoveryCounterBase.compute(clock: Self.recoveryTime, stored: 1 << 60)) == nil
            },
            Self.unit(
                .r8SlotsAreCleared, "a slot accepted its task before the recovery",
                .noRepeatAfterRecovery
            ) {
                Self.slotRecord(ticket: 5000, recoveryBase: 0).map(Self.recovered)?.shouldRun
                    == false
            },
            Self.unit(
                .r8FencesAreRaised, "a writer has a token of the lost cluster",
                .noRepeatAfterRecovery
            ) {
                var record = EntryRecord()
                record.fence = 5
                var holds = RecoveryRecordRewriter(base: 1 << 50, time: Self.recoveryTime)
                let register = EntryID(key: Self.key).register
                guard case .replace(let bytes) = holds.apply(to: register, value: record.bytes)
                else { return false }
                let put = EntryPut(value: [1], condition: .any, fence: 6, at: Self.recoveryTime)
                return EntryRecordChange.put(put, request: Self.nonce(1)).apply(
                    to: try? EntryRecord(bytes: bytes), counter: 1 << 51,
                    isClosed: { _ in false }, hasEnded: { _ in false }) == .keep(.staleFence)
            },
            Self.unit(
                .r8TurnsRise, "a host knows a turn of the lost cluster", .noRepeatAfterRecovery
            ) {
                let turns = [0, 4000].map {
                    Self.slotRecord(ticket: 5000, recoveryBase: $0)?.task?.assignment.turn
                }
                return turns == [1, 4001]
            },
            Self.unit(
                .r8ClaimedTicksAreUnknown, "a tick was waiting for a host", .noRepeatAfterRecovery
            ) {
                var record = Self.scheduledJobRecord
                record.schedule?.run = UnfinishedTick(tick: Self.recoveryTime)
                return record.shouldRun && !Self.recovered(record).shouldRun
            },
            Self.unit(
                .r8OldPlanIsRefused, "a host plans ticks from an old record", .noRepeatAfterRecovery
            ) {
                let (old, now) = (Self.scheduledJobRecord, Self.recoveryTime)
                let plan = DueTickDecisionPlan(
                    generation: 1, after: old.schedule?.decidedThrough ?? now, missed: [],
                    due: [now])
                let change = KeyRecordChange.schedule(
                    .decideTicks(plan, session: Self.session, nonce: Self.nonce(1), at: now))
                return [old, Self.recovered(old)].map {
                    change.apply(to: $0, counter: 9, isClosed: { _ in false }) == .keep(.already)
                } == [false, true]
            },
            Self.unit(
                .r8OldRequestIsUnknown, "a restart was proposed before the recovery",
                .noRepeatAfterRecovery
            ) {
                Self.responseToRestartAcrossRecovery() == .unknown
            },
        ]
    }

    /// Returns the response to a `restart` that the lost voters may have chosen but the survivor
    /// does not have.
    private static func responseToRestartAcrossRecovery() -> NodeResponse? {
        var host = SingleNodeHarness(voters: [1, 2, 3])
        host.handle(.guardReported(.hello(Self.hello(nil))))
        let row = SingleNodeHarness.row(.key(Self.key), 0, Self.scheduledJobRecord.bytes)
        func promise(from voter: Int) {
            let attempt = host.lastSent(to: voter) {
                if case .prepare(let attempt, row.register, _) = $0 { attempt } else { nil }
            }
            host.receive(
                .promise(attempt: attempt ?? 0, accepted: row.accepted, isCopy: false), from: voter)
        }
        host.handle(.requested(1, .change(Self.key, .restart)))
        for voter in 2...3 { promise(from: voter) }
        Self.announceRecovery(to: &host)
        host.advance(milliseconds: 100)
        promise(from: 1)
        return host.response
    }

    // MARK: The recovering voter

    private static var recoveringVoterTests: [MutationTest] {
        [
            Self.unit(
                .r1LostAreSilent, "a host that responds cannot be named lost", .oneConfiguration
            ) {
                let host = Self.recoveringVoter(reachable: 2)
                return host.response == .membership(.refused(.hostIsAlive(Self.hostNames[2])))
            },
            Self.unit(.r1MergesAllSurvivors, "the rows of another survivor are kept", .linearizable)
            {
                var host = Self.recoveringVoter(
                    of: [0, 1, 2, 3, 4], without: [2, 3, 4], reachable: 1)
                host.deliverSurvivorRows(
                    [SingleNodeHarness.valueRow], from: 1, version: host.configuration.version)
                return host.storesValue
            },
            Self.unit(
                .r1CountersStartAtBase, "tokens continue above those of the lost voters",
                .tokensIncrease
            ) {
                var host = Self.recoveringVoter()
                host.advance(milliseconds: 7000)
                host.put()
                guard case .entry(let record?, nil) = host.response else { return false }
                return record.token > 1_000_000_000
            },
            Self.unit(
                .r2Waits, "nothing is chosen until the old leases have expired", .mutualExclusion
            ) {
                var host = Self.recoveringVoter()
                host.put()
                let isChosen = [5999, 2000].map { (duration: Int64) in
                    host.advance(milliseconds: duration)
                    return if case .entry = host.response { true } else { false }
                }
                return isChosen == [false, true]
            },
            Self.unit(.r2WaitsEachTime, "the same agent recovers a second time", .mutualExclusion) {
                var host = SingleNodeHarness()
                return [[1, 2], [3, 4]].allSatisfy { lost in
                    host.advance(milliseconds: 7000)
                    host.handle(
                        .requested(2, .recover(lost: lost.map { SingleNodeHarness.voter($0).host }))
                    )
                    guard case .membership(.done(let next)) = host.response else { return false }
                    host.configuration = next
                    let waits = !host.hasActivated
                    host.advance(milliseconds: 7000)
                    host.configuration = host.nextConfiguration([0, 3, 4])
                    host.receive(.configuration(host.configuration), from: 3)
                    return waits
                }
            },
        ]
    }

    /// Returns a voter that was asked to recover without the `lost` hosts.
    ///
    /// It has had no recent contact with any peer except `other`.
    private static func recoveringVoter(
        of voters: [Int] = [0, 1, 2], without lost: [Int] = [1, 2], reachable other: Int? = nil
    ) -> SingleNodeHarness {
        var host = SingleNodeHarness(voters: voters)
        host.advance(milliseconds: 7000)
        if let other { host.receive(.probe(sequence: 1), from: other) }
        host.handle(.requested(2, .recover(lost: lost.map { SingleNodeHarness.voter($0).host })))
        return host
    }

    // MARK: Backups

    private static var backupTests: [MutationTest] {
        @Sendable func snapshot(_ host: inout SingleNodeHarness) -> BackupSnapshotMessage {
            host.receive(.snapshot(.create(attempt: 1)), from: 2)
            let number = host.lastSent(to: 2) {
                if case .snapshot(.created(_, let number)) = $0 { number } else { nil }
            }
            return .read(attempt: 2, number: number ?? 0, after: nil)
        }
        @Sendable func hasAccepted(_ host: SingleNodeHarness) -> Bool {
            host.lastSent(to: 1) { if case .accepted = $0 { true } else { nil } } ?? false
        }
        return [
            Self.unit(
                .r5NewerWritesAreWithheld, "a write waits for the backup's point in time",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                let read = snapshot(&host)
                host.accept(SingleNodeHarness.valueRow)
                let waits = !hasAccepted(host)
                host.receive(.snapshot(read), from: 2)
                return waits && hasAccepted(host)
            },
            Self.unit(.r5UnreadSnapshotExpires, "a snapshot is read too late", .linearizable) {
                var host = SingleNodeHarness()
                let read = snapshot(&host)
                host.accept(SingleNodeHarness.valueRow)
                host.advance(milliseconds: 2000)
                host.receive(.snapshot(read), from: 2)
                return hasAccepted(host)
                    && host.lastSent(to: 2) { if case .transferPage = $0 { true } else { nil } }
                        == nil
            },
            Self.unit(.r5OnlyActiveVoters, "a new voter has no rows yet", .linearizable) {
                var host = SingleNodeHarness(voters: [1, 2, 3])
                host.seal(for: [0, 1, 2])
                host.receive(.snapshot(.create(attempt: 1)), from: 2)
                return host.lastSent(to: 2) { if case .snapshot = $0 { true } else { nil } } == nil
            },
            Self.unit(.r5NoLateSource, "a voter is late for a backup", .linearizable) {
                var host = SingleNodeHarness()
                host.handle(.requested(2, .backup(1, after: nil)))
                let attempt = host.lastSent(to: 1) {
                    if case .snapshot(.create(let attempt)) = $0 { attempt } else { nil }
                }
                for voter in 1...2 {
                    host.receive(.snapshot(.created(attempt: attempt ?? 0, number: 7)), from: voter)
                    host.advance(milliseconds: 50)
                }
                return host.messages(to: 2).contains(.snapshot(.drop(number: 7)))
            },
        ]
    }

    // MARK: The other hosts

    private static var rejoinTests: [MutationTest] {
        [
            Self.unit(
                .r3LeaseIsOver, "a host does not rejoin while it has a lease", .mutualExclusion
            ) {
                !Self.nonVoterLearningOfRecovery(after: 1000).effects.contains(
                    .sendToGuard(.retire(epoch: 1)))
                    && Self.nonVoterLearningOfRecovery(after: 7000).effects.contains(
                        .sendToGuard(.retire(epoch: 1)))
            },
            Self.unit(
                .r3EpochIsRetired, "a host does not rejoin before its epoch is retired",
                .mutualExclusion
            ) {
                let host = Self.nonVoterLearningOfRecovery(after: 7000)
                return host.effects.contains(.sendToGuard(.retire(epoch: 1)))
                    && host.disk.configuration != host.configuration.bytes
            },
            Self.unit(
                .r3GuardHasReported, "the guard has not sent its hello yet", .noRunSurvivesRecovery
            ) {
                var host = SingleNodeHarness(voters: [1, 2, 3])
                Self.announceRecovery(to: &host)
                return host.disk.configuration != host.configuration.bytes
            },
            Self.unit(
                .c11NoRunAcrossRecovery, "a task assigned before a recovery does not run",
                .mutualExclusion
            ) {
                [4000, 6000].map { Self.slotRecord(ticket: 5000, recoveryBase: $0)?.shouldRun }
                    == [true, false]
            },
        ]
    }

    /// Returns a non-voter that learns of a recovery on `h1` the given number of milliseconds after
    /// its lease began.
    private static func nonVoterLearningOfRecovery(after milliseconds: Int64) -> SingleNodeHarness {
        var host = SingleNodeHarness(voters: [1, 2, 3])
        let session = GuardSession(
            epoch: 1, nonce: Self.nonce(1), owner: Self.acceptor(0),
            fencingBudget: .milliseconds(4200), wakeUpDelay: .milliseconds(300))
        host.handle(.guardReported(.hello(Self.hello(session))))
        let sequence = host.lastSent(to: 2) {
            if case .heartbeat(let heartbeat) = $0 { heartbeat.sequence } else { nil }
        }
        for voter in 2...3 {
            host.receive(
                .heartbeatAcknowledged(agentNumber: 1, sequence: sequence ?? 0), from: voter)
        }
        host.advance(milliseconds: milliseconds)
        Self.announceRecovery(to: &host)
        return host
    }

    private static func announceRecovery(to host: inout SingleNodeHarness) {
        host.configuration = host.configuration.recovered(
            by: SingleNodeHarness.voter(1), without: [2, 3].map(SingleNodeHarness.voter(_:)),
            nonce: Self.nonce(2),
            base: 1 << 50, time: host.now.wall)
        host.receive(.configuration(host.configuration), from: 1)
    }

    /// Returns the record of a slot that has accepted a task whose entry had the token `ticket`
    /// while it was waiting.
    private static func slotRecord(ticket: Token, recoveryBase: Token) -> KeyRecord? {
        let now = WallTime(milliseconds: 0)
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        spec.queue = QueuePolicy()
        let queue = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        func step(for task: QueuedTask) -> QueueDispatcher.Step.Action? {
            var (dispatcher, index, entry) = (QueueDispatcher(Self.key), TaskIndex(), EntryRecord())
            index.update(Self.key, before: nil, task)
            (entry.token, entry.value) = (ticket, task.bytes)
            var snapshot = QueueDispatcher.Snapshot(
                queue: queue, index: index,
                hosts: [PlacementOrder.Candidate(host: Self.host, labels: [])],
                entry: { [entry] _ in entry }, slot: { _ in nil })
            snapshot.recoveryBase = recoveryBase
            return dispatcher.steps(snapshot, at: now).first?.action
        }
        guard case .write(let task?, _, _) = step(for: QueuedTask(command: ["task"], added: now)),
            case .run(_, let job) = step(for: task),
            case .write(let slot) = KeyRecordChange.run(job, request: Self.nonce(1))
                .afterRecovery(base: recoveryBase)
                .apply(to: nil, counter: 1, isClosed: { _ in false })
        else { return nil }
        return slot
    }
}
