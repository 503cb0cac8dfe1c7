import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import MemoryGuard
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests how a host manages its session and its runs when events race or components fail.
@Suite("Races and failures in sessions and runs")
struct SessionAndRunRaceTests {
    private let job = key("job")
    private let spec = JobSpec(
        command: ["/bin/true"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private func declare(_ spec: JobSpec, in cluster: inout TestCluster) throws -> HostName {
        _ = cluster.perform(.change(self.job, .declare(spec)), at: self.a)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(3))
        try #require(runs)
        cluster.run(for: .milliseconds(200))
        return try #require(cluster.runners(of: self.job).first)
    }

    @Test("S2 °: A host rewrites its open session when a minority rejects its heartbeats")
    func minorityCloseIsOverwritten() throws {
        var cluster = try TestCluster.serving()
        let register = RegisterID.session(of: self.a)
        let open = try #require(cluster.hosts[self.c]?.disk.registers[register])
        var record = try SessionRecord(bytes: open.value)
        let before = record
        record.phase = .closed(.byHolder)
        let stray = Accepted(
            ballot: Ballot(
                counter: max(open.ballot.counter, cluster.baseCounter) + 7, incarnation: 9),
            value: record.bytes)
        cluster.inject(
            .accept(attempt: 1, register, stray, promiseNext: false), from: self.b, to: self.c)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.hosts[self.c]?.disk.registers[register] == stray)
        cluster.run(for: .seconds(15))
        let healed = try #require(cluster.hosts[self.c]?.disk.registers[register])
        #expect(try SessionRecord(bytes: healed.value) == before)
        #expect(cluster.hosts[self.a]?.node?.value.quorum.reachable == 3)
    }

