import HoldfastCalendar
import HoldfastCore
import Testing

/// Generates random schedules of every kind, and random instants near time zone transitions.
private struct RandomSchedules {
    private var randomness: SeededRandom
    private let zones: [TimeZoneRules]

    init(seed: UInt64) throws {
        self.randomness = SeededRandom(seed: seed)
        self.zones = try [
            "UTC", "Europe/Berlin", "Australia/Lord_Howe", "Africa/Casablanca", "Pacific/Apia",
            "Antarctica/Troll", "America/Nuuk", "Asia/Gaza",
        ].map { try Fixture.zone($0) }
    }

    mutating func pick<Value>(_ values: [Value]) -> Value {
        values[Int(self.randomness.next() % UInt64(values.count))]
    }

    mutating func schedule() throws -> Schedule {
        let rule: Schedule.Rule =
            switch self.pick([0, 1, 2]) {
            case 0:
                .interval(
                    try IntervalScheduleRule(
                        every: .milliseconds(
                            self.pick([1_000, 1_500, 60_000, 5_400_001, 86_400_000])),
                        anchor: WallTime(milliseconds: self.pick([0, -1, 1_700_000_000_123]))))
            case 1:
                .pattern(
                    try Fixture.cron(
                        self.pick([
                            "*/17 1-3 * * *", "30 2 * * *", "0 */2 L * *", "15 0 15W * 5#2",
                            "7 */20 1,2 * * Sun", "H H * * *", "0 0 29 2 *",
                        ])
                    ).pattern)
            default:
                .pattern(
                    try CalendarSpecParser.parse(
                        self.pick([
                            "*-*~01..03 2:0/10", "Sun 1..3:30", "*:0/45", "2026-3..10-* 2:59",
                        ])
                    ).pattern)
            }
        return Schedule(
            rule, zone: self.pick(self.zones),
            dstPolicy: DSTPolicy(
                gap: self.pick([nil, .shift, .skip]),
                repeated: self.pick([nil, .first, .both, .last])),
            between: self.pick([
                nil, nil, try DailyWindow("01:30..02:40"), try DailyWindow("23:00..02:15"),
            ]),
            until: self.pick([nil, nil, try instant("2026-11-01T00:30:00Z")]))
    }

    mutating func instantNearTransition() -> WallTime {
        let changes: [Int64] = [
            1_774_746_000, 1_792_890_000, 1_775_314_800, 1_772_413_200, 1_774_054_800,
            1_325_203_200,
        ]
        let change = self.pick(changes) * 1_000 - 14_400_000
        return WallTime(milliseconds: change + Int64(self.randomness.next() % 28_800_000))
    }
}

