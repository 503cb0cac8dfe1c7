import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Tokens and holds after a recovery")
struct RecoveryTests {
    private static let now = WallTime(milliseconds: 1_800_000_000_000)
    private static let base: Token = 1 << 50

    private static func time(_ seconds: Int64) -> WallTime {
        WallTime(milliseconds: Self.now.milliseconds + seconds * 1000)
    }

    // MARK: R7

    @Test("The token base increases over two recoveries and two restores of one old backup")
    func basesIncrease() throws {
        var (stored, highest): (Token, Token) = (2000, 5000)
        for step in Int64(0)..<4 {
            let base = try RecoveryCounterBase.compute(
                clock: Self.time(step), stored: step < 2 ? stored : 2000)
            #expect(base > highest)
            // Assume a million ballots in the second before the next quorum loss.
            (stored, highest) = (base, base + 1_000_000)
        }
    }

    @Test("Tokens are exact in a double until 2048, and fit the counter until 2100")
    func tokenRange() throws {
        let (in2048, in2099): (Int64, Int64) = (2_461_449_600_000, 4_102_444_799_999)
        #expect(
            try RecoveryCounterBase.compute(clock: WallTime(milliseconds: in2048), stored: 0) < 1
                << 53)
        let last = try RecoveryCounterBase.compute(clock: WallTime(milliseconds: in2099), stored: 0)
        #expect(last < Limits.counter / 100)
    }

    @Test(
        "An implausible clock is rejected, even if the operator specifies a token",
        arguments: [
            0, -1, 946_684_800_000, 4_102_444_800_000, Int64.max,
        ])
    func implausibleClock(milliseconds: Int64) {
        let clock = WallTime(milliseconds: milliseconds)
        #expect(throws: RecoveryCounterBase.ClockError.outOfRange(clock: clock)) {
            try RecoveryCounterBase.compute(clock: clock, stored: 0, above: 7)
        }
    }

    @Test("A clock that is behind the data is rejected until the operator specifies a token")
    func slowClock() throws {
        let ahead = try RecoveryCounterBase.compute(clock: Self.time(3600), stored: 0)
        #expect(
            throws: RecoveryCounterBase.ClockError.behindCounter(clock: Self.now, stored: ahead)
        ) {
            try RecoveryCounterBase.compute(clock: Self.now, stored: ahead)
        }
        let taken = Self.time(61)
        #expect(throws: RecoveryCounterBase.ClockError.beforeBackup(clock: Self.now, backup: taken))
        {
            try RecoveryCounterBase.compute(clock: Self.now, stored: 0, backup: taken)
        }
        #expect(try RecoveryCounterBase.compute(clock: Self.now, stored: ahead, above: 1) > ahead)
        #expect(
            try RecoveryCounterBase.compute(clock: Self.now, stored: 0, backup: taken, above: ahead)
                > ahead)
        // A token below the clock's value does not move the base ahead of the clock.
        #expect(
            try RecoveryCounterBase.compute(clock: Self.now, stored: 0, above: 9)
                == RecoveryCounterBase.compute(clock: Self.now, stored: 0))
    }

    // MARK: R8

    private static func recovered(_ bytes: [UInt8], in register: RegisterID) -> [UInt8] {
        var holds = RecoveryRecordRewriter(base: Self.base, time: Self.now)
        guard case .replace(let held) = holds.apply(to: register, value: bytes) else {
            return bytes
        }
        return held
    }

    @Test(
        "Past ticks get the outcome 'unknown' under every policy",
        arguments: MissedTickPolicy.Run.allCases
    )
    func pastTicksAreUnknown(run: MissedTickPolicy.Run) throws {
        let key = try Key("job")
        var (record, spec) = (KeyRecord(), JobSpec(command: ["job"]))
        let schedule = JobSchedule(
            .every(.seconds(10), anchor: WallTime(milliseconds: 0)),
            missed: MissedTickPolicy(run: run))
        spec.schedule = schedule
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        record.schedule = ScheduleState(since: Self.time(-125))
        record.schedule?.decidedThrough = Self.time(-110)
        record.schedule?.run = UnfinishedTick(tick: Self.time(-120))
        record.schedule?.queue = [Self.time(-110)]
        record = try KeyRecord(bytes: Self.recovered(record.bytes, in: .key(key)))
        #expect(!record.shouldRun)

        let calendar = try TickCalendar(schedule, key: key, zone: .utc)
        let state = try #require(record.schedule)
        #expect(calendar.plan(for: state, generation: 1, at: Self.time(5))?.due == [])
        let plan = try #require(calendar.plan(for: state, generation: 1, at: Self.time(10)))
        let decision = ScheduleChange.decideTicks(
            plan, session: SessionID(host: try HostName("h1"), epoch: 1),
            nonce: Nonce(high: 1, low: 1), at: Self.time(10))
        let result = KeyRecordChange.schedule(decision).apply(to: record, counter: 9) { _ in false }
        guard case .write(let next) = result else {
            Issue.record("the plan was refused: \(result)")
            return
        }
        #expect(next.schedule?.run?.tick == Self.time(10))
        #expect(next.schedule?.outcomes.allSatisfy { $0.kind == .missed(.unknown) } == true)
        #expect(next.schedule?.outcomes.reduce(0) { $0 + $1.count } == 13)
        var audit = TickAudit()
        audit.check(key, next, calendar)
        #expect(audit.findings.isEmpty)
    }

    @Test("A held task keeps its start time when it is released")
    func heldTask() throws {
        let name = try #require(QueuedTaskID(try Key("t"), in: try Key("pay")))
        var entry = EntryRecord()
        entry.token = 7
        entry.value = QueuedTask(command: ["pay"], added: Self.now, delay: .seconds(3600)).bytes
        entry = try EntryRecord(bytes: Self.recovered(entry.bytes, in: name.entry.register))
        let task = try #require(entry.task)
        #expect(task.phase == .held && entry.token == Self.base)
        #expect(task.alert(name.id)?.kind == .held)
        let released = try #require(task.retried(at: Self.now))
        #expect(released.phase == .waiting && released.due == Self.time(3600))
        #expect(released.retried(at: Self.now)?.due == Self.now)
    }

    @Test(
        "A fenced value rejects every old token until its fence is reset", arguments: [5, 1 << 60])
    func fencedValue(stored: Token) throws {
        var entry = EntryRecord()
        (entry.value, entry.fence) = ([1], stored)
        let register = EntryID(key: try Key("value")).register
        entry = try EntryRecord(bytes: Self.recovered(entry.bytes, in: register))
        func fence(after token: Token, resets: Bool = false) -> Token? {
            let put = EntryPut(
                value: [2], condition: .any, fence: token, resetsFence: resets, at: Self.now)
            let result = EntryRecordChange.put(put, request: Nonce(high: 1, low: 1))
                .apply(to: entry, counter: Self.base + 1, isClosed: { _ in false }) { _ in false }
            return if case .write(let next, nil) = result { next.fence } else { nil }
        }
        #expect(fence(after: stored + 1) == nil)
        #expect(fence(after: stored + 1, resets: true) == stored + 1)
        #expect((fence(after: Self.base + 1) != nil) == (stored < Self.base))
    }
}
