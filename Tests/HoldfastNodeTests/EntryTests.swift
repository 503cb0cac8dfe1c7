import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// The key-value store over the cores of three hosts.
@Suite("Entries")
struct EntryTests {
    private let a = name("a")
    private let b = name("b")
    private let entry = EntryID(key: key("leader"))
    private static let time = WallTime(milliseconds: 0)

    private func put(
        _ value: String, _ condition: EntryCondition = .absent, _ bindings: Bindings = Bindings()
    ) -> NodeRequest {
        .changeEntry(
            self.entry,
            .put(
                EntryPut(
                    value: Array(value.utf8), bindings: bindings, condition: condition,
                    at: Self.time)), within: nil)
    }

    private func value(_ response: NodeResponse?) -> String? {
        guard case .entry(let record, _)? = response else { return nil }
        return record?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    private func get(_ cluster: inout Cluster, at host: HostName) -> String? {
        self.value(cluster.answer(.readEntry(self.entry, within: nil), at: host))
    }

    @Test("P1, P7: of puts from all hosts at once one wins, and all are told which")
    func firstWins() throws {
        var cluster = try Cluster.serving()
        let ids = Cluster.names.flatMap { host in
            (0..<4).map { cluster.ask(self.put("\(host)\($0)"), at: host) }
        }
        cluster.run(for: .seconds(8))
        let responses = ids.map { cluster.responses[$0] }
        let winners = responses.filter {
            if case .entry(_, nil)? = $0 { true } else { false }
        }
        #expect(winners.count == 1)
        let won = try #require(self.value(winners[0]))
        for response in responses { #expect(self.value(response) == won) }
        for host in Cluster.names { #expect(self.get(&cluster, at: host) == won) }
    }

    @Test("P9: of many compare-and-swaps from one token exactly one wins, and all are sure")
    func swap() throws {
        var cluster = try Cluster.serving()
        guard case .entry(let first?, nil)? = cluster.answer(self.put("0"), at: self.a) else {
            Issue.record("not written")
            return
        }
        let ids = Cluster.names.flatMap { host in
            (0..<3).map { cluster.ask(self.put("\(host)\($0)", .token(first.token)), at: host) }
        }
        cluster.run(for: .seconds(8))
        var won = 0
        for id in ids {
            switch cluster.responses[id] {
            case .entry(_, nil)?: won += 1
            case .entry(let record?, .otherToken)?: #expect(record.token > first.token)
            default: Issue.record("\(String(describing: cluster.responses[id]))")
            }
        }
        #expect(won == 1)
    }

    @Test("P9: a refusal that raises the fence may have happened as well")
    func fenceOutcome() throws {
        var cluster = try Cluster.serving()
        #expect(self.value(cluster.answer(self.put("0"), at: self.a)) == "0")
        cluster.run(for: .milliseconds(100))
        let (a, isProposed) = (self.a, Flag())
        cluster.passes = { envelope, from, to in
            if from == a, case .accept = envelope.message { isProposed.isSet = true }
            guard to == a, isProposed.isSet else { return true }
            switch envelope.message {
            case .promise, .accepted: return false
            default: return true
            }
        }
        let late = NodeRequest.changeEntry(
            self.entry, .put(EntryPut(value: [1], fence: 9, at: Self.time)), within: .seconds(2))
        let id = cluster.ask(late, at: self.a)
        cluster.run(for: .seconds(4))
        #expect(cluster.responses[id] == .unknown)
    }

    @Test("P9: what a primary may have proposed over any record is not taken to be left out of one")
    func forwardedBaseline() throws {
        var cluster = try Cluster.serving()
        let recorder = Recorder()
        cluster.passes = recorder.isolating(self.a)
        let entries = (0..<100).lazy.map { EntryID(key: key("e\($0)")) }
        let found = entries.first { entry in
            let text = entry.register.key
            return self.b
                == Cluster.names.max {
                    (StableHash.of(text, $0.text), $0) < (StableHash.of(text, $1.text), $1)
                }
        }
        let entry = try #require(found)
        _ = cluster.ask(
            .changeEntry(entry, .delete(EntryDeletion(at: Self.time)), within: nil), at: self.a)
        cluster.run(for: .milliseconds(20))
        func attempt() throws -> UInt64 {
            let all = recorder.messages.compactMap { said -> UInt64? in
                guard said.from == self.a,
                    case .prepare(let attempt, entry.register, _) = said.message
                else { return nil }
                return attempt
            }
            return try #require(all.last)
        }
        for voter in [self.b, name("c")] {
            let winner = Ballot(counter: cluster.base + 5, incarnation: 1)
            cluster.say(.nack(attempt: try attempt(), promised: winner), from: voter, to: self.a)
        }
        cluster.run(for: .milliseconds(300))
        let lone = Accepted(
            ballot: Ballot(counter: cluster.base + 4, incarnation: 1),
            value: self.record("x", version: 10, by: [1, 2, 3]).bytes)
        cluster.say(.promise(attempt: try attempt(), accepted: lone), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(20))
        let change = cluster.hosts[self.a]?.node?.proposals.work[entry.register]?.queue.first
        #expect(try #require(change).firstProposed != nil)
        #expect(change?.baseline?.version == 0)
    }

    @Test("C5: a value bound to a host is there until its session is chosen closed, and no longer")
    func whileHost() throws {
        var cluster = try Cluster.serving()
        let session = try #require(cluster.hosts[self.b]?.node?.openSession)
        _ = cluster.answer(self.put("v", .absent, Bindings(host: session)), at: self.a)
        cluster.run(for: .seconds(10))
        #expect(self.get(&cluster, at: self.a) == "v")
        cluster.crashMachine(self.b)
        cluster.run(for: .seconds(4))
        #expect(self.get(&cluster, at: self.a) == "v")
        let isGone = cluster.run(
            until: { $0.hosts[self.a]?.node?.knowledge.entries[self.entry]?.record.end == .host },
            within: .seconds(6))
        #expect(isGone)
        #expect(self.get(&cluster, at: self.a) == nil)
    }

    @Test("C5: the end of a process is told by its host alone, whose restarted agent watches on")
    func whileProcess() throws {
        var cluster = try Cluster.serving()
        let session = try #require(cluster.hosts[self.b]?.node?.openSession)
        let mark = ProcessMark(
            boot: Identifier128(high: 0, low: 1), processID: 77, started: 5)
        let bindings = Bindings(process: BoundProcess(session: session, mark: mark))
        _ = cluster.answer(self.put("v", .absent, bindings), at: self.b)
        cluster.run(for: .seconds(1))
        #expect(cluster.watched.map(\.host) == [self.b])
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(4))
        #expect(cluster.watched.map(\.host) == [self.b, self.b])
        #expect(self.get(&cluster, at: self.a) == "v")
        cluster.deliver(.processEnded(mark), to: self.b, after: .zero)
        cluster.run(for: .milliseconds(200))
        #expect(self.get(&cluster, at: self.a) == nil)
        #expect(cluster.hosts[self.a]?.node?.knowledge.entries[self.entry]?.record.end == .process)
    }

    @Test("C5: a value bound to a key goes with its holding")
    func whileKey() throws {
        var cluster = try Cluster.serving()
        let job = key("job")
        let spec = JobSpec(command: ["/bin/true"])
        _ = cluster.answer(.change(job, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(2))
        let token = try #require(cluster.known(job, on: self.a)?.token)
        let bindings = Bindings(key: BoundKey(key: job, token: token))
        _ = cluster.answer(self.put("v", .absent, bindings), at: self.b)
        cluster.run(for: .seconds(2))
        #expect(self.get(&cluster, at: self.b) == "v")
        _ = cluster.answer(.change(job, .stop), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(self.get(&cluster, at: self.b) == nil)
        let late = cluster.answer(self.put("w", .absent, bindings), at: self.b)
        let record = cluster.hosts[self.b]?.node?.knowledge.entries[self.entry]?.record
        #expect(late == .entry(record, .voidBinding))
    }

    @Test("C5: a value bound to a key that changes all the time goes with its holding all the same")
    func whileHotKey() throws {
        var cluster = try Cluster.serving()
        // Whoever would give it up first is away.
        let first = try #require(
            Cluster.names.min {
                (StableHash.of(self.entry.description, $0.text), $0)
                    < (StableHash.of(self.entry.description, $1.text), $1)
            })
        let host = try #require(Cluster.names.last { $0 != first })
        let lock = key("lock")
        func ask(_ id: LockID) {
            let request = LockRequest(
                key: lock, processID: Int32(id) + 100, started: 1, hold: .processAlone)
            cluster.deliver(.lock(.asked(id, request)), to: host, after: .zero)
        }
        ask(1)
        cluster.run(for: .milliseconds(100))
        guard case .held(_, let token, _)? = cluster.lockNews.last?.news else {
            Issue.record("\(cluster.lockNews)")
            return
        }
        let bindings = Bindings(key: BoundKey(key: lock, token: token))
        _ = cluster.answer(self.put("v", .absent, bindings), at: host)
        cluster.crashMachine(first)
        for id in LockID(2)...100 {
            if id == 50 { cluster.deliver(.lock(.givenBack(1)), to: host, after: .zero) }
            ask(id)
            cluster.run(for: .milliseconds(20))
            cluster.deliver(.lock(.givenBack(id)), to: host, after: .zero)
        }
        #expect(cluster.lockNews.count { if case .held = $0.news { true } else { false } } > 40)
        let record = cluster.hosts[host]?.node?.knowledge.entries[self.entry]?.record
        #expect(record?.end == .key)
    }

    @Test("C5: a value's time ends though its key changes faster than other hosts answer")
    func untilWhileHotKey() throws {
        var cluster = try Cluster.serving()
        let lock = key("lock")
        let bindings = Bindings(
            key: BoundKey(key: lock, token: 1), until: .seconds(1))
        _ = cluster.answer(self.put("v", .absent, bindings), at: self.a)
        cluster.latency = { _, _ in .milliseconds(100) }
        func end() -> EntryEnd? {
            cluster.hosts[self.a]?.node?.knowledge.entries[self.entry]?.record.end
        }
        var held = KeyRecord()
        held.token = 1
        held.holder = Holder(
            session: SessionID(host: name("z"), epoch: 1), nonce: Nonce(high: 0, low: 1),
            phase: .starting, generation: 0, since: WallTime(milliseconds: 0))
        for count in 1...1000 where end() == nil {
            let record = Accepted(
                ballot: Ballot(counter: cluster.base + UInt64(count), incarnation: 1),
                value: held.bytes)
            for host in Cluster.names {
                let other = host == self.a ? self.b : self.a
                cluster.say(.chosen(.key(lock), record), from: other, to: host)
            }
            cluster.run(for: .milliseconds(5))
        }
        #expect(end() == .until)
    }

    @Test("C5: a value is there for its time, and a restart of all begins it anew")
    func until() throws {
        var cluster = try Cluster.serving()
        _ = cluster.answer(self.put("v", .absent, Bindings(until: .seconds(5))), at: self.a)
        for _ in 0..<9 {
            cluster.run(for: .milliseconds(500))
            #expect(self.get(&cluster, at: self.b) == "v")
        }
        cluster.run(for: .milliseconds(800))
        #expect(self.get(&cluster, at: self.b) == nil)

        _ = cluster.answer(self.put("w", .absent, Bindings(until: .seconds(5))), at: self.a)
        cluster.run(for: .seconds(3))
        for host in Cluster.names {
            cluster.crashAgent(host)
            cluster.start(host)
        }
        cluster.run(for: .milliseconds(4500))
        #expect(self.get(&cluster, at: self.a) == "w")
        cluster.run(for: .seconds(2))
        #expect(self.get(&cluster, at: self.a) == nil)
    }

    @Test("C5: a value's time ends on a line that is slower than the pause between two questions")
    func untilOnSlowLine() throws {
        var cluster = try Cluster.serving()
        _ = cluster.answer(self.put("v", .absent, Bindings(until: .seconds(1))), at: self.a)
        cluster.latency = { _, _ in .milliseconds(320) }
        cluster.run(for: .seconds(20))
        #expect(cluster.hosts[self.a]?.node?.knowledge.entries[self.entry]?.record.end == .until)
    }

    // MARK: One ballot

    private static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 0, low: number) }

    private static func pending(
        _ id: UInt64, _ change: EntryRecordChange, first: UInt64? = nil, base: Baseline? = nil
    ) -> PendingChange {
        PendingChange(
            id: id, change: .entry(change), purpose: .learn, expires: 0,
            firstProposed: first.map { Ballot(counter: $0, incarnation: 1) }, baseline: base)
    }

    private func record(_ value: String, version: UInt64, by requests: [UInt64]) -> EntryRecord {
        var record = EntryRecord()
        record.token = 30
        record.version = version
        record.value = Array(value.utf8)
        record.recent = requests.map(Self.nonce)
        return record
    }

    private func composer(_ record: EntryRecord) -> Composer {
        Composer(
            register: self.entry.register,
            found: Accepted(
                ballot: Ballot(counter: 40, incarnation: 1), value: record.bytes),
            isChosen: true, ballot: Ballot(counter: 50, incarnation: 1))
    }

    @Test("who is told which value is there is told of one that is there under that ballot")
    func shown() {
        var composer = self.composer(self.record("v", version: 1, by: [1]))
        let put = EntryRecordChange.put(EntryPut(value: [1], at: Self.time), request: Self.nonce(2))
        let delete = EntryRecordChange.delete(EntryDeletion(at: Self.time), request: Self.nonce(3))
        #expect(composer.take(Self.pending(1, put)) { _ in false } == .refused(.entry(.exists)))
        #expect(composer.take(Self.pending(2, delete)) { _ in false } == .later)
        #expect(!composer.didChange)
        // One that finds that it had won is shown its own value.
        var other = self.composer(self.record("v", version: 1, by: [2]))
        #expect(other.take(Self.pending(1, put)) { _ in false } == .alreadyApplied)
        #expect(other.take(Self.pending(2, delete)) { _ in false } == .later)
    }

    @Test("P9: a retry is sure where the newest nonces show that it was not applied")
    func retries() {
        let swap = EntryRecordChange.put(
            EntryPut(value: [1], condition: .any, at: Self.time), request: Self.nonce(2))
        let rows: [(EntryRecord, Baseline, Composer.Verdict)] = [
            // One change since, and it is another's.
            (
                self.record("v", version: 5, by: [9, 1]), Baseline(lastRequest: nil, version: 4),
                .applied
            ),
            // More changes than are remembered.
            (self.record("v", version: 5, by: [9]), Baseline(lastRequest: nil, version: 3), .later),
            // It was applied, and overwritten.
            (
                self.record("v", version: 5, by: [9, 2]), Baseline(lastRequest: nil, version: 3),
                .later
            ),
        ]
        for (record, base, verdict) in rows {
            var composer = self.composer(record)
            let pending = Self.pending(1, swap, first: 35, base: base)
            #expect(composer.take(pending) { _ in false } == verdict)
            #expect(composer.unknown == (verdict == .later ? [1] : []))
        }
    }

    @Test("P9: the nonce of all changes that nobody asked for does not name what a host has heard")
    func heardOfNobody() throws {
        let cluster = try Cluster.serving()
        var node = try #require(cluster.hosts.values.first?.node)
        let accepted = Accepted(
            ballot: Ballot(counter: 40, incarnation: 1),
            value: self.record("v", version: 4, by: [0, 7]).bytes)
        _ = node.learner.learn(self.entry.register, accepted, at: cluster.moment.moment)
        #expect(Self.nonce(0) == EntryRecordChange.nobody)
        #expect(
            node.localView.baseline(of: self.entry.register)
                == Baseline(lastRequest: Self.nonce(7), version: 4))
    }

    // The host knew version 4, made by request 1. That was deleted and swept, the primary put the
    // change as the new version 1, and eight others followed.
    @Test("P9, X1: what a host had heard of an entry proves nothing once its versions began anew")
    func forwardedOverSwept() {
        let put = EntryRecordChange.put(
            EntryPut(value: [1], condition: .any, at: Self.time), request: Self.nonce(2))
        var pending = Self.pending(
            1, put, first: 35, base: Baseline(lastRequest: Self.nonce(1), version: 4))
        pending.wasForwarded = true
        var anew = self.composer(self.record("v", version: 9, by: Array(11...18)))
        #expect(anew.take(pending) { _ in false } == .later)
        #expect(anew.unknown == [1])
        var same = self.composer(self.record("v", version: 9, by: Array(11...15) + [1, 21, 22]))
        #expect(same.take(pending) { _ in false } == .applied)
    }
}
