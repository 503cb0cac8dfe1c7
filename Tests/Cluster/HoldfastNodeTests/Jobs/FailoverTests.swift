import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import MemoryGuard
import Testing

@testable import HoldfastNode

/// Tests complete hosts step by step, from cluster creation to failover.
@Suite("A job runs on exactly one of three hosts")
struct FailoverTests {
    private let job = key("jobs/one")
    private let spec = JobSpec(
        command: ["/bin/true"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))

    /// Returns a three-host cluster that is running the job, and the host that runs it.
    private func running() throws -> (TestCluster, HostName) {
        var cluster = try TestCluster.serving()
        let response = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        guard case .changed = response else {
            Issue.record("declared: \(String(describing: response))")
            return (cluster, name("a"))
        }
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(3))
        try #require(runs)
        cluster.run(for: .milliseconds(300))
        return (cluster, cluster.runners(of: self.job)[0])
    }

    @Test("C1, C3: A job is claimed, launched, freed after its exit and restarted")
    func jobRestartsAfterExit() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.liveRun(of: self.job, on: host))
        #expect(first.token == cluster.cachedRecord(self.job, on: host)?.token)
        cluster.exit(self.job, on: host, code: 3)
        let didRestart = cluster.run(
            until: { [job] in $0.runners(of: job).first.map { $0 == host } ?? false },
            within: .seconds(1))
        #expect(didRestart, "the job restarts on the same host")
        cluster.run(for: .milliseconds(100))
        let second = try #require(cluster.liveRun(of: self.job, on: host))
        #expect(second.token > first.token)
        for other in TestCluster.names {
            let last = try #require(cluster.cachedRecord(self.job, on: other)?.lastOutcome)
            #expect(last.termination == .exited(code: 3))
            #expect(last.cause == .spontaneous)
            #expect(last.token == first.token)
        }
        #expect(
            cluster.hosts[host]?.guardProcess?.unacknowledgedExits.isEmpty == true,
            "G7: the exit was acknowledged")
    }

    @Test("S3: A heartbeat that arrives as another host's lease expires does not delay that expiry")
    func heartbeatDoesNotMaskOtherExpiry() throws {
        var cluster = try TestCluster.serving()
        let (a, b, c) = (TestCluster.names[0], TestCluster.names[1], TestCluster.names[2])
        let (withheld, isWithholding) = (MessageRecorder(), SharedFlag())
        cluster.shouldDeliver = { envelope, from, to in
            switch envelope.message {
            // Only b can then run the pre-vote to expire the session of a.
            case .preClose: return from != c
            case .heartbeat where isWithholding.isSet && from == c && to == b:
                _ = withheld.deliveringAll(envelope, from, to)
                return false
            default: return true
            }
        }
        // Wait until the grace period after startup has ended (S7).
        cluster.run(for: .seconds(7))
        cluster.crashMachine(a)
        cluster.run(for: .seconds(4))
        isWithholding.isSet = true
        let voter = try unwrap(cluster.hosts[b]?.node?.value.sessionVoter)
        let remaining = try #require(voter.nextExpiry(after: cluster.currentTime.clocks))
        cluster.run(for: remaining - .microseconds(500))
        isWithholding.isSet = false
        cluster.inject(try #require(withheld.messages.last).message, from: c, to: b)
        cluster.run(for: .seconds(2))
        #expect(cluster.hosts[b]?.node?.value.learner.sessions[a]?.record.isOpen == false)
    }

    @Test("S3: A session expires even if a round trip takes longer than the pre-vote interval")
    func sessionExpiresOnSlowNetwork() throws {
        var cluster = try TestCluster.serving(lease: .defaults(leaseDuration: .seconds(1)))
        cluster.latency = { _, _ in .milliseconds(50) }
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        try #require(runs)
        cluster.run(for: .seconds(1))
        cluster.crashMachine(cluster.runners(of: self.job)[0])
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(4))
        #expect(moved)
    }

    @Test("S9: A partitioned host recovers even if a round trip exceeds the heartbeat interval")
    func probesSucceedOnSlowNetwork() throws {
        var cluster = try TestCluster.serving(lease: .defaults(leaseDuration: .seconds(1)))
        let (a, isPartitioned) = (name("a"), SharedFlag())
        cluster.latency = { _, _ in .milliseconds(100) }
        cluster.run(for: .seconds(2))
        // Drop the pre-votes so that the session stays open. Only a probe can then restore the
        // lease.
        cluster.shouldDeliver = { envelope, from, to in
            if case .preClose = envelope.message { return false }
            return !isPartitioned.isSet || from != a && to != a
        }
        isPartitioned.isSet = true
        cluster.run(for: .seconds(2))
        #expect(!cluster.isServing(a))
        isPartitioned.isSet = false
        let isBack = cluster.run(until: { $0.isServing(a) }, within: .seconds(3))
        #expect(isBack)
    }

    @Test(
        "C1: A host stops a run when it learns that another host holds the key, whatever its token",
        arguments: [-1, 0, 1], [false, true])
    func runStopsWhenKeyIsReassigned(tokenOffset: Int, isAdopted: Bool) throws {
        var (cluster, host) = try self.running()
        var record = try #require(cluster.cachedRecord(self.job, on: host))
        let name = try #require(cluster.liveRun(of: self.job, on: host))
        let other = try #require(TestCluster.names.first { $0 != host })
        record.token = Token(Int(record.token) + tokenOffset)
        record.holder?.session = SessionID(host: other, epoch: 1)
        record.holder?.nonce = Nonce(high: 4, low: 2)
        let ballot = Ballot(counter: cluster.baseCounter + 5000, incarnation: 1)
        let register = RegisterID.key(self.job)
        let accepted = Accepted(ballot: ballot, value: record.bytes)
        // The other host must not find its holding and free it.
        cluster.crashMachine(other)
        if isAdopted { cluster.crashAgent(host) }
        for voter in TestCluster.names.prefix(3) where voter != other {
            cluster.hosts[voter]?.disk.registers[register] = accepted
            cluster.inject(.acceptChosen(attempt: 1, register, accepted), from: other, to: voter)
        }
        if isAdopted { cluster.start(host) }
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[host]?.guardProcess?.liveRuns[name] == nil)
        // The end of the local run does not free the other host's holding.
        #expect(cluster.cachedRecord(self.job, on: host)?.holder == record.holder)
    }

    @Test("C8: A key is claimed above the guard's token floor after the guard rejects its token")
    func claimExceedsGuardTokenFloor() throws {
        var cluster = try TestCluster.serving()
        for host in TestCluster.names {
            // The guard keeps one floor for the keys whose own tokens it has forgotten.
            for index in 0...Limits.rememberedKeyCount {
                let run = RunID(key: "other\(index)", token: 1_000_000)
                _ = cluster.hosts[host]?.guardProcess?.receive(.request(.revoke(run)))
            }
        }
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        #expect(runs)
    }

    @Test("G5: A job that every guard rejects is claimed again only after a delay")
    func rejectedLaunchBacksOff() throws {
        var cluster = try TestCluster.serving()
        for host in TestCluster.names {
            _ = cluster.hosts[host]?.guardProcess?.receive(
                .request(.revoke(RunID(key: self.job.text, token: 1_000_000))))
        }
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        cluster.run(for: .seconds(5))
        let record = try #require(cluster.cachedRecord(self.job, on: name("a")))
        // Expect about three changes per second, not hundreds.
        #expect((3...30).contains(record.token - cluster.baseCounter))
        #expect(
            record.lastOutcome?.termination == .neverStarted
                && record.lastOutcome?.cause == .spontaneous)
        #expect(record.shouldRun)
    }

    @Test("S2, S3, C1: The job of a crashed host runs elsewhere after T, with a higher token")
    func jobFailsOverAfterLease() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.liveRun(of: self.job, on: host))
        let died = cluster.nowNanoseconds
        cluster.crashMachine(host)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(9))
        #expect(moved)
        let other = try #require(cluster.runners(of: self.job).first)
        #expect(other != host)
        #expect(try #require(cluster.liveRun(of: self.job, on: other)).token > first.token)
        // The last heartbeat is at most one interval old when the host crashes.
        let elapsed = Duration.nanoseconds(cluster.nowNanoseconds - died)
        #expect(elapsed > .seconds(4.8) && elapsed < .seconds(6.5), "took \(elapsed)")
    }

    @Test("S5, G3: A partitioned host is fenced before another host takes over its job")
    func partitionedHostIsFencedFirst() throws {
        var (cluster, host) = try self.running()
        cluster.shouldDeliver = { _, from, to in from != host && to != host }
        let fenced = cluster.run(
            until: { [job] in $0.runners(of: job).isEmpty }, within: .seconds(6))
        #expect(fenced)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(4))
        #expect(moved)
        #expect(cluster.runners(of: self.job) != [host])
        cluster.shouldDeliver = { _, _, _ in true }
        let isBack = cluster.run(until: { $0.isServing(host) }, within: .seconds(5))
        #expect(isBack, "the host comes back under a new epoch")
    }

    @Test(
        """
        S1, C1: A host that expired in a partition serves again before its own voter's timer \
        ends
        """
    )
    func expiredHostRejoinsPromptly() throws {
        var (cluster, host) = try self.running()
        cluster.shouldDeliver = { _, from, to in from != host && to != host }
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).contains { $0 != host } }, within: .seconds(9))
        #expect(moved)
        cluster.shouldDeliver = { _, _, _ in true }
        let healed = cluster.nowNanoseconds
        let isBack = cluster.run(until: { $0.isServing(host) }, within: .seconds(9))
        #expect(isBack)
        // Within two heartbeats, the host learns of the close, stops its processes and opens the
        // next epoch.
        let elapsed = Duration.nanoseconds(cluster.nowNanoseconds - healed)
        #expect(elapsed < .seconds(2), "took \(elapsed)")
    }

    @Test("P9: A host that knows it has no quorum fails requests quickly and changes nothing")
    func failsFastWithoutQuorum() throws {
        var (cluster, host) = try self.running()
        // Declare the jobs on this host. It is the primary of some keys and holds promises for them
        // (P6, P7).
        let onDemandKeys = (1...8).map { key("jobs/lazy\($0)") }
        let spec = JobSpec(command: ["/bin/true"], start: .onDemand)
        for key in onDemandKeys {
            let response = cluster.perform(.change(key, .declare(spec)), at: host)
            guard case .changed = response else {
                Issue.record("declared: \(String(describing: response))")
                return
            }
        }
        cluster.run(for: .seconds(1))
        cluster.shouldDeliver = { _, from, to in from != host && to != host }
        cluster.run(for: .seconds(5))
        for key in onDemandKeys {
            for request in [NodeRequest.change(key, .start), .read(key)] {
                let requestTime = cluster.nowNanoseconds
                #expect(cluster.perform(request, at: host) == .noQuorum)
                let elapsed = Duration.nanoseconds(cluster.nowNanoseconds - requestTime)
                #expect(elapsed < .seconds(4), "took \(elapsed)")
            }
        }
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.run(for: .seconds(5))
        #expect(onDemandKeys.allSatisfy { cluster.runners(of: $0).isEmpty })
        #expect(
            onDemandKeys.allSatisfy { cluster.cachedRecord($0, on: host)?.job?.isWanted == false })
    }

    @Test("A host without a guard still tracks the quorum and sets request timeouts accordingly")
    func tracksQuorumWithoutGuard() throws {
        for size in [1, 3] {
            var cluster = TestCluster(size: size)
            cluster.start()
            cluster.crashMachine(name("a"))
            cluster.start(name("a"))
            cluster.run(for: .seconds(10))
            // The round trip to the other voters is 2 ms.
            #expect(
                cluster.hosts[name("a")]?.node?.value.requestTimeout
                    == .milliseconds(size > 1 ? 5016 : 5000))
            guard size > 1 else { continue }
            cluster.shouldDeliver = { _, _, _ in false }
            cluster.run(for: .seconds(5))
            #expect(cluster.hosts[name("a")]?.node?.value.requestTimeout == .seconds(2))
        }
    }

    @Test("A host reports no quorum loss while it opens its first session")
    func startupReportsNoQuorumLoss() throws {
        let cluster = try TestCluster.serving()
        #expect(!cluster.events.contains { $0.event.kind == .quorumLost })
    }

    @Test("S11, G7: A restarted agent adopts running jobs without restarting them")
    func restartedAgentAdoptsRuns() throws {
        var (cluster, host) = try self.running()
        let before = try #require(cluster.liveRun(of: self.job, on: host))
        cluster.crashAgent(host)
        cluster.run(for: .seconds(1))
        cluster.start(host)
        let isBack = cluster.run(until: { $0.isServing(host) }, within: .seconds(3))
        #expect(isBack)
        cluster.run(for: .seconds(20))
        #expect(cluster.liveRun(of: self.job, on: host) == before)
        #expect(cluster.launches.count == 1)
        cluster.exit(self.job, on: host, code: 0)
        let didRestart = cluster.run(until: { $0.launches.count == 2 }, within: .seconds(2))
        #expect(didRestart, "the adopted run can still be freed")
    }

    @Test("G7: A job that exits while the agent is down is reported with its exit status")
    func exitDuringAgentDowntime() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.liveRun(of: self.job, on: host))
        cluster.crashAgent(host)
        cluster.run(for: .milliseconds(100))
        cluster.exit(self.job, on: host, code: 42)
        cluster.run(for: .milliseconds(100))
        cluster.start(host)
        let isFreed = cluster.run(
            until: { [job] in $0.cachedRecord(job, on: host)?.lastOutcome != nil },
            within: .seconds(3))
        #expect(isFreed)
        let last = try #require(cluster.cachedRecord(self.job, on: host)?.lastOutcome)
        #expect(last.token == first.token)
        #expect(last.termination == .exited(code: 42))
    }

    @Test("S10: The keys of a guard that shuts down move to other hosts in much less than T")
    func guardShutdownReleasesKeys() throws {
        var (cluster, host) = try self.running()
        cluster.terminateGuard(host)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(1))
        #expect(moved)
        #expect(cluster.runners(of: self.job) != [host])
        #expect(cluster.releasedHosts.contains(host))
    }

    @Test("S10: The keys of a crashed guard are freed in much less than T if the agent is running")
    func guardCrashReleasesKeys() throws {
        var (cluster, host) = try self.running()
        cluster.replaceGuard(host)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(2))
        #expect(runs)
    }

    @Test("C2: A claim that the restarted agent does not know is freed instead of launched")
    func unknownClaimIsFreed() throws {
        var (cluster, host) = try self.running()
        cluster.exit(self.job, on: host, code: 1)
        // The agent crashes after the claim is chosen, but before the guard receives the launch
        // request.
        cluster.launchDelay = .seconds(5)
        let claimed = cluster.run(
            until: { [job] in
                $0.cachedRecord(job, on: name("a"))?.holder?.phase == .starting
                    && $0.cachedRecord(job, on: name("a"))?.lastOutcome != nil
            },
            within: .seconds(2))
        #expect(claimed)
        let holder = try #require(
            cluster.cachedRecord(self.job, on: name("a"))?.holder?.session.host)
        cluster.crashAgent(holder)
        cluster.start(holder)
        cluster.launchDelay = .milliseconds(1)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        #expect(runs)
        #expect(cluster.launches.count == 2)
    }

    @Test("P4: Chosen records survive a simultaneous power loss on all hosts")
    func chosenRecordsSurvivePowerLoss() throws {
        var (cluster, _) = try self.running()
        let token = try #require(cluster.cachedRecord(self.job, on: name("a"))?.token)
        for host in TestCluster.names { cluster.crashMachine(host) }
        cluster.run(for: .seconds(1))
        for host in TestCluster.names {
            cluster.hosts[host]?.guardProcess = MemoryGuard()
            cluster.start(host)
        }
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(12))
        #expect(runs)
        #expect(cluster.launches.last.map { $0.name.token > token } ?? false)
    }

    @Test("A single-host cluster runs and restarts a job")
    func singleHostRunsJobs() throws {
        var cluster = TestCluster(size: 1)
        cluster.start()
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        let isUp = cluster.run(until: { $0.isServing(name("a")) }, within: .seconds(2))
        try #require(isUp)
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(2))
        #expect(runs)
        cluster.exit(self.job, on: name("a"), code: 1)
        let didRestart = cluster.run(until: { $0.launches.count == 2 }, within: .seconds(1))
        #expect(didRestart)
    }
}
