import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import MemoryGuard
import Testing

@testable import HoldfastNode

/// Tests that non-voters are notified only of the records that concern them (P10).
@Suite("Record notifications for non-voters")
struct NonVoterUpdateFeedTests {
    private let a = name("a")
    private let d = name("d")
    private let e = name("e")

    private static func service(on host: HostName) -> JobSpec {
        JobSpec(
            command: ["/bin/sleep"],
            placement: Placement(require: [Label(name: "host", value: host.text)]),
            restart: RestartPolicy(delay: .zero, maximumDelay: .zero))
    }

    @Test("A job pinned to one non-voter runs there, and the other non-voter is not notified")
    func onlyEligibleNonVoterIsNotified() throws {
        var cluster = try TestCluster.withNonVoters()
        let web = key("web")
        _ = cluster.perform(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        let runs = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(2))
        #expect(runs)
        cluster.run(for: .seconds(20))
        #expect(cluster.cachedRecord(web, on: self.d) != nil)
        #expect(cluster.cachedRecord(web, on: self.e) == nil)

        // The host learns of a restart requested on another host, even if the first notification is
        // lost.
        let token = cluster.cachedRecord(web, on: self.d)?.token ?? 0
        cluster.shouldDeliver = { envelope, _, to in
            if case .chosen = envelope.message { to != self.d } else { true }
        }
        _ = cluster.perform(.change(web, .restart), at: self.a)
        cluster.shouldDeliver = { _, _, _ in true }
        let restarted = cluster.run(
            until: { $0.liveRun(of: web, on: self.d).map { $0.token > token } ?? false },
            within: .seconds(15))
        #expect(restarted)
    }

    @Test("A non-voter evicts a key that it wrote once the key no longer concerns it")
    func irrelevantKeyIsEvicted() throws {
        var cluster = try TestCluster.withNonVoters()
        let web = key("web")
        _ = cluster.perform(.change(web, .declare(Self.service(on: self.d))), at: self.e)
        #expect(cluster.cachedRecord(web, on: self.e) != nil)
        cluster.run(for: .seconds(30))
        #expect(cluster.cachedRecord(web, on: self.e) == nil)
        #expect(cluster.runners(of: web) == [self.d])
    }

