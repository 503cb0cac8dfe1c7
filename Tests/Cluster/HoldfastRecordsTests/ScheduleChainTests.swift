import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

/// Two jobs, `dump` and `upload`, which depends on it.
///
/// Times are in seconds.
private struct Chain: JobLookup {
    let dump: Key
    let upload: Key
    var records: [Key: KeyRecord] = [:]
    var downHosts: Set<String> = []

    init(
        dumpEvery first: Int = 1000, uploadEvery second: Int = 1000,
        _ edit: (inout JobSchedule) -> Void = { _ in }
    ) throws {
        self.dump = try Key("dump")
        self.upload = try Key("upload")
        try self.declare(self.dump, every: first, at: 1)
        try self.declare(self.upload, every: second, at: 1, edit)
    }

    static func time(_ seconds: Int64) -> WallTime { WallTime(milliseconds: seconds * 1000) }

    func knownRecord(of key: Key) -> KeyRecord? { self.records[key] }
    func candidate(_ host: HostName) -> PlacementOrder.Candidate? { nil }
    func hasOpenSession(_ host: HostName) -> Bool { !self.downHosts.contains(host.text) }
    func hasEnded(_ session: SessionID) -> Bool { false }

    func calendar(of key: Key) -> TickCalendar? {
        self.records[key]?.job?.spec.schedule.flatMap {
            try? TickCalendar($0, key: key, zone: .utc)
        }
    }

    mutating func apply(_ change: KeyRecordChange, to key: Key) throws {
        let record = self.records[key] ?? KeyRecord()
        let result = change.apply(to: record, counter: record.token + 1) { _ in false }
        guard case .write(let next) = result else { throw CancellationError() }
        self.records[key] = try KeyRecord(bytes: next.bytes)
    }

    mutating func declare(
        _ key: Key, every period: Int, at now: Int64, _ edit: (inout JobSchedule) -> Void = { _ in }
    ) throws {
        var schedule = JobSchedule(.every(.seconds(period), anchor: Self.time(0)))
        edit(&schedule)
        var spec = JobSpec(command: [key.text], schedule: schedule)
        if key == self.upload { spec.dependencies = [self.dump] }
        try self.apply(
            .schedule(.declare(spec, request: Fixture.nonce(1), at: Self.time(now))), to: key)
    }

    func decision(of key: Key, at now: Int64) throws -> TickDecision {
        try #require(self.records[key]?.tickDecision(of: key, at: Self.time(now), in: self))
    }

    mutating func decide(_ key: Key, at now: Int64, on host: String = "a") throws {
        let change = ScheduleChange.decideTicks(
            try self.decision(of: key, at: now).plan, session: Fixture.session(host, 1),
            nonce: Fixture.nonce(2), at: Self.time(now))
        try self.apply(.schedule(change), to: key)
    }

    mutating func end(_ key: Key, code: UInt8 = 0, at now: Int64) throws {
        try self.apply(
            .free(nonce: Fixture.nonce(2), Fixture.exitReport(.exited(code: code), at: now * 1000)),
            to: key)
    }

    mutating func runDump(at now: Int64, on host: String = "a", code: UInt8 = 0) throws {
        try self.decide(self.dump, at: now, on: host)
        try self.end(self.dump, code: code, at: now + 1)
    }

    mutating func startDumpByHand(at now: Int64, on host: String, _ run: ManualRun? = nil) throws {
        let time = Self.time(now)
        try self.apply(.schedule(.runNow(request: Fixture.nonce(3), at: time, run)), to: self.dump)
        try self.apply(
            .claim(session: Fixture.session(host, 1), nonce: Fixture.nonce(2), at: time),
            to: self.dump)
    }

    func reason(for tick: Int64) -> UnmetDependency.Reason? {
        self.records[self.upload]?.unmetDependencies(
            of: self.upload, forTick: Self.time(tick), in: self
        ).first?.reason
    }

    func host(for tick: Int64) -> String? {
        self.records[self.upload]?.followedRun(of: self.upload, forTick: Self.time(tick), in: self)?
            .host.text
    }
}

@Suite("Chains of schedules")
struct ScheduleChainTests {
    @Test("C17: Each tick follows the run of its own dependency tick")
    func hostOfEachTick() throws {
        var chain = try Chain()
        #expect(chain.reason(for: 1000) == .tickInProgress)
        try chain.runDump(at: 1000, on: "a")
        try chain.runDump(at: 2000, on: "b")
        #expect([1000, 2000, 3000].map(chain.host) == ["a", "b", nil])
        #expect(try chain.decision(of: chain.upload, at: 2005).waitedUntil == Chain.time(2001))
    }

