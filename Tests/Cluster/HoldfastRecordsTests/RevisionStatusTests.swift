import HoldfastCore
import HoldfastRecords
import Testing

@Suite("The status of a revision")
struct RevisionStatusTests {
    /// A job's record, which changes only as it does in a cluster.
    private struct Job {
        var record: KeyRecord?
        private var counter: UInt64 = 0

        init(_ edit: (inout JobSpec) -> Void = { _ in }) { self.declare(edit) }

        private var nonce: Nonce { Nonce(high: 0, low: self.counter) }

        mutating func apply(_ change: KeyRecordChange, isClosed: Bool = false) {
            let result = change.apply(to: self.record, counter: self.counter) { _ in isClosed }
            if case .write(let next) = result { self.record = next }
        }

        mutating func declare(_ edit: (inout JobSpec) -> Void) {
            var spec = JobSpec(command: ["job"])
            edit(&spec)
            self.apply(.declare(spec, request: self.nonce))
        }

        /// Starts a run at time 0.
        mutating func start(readyAfter seconds: Int = 0) throws {
            self.counter += 1
            let session = SessionID(host: try HostName("h1"), epoch: 1)
            self.apply(.start(request: self.nonce, at: Self.time(0)))
            self.apply(.claim(session: session, nonce: self.nonce, at: Self.time(0)))
            self.apply(.started(nonce: self.nonce, processID: 2, at: Self.time(0), isReady: false))
            self.apply(.started(nonce: self.nonce, processID: 2, at: Self.time(seconds)))
            try #require(self.record?.holder?.nonce == self.nonce)
        }

        mutating func exit(
            _ code: UInt8, after seconds: Int, _ cause: RunOutcome.Cause = .spontaneous
        ) {
            let report = KeyRecordChange.ExitReport(
                termination: .exited(code: code), cause: cause, endedAt: Self.time(seconds),
                duration: .seconds(seconds))
            self.apply(.free(nonce: self.nonce, report))
        }

        static func time(_ seconds: Int) -> WallTime {
            WallTime(milliseconds: Int64(seconds) * 1000)
        }

        func status(at seconds: Int = 0) throws -> JobRevision.Status {
            try KeyRecord(bytes: self.record?.bytes ?? [])
                .revisionStatus(tasks: nil, at: Self.time(seconds))
        }
    }

    /// Returns the status of a job whose earlier runs exited as in `runs`, and whose current run
    /// has been up for `uptime` seconds.
    private static func status(
        _ runs: [(code: UInt8, seconds: Int)] = [], uptime: Int? = nil,
        _ edit: (inout JobSpec) -> Void = { _ in }
    ) throws -> JobRevision.Status {
        var job = Job(edit)
        for run in runs {
            try job.start()
            job.exit(run.code, after: run.seconds)
        }
        if uptime != nil { try job.start() }
        return try job.status(at: uptime ?? 0)
    }

    @Test("A service must stay up, and clearly outlast its crashes")
    func service() throws {
        #expect(try Self.status(uptime: 4) == .untested)
        #expect(try Self.status(uptime: 5) == .good)
        #expect(try Self.status([(1, 20)], uptime: 19) == .failed)
        #expect(try Self.status([(1, 20)], uptime: 40) == .good)
        #expect(try Self.status([(1, 600), (1, 0)]) == .good)
    }

    @Test("A health check must have had the time to fail")
    func healthCheck() throws {
        let watch: (inout JobSpec) -> Void = { $0.plan.health = .init(watchdog: .seconds(30)) }
        #expect(try Self.status(uptime: 29, watch) == .untested)
        #expect(try Self.status(uptime: 30, watch) == .good)
    }

    @Test("The time before a run is ready does not count")
    func slowStart() throws {
        var job = Job()
        try job.start(readyAfter: 60)
        #expect(try job.status(at: 64) == .untested)
        #expect(try job.status(at: 65) == .good)
        job.exit(143, after: 64, .stopped)
        #expect(try job.status() == .untested)
    }

    @Test("A job that runs once must succeed")
    func oneShot() throws {
        let once: (inout JobSpec) -> Void = { $0.restart.condition = .never }
        #expect(try Self.status(uptime: 3600, once) == .untested)
        #expect(try Self.status([(1, 3600)], once) == .failed)
        #expect(try Self.status([(0, 1)], once) == .good)
    }

    @Test("The runs of earlier definitions do not count")
    func earlierRuns() throws {
        var job = Job()
        try job.start()
        job.exit(0, after: 1)
        try job.start()
        job.declare { $0.command = ["other"] }
        #expect(try job.status(at: 60) == .untested)
        job.exit(0, after: 60, .stopped)
        #expect(try job.status() == .untested)
    }

    @Test("A revision stays good after more failures than the run history keeps")
    func manyFailures() throws {
        let failures = Array(repeating: (code: UInt8(1), seconds: 0), count: 301)
        #expect(try Self.status([(1, 600)] + failures) == .good)
        #expect(try Self.status([(0, 1)] + failures) == .good)
        #expect(try Self.status(failures) == .failed)
    }

    @Test("A run counts if it was stopped, or was lost long after its start")
    func interruptedRuns() throws {
        var stopped = Job()
        try stopped.start()
        stopped.exit(143, after: 5, .stopped)
        #expect(try stopped.status() == .good)
        for (seconds, status) in [(600, JobRevision.Status.untested), (605, .good)] {
            var lost = Job()
            try lost.start()
            lost.apply(.reap(at: Job.time(seconds)), isClosed: true)
            #expect(try lost.status() == status)
        }
    }
}
