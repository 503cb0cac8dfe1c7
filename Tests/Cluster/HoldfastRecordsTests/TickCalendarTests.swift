import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

/// Checks the plan that a host proposes for the ticks that are due.
@Suite("Planning due ticks")
struct TickCalendarTests {
    private static func calendar(_ schedule: JobSchedule) throws -> TickCalendar {
        try TickCalendar(schedule, key: try Key("job"), zone: .utc)
    }

    private static func state(decided seconds: Int64) -> ScheduleState {
        ScheduleState(since: Fixture.time(seconds * 1000))
    }

    private static func plan(
        _ schedule: JobSchedule, decided: Int64, at now: Int64
    ) throws -> DueTickDecisionPlan? {
        try Self.calendar(schedule).plan(
            for: Self.state(decided: decided), generation: 3, at: Fixture.time(now * 1000))
    }

    private static func missed(
        _ first: Int64, _ last: Int64, _ count: UInt32, _ why: TickOutcome.MissReason = .noHost
    ) -> DueTickDecisionPlan.MissedRange {
        DueTickDecisionPlan.MissedRange(
            first: Fixture.time(first * 1000), last: Fixture.time(last * 1000), count: count,
            reason: why)
    }

    private static let everySecond = JobSchedule(.every(.seconds(1), anchor: Fixture.time(0)))

    @Test("A tick is not due before its time")
    func notDueEarly() throws {
        let minutes = JobSchedule(.cron(["* * * * *"]))
        #expect(try Self.plan(minutes, decided: 60, at: 119) == nil)
        let plan = try #require(try Self.plan(minutes, decided: 60, at: 120))
        #expect(plan.due == [Fixture.time(120_000)])
        #expect(plan.missed.isEmpty)
        #expect(plan.isValid)
        #expect(plan.generation == 3)
    }

    @Test(
        "C7: By default, a tick runs up to an hour late, but less than halfway to the next",
        arguments: [(86_400, 3600), (600, 299), (60, 30)] as [(Int64, Int64)])
    func lateTick(period: Int64, lateness: Int64) throws {
        var schedule = JobSchedule(.every(.seconds(period), anchor: Fixture.time(0)))
        let last = period + lateness
        #expect(try Self.plan(schedule, decided: 1, at: last)?.due.count == 1)
        #expect(try Self.plan(schedule, decided: 1, at: last + 1)?.due == [])
        schedule.acceptsMisses = true
        #expect(try Self.plan(schedule, decided: 1, at: period + 31)?.due == [])
    }

    @Test("C17: The lateness of a tick counts from the end of its dependency's run")
    func latenessAfterWait() throws {
        let calendar = try Self.calendar(JobSchedule(.cron(["@daily"])))
        let deadline = calendar.deadline(
            of: Fixture.time(86_400_000), in: Self.state(decided: 1),
            waitedUntil: Fixture.time(100_000_000))
        #expect(deadline == Fixture.time(103_600_000))
    }

    @Test("C7: No tick starts late after the end of 'between'")
    func lateTickAfterDailyWindow() throws {
        let schedule = JobSchedule(
            .cron(["0 1 * * *"]), dailyWindow: .init(startSecond: 3600, endSecond: 4200))
        #expect(try Self.plan(schedule, decided: 1, at: 4190)?.due.count == 1)
        #expect(try Self.plan(schedule, decided: 1, at: 4210)?.due == [])
    }

    @Test("The newest of several due ticks runs, and the earlier ones are missed")
    func newestTickRuns() throws {
        let plan = try #require(try Self.plan(Self.everySecond, decided: 10, at: 20))
        #expect(plan.due == [Fixture.time(20_000)])
        #expect(plan.missed == [Self.missed(11, 19, 9)])
    }

    @Test("'missed: none' skips a tick that is later than a failover could explain")
    func missedNone() throws {
        var hourly = JobSchedule(.cron(["0 * * * *"]))
        hourly.acceptsMisses = true
        let plan = try #require(try Self.plan(hourly, decided: 0, at: 3600 + 31))
        #expect(plan.due.isEmpty)
        #expect(plan.missed.map(\.count) == [1])
        #expect(plan.through == Fixture.time(3_600_000))
        let inTime = try #require(try Self.plan(hourly, decided: 0, at: 3600 + 30))
        #expect(inTime.due == [Fixture.time(3_600_000)])
    }