    @Test("A non-voter fetches all records on request and stays subscribed for one minute")
    func subscriptionLastsOneMinute() throws {
        var cluster = try TestCluster.withNonVoters()
        for index in 0..<300 {
            var spec = Self.service(on: self.d)
            spec.start = .onDemand
            _ = cluster.submit(.change(key("k\(index)"), .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[self.e]?.node?.value.cache.keys.count == 0)
        #expect(cluster.perform(.syncAll, at: self.e) == .synced)
        #expect(cluster.hosts[self.e]?.node?.value.cache.keys.count == 300)

        _ = cluster.perform(.change(key("new"), .declare(Self.service(on: self.d))), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.cachedRecord(key("new"), on: self.e)?.holder != nil)

        // Crash the voter that feeds the subscription. Another voter serves the next request.
        let source = try #require(cluster.hosts[self.e]?.node?.value.subscription.source)
        cluster.crashMachine(source)
        cluster.run(for: .seconds(5))
        let other = try #require(TestCluster.names.first { $0 != source })
        let declared = cluster.perform(
            .change(key("newer"), .declare(Self.service(on: self.d))), at: other)
        guard case .changed = declared else {
            Issue.record("\(String(describing: declared))")
            return
        }
        // Wait for the notifications that are still in flight.
        cluster.run(for: .milliseconds(100))
        #expect(cluster.perform(.syncAll, at: self.e) == .synced)
        #expect(cluster.cachedRecord(key("newer"), on: self.e) != nil)

        cluster.run(for: .seconds(90))
        #expect(cluster.hosts[self.e]?.node?.value.cache.keys.count == 0)
    }

    @Test("A balance does not revive an expired subscription, whose records are gone")
    func balanceAfterExpiry() throws {
        var cluster = try TestCluster.withNonVoters()
        _ = cluster.perform(.change(key("k"), .declare(Self.service(on: self.d))), at: self.a)
        _ = cluster.perform(.syncAll, at: self.e)
        let isDropped = cluster.run(
            until: { [e] in $0.cachedRecord(key("k"), on: e) == nil }, within: .seconds(90))
        try #require(isDropped)
        _ = cluster.perform(.rebalance(isDryRun: true), at: self.e)
        #expect(cluster.perform(.syncAll, at: self.e) == .synced)
        #expect(cluster.cachedRecord(key("k"), on: self.e) != nil)
    }

    @Test("X4: A subscribed non-voter drops the values that a recovery lost")
    func valuesLostInRecoveryAreEvicted() throws {
        var cluster = try TestCluster.withNonVoters()
        let (deleted, new) = (EntryID(key: key("deleted")), EntryID(key: key("new")))
        let put = RequestedEntryChange.put(EntryPut(value: [1], at: cluster.currentTime.wall))
        _ = cluster.perform(.syncAll, at: self.e)
        _ = cluster.perform(.changeEntry(deleted, put, within: nil), at: self.a)
        let deletion = EntryDeletion(at: cluster.currentTime.wall)
        _ = cluster.perform(.changeEntry(deleted, .delete(deletion), within: nil), at: self.a)
        // The surviving voter never receives the following puts.
        cluster.shouldDeliver = { envelope, _, to in
            switch envelope.message {
            case .accept, .acceptChosen, .chosen, .forwardEntry: to != self.a
            default: true
            }
        }
        for entry in [deleted, new] {
            _ = cluster.perform(.changeEntry(entry, put, within: nil), at: self.e)
        }
        func valueCount(_ cluster: TestCluster) -> Int? {
            cluster.hosts[self.e]?.node?.value.cache.entries.count { $0.value.record.value != nil }
        }
        try #require(valueCount(cluster) == 2)
        let lost = [name("b"), name("c"), self.d]
        for host in lost { cluster.crashMachine(host) }
        cluster.run(for: .seconds(4))
        _ = cluster.perform(.recover(lost: lost), at: self.a)
        cluster.shouldDeliver = { envelope, from, _ in
            if case .chosen = envelope.message { from == self.a } else { true }
        }
        let isGone = cluster.run(until: { valueCount($0) == 0 }, within: .seconds(20))
        #expect(isGone)
    }

    @Test("A request for all records fails when all voters are down")
    func subscriptionFailsWithoutVoters() throws {
        var cluster = try TestCluster.withNonVoters()
        for host in TestCluster.names { cluster.crashMachine(host) }
        cluster.run(for: .seconds(5))
        #expect(cluster.perform(.syncAll, at: self.e) == .noQuorum)
    }

    @Test("A value bound to a process on a non-voter ends with it, even after an agent restart")
    func processBindingOnNonVoter() throws {
        var cluster = try TestCluster.withNonVoters()
        let session = try unwrap(cluster.hosts[self.d]?.node?.value.openSession)
        let identity = ProcessIdentity(
            bootID: Identifier128(high: 1, low: 2), processID: 77, startTicks: 5)
        let entry = EntryID(key: key("mine"))
        let put = EntryPut(
            value: [1],
            bindings: EntryLifetimeBindings(
                process: EntryBoundProcess(session: session, identity: identity)),
            at: cluster.currentTime.wall)
        _ = cluster.perform(.changeEntry(entry, .put(put), within: nil), at: self.d)
        cluster.run(for: .seconds(20))
        cluster.crashAgent(self.d)
        cluster.start(self.d)
        let isWatched = cluster.run(
            until: {
                $0.watchedProcesses.filter { $0.host == self.d && $0.process == identity }.count > 1
            },
            within: .seconds(10))
        #expect(isWatched)
        cluster.deliver(.processExited(identity), to: self.d, after: .zero)
        cluster.run(for: .seconds(2))
        guard
            case .entry(let record, _) = cluster.perform(.readEntry(entry, within: nil), at: self.a)
        else {
            Issue.record("the value can't be read")
            return
        }
        #expect(record?.deletionCause == .process)
    }

    @Test("A schedule pinned to a non-voter resumes promptly after its agent restarts")
    func scheduleResumesAfterRestart() throws {
        var cluster = try TestCluster.withNonVoters()
        let tick = key("tick")
        var spec = Self.service(on: self.d)
        spec.restart = RestartPolicy()
        spec.schedule = JobSchedule(
            .every(.seconds(60), anchor: WallTime(milliseconds: 0)), historyLimit: 10)
        _ = cluster.perform(.change(tick, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(2))
        #expect(cluster.cachedRecord(tick, on: self.d) != nil)
        cluster.crashAgent(self.d)
        cluster.start(self.d)
        let isKnown = cluster.run(
            until: { $0.cachedRecord(tick, on: self.d) != nil }, within: .seconds(4))
        #expect(isKnown)
    }

    @Test("C9: A service pinned to a drained non-voter runs there again after a reboot")
    func pinnedServiceReturnsToDrainedNonVoter() throws {
        var cluster = try TestCluster.withNonVoters()
        let web = key("web")
        _ = cluster.perform(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        let runs = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(2))
        #expect(runs)
        _ = cluster.perform(.drain(self.d, HostRecord.Drain(until: nil)), at: self.a)
        cluster.run(for: .seconds(2))
        cluster.crashMachine(self.d)
        cluster.run(for: .seconds(10))
        cluster.hosts[self.d]?.guardProcess = MemoryGuard()
        cluster.start(self.d)
        let isBack = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(12))
        #expect(isBack)
    }

    @Test("C3: A host that is notified late counts the delay from when the voter learned the key")
    func lateNotificationKeepsRestartDelay() throws {
        var cluster = try TestCluster.withNonVoters()
        let web = key("web")
        _ = cluster.perform(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        cluster.run(for: .seconds(2))
        let voter = try #require(cluster.hosts[self.a]?.node)
        let accepted = try #require(voter.value.cache.value(of: .key(web)))
        cluster.inject(
            .offer(web, accepted, waited: .seconds(50)), from: self.a, to: self.e)
        cluster.run(for: .milliseconds(5))
        let cached = try #require(cluster.hosts[self.e]?.node?.value.cache.keys[web])
        #expect(cluster.currentTime.clocks.holderElapsed(since: cached.learnedAt) >= .seconds(50))
    }

    @Test("D4: Another host takes the voter slot of a host with amnesia")
    func amnesicVoterIsReplaced() {
        func candidate(_ host: HostName, hasForgotten: Bool = false) -> VoterSelection.Candidate {
            var candidate = VoterSelection.Candidate(
                voter: .init(host: host, acceptor: Identifier128(high: 1, low: 1)), isUp: true)
            candidate.isAmnesic = hasForgotten
            return candidate
        }
        let healthy = [self.a, name("b")].map { candidate($0) }
        let amnesic = candidate(name("c"), hasForgotten: true)
        let voters = (healthy + [amnesic]).map(\.voter)
        let plan = VoterSelection.plan(
            voters, healthy + [amnesic, candidate(self.d)], targetCount: 3)
        #expect(plan.map(\.host) == [self.a, name("b"), self.d])
        // Without a replacement host, a reconfiguration would not help.
        #expect(VoterSelection.plan(voters, healthy + [amnesic], targetCount: 3) == voters)
    }
}
