import HoldfastCore
import HoldfastRecords
import Testing

/// Checks where and when a failing job runs next (C15).
@Suite("Moving a failing job")
struct HostFailureTests {
    /// A key whose runs go to the first host in its placement order.
    private struct Job {
        var record = Fixture.defined()
        let candidates: [PlacementOrder.Candidate]
        var now: Int64 = 0

        /// Creates a job that prefers the host "a".
        init(hosts: String = "abc", _ change: (inout JobSpec) -> Void = { _ in }) {
            self.candidates = hosts.map { .init(host: Fixture.host(String($0)), labels: []) }
            var spec = Fixture.spec
            spec.placement.prefer = [Label(name: "host", value: "a")]
            change(&spec)
            self.record.job?.spec = spec
            if spec.schedule != nil { self.record.schedule = ScheduleState(since: Fixture.time(0)) }
        }

        mutating func apply(_ change: KeyRecordChange) {
            let result = change.apply(to: self.record, counter: self.record.token + 1) { _ in false
            }
            if case .write(let next) = result { self.record = next }
        }

        /// Runs the job up to `count` times, and returns the names of the hosts.
        @discardableResult
        mutating func run(
            _ count: Int = 1, _ how: RunOutcome.Termination = .exited(code: 1),
            _ cause: RunOutcome.Cause = .spontaneous, for seconds: Int = 1
        ) throws -> String {
            var hosts = ""
            for _ in 0..<count where self.record.shouldRun {
                let host = self.record.placementOrder(self.candidates, for: try Key("k"))[0]
                let (session, nonce) = (SessionID(host: host, epoch: 1), Fixture.nonce(1))
                self.apply(.claim(session: session, nonce: nonce, at: Fixture.time(self.now)))
                self.now += Int64(seconds) * 1000
                var report = Fixture.exitReport(how, cause, at: self.now, ran: .seconds(seconds))
                report.details.message = String(repeating: "x", count: Limits.runMessageBytes)
                report.hasUntriedHost = self.record.hasUntriedHost(
                    among: self.candidates, besides: host)
                self.apply(.free(nonce: nonce, report))
                hosts += host.text
            }
            return hosts
        }

        mutating func tick() {
            self.apply(.schedule(.runNow(request: Fixture.nonce(2), at: Fixture.time(self.now))))
        }
    }

    private static let missing = RunOutcome.Termination.launchFailed(step: 13, errorNumber: 2)

    private static func scheduled(retries: UInt32 = 0) -> Job {
        Job {
            $0.schedule = JobSchedule(
                .cron(["@daily"]), retries: RetryPolicy(count: retries), historyLimit: 100)
        }
    }

    @Test("C15: Each host gets three attempts, and then the hosts take turns with a long backoff")
    func hostsTakeTurns() throws {
        var job = Job()
        var (hosts, delays) = ("", [Int64]())
        for _ in 0..<12 {
            hosts += try job.run()
            delays.append(job.record.delay.components.seconds)
        }
        #expect(["aaabbbcccabc", "aaacccbbbacb"].contains(hosts))
        #expect(delays == [1, 2, 1, 1, 2, 1, 60, 60, 60, 60, 60, 60])
    }

    @Test("C15: Slow failures move the job too, unless each run lasts an hour")
    func slowFailures() throws {
        var job = Job()
        #expect(try job.run(4, .exited(code: 0), .unhealthy, for: 300).last != "a")
        job = Job()
        #expect(try job.run(5, for: 4000) == "aaaaa")
    }

    @Test("C15: A job stays with 'never', with 'require' and in a cluster of one host")
    func staysAndBacksOff() throws {
        let jobs = [
            Job { $0.restart.moveAfter = nil }, Job { $0.placement.require = $0.placement.prefer },
            Job(hosts: "a"),
        ]
        for var job in jobs {
            #expect(try job.run(5) == "aaaaa")
            #expect(job.record.delay == .seconds(16))
        }
    }

