import HoldfastCalendar
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests the ticks of a scheduled job on a three-host cluster.
@Suite("Scheduled jobs on three hosts")
struct TickTests {
    private let job = key("jobs/tick")
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private static func spec(_ change: (inout JobSchedule) -> Void = { _ in }) -> JobSpec {
        var schedule = JobSchedule(
            .every(.seconds(10), anchor: WallTime(milliseconds: 0)), historyLimit: 100)
        change(&schedule)
        return JobSpec(command: ["/bin/true"], schedule: schedule)
    }

    private func declareJob(
        _ cluster: inout TestCluster, _ spec: JobSpec = spec(), at host: HostName? = nil
    ) throws {
        let response = cluster.perform(.change(self.job, .declare(spec)), at: host ?? self.a)
        guard case .changed = response else {
            throw UnexpectedResponse(text: "declared: \(String(describing: response))")
        }
    }

    private struct UnexpectedResponse: Error {
        var text: String
    }

    private func state(_ cluster: TestCluster, on host: HostName? = nil) throws -> ScheduleState {
        try #require(cluster.cachedRecord(self.job, on: host ?? self.a)?.schedule)
    }

    /// Runs the cluster for `duration`, and makes every launched tick exit successfully within 100
    /// ms.
    private func run(_ cluster: inout TestCluster, for duration: Duration) {
        var remaining = duration
        while remaining > .zero {
            cluster.run(for: .milliseconds(100))
            remaining -= .milliseconds(100)
            for host in cluster.runners(of: self.job) { cluster.exit(self.job, on: host, code: 0) }
        }
    }

    /// Returns the `HOLDFAST_TICK` variable of each launch, in launch order.
    private func launchedTicks(_ cluster: TestCluster) -> [String] {
        cluster.launches.compactMap { cluster.environments[$0.name] }.flatMap { environment in
            environment.filter { $0.hasPrefix("HOLDFAST_TICK=") }
        }
    }

