import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

/// What a host proposes for the ticks that are due.
@Suite("TickCalendar")
struct TickCalendarTests {
    private static func calendar(_ schedule: JobSchedule) throws -> TickCalendar {
        try TickCalendar(schedule, key: try Key("job"), zone: .utc)
    }

    private static func state(decided seconds: Int64) -> ScheduleState {
        ScheduleState(since: Fixture.time(seconds * 1000))
    }

    private static func plan(
        _ schedule: JobSchedule, decided: Int64, at now: Int64
    ) throws -> TickPlan? {
        try Self.calendar(schedule).plan(
            for: Self.state(decided: decided), generation: 3, at: Fixture.time(now * 1000))
    }

    private static func missed(
        _ first: Int64, _ last: Int64, _ count: UInt32, _ why: TickFate.Miss = .nobody
    ) -> TickPlan.Missed {
        TickPlan.Missed(
            first: Fixture.time(first * 1000), last: Fixture.time(last * 1000), count: count,
            why: why)
    }

    private static let everySecond = JobSchedule(.every(.seconds(1), anchor: Fixture.time(0)))

    @Test("nothing is due before its instant")
    func early() throws {
        let minutes = JobSchedule(.cron("* * * * *"))
        #expect(try Self.plan(minutes, decided: 60, at: 119) == nil)
        let plan = try #require(try Self.plan(minutes, decided: 60, at: 120))
        #expect(plan.due == [Fixture.time(120_000)])
        #expect(plan.missed.isEmpty)
        #expect(plan.isSound)
        #expect(plan.generation == 3)
    }

    @Test("of several the newest runs, though it is late; those before it are missed")
    func late() throws {
        let plan = try #require(try Self.plan(Self.everySecond, decided: 10, at: 20))
        #expect(plan.due == [Fixture.time(20_000)])
        #expect(plan.missed == [Self.missed(11, 19, 9)])
    }

    @Test("missed: none passes over what is older than a failover takes")
    func none() throws {
        let hourly = JobSchedule(.cron("0 * * * *"))
        let plan = try #require(try Self.plan(hourly, decided: 0, at: 3600 + 31))
        #expect(plan.due.isEmpty)
        #expect(plan.missed.map(\.count) == [1])
        #expect(plan.through == Fixture.time(3_600_000))
        let inTime = try #require(try Self.plan(hourly, decided: 0, at: 3600 + 30))
        #expect(inTime.due == [Fixture.time(3_600_000)])
    }