    @Test("C15: A failure before the command moves the job at once, even if it runs at most once")
    func failedLaunches() throws {
        for condition in RestartPolicy.Condition.allCases {
            var job = Job(hosts: "abcde") { $0.restart.condition = condition }
            let hosts =
                try job.run(1, Self.missing) + job.run(1, .refused("no such user"))
                + job.run(1, .exited(code: 0), .preStartFailed)
            #expect(Set(hosts).count == 3)
            #expect(job.record.shouldRun == condition.coversExits)
        }
        var job = Job { $0.restart.condition = .never }
        #expect(try job.run(3) == "a", "a command that was executed is not repeated")
    }

    @Test("C15: The restart limit waits for three hosts, and 'start' continues on another one")
    func restartLimit() throws {
        var job = Job(hosts: "abcd") { $0.restart.limit = .init(count: 2, within: .seconds(60)) }
        let hosts = try job.run(10)
        #expect(hosts.count == 4 && Set(hosts).count == 3)
        #expect(job.record.idleReason == .gaveUp)
        job.apply(.start(request: Fixture.nonce(3), at: Fixture.time(job.now)))
        #expect(try !hosts.contains(job.run()))
    }

    @Test("C15: A new specification, a move by hand or a day without failures ends the avoidance")
    func avoidanceEnds() throws {
        var failed = Job()
        try failed.run(3)
        var spec = try #require(failed.record.job?.spec)
        spec.command = ["/bin/fixed"]
        let changes: [KeyRecordChange] = [
            .declare(spec, request: Fixture.nonce(3)),
            .requestMove(to: Fixture.host("a"), request: Fixture.nonce(3)),
        ]
        for change in changes {
            var job = failed
            job.apply(change)
            #expect(job.record.delay == .zero)
            #expect(try job.run(3) == "aaa")
        }
        #expect(try !failed.run(2, .exited(code: 0), for: 50_000).contains("a"))
        #expect(try failed.run() == "a")
    }

    @Test("C17: A late start by a dependent does not repeat a job that has finished")
    func lateStartOnDemand() throws {
        var job = Job {
            $0.start = .onDemand
            $0.restart.condition = .never
        }
        job.record.job?.isWanted = false
        job.apply(.automatic(.startForDependent, request: Fixture.nonce(3), at: Fixture.time(0)))
        #expect(try job.run(2, .exited(code: 0)) == "a")
        job.apply(.automatic(.startForDependent, request: Fixture.nonce(4), at: Fixture.time(0)))
        #expect(!job.record.shouldRun)
    }

    @Test(
        "C23: Only a user starts an on-demand job that a user has stopped",
        arguments: [
            AutomaticJobChange.startForDependent, .startForConnection, .startForLookup, .restart,
        ], [false, true])
    func stoppedJobStaysStopped(change: AutomaticJobChange, wasStarted: Bool) throws {
        var job = Job { $0.start = .onDemand }
        job.record.job?.isWanted = wasStarted
        var spec = try #require(job.record.job?.spec)
        job.apply(.stop(request: Fixture.nonce(3)))
        for (index, start) in [StartMode.onDemand, .automatic, .onDemand].enumerated() {
            (spec.start, spec.command) = (start, ["/bin/version\(index)"])
            job.apply(.declare(spec, request: Fixture.nonce(4)))
            job.record = try KeyRecord(bytes: job.record.bytes)
            job.apply(.automatic(change, request: Fixture.nonce(5), at: Fixture.time(0)))
            #expect(!job.record.shouldRun)
        }
        job.apply(.start(request: Fixture.nonce(6), at: Fixture.time(0)))
        #expect(job.record.shouldRun)
    }