    @Test("C7: Each tick is launched once, and its outcome is recorded")
    func eachTickRunsOnce() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        self.run(&cluster, for: .seconds(60))
        let ticks = self.launchedTicks(cluster)
        #expect(ticks.count == 6)
        #expect(Set(ticks).count == 6)
        let state = try self.state(cluster)
        #expect(state.outcomes.count == 6)
        #expect(
            state.outcomes.allSatisfy { tickOutcome in
                if case .ended(let runResult) = tickOutcome.kind {
                    runResult.status == .succeeded
                        && (0..<200).contains(
                            runResult.startedAt.milliseconds - tickOutcome.first.milliseconds)
                } else {
                    false
                }
            })
    }

    @Test("A tick's process receives the tick time and attempt number in its environment")
    func environmentHasTickAndAttempt() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(
            &cluster, Self.spec { $0.retries = RetryPolicy(count: 1, delay: .zero) })
        _ = cluster.run(
            until: { [job] in !$0.runners(of: job).isEmpty }, within: .seconds(11))
        let host = try #require(cluster.runners(of: self.job).first)
        cluster.exit(self.job, on: host, code: 1)
        cluster.run(for: .milliseconds(200))
        let environments = cluster.launches.compactMap { cluster.environments[$0.name] }
        let tick = try #require(environments.first?.first)
        #expect(tick.wholeMatch(of: /HOLDFAST_TICK=2023-11-15T00:1\d:\d0Z/) != nil)
        #expect(environments.map(\.last) == ["HOLDFAST_ATTEMPT=1", "HOLDFAST_ATTEMPT=2"])
        #expect(environments.map(\.first) == [tick, tick])
    }

    @Test("C7: A host crash neither loses nor duplicates a tick")
    func failoverKeepsTicksExactlyOnce() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        self.run(&cluster, for: .seconds(15))
        let host = try #require(cluster.launches.last?.host)
        cluster.crashMachine(host)
        self.run(&cluster, for: .seconds(40))
        let ticks = self.launchedTicks(cluster)
        #expect(ticks.count == Set(ticks).count)
        #expect(ticks.count >= 5)
        #expect(cluster.launches.contains { $0.host != host })
    }

    @Test("C7: Ticks that are too late to run are counted and reported as missed")
    func lateTicksAreMissed() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        self.run(&cluster, for: .seconds(11))
        for host in TestCluster.names { cluster.crashAgent(host) }
        cluster.run(for: .seconds(60))
        cluster.start()
        self.run(&cluster, for: .seconds(20))
        let missed = try self.state(cluster).outcomes.filter { $0.kind == .missed(.noHost) }
        #expect(missed.reduce(0) { $0 + $1.count } >= 5)
        #expect(cluster.events.contains { $0.event.kind == .missed })
        let ticks = self.launchedTicks(cluster)
        #expect(ticks.count == Set(ticks).count)
    }

    @Test(
        "A host with a wrong clock runs no tick before it is due",
        arguments: [
            3_600_000, -3_600_000,
        ])
    func skewedClockRunsNoTickEarly(shift: Int64) throws {
        var cluster = try TestCluster.serving()
        cluster.clockSkewMilliseconds[self.c] = shift
        // Declare the job on the host with the wrong clock, which first asks its peers for the
        // time.
        try self.declareJob(&cluster, at: self.c)
        let state = try self.state(cluster, on: self.c)
        let now = cluster.currentTime.wall.milliseconds
        #expect(abs(state.decidedThrough.milliseconds - now) < 500)
        self.run(&cluster, for: .seconds(30))
        cluster.crashMachine(try #require(cluster.launches.last?.host == self.c ? self.a : self.b))
        self.run(&cluster, for: .seconds(5))
        let after = try #require(cluster.cachedRecord(self.job, on: self.c)?.schedule)
        for tickOutcome in after.outcomes {
            guard case .ended(let runResult) = tickOutcome.kind else { continue }
            #expect(runResult.startedAt.milliseconds - tickOutcome.first.milliseconds < 1000)
            #expect(runResult.startedAt >= tickOutcome.first)
        }
        #expect(after.outcomes.count >= 3)
    }

    @Test(
        "C7: A forward clock jump of decades applies at once, and a jump back repeats no tick",
        .timeLimit(.minutes(5)))
    func clockJumpOfDecades() throws {
        var cluster = try TestCluster.serving()
        let everySecond = Self.spec {
            $0.rule = .every(.seconds(1), anchor: WallTime(milliseconds: 0))
        }
        try self.declareJob(&cluster, everySecond)
        self.run(&cluster, for: .seconds(3))
        let shift: Int64 = 1_790_000_000_000
        for host in TestCluster.names { cluster.clockSkewMilliseconds[host] = shift }
        self.run(&cluster, for: .seconds(5))
        let ahead = try self.state(cluster)
        let now = cluster.currentTime.wall.milliseconds + shift
        #expect(abs(ahead.decidedThrough.milliseconds - now) < 2_000)
        let missed = ahead.outcomes.filter { $0.kind == .missed(.noHost) }
        #expect(missed.count == 1)
        #expect(abs(Int64(missed.first?.count ?? 0) - shift / 1_000) < 10)
        let ticks = self.launchedTicks(cluster)
        #expect(ticks.count > 4)
        #expect(ticks.count == Set(ticks).count)

        for host in TestCluster.names { cluster.clockSkewMilliseconds[host] = 0 }
        self.run(&cluster, for: .seconds(2))
        let launches = cluster.launches.count
        let decided = try self.state(cluster).decidedThrough
        self.run(&cluster, for: .seconds(20))
        #expect(cluster.launches.count == launches)
        #expect(try self.state(cluster).decidedThrough == decided)
    }

    @Test("Every host reports the host whose clock is wrong")
    func reportsWrongClock() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        cluster.clockSkewMilliseconds[self.c] = 3_600_000
        cluster.run(for: .seconds(3))
        let wrong = try #require(cluster.hosts[self.c]?.node)
        #expect(wrong.value.scheduleWarnings.contains { $0.contains("1h ahead of") })
        let right = try #require(cluster.hosts[self.a]?.node)
        #expect(right.value.scheduleWarnings.count == 1)
        #expect(
            right.value.scheduleWarnings.first?.hasPrefix("the clock of \(self.c) is 1h") == true)
    }

    @Test("A schedule cannot be declared without the clocks of a majority")
    func declarationRequiresClusterTime() throws {
        var cluster = try TestCluster.serving()
        cluster.shouldDeliver = { envelope, _, _ in
            if case .clock = envelope.message { false } else { true }
        }
        cluster.run(for: .seconds(26))
        #expect(
            cluster.perform(.change(self.job, .declare(Self.spec())), at: self.a) == .noQuorum)
        cluster.shouldDeliver = { _, _, _ in true }
        try self.declareJob(&cluster)
    }

    @Test("A second schedule declaration does not restart the wait for the cluster time")
    func concurrentDeclarationsShareClockWait() throws {
        var cluster = try TestCluster.serving()
        cluster.crashMachine(self.c)
        cluster.latency = { _, _ in .milliseconds(300) }
        let requests = try ["first", "second"].map { text in
            defer { cluster.run(for: .milliseconds(500)) }
            return cluster.submit(.change(try Key(text), .declare(Self.spec())), at: self.a)
        }
        cluster.run(for: .seconds(5))
        for request in requests {
            guard case .changed = cluster.responses[request] else {
                Issue.record("\(String(describing: cluster.responses[request]))")
                continue
            }
        }
    }

    @Test("A host that cannot read a time zone runs no ticks in it, and reports a warning")
    func unreadableZoneBlocksTicks() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster, Self.spec { $0.zone = "Europe/Berlin" })
        self.run(&cluster, for: .seconds(25))
        #expect(cluster.launches.isEmpty)
        let node = try #require(cluster.hosts[self.a]?.node)
        #expect(node.value.scheduleWarnings.contains { $0.contains("Europe/Berlin") })
        _ = cluster.perform(.change(try Key("other"), .declare(Self.spec())), at: self.a)
        _ = cluster.perform(.change(self.job, .remove), at: self.a)
        cluster.run(for: .seconds(1))
        let without = try #require(cluster.hosts[self.a]?.node)
        #expect(without.value.scheduleWarnings.isEmpty)
    }

    @Test("A host warns when a peer has different rules for a time zone")
    func reportsDifferentZoneRules() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        cluster.run(for: .seconds(2))
        #expect(cluster.hosts[self.a]?.node?.value.scheduleWarnings == [])
        cluster.shouldDeliver = { envelope, _, _ in
            if case .clock = envelope.message { false } else { true }
        }
        cluster.run(for: .milliseconds(10))
        cluster.inject(
            .clock(
                cluster.currentTime.wall, [TimeZoneFingerprint(name: "UTC", fingerprint: 1)],
                wantsResponse: false), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(10))
        let node = try #require(cluster.hosts[self.a]?.node)
        #expect(
            node.value.scheduleWarnings.contains {
                $0.contains("b and this host have different rules")
            })
    }

    @Test("No tick runs during a pause, and those ticks count as missed afterward")
    func pausedTicksAreMissed() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        self.run(&cluster, for: .seconds(11))
        let before = cluster.launches.count
        let pause = RequestedJobChange.schedule(.pause(for: .seconds(60), note: "for the move"))
        _ = cluster.perform(.change(self.job, pause), at: self.b)
        self.run(&cluster, for: .seconds(50))
        #expect(cluster.launches.count == before)
        self.run(&cluster, for: .seconds(25))
        #expect(cluster.launches.count > before)
        let state = try self.state(cluster)
        #expect(state.pause == nil)
        let missed = state.outcomes.filter { $0.kind == .missed(.paused) }
        #expect(missed.reduce(0) { $0 + $1.count } >= 4)
    }

    @Test("A retry waits until a pause has ended")
    func retryWaitsForPause() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(
            &cluster, Self.spec { $0.retries = RetryPolicy(count: 1, delay: .zero) })
        _ = cluster.run(
            until: { [job] in !$0.runners(of: job).isEmpty }, within: .seconds(11))
        let pause = RequestedJobChange.schedule(.pause(for: .seconds(5), note: ""))
        _ = cluster.perform(.change(self.job, pause), at: self.b)
        let host = try #require(cluster.runners(of: self.job).first)
        cluster.exit(self.job, on: host, code: 1)
        cluster.run(for: .milliseconds(4500))
        #expect(cluster.launches.count == 1)
        cluster.run(for: .seconds(1))
        #expect(cluster.launches.count == 2)
        #expect(try self.state(cluster).run?.attempt == 2)
    }

    @Test("Ticks that were due while the job was stopped count as missed and never run")
    func ticksOfStoppedJobAreMissed() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster, Self.spec { $0.missed = MissedTickPolicy(run: .all) })
        self.run(&cluster, for: .seconds(11))
        let before = cluster.launches.count
        _ = cluster.perform(.change(self.job, .stop), at: self.b)
        self.run(&cluster, for: .seconds(35))
        _ = cluster.perform(.change(self.job, .start), at: self.b)
        self.run(&cluster, for: .seconds(1))
        #expect(cluster.launches.count == before)
        let tickOutcome = try #require(try self.state(cluster).outcomes.last)
        #expect(tickOutcome.kind == .missed(.stopped) && (3...4).contains(tickOutcome.count))
        self.run(&cluster, for: .seconds(10))
        #expect(cluster.launches.count == before + 1)
    }

    @Test("A tick that exceeds its timeout is stopped by its host and recorded as timed out")
    func tickTimesOut() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster, Self.spec { $0.timeout = .seconds(2) })
        cluster.run(for: .seconds(14))
        let tickOutcome = try #require(try self.state(cluster).outcomes.first)
        guard case .ended(let runResult) = tickOutcome.kind else {
            Issue.record("\(tickOutcome)")
            return
        }
        #expect(runResult.cause == .timedOut)
        let durationMilliseconds = runResult.endedAt.milliseconds - runResult.startedAt.milliseconds
        #expect((1900..<2300).contains(durationMilliseconds))
    }

    @Test("The timeout timer of a tick is canceled when its run ends")
    func timeoutIsCanceledOnExit() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster, Self.spec { $0.timeout = .seconds(3600) })
        let runs = cluster.run(
            until: { [job] in !$0.runners(of: job).isEmpty }, within: .seconds(12))
        try #require(runs)
        cluster.run(for: .seconds(1))
        let host = try #require(cluster.runners(of: self.job).first)
        let token = try #require(cluster.liveRun(of: self.job, on: host)?.token)
        func isSet() -> Bool {
            cluster.hosts[host]?.node?.value.outbox.timers.isSet(.runTimeout(self.job, token))
                ?? false
        }
        #expect(isSet())
        cluster.exit(self.job, on: host, code: 0)
        cluster.run(for: .seconds(1))
        #expect(!isSet())
    }

    @Test("C3: A failed tick is retried even if the retry delay exceeds the period")
    func retryDelayExceedsPeriod() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(
            &cluster,
            Self.spec {
                $0.retries = RetryPolicy(count: 1, delay: .seconds(25), maximumDelay: .seconds(25))
            })
        cluster.run(for: .seconds(12))
        for host in cluster.runners(of: self.job) { cluster.exit(self.job, on: host, code: 1) }
        cluster.run(for: .seconds(20))
        #expect(cluster.runners(of: self.job).isEmpty)
        cluster.run(for: .seconds(8))
        #expect(cluster.runners(of: self.job).count == 1)
        #expect(try self.state(cluster).run?.attempt == 2)
    }

    @Test("The timeout of an earlier run does not stop a later run")
    func timeoutAppliesPerAttempt() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(
            &cluster,
            Self.spec {
                $0.timeout = .seconds(15)
                $0.overlap = .queue(count: 9, maximumAge: nil)
            })
        // Each run lasts eight seconds, so the next one starts before the previous timeout would
        // expire.
        for _ in 0..<4 {
            _ = cluster.run(
                until: { !$0.runners(of: self.job).isEmpty }, within: .seconds(12))
            cluster.run(for: .seconds(8))
            for host in cluster.runners(of: self.job) {
                cluster.exit(self.job, on: host, code: 0)
            }
        }
        let tickOutcomes = try self.state(cluster).outcomes
        #expect(tickOutcomes.count >= 3)
        #expect(
            tickOutcomes.allSatisfy { tickOutcome in
                guard case .ended(let runResult) = tickOutcome.kind else { return false }
                return runResult.status == .succeeded
            })
    }

    @Test("Missing time zones are reloaded every minute, and other zones every hour")
    func zonesAreReloaded() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        let elsewhere = Self.spec { $0.zone = "Nowhere/Else" }
        _ = cluster.perform(.change(try Key("elsewhere"), .declare(elsewhere)), at: self.a)
        cluster.run(for: .seconds(1))
        let before = cluster.zoneReads
        cluster.run(for: .seconds(130))
        let reads = cluster.zoneReads.dropFirst(before.count)
        // Each of the three hosts reloads the zone twice.
        #expect(reads.filter { $0 == "Nowhere/Else" }.count == 6)
        #expect(!reads.contains("UTC"))
    }

    /// Schedules a job for every full minute, and then moves the zone's offset forward by 10
    /// seconds.
    @Test("New time zone rules move a timer that is already set")
    func newZoneRulesMoveTimer() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster, Self.spec { $0.rule = .cron(["* * * * *"]) })
        cluster.run(for: .seconds(1))
        let rules = TimeZoneRules(name: .utc, firstOffsetSeconds: 10, transitions: [], rule: nil)
        for host in TestCluster.names {
            cluster.deliver(.timeZoneLoaded("UTC", rules, failure: nil), to: host, after: .zero)
        }
        // The cluster started 20 s before a full minute under the old rules.
        self.run(&cluster, for: .seconds(10))
        #expect(self.launchedTicks(cluster).count == 1)
    }

    @Test("run-now runs the job once, and the next tick still runs on schedule")
    func runNowKeepsSchedule() throws {
        var cluster = try TestCluster.serving()
        try self.declareJob(&cluster)
        self.run(&cluster, for: .seconds(11))
        let before = cluster.launches.count
        _ = cluster.perform(.change(self.job, .schedule(.runNow(at: nil))), at: self.b)
        self.run(&cluster, for: .seconds(1))
        #expect(cluster.launches.count == before + 1)
        self.run(&cluster, for: .seconds(10))
        #expect(cluster.launches.count == before + 2)
        let state = try self.state(cluster)
        #expect(state.outcomes.filter(\.isManual).count == 1)
    }

    @Test("Hosts exchange no clock messages if there are no schedules")
    func noClockMessagesWithoutSchedules() throws {
        var cluster = try TestCluster.serving()
        let isClock: (PeerMessage) -> Bool = { if case .clock = $0 { true } else { false } }
        cluster.shouldDeliver = { envelope, _, _ in
            if isClock(envelope.message) { Issue.record("unexpected clock message") }
            return true
        }
        cluster.run(for: .seconds(5))
        #expect(cluster.isServing(self.a))
    }
}
