import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Three hosts vote; the others hear of their own keys only (P10).
@Suite("Hosts without a vote hear of what concerns them")
struct HearingTests {
    private let a = name("a")
    private let d = name("d")
    private let e = name("e")

    private static func service(on host: HostName) -> JobSpec {
        JobSpec(
            command: ["/bin/sleep"],
            placement: Placement(require: [Label(name: "host", value: host.text)]),
            restart: RestartPolicy(delay: .zero, maximumDelay: .zero))
    }

    /// Three hosts that vote, and two that don't.
    private func grown() throws -> Cluster {
        let names = ["a", "b", "c", "d", "e"].map { name($0) }
        var cluster = Cluster(apart: names)
        cluster.start()
        _ = cluster.answer(.found(name: "prod"), at: self.a)
        for host in names.dropFirst() {
            let isUp = cluster.run(until: { $0.isServing(self.a) }, within: .seconds(5))
            try #require(isUp)
            let acceptor = cluster.hosts[host]?.disk.acceptor ?? Identifier128(high: 0, low: 0)
            let answer = cluster.answer(
                .admit(Admission(host: host, acceptor: acceptor, address: "\(host):1")),
                at: self.a)
            guard case .membership(.welcome(let welcome)) = answer else {
                Issue.record("\(host) was not admitted: \(String(describing: answer))")
                continue
            }
            _ = cluster.answer(.enter(welcome), at: host)
        }
        let haveGrown = cluster.run(
            until: { cluster in
                names.allSatisfy(cluster.isServing)
                    && cluster.hosts[self.e]?.node?.configuration?.voters.count == 3
            }, within: .seconds(20))
        try #require(haveGrown)
        cluster.run(for: .seconds(5))
        return cluster
    }

    @Test("a key that must run on one of them comes to run there, and the other never hears of it")
    func offering() throws {
        var cluster = try self.grown()
        let web = key("web")
        _ = cluster.answer(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        let runs = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(2))
        #expect(runs)
        cluster.run(for: .seconds(20))
        #expect(cluster.known(web, on: self.d) != nil)
        #expect(cluster.known(web, on: self.e) == nil)

        // It hears of a restart that somebody else asks for, although the first message is lost.
        let token = cluster.known(web, on: self.d)?.token ?? 0
        cluster.passes = { envelope, _, to in
            if case .chosen = envelope.message { to != self.d } else { true }
        }
        _ = cluster.answer(.change(web, .restart), at: self.a)
        cluster.passes = { _, _, _ in true }
        let restarted = cluster.run(
            until: { $0.run(of: web, on: self.d).map { $0.token > token } ?? false },
            within: .seconds(15))
        #expect(restarted)
    }

    @Test("a key that was asked for there is forgotten again once it concerns nobody there")
    func forgetting() throws {
        var cluster = try self.grown()
        let web = key("web")
        _ = cluster.answer(.change(web, .declare(Self.service(on: self.d))), at: self.e)
        #expect(cluster.known(web, on: self.e) != nil)
        cluster.run(for: .seconds(30))
        #expect(cluster.known(web, on: self.e) == nil)
        #expect(cluster.runners(of: web) == [self.d])
    }

