import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutants of recovery after the loss of a majority (R1 to R8, C11).
extension PlantedBug {
    static var aboutRecoveries: [PlantedBug] {
        Self.inRecovering + Self.aboutReplicas + Self.afterRecovery + Self.inBackups
            + Self.amongRecoveries
            + Self.inHolds
    }

    // MARK: Random worlds

    private static var amongRecoveries: [PlantedBug] {
        let repeating: [Mutant] = [
            .r8DueTicksAreUnknown, .r8SequencesAreHeld, .r8FencesAreRaised,
            .r8InvitationsAreRevoked, .r8JobsAreHeld,
        ]
        return repeating.map { Self.weather(.recovery, $0, breaks: [.nothingRepeats], within: 60) }
            + [
                Self.weather(
                    .recovery, .r8TasksAreHeld, breaks: [.nothingRepeats, .taskRuns], within: 60),
                Self.weather(
                    .recovery, .r6SessionsAreClosed, breaks: [.noOldRun, .closedIsOver], within: 60),
                Self.weather(.recovery, .r7BaseFromClock, breaks: [.tokensRise], within: 60),
                Self.weather(.recovery, .r7AboveIsObeyed, breaks: [.tokensRise], within: 60),
                Self.weather(.recovery, .r5AllPagesOfOneSnapshot, breaks: [.backupIsOneInstant]),
            ]
    }

    // MARK: Holds

    private static let recoveryTime = WallTime(milliseconds: 1_700_000_000_000)

    /// The record of a key as a recovery leaves it.
    private static func recovered(_ record: KeyRecord) -> KeyRecord {
        var holds = RecoveryHolds(base: 1 << 50, time: Self.recoveryTime)
        guard case .replace(let bytes) = holds.apply(to: .key(Self.key), value: record.bytes),
            let held = try? KeyRecord(bytes: bytes)
        else { return record }
        return held
    }

    /// A job with a tick every second, of which none is decided in the last ten seconds.
    private static var scheduled: KeyRecord {
        var (record, spec) = (KeyRecord(), JobSpec(command: ["tick"]))
        spec.schedule = JobSchedule(.every(.seconds(1), anchor: WallTime(milliseconds: 0)))
        record.job = Declaration(spec: spec, generation: 1, isWanted: true, isTransient: false)
        record.schedule = ScheduleState(
            since: WallTime(milliseconds: Self.recoveryTime.milliseconds - 10_000))
        return record
    }

    private static var inHolds: [PlantedBug] {
        [
            Self.core(.r7SlowClockIsRefused, "the clock is behind the tokens", .tokensRise) {
                (try? RecoveryBase.compute(clock: Self.recoveryTime, stored: 1 << 60)) == nil
            },
            Self.core(.r8SlotsAreCleared, "a slot had taken its task", .nothingRepeats) {
                Self.slot(ticket: 5000, recoveryBase: 0).map(Self.recovered)?.isRunWanted == false
            },
            Self.core(.r8TurnsRise, "a host knows a turn of the lost cluster", .nothingRepeats) {
                let turns = [0, 4000].map {
                    Self.slot(ticket: 5000, recoveryBase: $0)?.task?.assignment.turn
                }
                return turns == [1, 4001]
            },
            Self.core(.r8TakenTicksAreUnknown, "a tick waited for a host", .nothingRepeats) {
                var record = Self.scheduled
                record.schedule?.run = TickRun(tick: Self.recoveryTime)
                return record.isRunWanted && !Self.recovered(record).isRunWanted
            },
            Self.core(.r8OldPlanIsRefused, "a host plans by an old record", .nothingRepeats) {
                let (old, now) = (Self.scheduled, Self.recoveryTime)
                let plan = TickPlan(
                    generation: 1, after: old.schedule?.decided ?? now, missed: [], due: [now])
                let take = KeyChange.schedule(
                    .take(plan, session: Self.session, nonce: Self.nonce(1), at: now))
                return [old, Self.recovered(old)].map {
                    take.apply(to: $0, counter: 9, isClosed: { _ in false }) == .keep(.already)
                } == [false, true]
            },
            Self.core(.r8OldRequestIsUnknown, "a restart was proposed before", .nothingRepeats) {
                Self.answerToRestartAcrossRecovery() == .unknown
            },
        ]
    }