    @Test("C17: A plain manual run repairs a chain, and one with arguments does not")
    func repair() throws {
        var chain = try Chain()
        try chain.runDump(at: 1000, code: 1)
        #expect(chain.reason(for: 1000) == .tickFailed)
        try chain.startDumpByHand(at: 1100, on: "b", ManualRun(arguments: ["--dry-run"]))
        try chain.end(chain.dump, at: 1101)
        #expect(chain.reason(for: 1000) == .tickFailed)
        try chain.startDumpByHand(at: 1400, on: "c")
        #expect(chain.reason(for: 1000) == .tickInProgress)
        #expect(try chain.decision(of: chain.upload, at: 1900).plan.due == [Chain.time(1000)])
        try chain.end(chain.dump, at: 1900)
        #expect(chain.host(for: 1000) == "c")
    }

    @Test(
        "C17: A later tick of a frequent dependency releases a tick, but does not prolong its wait")
    func frequentDependency() throws {
        var chain = try Chain(dumpEvery: 100)
        try chain.runDump(at: 1000, code: 1)
        try chain.runDump(at: 1100, on: "b")
        #expect(chain.host(for: 1000) == "b")
        #expect(try chain.decision(of: chain.upload, at: 1105).waitedUntil == Chain.time(1001))
    }

    @Test("C17: One run of a rare dependency releases all ticks until its next one")
    func rareDependency() throws {
        var chain = try Chain(uploadEvery: 100)
        try chain.runDump(at: 1000)
        #expect([1000, 1900, 2000].map(chain.reason) == [nil, nil, .tickInProgress])
    }

    @Test("C17: A long run does not stand for the ticks that it has overlapped")
    func longRun() throws {
        var chain = try Chain()
        try chain.decide(chain.dump, at: 1000)
        try chain.decide(chain.dump, at: 2000)
        try chain.end(chain.dump, at: 2100)
        #expect([1000, 2000].map(chain.reason) == [nil, .tickFailed])
    }

    @Test(
        "C17: After an edit, a success counts only if it follows the latest tick of the new times",
        arguments: [(70, false), (100_000, true)])
    func edit(period: Int, counts: Bool) throws {
        var chain = try Chain()
        try chain.runDump(at: 1000)
        try chain.declare(chain.dump, every: period, at: 1500)
        #expect((chain.reason(for: 2000) == nil) == counts)
    }

    @Test("C17: The retry of a step gives way to its next tick")
    func retryGivesWay() throws {
        var chain = try Chain { $0.retries = RetryPolicy(count: 3, delay: .seconds(5000)) }
        try chain.runDump(at: 1000)
        try chain.decide(chain.upload, at: 1002)
        try chain.end(chain.upload, code: 1, at: 1003)
        try chain.runDump(at: 2000)
        try chain.decide(chain.upload, at: 2002)
        let state = try #require(chain.records[chain.upload]?.schedule)
        #expect(state.run?.tick == Chain.time(2000) && state.run?.token != nil)
        #expect(state.lastRun?.status == .failed)
    }

    @Test("C17: A catch-up runs the ticks that the dependency has released, and misses the others")
    func catchUp() throws {
        var chain = try Chain { $0.missed = MissedTickPolicy(run: .all) }
        for (tick, code) in [(1000, 0), (2000, 1), (3000, 0)] as [(Int64, UInt8)] {
            try chain.runDump(at: tick, code: code)
        }
        try chain.decide(chain.upload, at: 3010)
        try chain.decide(chain.upload, at: 3011)
        let state = try #require(chain.records[chain.upload]?.schedule)
        #expect(state.pendingTicks == [Chain.time(1000), Chain.time(3000)])
        #expect(state.outcomes == [TickOutcome(Chain.time(2000), .missed(.dependency))])
    }

    @Test("C17: The removal of a schedule turns no old success into that of a later tick")
    func removedSchedule() throws {
        var chain = try Chain()
        try chain.runDump(at: 1000)
        try chain.runDump(at: 2000, code: 1)
        var spec = JobSpec(command: ["dump"])
        spec.restart.condition = .never
        try chain.apply(.declare(spec, request: Fixture.nonce(3)), to: chain.dump)
        #expect(chain.reason(for: 2000) != nil)
    }

    @Test(
        "C7: A tick under a pause by name runs only if 'missed' asks for it",
        arguments: MissedTickPolicy.Run.allCases)
    func ownPause(run: MissedTickPolicy.Run) throws {
        var chain = try Chain()
        try chain.declare(chain.dump, every: 1000, at: 2) {
            $0.missed.run = run; $0.historyLimit = 5
        }
        let pause = ScheduleChange.pause(
            until: Chain.time(1001), note: "", request: Fixture.nonce(4), at: Chain.time(990))
        try chain.apply(.schedule(pause), to: chain.dump)
        #expect(try chain.decision(of: chain.dump, at: 1002).plan.due.isEmpty == (run == .none))
    }
}