    @Test("missed: once runs the newest within its bound")
    func once() throws {
        var hourly = JobSchedule(.cron("0 * * * *"))
        hourly.missed = MissedPolicy(run: .once, within: .seconds(1800))
        let near = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 1800))
        #expect(near.due == [Fixture.time(5 * 3_600_000)])
        #expect(near.missed.map(\.count) == [4])
        let far = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 1801))
        #expect(far.due.isEmpty)
        #expect(far.missed.map(\.count) == [5])
    }

    @Test("missed: all runs the newest of them, up to its number")
    func all() throws {
        var hourly = JobSchedule(.cron("0 * * * *"))
        hourly.missed = MissedPolicy(run: .all, within: .seconds(86_400), most: 3)
        let plan = try #require(try Self.plan(hourly, decided: 0, at: 5 * 3600 + 7))
        #expect(plan.due == [3, 4, 5].map { Fixture.time($0 * 3_600_000) })
        #expect(plan.missed.map(\.count) == [2])
        #expect(plan.isSound)
    }

    /// Method: a clock that stood at 1970 is set right, and one is set to 2099: as many ticks as
    /// nobody could go through within the limit of time.
    @Test(
        "a clock that jumps by decades is decided by one plan, which counts every tick",
        .timeLimit(.minutes(5)),
        arguments: [(0, 1_790_000_000), (1_790_000_000, 4_070_908_800)] as [(Int64, Int64)])
    func decades(decided: Int64, now: Int64) throws {
        let plan = try #require(try Self.plan(Self.everySecond, decided: decided, at: now))
        #expect(plan.isSound)
        #expect(plan.due == [Fixture.time(now * 1000)])
        #expect(
            plan.missed == [Self.missed(decided + 1, now - 1, UInt32(now - decided - 1))])
        var state = Self.state(decided: decided)
        state.decided = plan.through
        let calendar = try Self.calendar(Self.everySecond)
        #expect(calendar.plan(for: state, generation: 3, at: Fixture.time(now * 1000)) == nil)
    }

    @Test("a clock that was decades ahead decides nothing until it is there again")
    func decadesBack() throws {
        for now in [0, 1_790_000_000] as [Int64] {
            #expect(try Self.plan(Self.everySecond, decided: 4_070_908_800, at: now) == nil)
        }
    }

    @Test("more ticks than a count can hold are as many as it can")
    func beyondCount() throws {
        let plan = try #require(
            try Self.plan(Self.everySecond, decided: 0, at: 7_000_000_000))
        #expect(plan.missed.map(\.count) == [.max])
        #expect(plan.isSound)
    }

    @Test("what clocks that were set back have decided does not come again")
    func setBack() throws {
        #expect(try Self.plan(Self.everySecond, decided: 7200, at: 3600) == nil)
    }

    @Test("jitter moves the run, not the tick")
    func jitter() throws {
        var minutes = JobSchedule(.cron("* * * * *"))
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

    /// Every ten seconds, paused from 25 to 55, and nobody up until 95.
    @Test("what was missed is parted by why: nobody was up, or the job was paused")
    func reasons() throws {
        let schedule = JobSchedule(.every(.seconds(10), anchor: Fixture.time(0)))
        var state = Self.state(decided: 10)
        state.pause = Pause(since: Fixture.time(25_000), until: Fixture.time(55_000), note: "")
        let plan = try #require(
            try Self.calendar(schedule).plan(
                for: state, generation: 1, at: Fixture.time(95_000)))
        #expect(
            plan.missed == [
                Self.missed(20, 20, 1), Self.missed(30, 50, 3, .paused), Self.missed(60, 80, 3),
            ])
        #expect(plan.due == [Fixture.time(90_000)])
        #expect(plan.isSound)
    }

    @Test("what came while the job was stopped does not run, whatever is to run of missed ticks")
    func stopped() throws {
        var schedule = JobSchedule(.every(.seconds(10), anchor: Fixture.time(0)))
        schedule.missed = MissedPolicy(run: .all)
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

    @Test("a tick whose run was to begin in a pause was missed for it, though it came before")
    func jitterIntoPause() throws {
        var hourly = JobSchedule(.cron("0 * * * *"))
        hourly.jitter = .seconds(1800)
        let calendar = try Self.calendar(hourly)
        let delay = calendar.delay.wholeNanoseconds / 1_000_000
        var state = Self.state(decided: 0)
        state.pause = Pause(
            since: Fixture.time(3_600_000 + delay - 1), until: Fixture.time(4 * 3_600_000),
            note: "")
        let plan = try #require(
            calendar.plan(for: state, generation: 1, at: Fixture.time(4 * 3_600_000)))
        #expect(plan.missed == [Self.missed(3600, 3 * 3600, 3, .paused)])
    }

    @Test("plans that are out of order are found")
    func unsound() {
        let time = Fixture.time
        func plan(_ missed: [TickPlan.Missed], _ due: [Int64]) -> TickPlan {
            TickPlan(generation: 1, after: time(10_000), missed: missed, due: due.map(time))
        }
        #expect(!plan([], []).isSound)
        #expect(!plan([], [10_000]).isSound)
        #expect(!plan([], [12_000, 12_000]).isSound)
        #expect(!plan([Self.missed(11, 13, 3)], [13_000]).isSound)
        #expect(!plan([Self.missed(13, 11, 2)], []).isSound)
        #expect(!plan([Self.missed(11, 11, 0)], []).isSound)
        #expect(!plan([Self.missed(11, 13, 3), Self.missed(13, 14, 2)], []).isSound)
        #expect(plan([Self.missed(11, 13, 3), Self.missed(14, 15, 2)], [16_000]).isSound)
    }
}
