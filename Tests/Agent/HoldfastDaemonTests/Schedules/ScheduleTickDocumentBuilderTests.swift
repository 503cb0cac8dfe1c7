import HoldfastAPI
import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

/// Checks how ticks and their outcomes are described to users.
@Suite("Tick document builder")
struct ScheduleTickDocumentBuilderTests {
    private static func time(_ seconds: Int64) -> WallTime {
        WallTime(milliseconds: seconds * 1000)
    }

    /// Returns a document builder for a scheduled job.
    ///
    /// By default, the job ticks every ten seconds from time 0, and the current time is 95 s.
    private static func makeBuilder(
        now: Int64 = 95, schedule: JobSchedule? = nil, isWanted: Bool = true,
        hasCalendar: Bool = true, change: (inout ScheduleState) throws -> Void = { _ in },
        record: (inout KeyRecord) throws -> Void = { _ in }
    ) throws -> ScheduleTickDocumentBuilder {
        let schedule =
            schedule ?? JobSchedule(.every(.seconds(10), anchor: Self.time(0)), historyLimit: 5)
        var keyRecord = KeyRecord()
        keyRecord.job = JobDefinition(
            spec: JobSpec(command: ["/bin/true"], schedule: schedule), generation: 1,
            isWanted: isWanted, isTransient: false)
        var state = ScheduleState(since: Self.time(0))
        state.decidedThrough = Self.time(90)
        try change(&state)
        keyRecord.schedule = state
        try record(&keyRecord)
        let key = try Key("job")
        return try #require(
            ScheduleTickDocumentBuilder(
                key, keyRecord,
                hasCalendar ? try TickCalendar(schedule, key: key, zone: .utc) : nil,
                now: Self.time(now)))
    }

    private static func runResult(
        _ how: RunOutcome.Termination, _ cause: RunOutcome.Cause = .spontaneous,
        attempts: UInt32 = 1,
        started: Int64 = 90
    ) throws -> TickRunResult {
        TickRunResult(
            host: try HostName("h2"), token: 7, termination: how, cause: cause, attempts: attempts,
            startedAt: Self.time(started), endedAt: Self.time(started + 3), wasReplaced: false)
    }

    // MARK: Outcomes

    @Test(
        "A finished run is described with its host, start time, duration and result",
        arguments: [
            (
                RunOutcome.Termination.exited(code: 0), RunOutcome.Cause.spontaneous, "exited 0",
                ScheduleTickDocument.Outcome.ran
            ),
            (.exited(code: 3), .spontaneous, "exited 3", .failed),
            (.exited(code: 3), .timedOut, "exited 3, timed out", .failed),
            (.signalled(9, dumpedCore: false), .outOfMemory, "signal KILL, out of memory", .failed),
            (.signalled(11, dumpedCore: true), .spontaneous, "signal SEGV, core dumped", .failed),
            (.signalled(15, dumpedCore: false), .stopped, "signal TERM, stopped on request", .ran),
            (
                .signalled(9, dumpedCore: false), .fenced,
                "signal KILL, host lost quorum", .lost
            ),
            (.exited(code: 0), .hostShutdown, "exited 0, host shut down", .lost),
        ] as [(RunOutcome.Termination, RunOutcome.Cause, String, ScheduleTickDocument.Outcome)])
    func finishedRun(
        how: RunOutcome.Termination, cause: RunOutcome.Cause, result: String,
        outcome: ScheduleTickDocument.Outcome
    ) throws {
        let ended = TickOutcome(Self.time(90), .ended(try Self.runResult(how, cause)))
        let tick = try Self.makeBuilder().describe(ended)
        #expect(tick.text == "ran on h2 from 1970-01-01T00:01:30Z for 3s: \(result)")
        #expect(tick.outcome == outcome && tick.result == result && tick.lateSeconds == 0)
        if case .exited(let code) = how { #expect(tick.code == Int32(code)) }
        if case .signalled(let signal, _) = how { #expect(tick.signal == Int32(signal)) }
        #expect(tick.host == "h2" && tick.token == 7 && tick.attempts == 1)
        #expect(tick.started == "1970-01-01T00:01:30.000Z")
        #expect(tick.ended == "1970-01-01T00:01:33.000Z")
    }

    @Test("The description mentions processes that a run left behind")
    func orphans() throws {
        var result = try Self.runResult(.exited(code: 0))
        result.details.orphanCount = 1
        let tick = try Self.makeBuilder().describe(TickOutcome(Self.time(90), .ended(result)))
        #expect(tick.result == "exited 0; 1 leftover process was stopped")
        #expect(tick.text.hasSuffix("exited 0; 1 leftover process was stopped"))
    }

    @Test("The description includes the attempt number and the lateness")
    func attempts() throws {
        let result = try Self.runResult(.exited(code: 0), attempts: 3, started: 94)
        let tick = try Self.makeBuilder().describe(TickOutcome(Self.time(90), .ended(result)))
        #expect(tick.text.hasSuffix("exited 0, attempt 3") && tick.lateSeconds == 4)
    }

    @Test("A lost run is described as lost, without an exit result")
    func lostRun() throws {
        let result = try Self.runResult(.lost, .fenced)
        let tick = try Self.makeBuilder().describe(TickOutcome(Self.time(90), .ended(result)))
        #expect(tick.outcome == .lost)
        #expect(tick.text == "ran on h2 from 1970-01-01T00:01:30Z and was lost with that host")
    }

    @Test("A run that failed to start is described with the reason")
    func failedToStart() throws {
        let result = try Self.runResult(.refused("no user 'bill'"))
        let tick = try Self.makeBuilder().describe(TickOutcome(Self.time(90), .ended(result)))
        #expect(tick.outcome == .failedToStart)
        #expect(tick.text == "failed to start on h2: no user 'bill'")
    }

    @Test("Each reason for skipping or missing a tick has a distinct description")
    func distinctReasons() throws {
        let builder = try Self.makeBuilder()
        var texts: Set<String> = []
        for reason in TickOutcome.SkipReason.allCases {
            let tick = builder.describe(TickOutcome(Self.time(10), .skipped(reason)))
            #expect(tick.outcome == .skipped && tick.text.hasPrefix("skipped: "))
            texts.insert(tick.text)
        }
        for reason in TickOutcome.MissReason.allCases {
            let tick = builder.describe(TickOutcome(Self.time(10), .missed(reason)))
            let outcome: ScheduleTickDocument.Outcome = reason == .unknown ? .unknown : .missed
            #expect(tick.outcome == outcome && tick.text.hasPrefix("\(outcome.rawValue): "))
            texts.insert(tick.text)
        }
        #expect(
            texts.count == TickOutcome.SkipReason.allCases.count
                + TickOutcome.MissReason.allCases.count)
    }

    @Test("The history is sorted by tick, with unfinished ticks last")
    func history() throws {
        let history = try Self.makeBuilder { state in
            state.outcomes = [
                TickOutcome(Self.time(40), .skipped(.overlap)),
                TickOutcome(
                    first: Self.time(10), last: Self.time(30), count: 3, kind: .missed(.paused)),
            ]
            state.run = UnfinishedTick(tick: Self.time(50))
            state.queue = [Self.time(60), Self.time(70)]
        }.history()
        #expect(history.ticks.map(\.outcome) == [.missed, .skipped, .pending, .queued, .queued])
        #expect(history.ticks[0].count == 3)
        #expect(history.ticks[0].through == "1970-01-01T00:00:30Z")
        #expect(history.decided == "1970-01-01T00:01:30Z")
    }

    // MARK: Explanations

    private static func builderWithHistory() throws -> ScheduleTickDocumentBuilder {
        try Self.makeBuilder { state in
            state.outcomes = [
                TickOutcome(
                    first: Self.time(40), last: Self.time(60), count: 3, kind: .missed(.noHost)),
                TickOutcome(Self.time(70), .ended(try Self.runResult(.exited(code: 1)))),
            ]
            state.run = UnfinishedTick(tick: Self.time(80))
            state.run?.startedAt = Self.time(81)
            state.queue = [Self.time(90)]
        } record: { record in
            record.token = 9
            record.schedule?.run?.token = 9
            record.holder = Holder(
                session: SessionID(host: try HostName("h3"), epoch: 1),
                nonce: Nonce(high: 0, low: 1), phase: .starting, generation: 1, since: Self.time(80)
            )
        }
    }

    @Test(
        "An explanation finds a tick in the history, the current run or the queue",
        arguments: [
            (50, ScheduleTickDocument.Outcome.missed, "(one of 3 from"), (70, .failed, "exited 1"),
            (80, .running, "running on h3 since"), (90, .queued, "waiting for the previous run"),
            (100, .undecided, "the tick is not due yet"), (55, .none, "no tick is scheduled"),
            (30, .expired, "no longer in the history"), (0, .none, "only took effect at"),
        ] as [(Int64, ScheduleTickDocument.Outcome, String)])
    func explanations(at seconds: Int64, outcome: ScheduleTickDocument.Outcome, text: String) throws
    {
        let tick = try Self.builderWithHistory().explain(Self.time(seconds))
        #expect(tick.outcome == outcome)
        #expect(tick.text.contains(text), "\(tick.text)")
        #expect(tick.count == 1 && tick.through == nil)
    }

    @Test("After a job is started again, its earlier ticks are reported as expired")
    func restartedJob() throws {
        let tick = try Self.makeBuilder {
            $0.since = Self.time(85)
            $0.trimmedThrough = Self.time(60)
        }.explain(Self.time(50))
        #expect(tick.outcome == .expired)
    }

    @Test("The explanation of a time between two ticks names the nearest ticks")
    func nearestTicks() throws {
        let tick = try Self.builderWithHistory().explain(Self.time(55))
        #expect(tick.text.hasSuffix("nearest: 1970-01-01T00:00:50Z and 1970-01-01T00:01:00Z"))
    }

    @Test("The explanation of an undecided tick says why it has not run")
    func undecided() throws {
        let paused = try Self.makeBuilder {
            $0.pause = SchedulePause(
                since: Self.time(91), until: Self.time(300), note: "moving house")
        }
        let tick = paused.explain(Self.time(100))
        #expect(tick.outcome == .undecided)
        #expect(tick.text.hasSuffix("paused until 1970-01-01T00:05:00Z: moving house"))
        let stopped = try Self.makeBuilder(isWanted: false).explain(Self.time(100))
        #expect(stopped.text.hasSuffix("the job is stopped"))
        let late = try Self.makeBuilder(now: 120).explain(Self.time(100))
        #expect(late.text.hasSuffix("no host has processed the tick"))
    }

    // MARK: Schedule status

    @Test("The schedule status shows the next tick and the outcome of the last tick")
    func scheduleStatus() throws {
        let timer = try #require(
            try Self.makeBuilder {
                $0.outcomes = [
                    TickOutcome(Self.time(90), .ended(try Self.runResult(.exited(code: 2))))
                ]
            }.timer())
        #expect(timer.state == .scheduled && timer.schedule == "every 10s")
        #expect(timer.next == "1970-01-01T00:01:40.000Z" && timer.remainingSeconds == 5)
        #expect(timer.last == "1970-01-01T00:01:30.000Z" && timer.elapsedSeconds == 5)
        #expect(timer.result == "exited 2" && timer.host == "h2" && timer.note == nil)
    }

    @Test("Each schedule state is reported with a hint for the user")
    func scheduleStates() throws {
        func timer(
            _ builder: ScheduleTickDocumentBuilder
        ) throws -> ScheduledJobDocument { try #require(builder.timer()) }
        let held = try timer(
            Self.makeBuilder {
                $0.held = UnacknowledgedLostTick(
                    run: UnfinishedTick(tick: Self.time(80)),
                    result: try Self.runResult(.lost, .fenced))
            })
        #expect(held.state == .held && held.next == nil)
        #expect(held.note?.contains("'holdfast acknowledge'") == true)
        let paused = try timer(
            Self.makeBuilder {
                $0.pause = SchedulePause(since: Self.time(91), until: nil, note: "")
            })
        #expect(paused.state == .paused && paused.next == nil)
        #expect(paused.note == "paused until resumed")
        let waiting = try Self.makeBuilder {
            $0.pause = SchedulePause(since: Self.time(91), until: nil, note: "")
            $0.run = UnfinishedTick(tick: Self.time(90))
        }
        #expect(try timer(waiting).state == .paused)
        #expect(waiting.explain(Self.time(90)).text == "waiting for the pause to end")
        #expect(try timer(Self.makeBuilder(isWanted: false)).state == .stopped)
        let unknown = try timer(Self.makeBuilder(hasCalendar: false))
        #expect(unknown.state == .unknown && unknown.note?.contains("'holdfast status'") == true)
        var once = JobSchedule(.every(.seconds(10), anchor: Self.time(0)))
        once.until = Self.time(90)
        #expect(try timer(Self.makeBuilder(schedule: once)).state == .finished)
        let back = try timer(Self.makeBuilder(now: 20))
        #expect(back.note?.hasSuffix("the clock was set back") == true)
    }

    /// Returns a document builder whose history has one run every ten seconds, with the given
    /// durations in milliseconds.
    private static func builderWithRuns(
        _ durations: [Int64], _ how: RunOutcome.Termination = .exited(code: 0),
        _ cause: RunOutcome.Cause = .spontaneous
    ) throws -> ScheduleTickDocumentBuilder {
        try Self.makeBuilder { state in
            state.outcomes = try durations.enumerated().map { index, milliseconds in
                var result = try Self.runResult(how, cause, started: Int64(index + 1) * 10)
                result.endedAt = WallTime(
                    milliseconds: result.startedAt.milliseconds + milliseconds)
                return TickOutcome(Self.time(Int64(index + 1) * 10), .ended(result))
            }
        }
    }

    @Test("After three runs, a note warns if runs typically outlast the tick interval")
    func typicalDuration() throws {
        let few = try #require(try Self.builderWithRuns([12_000, 12_000]).timer())
        #expect(few.typicalDurationSeconds == nil && few.note == nil)
        let long = try #require(try Self.builderWithRuns([12_003, 1000, 60_000]).timer())
        #expect(long.typicalDurationSeconds == 12.1)
        #expect(long.note == "runs usually take 12.1s, but ticks are 10s apart")
        let fitting = try #require(try Self.builderWithRuns([10_000, 10_000, 10_000]).timer())
        #expect(fitting.typicalDurationSeconds == 10 && fitting.note == nil)
        // Runs that were lost with their host do not count toward the typical duration.
        let lost = try #require(
            try Self.builderWithRuns([12_000, 12_000, 12_000], .lost, .fenced).timer())
        #expect(lost.typicalDurationSeconds == nil)
    }

    @Test("The list of upcoming ticks marks those that will not run in the current state")
    func upcomingTickNotes() throws {
        func notes(_ builder: ScheduleTickDocumentBuilder) -> [String?]? {
            builder.next(count: 3)?.ticks.map(\.note)
        }
        let paused = try Self.makeBuilder {
            $0.pause = SchedulePause(since: Self.time(91), until: Self.time(115), note: "")
        }
        #expect(
            notes(paused) == [
                "the job is paused at that time", "the job is paused at that time", nil,
            ])
        let stopped = try Self.makeBuilder(isWanted: false)
        #expect(notes(stopped) == Array(repeating: "the job is stopped", count: 3))
        let held = try Self.makeBuilder {
            $0.held = UnacknowledgedLostTick(
                run: UnfinishedTick(tick: Self.time(80)), result: try Self.runResult(.lost, .fenced)
            )
        }
        #expect(notes(held) == Array(repeating: "an earlier tick is held", count: 3))
    }

    @Test("The list of upcoming ticks starts at the current time")
    func upcomingTicks() throws {
        let rows = try #require(try Self.makeBuilder().next(count: 3)).ticks
        #expect(
            rows.map(\.tick) == [
                "1970-01-01T00:01:40Z", "1970-01-01T00:01:50Z", "1970-01-01T00:02:00Z",
            ])
        #expect(rows.map(\.remainingSeconds) == [5, 15, 25])
        #expect(rows.allSatisfy { $0.runs == nil && $0.note == nil })
        #expect(try Self.makeBuilder(hasCalendar: false).next(count: 3) == nil)
    }

    @Test("A past tick that is delayed by jitter still counts as the next tick")
    func tickDelayedByJitter() throws {
        let schedule = JobSchedule(.cron(["0 * * * *"]), jitter: .seconds(3000))
        let due =
            try TickCalendar(schedule, key: try Key("job"), zone: .utc)
            .due(Self.time(3600)).milliseconds / 1000
        try #require(due > 3700)
        let builder = try Self.makeBuilder(now: due - 60, schedule: schedule)
        #expect(try #require(builder.timer()?.remainingSeconds) < 61)
        #expect(builder.next(count: 1)?.ticks.first?.tick == "1970-01-01T01:00:00Z")
        #expect(builder.explain(Self.time(3600)).text.hasSuffix("the tick is not due yet"))
    }
}