    @Test("S2 °: A host fences itself when a majority reports a close that is not known as chosen")
    func majorityCloseFencesHost() throws {
        var cluster = try TestCluster.serving()
        let register = RegisterID.session(of: self.a)
        let open = try #require(cluster.hosts[self.b]?.disk.registers[register])
        var record = try SessionRecord(bytes: open.value)
        let epoch = record.epoch
        record.phase = .closed(.byHolder)
        let stray = Accepted(
            ballot: Ballot(
                counter: max(open.ballot.counter, cluster.baseCounter) + 7, incarnation: 9),
            value: record.bytes)
        for (voter, other) in [(self.b, self.c), (self.c, self.b)] {
            cluster.inject(
                .accept(attempt: 1, register, stray, promiseNext: false), from: other, to: voter)
        }
        let isOver = cluster.run(
            until: { [a] in ($0.hosts[a]?.guardProcess?.retiredThrough ?? 0) >= epoch },
            within: .seconds(5))
        #expect(isOver)
        let isBack = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(5))
        #expect(isBack)
        #expect(cluster.hosts[self.a]?.node?.value.localSessionID?.epoch == epoch + 1)
    }

    @Test("S7: A session that expired while its only voter was starting is still closed")
    func sessionExpiresDuringSlowStart() throws {
        var cluster = TestCluster(size: 1)
        cluster.start()
        let isUp = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(20))
        try #require(isUp)
        let epoch = try #require(cluster.hosts[self.a]?.node?.value.localSessionID?.epoch)
        cluster.crashMachine(self.a)
        cluster.hosts[self.a]?.guardProcess = MemoryGuard()
        // This delay exceeds the grace period, which starts with the process.
        cluster.startDelay = .seconds(10)
        cluster.start(self.a)
        let isBack = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(20))
        #expect(isBack)
        #expect(cluster.hosts[self.a]?.node?.value.localSessionID?.epoch == epoch + 1)
    }

    @Test("S10: Without cgroups, a host waits out its lease after its guard dies")
    func deadGuardWithoutCgroupsWaitsForLease() throws {
        for containment in [Containment.cgroup, .group] {
            var cluster = TestCluster()
            cluster.hosts[self.a]?.guardProcess = MemoryGuard(containment: containment)
            cluster.start()
            let isUp = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(5))
            try #require(isUp)
            cluster.run(for: .seconds(1))
            cluster.replaceGuard(self.a)
            cluster.run(for: .seconds(2))
            #expect(cluster.isServing(self.a) == (containment == .cgroup))
            cluster.run(for: .seconds(12))
            #expect(cluster.isServing(self.a))
        }
    }

    @Test("P20: A voter stops if it cannot read a session record, which may be a close")
    func unreadableSessionStopsVoter() throws {
        var cluster = TestCluster(size: 1)
        cluster.start()
        let isUp = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(20))
        try #require(isUp)
        let register = RegisterID.session(of: self.a)
        let later = Accepted(ballot: Ballot(counter: 1000, incarnation: 9), value: [255])
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk.registers[register] = later
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(
            cluster.failures == [.unreadableRecord(register)]
                && !cluster.isServing(self.a))
    }

    @Test("C6: A delayed claim is dropped if its host no longer matches the placement")
    func delayedClaimHonorsNewPlacement() throws {
        var cluster = try TestCluster.serving()
        var spec = self.spec
        spec.restart = RestartPolicy(delay: .seconds(5), maximumDelay: .seconds(5))
        let host = try self.declare(spec, in: &cluster)
        cluster.exit(self.job, on: host, code: 1)
        cluster.run(for: .seconds(1))
        spec.placement.require = [Label(name: "zone", value: "nowhere")]
        _ = cluster.perform(.change(self.job, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(30))
        #expect(cluster.launches.count == 1)
    }

    @Test("A stop request that overtakes the launch still stops the run")
    func stopOvertakesLaunch() throws {
        var cluster = try TestCluster.serving()
        cluster.launchDelay = .milliseconds(500)
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: self.a)
        let claimed = cluster.run(
            until: { [job, a] in $0.cachedRecord(job, on: a)?.holder != nil }, within: .seconds(2))
        #expect(claimed)
        _ = cluster.perform(.change(self.job, .stop), at: self.a)
        cluster.run(for: .seconds(3))
        #expect(cluster.runners(of: self.job).isEmpty)
        #expect(cluster.cachedRecord(self.job, on: self.a)?.holder == nil)
    }

    @Test("A launch failure reason that is too long for the record is truncated")
    func longFailureReasonIsTruncated() throws {
        var cluster = try TestCluster.serving()
        cluster.launchDelay = .seconds(60)
        _ = cluster.perform(.change(self.job, .declare(self.spec)), at: self.a)
        let claimed = cluster.run(
            until: { [job, a] in $0.cachedRecord(job, on: a)?.holder != nil }, within: .seconds(2))
        #expect(claimed)
        let record = try #require(cluster.cachedRecord(self.job, on: self.a))
        let host = try #require(record.holder?.session.host)
        cluster.deliver(
            .launchPreparationFailed(
                RunID(key: self.job.text, token: record.token),
                reason: String(repeating: "ä", count: 5000)),
            to: host, after: .zero)
        cluster.run(for: .milliseconds(500))
        for other in TestCluster.names {
            guard
                case .refused(let reason) = cluster.cachedRecord(self.job, on: other)?.lastOutcome?
                    .termination
            else {
                Issue.record("\(other) cannot read the outcome")
                continue
            }
            #expect(reason.hasPrefix("ää"))
        }
    }

    @Test("A job that never restarts is retried after a transient launch failure")
    func transientLaunchFailureIsRetried() throws {
        var cluster = try TestCluster.serving()
        cluster.launchDelay = .seconds(60)
        let once = JobSpec(command: ["/bin/true"], restart: RestartPolicy(condition: .never))
        _ = cluster.perform(.change(self.job, .declare(once)), at: self.a)
        let claimed = cluster.run(
            until: { [job, a] in $0.cachedRecord(job, on: a)?.holder != nil }, within: .seconds(2))
        #expect(claimed)
        let record = try #require(cluster.cachedRecord(self.job, on: self.a))
        let host = try #require(record.holder?.session.host)
        cluster.launchDelay = .milliseconds(1)
        cluster.deliver(
            .launchPreparationFailed(
                RunID(key: self.job.text, token: record.token), reason: "no number",
                isTransient: true), to: host, after: .zero)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(20))
        #expect(runs)
        #expect(cluster.launches.last?.name.token ?? 0 > record.token)
    }

    @Test("G7: The newer of two unacknowledged exits determines the recorded status")
    func newerUnacknowledgedExitWins() throws {
        var cluster = try TestCluster.serving()
        let host = try self.declare(self.spec, in: &cluster)
        let run = try #require(cluster.liveRun(of: self.job, on: host))
        cluster.crashAgent(host)
        cluster.exit(self.job, on: host, code: 42)
        cluster.run(for: .milliseconds(100))
        let older = GuardReport.exited(
            RunID(key: self.job.text, token: run.token - 1),
            RunExit(status: .exited(code: 0), cause: .natural, duration: .seconds(1)))
        cluster.editGreeting = { $0.insert(older, at: 1) }
        cluster.start(host)
        let ended = cluster.run(
            until: { [job, a] in $0.cachedRecord(job, on: a)?.lastOutcome != nil },
            within: .seconds(5))
        #expect(ended)
        #expect(
            cluster.cachedRecord(self.job, on: self.a)?.lastOutcome?.termination
                == .exited(code: 42))
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[host]?.guardProcess?.unacknowledgedExits.isEmpty == true)
    }

    @Test("S5: Acknowledgments for one session do not count for a later session")
    func acknowledgmentsDoNotCarryOver() throws {
        let cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        guard case .serving(let first) = node.value.session.phase else {
            Issue.record("it holds no session")
            return
        }
        let earlier = node.value.session.lastHeartbeat
        var hello = try #require(node.value.session.guardLink).hello
        hello.session = GuardSession(
            epoch: first.epoch + 1, nonce: Nonce(high: 9, low: 9),
            owner: node.value.membership.acceptor,
            fencingBudget: node.value.settings.lease.hardDeadline,
            wakeUpDelay: node.value.settings.lease.wakeUpLatency)
        func greet(_ node: inout Node) {
            _ = node.session.handleHello(hello, node.configuration, &node.outbox)
        }
        greet(&node.value)
        for host in [self.b, self.c] {
            for sequence in earlier - 20...earlier {
                node.value.handleHeartbeatAck(first.agentNumber, sequence, from: host)
            }
        }
        guard case .serving(let second) = node.value.session.phase else {
            Issue.record("it holds no session")
            return
        }
        #expect(second.epoch == first.epoch + 1)
        #expect(second.start == nil)
    }

    @Test("S11: Heartbeat numbers differ after a reboot, although agent numbers start at one again")
    func heartbeatNumbersDifferAcrossReboots() throws {
        var cluster = try TestCluster.serving()
        func newest() throws -> UInt64 {
            try #require(cluster.hosts[self.a]?.node).value.session.lastHeartbeat
        }
        let earlier = try newest()
        cluster.crashMachine(self.a)
        cluster.hosts[self.a]?.guardProcess = MemoryGuard()
        cluster.start(self.a)
        let isBack = cluster.run(
            until: { [a] cluster in cluster.isServing(a) }, within: .seconds(20))
        #expect(isBack)
        cluster.run(for: .seconds(5))
        let later = try newest()
        #expect(max(earlier, later) - min(earlier, later) > 100)
    }

    @Test(
        "P10: An inventory of many long names fits in a frame", .gateOnly,
        arguments: [RegisterID.keyBucket, String(repeating: "b", count: 255)])
    func largeInventoryFitsInFrame(bucket: String) throws {
        let cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let value =
            bucket == RegisterID.keyBucket
            ? KeyRecord().bytes : EntryRecord().bytes
        for index in 0..<30_000 {
            let digits = String(index)
            let text = String(repeating: "x", count: 255 - digits.utf8.count) + digits
            node.value.learn(
                RegisterID(bucket: bucket, key: text),
                Accepted(ballot: Ballot(counter: 1, incarnation: 1), value: value))
        }
        _ = node.value.receive(.timerFired, at: node.value.now)
        node.value.handleDigest([UInt64](repeating: 1, count: Learner.bucketCount), from: self.b)
        let sizes = node.value.receive(.timerFired, at: node.value.now).map { effect in
            if case .send(let envelope, _) = effect {
                envelope.bytes.count
            } else {
                0
            }
        }
        #expect(sizes.contains { $0 > 0 })
        #expect(sizes.allSatisfy { $0 <= Limits.peerFrameBytes })
    }

    @Test(
        "S11, M22: An agent halts if its guard has runs of another data directory, and retires an empty session",
        arguments: [true, false])
    func haltsOnGuardOfOtherDirectory(hasRun: Bool) throws {
        var cluster = try TestCluster.serving()
        var spec = self.spec
        spec.placement = Placement(require: [Label(name: "host", value: "a")])
        if hasRun { try #require(try self.declare(spec, in: &cluster) == self.a) }
        // Replace the disks of all hosts. The guard of a survives and still reports its old
        // session.
        for host in TestCluster.names { cluster.crashAgent(host) }
        for (index, host) in TestCluster.names.enumerated() {
            cluster.hosts[host]?.disk = DurableAcceptorState(
                acceptor: AcceptorID(high: 77, low: UInt64(index + 1)))
        }
        for host in [self.b, self.c] { cluster.hosts[host]?.guardProcess = MemoryGuard() }
        cluster.start()
        _ = cluster.perform(.createCluster(name: "test"), at: self.b)
        cluster.join(self.c, through: self.b)
        let acceptor = try #require(cluster.hosts[self.a]?.disk.acceptor)
        let admission = AdmissionRequest(host: self.a, acceptor: acceptor, address: "a:1")
        if case .membership(.admitted(let grant)) = cluster.perform(.admit(admission), at: self.b) {
            _ = cluster.submit(.join(grant), at: self.a)
        }
        cluster.run(for: .seconds(3))
        #expect(cluster.failures == (hasRun ? [.foreignGuard(1)] : []))
        #expect(hasRun ? cluster.hosts[self.a]?.node == nil : cluster.isServing(self.a))
        #expect(cluster.isServing(self.b) && cluster.isServing(self.c))
    }

    @Test("S11: An agent does not renew another host's session, even if its guard enforces it")
    func doesNotRenewOtherHostsSession() throws {
        var cluster = try TestCluster.serving()
        // Advance a to an epoch that b has never used.
        cluster.replaceGuard(self.a)
        cluster.run(for: .seconds(1))
        let key = key("k")
        let placement = Placement(require: [Label(name: "zone", value: "a")])
        let spec = JobSpec(command: ["/bin/a"], placement: placement)
        _ = cluster.submit(.change(key, .run(spec)), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.runners(of: key) == [self.a])
        // Crash the agent of a, and restart the agent of b with the guard of a.
        let guardOfA = cluster.hosts[self.a]?.guardProcess
        cluster.crashMachine(self.a)
        cluster.crashMachine(self.b)
        cluster.hosts[self.b]?.guardProcess = guardOfA
        cluster.start(self.b)
        cluster.run(for: .seconds(8))
        #expect(cluster.failures == [.foreignGuard(2)])
        // The lease was not renewed, so the deadline has passed.
        #expect(cluster.runners(of: key).isEmpty)
    }

    @Test("A voter with a stalled disk ignores requests that it would have to buffer")
    func stalledDiskIgnoresPrepare() throws {
        var cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let register = RegisterID.key(key("k"))
        let ballot = Ballot(counter: 1_000_000, incarnation: 1)
        for isStalled in [true, false] {
            _ = node.value.receive(.diskStalled(isStalled), at: cluster.currentTime)
            node.value.dispatch(.prepare(attempt: 1, register, ballot), from: self.b, watermark: 0)
            #expect(node.value.outbox.hasWaitingReplies != isStalled)
            #expect(node.value.popEffects().isEmpty == isStalled)
        }
        // The cluster continues without the stalled voter.
        cluster.run(for: .milliseconds(10))
        cluster.deliver(.diskStalled(true), to: self.a, after: .zero)
        let change = RequestedJobChange.declare(JobSpec(command: ["/bin/a"], start: .onDemand))
        let response = cluster.perform(.change(key("k"), change), at: self.b)
        #expect(response.map { if case .changed = $0 { true } else { false } } == true)
    }

    @Test("M1: An unreadable configuration halts the agent instead of being treated as absent")
    func haltsOnUnreadableConfiguration() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk.configuration = [99, 1, 2]
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.failures == [.unreadableConfiguration])
    }

    @Test("S11: An unconfirmed renewal of an earlier session does not block the next session")
    func unconfirmedRenewalIsForgotten() throws {
        var cluster = try TestCluster.serving()
        let stopped = cluster.hosts[self.a]?.guardProcess
        // Renewals get no response until the session has ended.
        cluster.hosts[self.a]?.guardProcess = nil
        let isClosed = cluster.run(
            until: { [a] in $0.hosts[a]?.node?.value.localSessionID == nil }, within: .seconds(30))
        try #require(isClosed)
        cluster.hosts[self.a]?.guardProcess = stopped
        let isBack = cluster.run(until: { [a] in $0.isServing(a) }, within: .seconds(5))
        #expect(isBack)
    }

    @Test("G7: The runs in a guard's hello are not adopted again by the next session")
    func runsAreAdoptedOnce() throws {
        var cluster = try TestCluster.serving()
        let host = try self.declare(self.spec, in: &cluster)
        cluster.crashAgent(host)
        cluster.start(host)
        cluster.run(for: .seconds(1))
        _ = cluster.perform(.change(self.job, .stop), at: host)
        cluster.run(for: .seconds(1))
        let epoch = try #require(cluster.hosts[host]?.node?.value.localSessionID?.epoch)
        cluster.shouldDeliver = { _, from, to in from != host && to != host }
        cluster.run(for: .seconds(20))
        cluster.shouldDeliver = { _, _, _ in true }
        let isNext = cluster.run(
            until: { $0.hosts[host]?.node?.value.localSessionID?.epoch ?? 0 > epoch },
            within: .seconds(20))
        try #require(isNext)
        #expect(cluster.hosts[host]?.node?.value.runs.liveCount == 0)
    }

    @Test("S3: A newer record of an expired session does not end the attempts to close it")
    func learnedRecordKeepsPreVote() throws {
        var cluster = try TestCluster.serving()
        cluster.shouldDeliver = { envelope, _, _ in
            if case .preClose = envelope.message { false } else { true }
        }
        cluster.crashMachine(self.a)
        cluster.run(for: .seconds(20))
        let register = RegisterID.session(of: self.a)
        var node = try #require(cluster.hosts[self.b]?.node)
        let open = try unwrap(node.value.learner.value(of: register))
        let ballot = Ballot(counter: open.ballot.counter + 7, incarnation: 9)
        node.value.learn(register, Accepted(ballot: ballot, value: open.value))
        let isScheduled = node.value.outbox.timers.isSet(.closePreVote(self.a))
        #expect(isScheduled)
    }
}