    /// The answer to a `restart` that the lost voters may have chosen, and the survivor lacks.
    private static func answerToRestartAcrossRecovery() -> NodeResponse? {
        var host = LoneNode(voters: [1, 2, 3])
        host.take(.guardReported(.hello(Self.hello(nil))))
        let row = LoneNode.row(.key(Self.key), 0, Self.scheduled.bytes)
        func promise(from voter: Int) {
            let attempt = host.last(to: voter) {
                if case .prepare(let attempt, row.register, _) = $0 { attempt } else { nil }
            }
            host.hear(
                .promise(attempt: attempt ?? 0, accepted: row.accepted, isCopy: false), from: voter)
        }
        host.take(.requested(1, .change(Self.key, .restart)))
        for voter in 2...3 { promise(from: voter) }
        Self.announceRecovery(to: &host)
        host.wait(milliseconds: 100)
        promise(from: 1)
        return host.response
    }

    // MARK: The voter that is left

    private static var inRecovering: [PlantedBug] {
        [
            Self.core(.r1LostAreSilent, "who answers is not given up", .oneConfiguration) {
                let host = Self.recovering(hearing: 2)
                return host.response == .membership(.refused(.isAlive(Self.names[2])))
            },
            Self.core(.r1RowsOfAll, "what another survivor has is not lost", .linearizable) {
                var host = Self.recovering(of: [0, 1, 2, 3, 4], without: [2, 3, 4], hearing: 1)
                host.collect([LoneNode.value], from: 1, version: host.configuration.version)
                return host.holdsValue
            },
            Self.core(.r1Leap, "tokens go on above those of the lost voters", .tokensRise) {
                var host = Self.recovering()
                host.wait(milliseconds: 7000)
                host.put()
                guard case .entry(let record?, nil) = host.response else { return false }
                return record.token > 1_000_000_000
            },
            Self.core(.r2Waits, "nothing is chosen while a lease of the lost lasts", .onePerKey) {
                var host = Self.recovering()
                host.put()
                let isChosen = [5999, 2000].map { (span: Int64) in
                    host.wait(milliseconds: span)
                    return if case .entry = host.response { true } else { false }
                }
                return isChosen == [false, true]
            },
            Self.core(.r2WaitsEachTime, "the same agent recovers a second time", .onePerKey) {
                var host = LoneNode()
                return [[1, 2], [3, 4]].allSatisfy { lost in
                    host.wait(milliseconds: 7000)
                    host.take(.requested(2, .recover(lost: lost.map { LoneNode.seat($0).host })))
                    guard case .membership(.done(let next)) = host.response else { return false }
                    host.configuration = next
                    let waits = !host.hasGoneOn
                    host.wait(milliseconds: 7000)
                    host.configuration = host.next([0, 3, 4])
                    host.hear(.configuration(host.configuration), from: 3)
                    return waits
                }
            },
        ]
    }

    /// A voter that has long heard of nobody, or of one, and is told to go on without some.
    private static func recovering(
        of voters: [Int] = [0, 1, 2], without lost: [Int] = [1, 2], hearing other: Int? = nil
    ) -> LoneNode {
        var host = LoneNode(voters: voters)
        host.wait(milliseconds: 7000)
        if let other { host.hear(.probe(sequence: 1), from: other) }
        host.take(.requested(2, .recover(lost: lost.map { LoneNode.seat($0).host })))
        return host
    }

    // MARK: Backups

    private static var inBackups: [PlantedBug] {
        @Sendable func snapshot(_ host: inout LoneNode) -> SnapshotMessage {
            host.hear(.snapshot(.take(attempt: 1)), from: 2)
            let number = host.last(to: 2) {
                if case .snapshot(.taken(_, let number)) = $0 { number } else { nil }
            }
            return .read(attempt: 2, number: number ?? 0, after: nil)
        }
        @Sendable func hasAccepted(_ host: LoneNode) -> Bool {
            host.last(to: 1) { if case .accepted = $0 { true } else { nil } } ?? false
        }
        return [
            Self.core(.r5NothingNewerIsShown, "a write waits for the instant", .linearizable) {
                var host = LoneNode()
                let read = snapshot(&host)
                host.accept(LoneNode.value)
                let waits = !hasAccepted(host)
                host.hear(.snapshot(read), from: 2)
                return waits && hasAccepted(host)
            },
            Self.core(.r5LateReaderGetsNothing, "a backup is late", .linearizable) {
                var host = LoneNode()
                let read = snapshot(&host)
                host.accept(LoneNode.value)
                host.wait(milliseconds: 2000)
                host.hear(.snapshot(read), from: 2)
                return hasAccepted(host)
                    && host.last(to: 2) { if case .rows = $0 { true } else { nil } } == nil
            },
            Self.core(.r5OnlyWhoVotes, "a new voter has no rows yet", .linearizable) {
                var host = LoneNode(voters: [1, 2, 3])
                host.seal(for: [0, 1, 2])
                host.hear(.snapshot(.take(attempt: 1)), from: 2)
                return host.last(to: 2) { if case .snapshot = $0 { true } else { nil } } == nil
            },
            Self.core(.r5NoLateSource, "a voter is late for a backup", .linearizable) {
                var host = LoneNode()
                host.take(.requested(2, .backup(1, after: nil)))
                let attempt = host.last(to: 1) {
                    if case .snapshot(.take(let attempt)) = $0 { attempt } else { nil }
                }
                for voter in 1...2 {
                    host.hear(.snapshot(.taken(attempt: attempt ?? 0, number: 7)), from: voter)
                    host.wait(milliseconds: 50)
                }
                return host.said(to: 2).contains(.snapshot(.drop(number: 7)))
            },
        ]
    }