@Suite("Schedules")
struct ScheduleTests {
    /// Checks random schedules at random instants near time zone transitions.
    ///
    /// The next tick must be strictly later than the instant, with no tick in between. It must also
    /// be the previous tick of the tick that follows it.
    @Test(
        "The next tick is strictly later, and searching backward finds the same ticks",
        arguments: 1...6 as ClosedRange<UInt64>)
    func previousInvertsNext(seed: UInt64) throws {
        var random = try RandomSchedules(seed: seed)
        var seen = 0
        for _ in 0..<60 {
            let schedule = try random.schedule()
            let start = random.instantNearTransition()
            guard let next = schedule.next(after: start) else { continue }
            seen += 1
            #expect(next > start)
            #expect(
                schedule.previous(before: WallTime(milliseconds: next.milliseconds + 1)) == next)
            if let before = schedule.previous(before: next) {
                #expect(before <= start)
                #expect(schedule.next(after: before) == next)
            }
            if let later = schedule.next(after: next) {
                #expect(schedule.previous(before: later) == next)
            }
        }
        #expect(seen > 30)
    }

    /// Counts the ticks of random schedules near a time zone transition, both directly and by
    /// iteration.
    @Test(
        "Counting ticks gives the same result as iterating over them",
        arguments: 1...6 as ClosedRange<UInt64>)
    func countMatchesIteration(seed: UInt64) throws {
        var random = try RandomSchedules(seed: seed)
        var seen: Int64 = 0
        for _ in 0..<60 {
            let schedule = try random.schedule()
            let start = random.instantNearTransition()
            let days: Int64 = random.pick([0, 1, 40])
            let windowMilliseconds = days * 86_400_000 + random.pick([0, 1, 3_600_000, 7_199_999])
            let end = WallTime(milliseconds: start.milliseconds + windowMilliseconds)
            var expected: Int64 = 0
            var cursor = start
            while expected < 4_000, let next = schedule.next(after: cursor), next <= end {
                expected += 1
                cursor = next
            }
            #expect(
                schedule.count(after: start, through: expected < 4_000 ? end : cursor) == expected,
                "\(schedule.rule), \(schedule.zone.name), \(start) to \(end)")
            seen += expected
        }
        #expect(seen > 1_000)
    }

    @Test("Centuries of ticks are counted without iterating over them", .timeLimit(.minutes(10)))
    func countsCenturies() throws {
        let (start, end) = (WallTime(milliseconds: -1), WallTime(milliseconds: .max))
        let everything = try Fixture.schedule(cron: "* * * * * *")
        #expect(everything.count(after: start, through: end) == 7_258_118_400)
        let interval = Schedule(
            .interval(try IntervalScheduleRule(every: .seconds(1))),
            zone: try Fixture.zone("Europe/Berlin"),
            between: try DailyWindow("12:00..11:59:59"))
        #expect(interval.count(after: start, through: end) == 7_258_118_400)
        let impossible = try Fixture.schedule(cron: "0 0 30 2 *")
        #expect(impossible.count(after: start, through: end) == 0)
        #expect(everything.count(after: end, through: start) == 0)
    }

    @Test(
        "An impossible date has no tick, and a rare date is found years ahead",
        arguments: ["0 0 30 2 *", "0 0 31 4,6,9,11 *", "0 0 * 2 Mon#5,1#5"])
    func rareOrImpossibleDates(text: String) throws {
        let schedule = try Fixture.schedule(cron: text, zone: "Europe/Berlin")
        let now = try instant("2099-03-01T00:00:00Z")
        let never = text.contains("#") ? "2112" : nil
        #expect(
            schedule.next(after: now).map { TimestampFormat.format($0, zone: .utc).prefix(4) }
                == never.map { $0[...] })
    }

    @Test("A lint reports a schedule that never fires or has no future ticks")
    func neverFiresLint() throws {
        let now = try instant("2026-06-01T00:00:00Z")
        let impossible = try Fixture.schedule(cron: "0 0 30 2 *").lints(after: now)
        #expect(impossible.map(\.kind) == [.neverFires])
        #expect(
            impossible.map(\.reason) == [
                "the schedule never fires: no time before the year 2200 matches"
            ])
        let over = Schedule(
            .pattern(try CalendarSpecParser.parse("2025-01-01 12:00").pattern), zone: .utc)
        #expect(
            over.lints(after: now).map(\.reason)
                == ["the schedule never fires again; its last tick was at 2025-01-01T12:00:00Z"])
        let outside = Schedule(
            .interval(try IntervalScheduleRule(every: .seconds(86_400))), zone: .utc,
            between: try DailyWindow("08:00..09:00"))
        #expect(outside.lints(after: now).map(\.kind) == [.neverFires])
    }

    @Test(
        "A lint reports the date on which a tick falls into a DST transition",
        arguments: [
            (
                "30 2 * * *", nil, nil,
                [
                    "2026-10-25 02:30:00 occurs twice in Europe/Berlin; the job runs "
                        + "at the first occurrence",
                    "2027-03-28 02:30:00 does not exist in Europe/Berlin, where the "
                        + "clock jumps to 03:00:00; the job runs at that time instead",
                ]
            ),
            ("30 2 * * *", .skip, .last, []),
            (
                "30 2 * * *", .shift, nil,
                [
                    "2026-10-25 02:30:00 occurs twice in Europe/Berlin; the job runs at "
                        + "the first occurrence"
                ]
            ),
            ("30 3 * * *", nil, nil, []),
            ("*/5 * * * *", nil, nil, []),
            ("30 2 1 * *", nil, nil, []),
        ] as [(String, DSTPolicy.Gap?, DSTPolicy.Repeat?, [String])])
    func dstLint(
        text: String, gap: DSTPolicy.Gap?, repeated: DSTPolicy.Repeat?,
        reasons: [String]
    ) throws {
        let schedule = try Fixture.schedule(
            cron: text, zone: "Europe/Berlin",
            timeChanges: DSTPolicy(gap: gap, repeated: repeated))
        let now = try instant("2026-06-01T00:00:00Z")
        #expect(schedule.lints(after: now).map(\.reason) == reasons)
    }

    @Test(
        "The DST lint ignores ticks that 'between' or 'until' exclude",
        arguments: [
            // Both affected ticks are outside the window or after the end.
            ("30 2,4 * * *", "04:00..05:00", nil, []),
            ("30 2,9 * * *", "09:00..17:00", nil, []),
            ("30 2 * * *", nil, "2026-10-01T00:00:00Z", []),
            (
                "30 2 * * *", nil, "2026-12-01T00:00:00Z",
                [
                    "2026-10-25 02:30:00 occurs twice in Europe/Berlin; the job runs at "
                        + "the first occurrence"
                ]
            ),
            // The first tick of the day is outside the window, and the second is inside.
            (
                "15,45 2 * * *", "02:30..05:00", nil,
                [
                    "2026-10-25 02:45:00 occurs twice in Europe/Berlin; the job runs "
                        + "at the first occurrence",
                    "2027-03-28 02:15:00 does not exist in Europe/Berlin, where the "
                        + "clock jumps to 03:00:00; the job runs at that time instead",
                ]
            ),
            // The gap would shift the tick out of the window.
            (
                "30 2 * * *", "02:00..02:59", nil,
                [
                    "2026-10-25 02:30:00 occurs twice in Europe/Berlin; the job runs "
                        + "at the first occurrence",
                    "2027-03-28 02:30:00 does not exist in Europe/Berlin, where the "
                        + "clock jumps to 03:00:00; the job does not run that day, because "
                        + "that time is outside 'between'",
                ]
            ),
        ] as [(String, String?, String?, [String])])
    func dstLintRespectsBounds(
        text: String, window: String?, until: String?, reasons: [String]
    ) throws {
        var schedule = try Fixture.schedule(cron: text, zone: "Europe/Berlin")
        schedule.between = try window.map { try DailyWindow($0) }
        schedule.until = try until.map { try instant($0) }
        let now = try instant("2026-06-01T00:00:00Z")
        #expect(schedule.lints(after: now).map(\.reason) == reasons)
    }

    @Test("An interval counts elapsed time from its anchor in both directions")
    func intervals() throws {
        let anchor = try instant("2026-03-28T23:30:00.250Z")
        let every = Schedule(
            .interval(try IntervalScheduleRule(every: .seconds(5_400), anchor: anchor)),
            zone: try Fixture.zone("Europe/Berlin"))
        #expect(
            try every.next(3, after: "2026-03-28T22:00:00.250Z") == [
                "2026-03-29T00:30:00.250+01:00", "2026-03-29T03:00:00.250+02:00",
                "2026-03-29T04:30:00.250+02:00",
            ])
        #expect(every.previous(before: anchor) == (try instant("2026-03-28T22:00:00.250Z")))
        #expect(throws: ScheduleSyntaxError(offset: 0, reason: "shorter than a second")) {
            try IntervalScheduleRule(every: .milliseconds(999))
        }
    }

    @Test(
        "Ticks occur only within the daily window, which includes both bounds",
        arguments: [
            ("0 * * * *", "09:00..11:00", ["09:00:00", "10:00:00", "11:00:00", "09:00:00"]),
            ("*/30 * * * *", "23:30..00:00", ["23:30:00", "00:00:00", "23:30:00", "00:00:00"]),
            ("0 */6 * * *", "00:00..24:00", ["06:00:00", "12:00:00", "18:00:00", "00:00:00"]),
        ])
    func dailyWindow(text: String, window: String, ticks: [String]) throws {
        var schedule = try Fixture.schedule(cron: text)
        schedule.between = try DailyWindow(window)
        let times = try schedule.next(4, after: "2026-06-01T00:00:00Z")
        #expect(times.map { String($0.dropFirst(11).dropLast()) } == ticks)
    }

    @Test("A window in a repeated hour opens twice")
    func windowInRepeatedHour() throws {
        let schedule = Schedule(
            .interval(try IntervalScheduleRule(every: .seconds(600))),
            zone: try Fixture.zone("Europe/Berlin"), between: try DailyWindow("02:10..02:20"))
        let ticks = [
            "2026-10-25T02:10:00+02:00", "2026-10-25T02:20:00+02:00", "2026-10-25T02:10:00+01:00",
            "2026-10-25T02:20:00+01:00", "2026-10-26T02:10:00+01:00",
        ]
        #expect(try schedule.next(5, after: "2026-10-24T12:00:00Z") == ticks)
        var back: [String] = []
        var cursor = try instant("2026-10-26T01:15:00Z")
        while back.count < 5, let tick = schedule.previous(before: cursor) {
            back.append(TimestampFormat.format(tick, zone: schedule.zone))
            cursor = tick
        }
        #expect(back.reversed() == ticks)
    }

    @Test("'until' is inclusive, and no tick occurs after it")
    func untilIsInclusive() throws {
        var schedule = try Fixture.schedule(cron: "0 0 * * *")
        schedule.until = try instant("2026-06-03T00:00:00Z")
        #expect(
            try schedule.next(9, after: "2026-06-01T00:00:00Z")
                == ["2026-06-02T00:00:00Z", "2026-06-03T00:00:00Z"])
        #expect(
            schedule.previous(before: try instant("2030-01-01T00:00:00Z"))
                == (try instant("2026-06-03T00:00:00Z")))
        schedule.until = try TimestampFormat.parse("2026-06-02", zone: .utc, date: .end)
        #expect(
            try schedule.next(9, after: "2026-06-01T00:00:00Z") == ["2026-06-02T00:00:00Z"])
    }

    @Test("Jitter is stable for a key, differs between keys and stays below its limit")
    func jitter() throws {
        var schedule = try Fixture.schedule(cron: "0 0 * * *")
        #expect(schedule.delay(for: try Key("a")) == .zero)
        schedule.jitter = .seconds(30)
        let delays = try (0..<2_000).map { schedule.delay(for: try Key("job-\($0)")) }
        #expect(delays == (try (0..<2_000).map { schedule.delay(for: try Key("job-\($0)")) }))
        #expect(delays.allSatisfy { $0 >= .zero && $0 < .seconds(30) })
        #expect(Set(delays).count > 1_800)
        let early = delays.count { $0 < .seconds(15) }
        #expect((850...1_150).contains(early))
    }

    @Test("Extreme instants do not cause a crash")
    func extremeInstants() throws {
        let schedules = [
            try Fixture.schedule(cron: "0 0 * * *", zone: "Europe/Berlin"),
            Schedule(
                .interval(
                    try IntervalScheduleRule(
                        every: .seconds(1), anchor: WallTime(milliseconds: .min))),
                zone: .utc),
            Schedule(
                .interval(
                    try IntervalScheduleRule(
                        every: .seconds(315_360_000), anchor: WallTime(milliseconds: .max))
                ),
                zone: .utc, between: try DailyWindow("00:00..24:00")),
        ]
        for schedule in schedules {
            #expect(schedule.next(after: WallTime(milliseconds: .max)) == nil)
            #expect(schedule.previous(before: WallTime(milliseconds: .min)) == nil)
            let first = try #require(schedule.next(after: WallTime(milliseconds: .min)))
            #expect(first.milliseconds >= 0)
            #expect(schedule.previous(before: first) == nil)
            let last = try #require(schedule.previous(before: WallTime(milliseconds: .max)))
            #expect(schedule.next(after: last) == nil)
        }
    }
}