    @Test("C23: An idle job starts again for a client, or with a new definition")
    func idleJobStartsAgain() throws {
        var job = Job { $0.start = .onDemand }
        (job.record.job!.isWanted, job.record.token) = (false, 8)
        func apply(_ change: AutomaticJobChange) -> Bool {
            job.apply(.automatic(change, request: Fixture.nonce(3), at: Fixture.time(0)))
            return job.record.shouldRun
        }
        #expect(!apply(.restart))
        #expect(apply(.startForConnection))
        job.record.job!.isWanted = false
        var spec = try #require(job.record.job?.spec)
        spec.start = .automatic
        job.apply(.declare(spec, request: Fixture.nonce(4)))
        #expect(job.record.shouldRun)
    }

    @Test("A new description does not repeat a job that has finished, but a new command does")
    func finishedJobIsRedefined() throws {
        var job = Job { $0.restart.condition = .never }
        try job.run(1, .exited(code: 0))
        var spec = try #require(job.record.job?.spec)
        spec.summary = "Migrates the database"
        job.apply(.declare(spec, request: Fixture.nonce(3)))
        #expect(job.record.job?.spec == spec)
        #expect(!job.record.shouldRun)
        spec.command = ["/bin/two"]
        job.apply(.declare(spec, request: Fixture.nonce(4)))
        #expect(job.record.shouldRun)
    }

    @Test("C15: Rebalancing does not return a job to a preferred host that it avoids")
    func rebalancing() throws {
        var job = Job()
        try job.run(3)
        var service = ServiceRebalancePlan.Service(
            key: try Key("k"), host: Fixture.host("b"),
            placement: try #require(job.record.job?.spec.placement))
        #expect(ServiceRebalancePlan.moves(of: [service], among: job.candidates).count == 1)
        service.failures = job.record.hostFailures
        #expect(ServiceRebalancePlan.moves(of: [service], among: job.candidates).isEmpty)
    }

    @Test("C15: Retries of a tick go to other hosts, and a failed launch uses no retry")
    func ticks() throws {
        var job = Self.scheduled(retries: 2)
        job.tick()
        #expect(try job.run(5).sorted() == ["a", "b", "c"])
        job = Self.scheduled()
        job.tick()
        #expect(try job.run(5, Self.missing).sorted() == ["a", "b", "c"])
        #expect(job.record.schedule?.outcomes.count == 1)
    }

    @Test("C15: A later tick leaves a failed host at once, or a preferred host after three ticks")
    func laterTicks() throws {
        var (preferring, free) = (Self.scheduled(), Self.scheduled())
        free.record.job?.spec.placement.prefer = []
        var hosts = ("", "")
        for _ in 0..<30 {
            preferring.tick()
            free.tick()
            hosts = (hosts.0 + (try preferring.run()), hosts.1 + (try free.run()))
        }
        #expect(hosts.0.prefix(3) == "aaa" && !hosts.0.dropFirst(3).prefix(2).contains("a"))
        #expect(Set(hosts.1.prefix(3)).count == 3)
        let explained = free.record.schedule?.outcomes.count {
            if case .ended(let result) = $0.kind { result.details.message != nil } else { false }
        }
        #expect(explained == Limits.explainedTickCount)
    }

    @Test(
        "success_codes decides restarts, retries and alerts, and a cause overrides the exit code",
        arguments: [
            (3, .spontaneous, true), (0, .spontaneous, false), (1, .spontaneous, false),
            (3, .unhealthy, false), (3, .outOfMemory, false), (3, .timedOut, false),
        ] as [(UInt8, RunOutcome.Cause, Bool)])
    func successCodes(code: UInt8, cause: RunOutcome.Cause, isSuccess: Bool) throws {
        var tick = Self.scheduled(retries: 1)
        tick.tick()
        for var job in [Job { $0.restart.condition = .onFailure }, tick] {
            job.record.job?.spec.successCodes = [3]
            try job.run(1, .exited(code: code), cause)
            #expect(job.record.lastOutcome?.status == (isSuccess ? .succeeded : .failed))
            #expect(job.record.shouldRun == !isSuccess)
            #expect(job.record.isHealthy(at: Fixture.time(job.now)) == isSuccess)
            #expect(try KeyRecord(bytes: job.record.bytes) == job.record)
        }
    }
}
