import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Chains of schedules")
struct ScheduleChainTests {
    enum SecondTick: CaseIterable { case notDue, undecided, missed, running }

    private var record = KeyRecord()

    private static func time(_ seconds: Int64) -> WallTime {
        WallTime(milliseconds: seconds * 1000)
    }

    private func calendar() throws -> TickCalendar? {
        try self.record.job?.spec.schedule.map { try TickCalendar($0, key: Key("k"), zone: .utc) }
    }

    private mutating func apply(_ change: KeyRecordChange) throws {
        let result = change.apply(to: self.record, counter: self.record.token + 1) { _ in false }
        guard case .write(let next) = result else { throw CancellationError() }
        self.record = try KeyRecord(bytes: next.bytes)
    }

    private mutating func declare(every period: Int, at now: Int64) throws {
        var spec = JobSpec(command: ["upload"])
        spec.schedule = JobSchedule(.every(.seconds(period), anchor: Self.time(0)))
        try self.apply(.schedule(.declare(spec, request: Fixture.nonce(1), at: Self.time(now))))
    }

    private mutating func decide(at now: Int64) throws {
        let state = try #require(self.record.schedule)
        let plan = try #require(
            try self.calendar()?.plan(for: state, generation: 1, at: Self.time(now)))
        try self.apply(
            .schedule(
                .decideTicks(
                    plan, session: Fixture.session("a", 1), nonce: Fixture.nonce(2),
                    at: Self.time(now))))
    }

    @Test(
        "C17: An edit keeps a success only if no later tick was due",
        arguments: SecondTick.allCases, [70, 100_000])
    mutating func edit(second: SecondTick, period: Int) throws {
        try self.declare(every: 1000, at: 1)
        try self.decide(at: 1000)
        let report = KeyRecordChange.ExitReport(
            termination: .exited(code: 0), cause: .spontaneous, endedAt: Self.time(1001),
            duration: .seconds(1))
        try self.apply(.free(nonce: Fixture.nonce(2), report))
        if second == .missed { try self.decide(at: 2400) }
        if second == .running { try self.decide(at: 2000) }
        let now: Int64 = second == .notDue ? 1500 : 2500
        try self.declare(every: period, at: now)
        let reason = self.record.reasonToWait(forTick: Self.time(now), try self.calendar()) { _ in
            false
        }
        #expect((reason == nil) == (second == .notDue))
    }

    @Test("C17: A later tick of a dependency does not extend the wait for it")
    mutating func endOfWait() throws {
        try self.declare(every: 1000, at: 1)
        for tick: Int64 in [1000, 2000] {
            try self.decide(at: tick)
            let report = Fixture.exitReport(.exited(code: 0), at: (tick + 1) * 1000)
            try self.apply(.free(nonce: Fixture.nonce(2), report))
        }
        var dependent = Fixture.defined()
        dependent.job?.spec.dependencies = [try Key("k")]
        let end = dependent.endOfWait(
            of: Self.time(1500), for: [], record: { [record] _ in record }, at: Self.time(2500))
        #expect(end == Self.time(1001))
    }

    @Test("C17: The removal of a schedule turns no old success into that of a later tick")
    mutating func removedSchedule() throws {
        try self.declare(every: 1000, at: 1)
        for (tick, code) in [(1000, 0), (2000, 1)] as [(Int64, UInt8)] {
            try self.decide(at: tick)
            let report = KeyRecordChange.ExitReport(
                termination: .exited(code: code), cause: .spontaneous, endedAt: Self.time(tick + 1),
                duration: .seconds(1))
            try self.apply(.free(nonce: Fixture.nonce(2), report))
        }
        var spec = JobSpec(command: ["upload"])
        spec.restart.condition = .never
        try self.apply(.declare(spec, request: Fixture.nonce(3)))
        #expect(self.record.reasonToWait(forTick: Self.time(2000), nil) { _ in false } != nil)
    }
}