    @Test("'missed: once' runs the newest tick if it is recent enough")
    func missedOnce() throws {
        var hourly = JobSchedule(.cron(["0 * * * *"]))
        hourly.missed = MissedTickPolicy(run: .once, within: .seconds(1800))
        let near = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 1800))
        #expect(near.due == [Fixture.time(5 * 3_600_000)])
        #expect(near.missed.map(\.count) == [4])
        let far = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 1801))
        #expect(far.due.isEmpty)
        #expect(far.missed.map(\.count) == [5])
    }

    @Test("'missed: all' runs the newest ticks, up to its limit")
    func missedAll() throws {
        var hourly = JobSchedule(.cron(["0 * * * *"]))
        hourly.missed = MissedTickPolicy(run: .all, within: .seconds(86_400), maximumCount: 3)
        let plan = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 7))
        #expect(plan.due == [3, 4, 5].map { Fixture.time($0 * 3_600_000) })
        #expect(plan.missed.map(\.count) == [2])
        #expect(plan.isValid)
    }

    /// One clock is corrected from 1970, and another is set to 2099.
    ///
    /// Both jumps cover too many ticks to iterate over within the time limit.
    @Test(
        "One plan covers a clock jump of decades and counts every tick",
        .timeLimit(.minutes(5)),
        arguments: [(0, 1_790_000_000), (1_790_000_000, 4_070_908_800)] as [(Int64, Int64)])
    func clockJumpsForward(decided: Int64, now: Int64) throws {
        let plan = try #require(try Self.plan(Self.everySecond, decided: decided, at: now))
        #expect(plan.isValid)
        #expect(plan.due == [Fixture.time(now * 1000)])
        #expect(
            plan.missed == [Self.missed(decided + 1, now - 1, UInt32(now - decided - 1))])
        var state = Self.state(decided: decided)
        state.decidedThrough = plan.through
        let calendar = try Self.calendar(Self.everySecond)
        #expect(calendar.plan(for: state, generation: 3, at: Fixture.time(now * 1000)) == nil)
    }

    @Test("After a clock was decades ahead, no tick is due until that time is reached")
    func clockJumpsBack() throws {
        for now in [0, 1_790_000_000] as [Int64] {
            #expect(try Self.plan(Self.everySecond, decided: 4_070_908_800, at: now) == nil)
        }
    }

    @Test("The count of missed ticks saturates at its maximum")
    func countSaturates() throws {
        let plan = try #require(
            try Self.plan(Self.everySecond, decided: 0, at: 7_000_000_000))
        #expect(plan.missed.map(\.count) == [.max])
        #expect(plan.isValid)
    }

    @Test("Decided ticks are not repeated after the clock is set back")
    func noRepeatAfterClockStep() throws {
        #expect(try Self.plan(Self.everySecond, decided: 7200, at: 3600) == nil)
    }

    @Test("Jitter delays the run without changing the time of the tick")
    func jitter() throws {
        var minutes = JobSchedule(.cron(["* * * * *"]))
        minutes.jitter = .seconds(30)
        let calendar = try Self.calendar(minutes)
        let delay = calendar.delay.wholeNanoseconds / 1_000_000
        #expect((1..<30_000).contains(delay))
        let state = Self.state(decided: 60)
        let early = calendar.plan(
            for: state, generation: 1, at: Fixture.time(120_000 + delay - 1))
        #expect(early == nil)
        let plan = calendar.plan(for: state, generation: 1, at: Fixture.time(120_000 + delay))
        #expect(plan?.due == [Fixture.time(120_000)])
    }

    /// The job ticks every ten seconds and is paused from 25 s to 55 s.
    ///
    /// No host is up until 95 s.
    @Test("Missed ticks are split by reason: no host was up, or the job was paused")
    func missedReasons() throws {
        let schedule = JobSchedule(.every(.seconds(10), anchor: Fixture.time(0)))
        var state = Self.state(decided: 10)
        state.pause = SchedulePause(
            since: Fixture.time(25_000), until: Fixture.time(55_000), note: "")
        let plan = try #require(
            try Self.calendar(schedule).plan(
                for: state, generation: 1, at: Fixture.time(95_000)))
        #expect(
            plan.missed == [
                Self.missed(20, 20, 1), Self.missed(30, 50, 3, .paused), Self.missed(60, 80, 3),
            ])
        #expect(plan.due == [Fixture.time(90_000)])
        #expect(plan.isValid)
    }

    @Test("Ticks that occurred while the job was stopped never run, even with 'missed: all'")
    func stoppedJob() throws {
        var schedule = JobSchedule(.every(.seconds(10), anchor: Fixture.time(0)))
        schedule.missed = MissedTickPolicy(run: .all)
        var state = Self.state(decided: 10)
        state.since = Fixture.time(40_000)
        let calendar = try Self.calendar(schedule)
        let early = calendar.plan(for: state, generation: 1, at: Fixture.time(41_000))
        #expect(early?.missed == [Self.missed(20, 40, 3, .stopped)])
        #expect(early?.due == [])
        let late = calendar.plan(for: state, generation: 1, at: Fixture.time(65_000))
        #expect(late?.missed == [Self.missed(20, 40, 3, .stopped)])
        #expect(late?.due == [50_000, 60_000].map(Fixture.time))
    }

    @Test("A tick that jitter delays into a pause is missed because of the pause")
    func jitterIntoPause() throws {
        var hourly = JobSchedule(.cron(["0 * * * *"]))
        hourly.jitter = .seconds(1800)
        let calendar = try Self.calendar(hourly)
        let delay = calendar.delay.wholeNanoseconds / 1_000_000
        var state = Self.state(decided: 0)
        state.pause = SchedulePause(
            since: Fixture.time(3_600_000 + delay - 1), until: Fixture.time(4 * 3_600_000),
            note: "")
        let plan = try #require(
            calendar.plan(for: state, generation: 1, at: Fixture.time(4 * 3_600_000)))
        #expect(plan.missed == [Self.missed(3600, 3 * 3600, 3, .paused)])
    }

    @Test("Empty, unordered and overlapping plans are invalid")
    func invalidPlans() {
        let time = Fixture.time
        func plan(_ missed: [DueTickDecisionPlan.MissedRange], _ due: [Int64])
            -> DueTickDecisionPlan
        {
            DueTickDecisionPlan(
                generation: 1, after: time(10_000), missed: missed, due: due.map(time))
        }
        #expect(!plan([], []).isValid)
        #expect(!plan([], [10_000]).isValid)
        #expect(!plan([], [12_000, 12_000]).isValid)
        #expect(!plan([Self.missed(11, 13, 3)], [13_000]).isValid)
        #expect(!plan([Self.missed(13, 11, 2)], []).isValid)
        #expect(!plan([Self.missed(11, 11, 0)], []).isValid)
        #expect(!plan([Self.missed(11, 13, 3), Self.missed(13, 14, 2)], []).isValid)
        #expect(plan([Self.missed(11, 13, 3), Self.missed(14, 15, 2)], [16_000]).isValid)
    }
}