    // MARK: The others

    private static var afterRecovery: [PlantedBug] {
        [
            Self.core(.r3LeaseIsOver, "a host doesn't follow while it has a lease", .onePerKey) {
                !Self.following(after: 1000).effects.contains(.askGuard(.retire(epoch: 1)))
                    && Self.following(after: 7000).effects.contains(.askGuard(.retire(epoch: 1)))
            },
            Self.core(
                .r3NothingIsLeft, "a host doesn't follow before its epoch is retired", .onePerKey
            ) {
                let host = Self.following(after: 7000)
                return host.effects.contains(.askGuard(.retire(epoch: 1)))
                    && host.disk.configuration != host.configuration.bytes
            },
            Self.core(.r3GuardIsHeard, "the guard has not said hello yet", .noOldRun) {
                var host = LoneNode(voters: [1, 2, 3])
                Self.announceRecovery(to: &host)
                return host.disk.configuration != host.configuration.bytes
            },
            Self.core(
                .c11NotOverRecovery, "a task that was handed out before a recovery doesn't run",
                .onePerKey
            ) {
                [4000, 6000].map { Self.slot(ticket: 5000, recoveryBase: $0)?.isRunWanted }
                    == [true, false]
            },
        ]
    }

    /// A host without a vote that hears, so long after its lease began, that `h1` goes on alone.
    private static func following(after milliseconds: Int64) -> LoneNode {
        var host = LoneNode(voters: [1, 2, 3])
        let session = GuardSession(
            epoch: 1, nonce: Self.nonce(1), owner: Self.acceptor(0),
            fencingBudget: .milliseconds(4200), wakeUpDelay: .milliseconds(300))
        host.take(.guardReported(.hello(Self.hello(session))))
        let sequence = host.last(to: 2) {
            if case .heartbeat(let heartbeat) = $0 { heartbeat.sequence } else { nil }
        }
        for voter in 2...3 {
            host.hear(.heartbeatAcknowledged(agentNumber: 1, sequence: sequence ?? 0), from: voter)
        }
        host.wait(milliseconds: milliseconds)
        Self.announceRecovery(to: &host)
        return host
    }

    private static func announceRecovery(to host: inout LoneNode) {
        host.configuration = host.configuration.recovered(
            by: LoneNode.seat(1), without: [2, 3].map(LoneNode.seat(_:)), nonce: Self.nonce(2),
            base: 1 << 50, time: host.now.wall)
        host.hear(.configuration(host.configuration), from: 1)
    }

    /// The slot that has taken a task whose entry had the token `ticket` while it waited.
    private static func slot(ticket: Token, recoveryBase: Token) -> KeyRecord? {
        let now = WallTime(milliseconds: 0)
        var spec = JobSpec(command: QueuePolicy.noCommand)
        spec.queue = QueuePolicy()
        let queue = Declaration(spec: spec, generation: 1, isWanted: true, isTransient: false)
        func step(for task: QueuedTask) -> Dispatcher.Step.Action? {
            var (dispatcher, index, entry) = (Dispatcher(Self.key), TaskIndex(), EntryRecord())
            index.note(Self.key, before: nil, task)
            (entry.token, entry.value) = (ticket, task.bytes)
            var known = Dispatcher.Knowledge(
                queue: queue, index: index, hosts: [Ranking.Candidate(host: Self.host, labels: [])],
                entry: { [entry] _ in entry }, slot: { _ in nil })
            known.recoveryBase = recoveryBase
            return dispatcher.steps(known, at: now).first?.action
        }
        guard case .write(let task?, _, _) = step(for: QueuedTask(command: ["task"], added: now)),
            case .hand(_, let job) = step(for: task),
            case .write(let slot) = KeyChange.run(job, request: Self.nonce(1))
                .afterRecovery(base: recoveryBase)
                .apply(to: nil, counter: 1, isClosed: { _ in false })
        else { return nil }
        return slot
    }
}