    @Test("whoever asks for everything has it at once, and hears of changes for a minute")
    func listening() throws {
        var cluster = try self.grown()
        for index in 0..<300 {
            var spec = Self.service(on: self.d)
            spec.start = .onDemand
            _ = cluster.ask(.change(key("k\(index)"), .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[self.e]?.node?.knowledge.keys.count == 0)
        #expect(cluster.answer(.learnAll, at: self.e) == .known)
        #expect(cluster.hosts[self.e]?.node?.knowledge.keys.count == 300)

        _ = cluster.answer(.change(key("new"), .declare(Self.service(on: self.d))), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.known(key("new"), on: self.e)?.holder != nil)

        // Whoever told it is gone: the next question is answered by another.
        let source = try #require(cluster.hosts[self.e]?.node?.subscription.source)
        cluster.crashMachine(source)
        cluster.run(for: .seconds(5))
        let other = try #require(Cluster.names.first { $0 != source })
        let declared = cluster.answer(
            .change(key("newer"), .declare(Self.service(on: self.d))), at: other)
        guard case .chosen = declared else {
            Issue.record("\(String(describing: declared))")
            return
        }
        // What it is told of is on its way.
        cluster.run(for: .milliseconds(100))
        #expect(cluster.answer(.learnAll, at: self.e) == .known)
        #expect(cluster.known(key("newer"), on: self.e) != nil)

        cluster.run(for: .seconds(90))
        #expect(cluster.hosts[self.e]?.node?.knowledge.keys.count == 0)
    }

    @Test("values that a recovery lost disappear from a listening host (X4)")
    func lostInRecovery() throws {
        var cluster = try self.grown()
        let (deleted, new) = (EntryID(key: key("deleted")), EntryID(key: key("new")))
        let put = RequestedEntryChange.put(EntryPut(value: [1], at: cluster.moment.wall))
        _ = cluster.answer(.learnAll, at: self.e)
        _ = cluster.answer(.changeEntry(deleted, put, within: nil), at: self.a)
        let deletion = EntryDeletion(at: cluster.moment.wall)
        _ = cluster.answer(.changeEntry(deleted, .delete(deletion), within: nil), at: self.a)
        // The surviving voter never hears of the following puts.
        cluster.passes = { envelope, _, to in
            switch envelope.message {
            case .accept, .chosen, .forwardEntry: to != self.a
            default: true
            }
        }
        for entry in [deleted, new] {
            _ = cluster.answer(.changeEntry(entry, put, within: nil), at: self.e)
        }
        func valueCount(_ cluster: Cluster) -> Int? {
            cluster.hosts[self.e]?.node?.knowledge.entries.count { $0.value.record.value != nil }
        }
        try #require(valueCount(cluster) == 2)
        let lost = [name("b"), name("c"), self.d]
        for host in lost { cluster.crashMachine(host) }
        cluster.run(for: .seconds(4))
        _ = cluster.answer(.recover(lost: lost), at: self.a)
        cluster.passes = { envelope, from, _ in
            if case .chosen = envelope.message { from == self.a } else { true }
        }
        let isGone = cluster.run(until: { valueCount($0) == 0 }, within: .seconds(20))
        #expect(isGone)
    }

    @Test("without any voter the question for everything is refused")
    func noVoter() throws {
        var cluster = try self.grown()
        for host in Cluster.names { cluster.crashMachine(host) }
        cluster.run(for: .seconds(5))
        #expect(cluster.answer(.learnAll, at: self.e) == .noQuorum)
    }

    @Test("a value that is bound to a process of such a host ends with it, also after a restart")
    func bound() throws {
        var cluster = try self.grown()
        let session = try #require(cluster.hosts[self.d]?.node?.openSession)
        let mark = ProcessMark(boot: Identifier128(high: 1, low: 2), processID: 77, started: 5)
        let entry = EntryID(key: key("mine"))
        let put = EntryPut(
            value: [1], bindings: Bindings(process: BoundProcess(session: session, mark: mark)),
            at: cluster.moment.wall)
        _ = cluster.answer(.changeEntry(entry, .put(put), within: nil), at: self.d)
        cluster.run(for: .seconds(20))
        cluster.crashAgent(self.d)
        cluster.start(self.d)
        let isWatched = cluster.run(
            until: { $0.watched.filter { $0.host == self.d && $0.mark == mark }.count > 1 },
            within: .seconds(10))
        #expect(isWatched)
        cluster.deliver(.processEnded(mark), to: self.d, after: .zero)
        cluster.run(for: .seconds(2))
        guard
            case .entry(let record, _) = cluster.answer(.readEntry(entry, within: nil), at: self.a)
        else {
            Issue.record("the value can't be read")
            return
        }
        #expect(record?.end == .process)
    }

    @Test("a schedule that fits only such a host goes on at once after its agent has restarted")
    func restarted() throws {
        var cluster = try self.grown()
        let tick = key("tick")
        var spec = Self.service(on: self.d)
        spec.restart = RestartPolicy()
        spec.schedule = JobSchedule(
            .every(.seconds(60), anchor: WallTime(milliseconds: 0)), keep: 10)
        _ = cluster.answer(.change(tick, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(2))
        #expect(cluster.known(tick, on: self.d) != nil)
        cluster.crashAgent(self.d)
        cluster.start(self.d)
        let isKnown = cluster.run(
            until: { $0.known(tick, on: self.d) != nil }, within: .seconds(4))
        #expect(isKnown)
    }

    @Test("a service that fits only such a host comes back there, though it takes no jobs (C9)")
    func drained() throws {
        var cluster = try self.grown()
        let web = key("web")
        _ = cluster.answer(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        let runs = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(2))
        #expect(runs)
        _ = cluster.answer(.drain(self.d, HostRecord.Drain(until: nil)), at: self.a)
        cluster.run(for: .seconds(2))
        cluster.crashMachine(self.d)
        cluster.run(for: .seconds(10))
        cluster.hosts[self.d]?.guardProcess = TestGuard()
        cluster.start(self.d)
        let isBack = cluster.run(until: { $0.runners(of: web) == [self.d] }, within: .seconds(12))
        #expect(isBack)
    }

    @Test("who hears late of a key counts its delay from when the others heard of it (C3)")
    func delayed() throws {
        var cluster = try self.grown()
        let web = key("web")
        _ = cluster.answer(.change(web, .declare(Self.service(on: self.d))), at: self.a)
        cluster.run(for: .seconds(2))
        let voter = try #require(cluster.hosts[self.a]?.node)
        let accepted = try #require(voter.knowledge.value(of: .key(web)))
        cluster.say(
            .offered(web, accepted, waited: .seconds(50)), from: self.a, to: self.e)
        cluster.run(for: .milliseconds(5))
        let known = try #require(cluster.hosts[self.e]?.node?.knowledge.keys[web])
        #expect(cluster.moment.moment.holderElapsed(since: known.learned) >= .seconds(50))
    }

    @Test("the vote of a disk that has forgotten something goes to another host (D4)")
    func forgetful() {
        func candidate(_ host: HostName, hasForgotten: Bool = false) -> Electorate.Candidate {
            var candidate = Electorate.Candidate(
                voter: .init(host: host, acceptor: Identifier128(high: 1, low: 1)), isUp: true)
            candidate.hasForgotten = hasForgotten
            return candidate
        }
        let sound = [self.a, name("b")].map { candidate($0) }
        let bad = candidate(name("c"), hasForgotten: true)
        let voters = (sound + [bad]).map(\.voter)
        let plan = Electorate.plan(voters, sound + [bad, candidate(self.d)], seats: 3)
        #expect(plan.map(\.host) == [self.a, name("b"), self.d])
        // Without another host nothing is won by a change.
        #expect(Electorate.plan(voters, sound + [bad], seats: 3) == voters)
    }
}
