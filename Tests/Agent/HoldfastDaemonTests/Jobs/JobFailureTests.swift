import HoldfastAPI
import HoldfastCalendar
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSessions
import Testing

@testable import HoldfastDaemon
@testable import HoldfastRecords

@Suite("The definition of a failed job, and the metrics of jobs")
struct JobFailureTests {
    /// The cache of one host, whose jobs run and end on request.
    private struct Fixture {
        let host: HostName
        var cache: ClusterCache
        var seconds: Int64 = 1000

        init() throws {
            self.host = try HostName("a")
            let node = Node(
                settings: NodeSettings(
                    host: self.host, incarnation: 1, labels: [], address: "", lease: .defaults()),
                durable: DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1)),
                randomness: SeededRandom(seed: 1), now: Self.time(0))
            self.cache = ClusterCache(host: self.host, health: node.health(at: Self.time(0)))
        }

        static func time(_ seconds: Int64) -> EventTime {
            let nanoseconds = seconds * 1_000_000_000
            return EventTime(
                clocks: ClockReading(
                    boot: .init(nanoseconds), monotonic: .init(nanoseconds), raw: .init(nanoseconds)
                ),
                wall: WallTime(milliseconds: seconds * 1000))
        }

        var now: EventTime { Self.time(self.seconds) }

        var builder: KeyDocumentBuilder {
            KeyDocumentBuilder(
                self.cache,
                HostInfo(
                    host: self.host, acceptor: Identifier128(high: 1, low: 1), version: "",
                    users: "", warnings: [], lease: .defaults()), at: self.now)
        }

        mutating func change(_ name: String, _ body: (inout KeyRecord) -> Void) throws {
            let key = try Key(name)
            var record = self.cache.keys[key]?.record ?? KeyRecord()
            body(&record)
            self.cache.learn(
                .key(
                    key, before: nil,
                    now: Learner.Chosen(
                        record: record, ballot: Ballot(counter: 1, incarnation: 1),
                        learnedAt: self.now.clocks)))
        }

        mutating func define(_ name: String, restarts: Bool = true, isTransient: Bool = false)
            throws
        {
            var spec = JobSpec(command: ["/a"])
            spec.restart.condition = restarts ? .always : .never
            try self.change(name) {
                $0.job = JobDefinition(
                    spec: spec, generation: 1, isWanted: true, isTransient: isTransient)
            }
        }

        mutating func start(_ name: String) throws {
            let holder = Holder(
                session: SessionID(host: try HostName("b"), epoch: 1),
                nonce: Nonce(high: 1, low: 1), phase: .running(processID: 1), generation: 1,
                since: self.now.wall)
            try self.change(name) { ($0.token, $0.holder) = ($0.token + 1, holder) }
        }

        /// Ends the current run after two seconds, or loses it if `code` is `nil`.
        mutating func end(_ name: String, code: UInt8?) throws {
            self.seconds += 2
            let time = self.now.wall
            try self.change(name) { record in
                guard let holder = record.holder else { return }
                guard let code else { return record.loseHolding(holder, at: time) }
                record.endHolding(
                    holder,
                    .init(
                        termination: .exited(code: code), cause: .spontaneous, endedAt: time,
                        duration: .seconds(2)))
            }
        }

        mutating func run(_ name: String, code: UInt8?) throws {
            try self.start(name)
            try self.end(name, code: code)
        }

        mutating func metrics(limit: Int = JobMetrics.maxJobs) -> JobMetrics {
            JobMetrics(self.cache.sortedKeys(), self.builder, limit: limit)
        }

        /// Returns the kind of a job's failure, after checking that all views agree on it.
        mutating func failure(_ name: String) throws -> KeyDocument.Failure.Kind? {
            let key = try Key(name)
            let document = self.builder.describe(key, self.cache.keys[key]?.record, basis: .cached)
            #expect((document.state == .failed) == (document.failure != nil))
            #expect(self.metrics().jobs.first { $0.key == name }?.hasFailed == document.hasFailed)
            return document.failure?.kind
        }
    }

    @Test("A cycle, or a blocked job behind an on-demand one, would keep a job from starting again")
    func restartObstacles() throws {
        var fixture = try Fixture()
        let dependencies = ["a": ["b"], "b": ["a"], "web": ["cache"], "cache": ["db"], "db": []]
        for (name, names) in dependencies {
            var spec = JobSpec(command: ["/a"])
            spec.dependencies = try names.map { try Key($0) }
            if name == "cache" { spec.start = .onDemand }
            try fixture.change(name) {
                $0.job = JobDefinition(
                    spec: spec, generation: 1, isWanted: true, isTransient: false)
                if name == "cache" { $0.job?.desiredState = .idle }
            }
            if name != "cache" { try fixture.start(name) }
        }
        func document(_ name: String) throws -> KeyDocument {
            let key = try Key(name)
            return fixture.builder.describe(key, fixture.cache.keys[key]?.record, basis: .cached)
        }
        #expect(try document("a").warning?.hasSuffix("cycle: a -> b -> a") == true)
        for name in ["a", "b"] { try fixture.end(name, code: nil) }
        #expect(try document("b").reason?.contains("cycle: b -> a -> b") == true)
        #expect(try document("web").blockedBy == nil)
        try fixture.end("db", code: 1)
        #expect(try document("web").blockedBy == ["db"])
    }

    @Test(
        "A service recovers from one failure at once, but a crash loop stays failed while it runs")
    func crashLoop() throws {
        var fixture = try Fixture()
        try fixture.define("web")
        try fixture.run("web", code: 1)
        #expect(try fixture.failure("web") == .restarting)
        try fixture.start("web")
        #expect(try fixture.failure("web") == nil)
        try fixture.end("web", code: 1)
        try fixture.start("web")
        #expect(try fixture.failure("web") == .restarting)
        fixture.seconds += 3600
        #expect(try fixture.failure("web") == nil)
    }

    @Test("One failover is not a failure, but a repeated loss or the loss of the only run is")
    func losses() throws {
        var fixture = try Fixture()
        try fixture.define("web")
        try fixture.run("web", code: nil)
        #expect(try fixture.failure("web") == nil)
        try fixture.run("web", code: nil)
        #expect(try fixture.failure("web") == .lost)
        try fixture.define("once", restarts: false)
        try fixture.run("once", code: nil)
        #expect(try fixture.failure("once") == .lost)
    }

    @Test("A job that no host starts fails after a minute, and a stopped job is never failed")
    func notStarted() throws {
        var fixture = try Fixture()
        try fixture.define("web")
        fixture.seconds += 50
        #expect(try fixture.failure("web") == nil)
        fixture.seconds += 20
        #expect(try fixture.failure("web") == .notStarted)
        try fixture.run("web", code: 1)
        try fixture.change("web") { $0.job?.isWanted = false }
        #expect(try fixture.failure("web") == nil)
    }

    @Test("A tick may wait a minute for a dependency in progress, but not for a failed one")
    func waitingTick() throws {
        var fixture = try Fixture()
        try fixture.define("migrate", restarts: false)
        try fixture.start("migrate")
        let (key, start) = (try Key("report"), fixture.now.wall)
        let schedule = JobSchedule(.every(.seconds(10), anchor: start), historyLimit: 5)
        var spec = JobSpec(command: ["/a"], schedule: schedule)
        spec.dependencies = [try Key("migrate")]
        try fixture.change("report") {
            $0.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
            $0.schedule = ScheduleState(since: start)
        }
        fixture.cache.setCalendar(key, try TickCalendar(schedule, key: key, zone: .utc))
        var broken = fixture
        fixture.seconds += 30
        #expect(try fixture.failure("report") == nil)
        let waiting = fixture.builder.describe(key, fixture.cache.keys[key]?.record, basis: .cached)
        #expect(waiting.reason?.hasPrefix("waiting for migrate") == true)
        fixture.seconds += 60
        #expect(try fixture.failure("report") == .notStarted)
        // The wait continues after its ticks have been declared missed.
        let (first, last) = (Fixture.time(1010).wall, fixture.now.wall)
        try fixture.change("report") {
            $0.schedule?.decidedThrough = last
            $0.schedule?.record(
                TickOutcome(first: first, last: last, count: 9, kind: .missed(.dependency)))
        }
        #expect(try fixture.failure("report") == .notStarted)
        try fixture.end("migrate", code: 0)
        #expect(try fixture.failure("report") == .overdue)
        try broken.end("migrate", code: 1)
        broken.seconds += 30
        #expect(try broken.failure("report") == .notStarted)
    }

    @Test("The last success and the restart count outlast any number of failures")
    func totals() throws {
        var fixture = try Fixture()
        try fixture.define("web")
        try fixture.run("web", code: 0)
        for _ in 0..<3 { try fixture.run("web", code: 1) }
        try fixture.define("once", restarts: false)
        try fixture.run("once", code: 1)
        let jobs = fixture.metrics().jobs
        #expect(jobs.map(\.restartCount) == [0, 4])
        #expect(jobs.map(\.lastSuccessUnixSeconds) == [nil, 1002])
        #expect(jobs.map(\.lastDurationSeconds) == [2, 2])
        let record = try #require(fixture.cache.keys[try Key("web")]?.record)
        #expect(try KeyRecord(bytes: record.bytes).totals == record.totals)
    }

    @Test("Metrics prefer failed jobs, count the omitted ones, and leave out one-off tasks")
    func cardinality() throws {
        var fixture = try Fixture()
        for name in ["a", "b", "c", "z", "alerts/1", ".each/1"] { try fixture.define(name) }
        try fixture.define("adhoc", restarts: false, isTransient: true)
        for name in ["z", "alerts/1", "adhoc"] { try fixture.run(name, code: 1) }
        let metrics = fixture.metrics(limit: 2)
        #expect(metrics.jobs.map(\.key) == ["z", "a"] && metrics.omittedCount == 2)
        #expect(
            fixture.cache.keys.filter { !$1.record.isListed($0) }.map(\.key.text) == ["alerts/1"])
    }
}
