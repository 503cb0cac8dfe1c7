import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Contenders of several hosts for one lock, with guards reduced to their promises.
@Suite("Locks of hosts")
struct LockTests {
    private static let key = name("lock")

    private static func name(_ text: String) -> Key {
        do { return try Key(text) } catch { preconditionFailure("\(error)") }
    }

    private static func request(_ process: Int32, hold: AttachmentHold = .treeAtOnce) -> LockRequest
    {
        LockRequest(key: Self.key, processID: process, started: 1, hold: hold)
    }

    private static func ask(
        _ cluster: inout Cluster, _ id: LockID, at host: Int, hold: AttachmentHold = .treeAtOnce
    ) {
        cluster.deliver(
            .lock(.asked(id, Self.request(Int32(id) + 100, hold: hold))), to: Cluster.names[host],
            after: .zero)
    }

    private static func nonce(_ id: LockID, _ cluster: Cluster) -> Nonce? {
        cluster.lockNews.compactMap { _, other, news -> Nonce? in
            guard other == id, case .held(let nonce, _, _) = news else { return nil }
            return nonce
        }.first
    }

    private static func isTold(_ id: LockID, _ cluster: Cluster) -> Bool {
        Self.nonce(id, cluster) != nil
    }

    private static func end(_ id: LockID, at host: Int, _ cluster: inout Cluster) {
        let name = Cluster.names[host]
        guard let nonce = Self.nonce(id, cluster) else { return }
        for report in cluster.hosts[name]?.guardProcess?.endAttachment(nonce) ?? [] {
            cluster.deliver(.guardReported(report), to: name, after: .milliseconds(1))
        }
    }

    @Test("C2: who holds is not turned away because the answer to its question never came")
    func heldBeforeAnswer() throws {
        var cluster = try Cluster.serving()
        let (a, register, isProposed) = (Cluster.names[0], RegisterID.key(Self.key), Flag())
        cluster.passes = { envelope, from, to in
            if from == a, case .accept(_, register, _, _) = envelope.message {
                isProposed.isSet = true
            }
            guard to == a, isProposed.isSet else { return true }
            switch envelope.message {
            case .promise, .accepted, .nack: return false
            default: return true
            }
        }
        Self.ask(&cluster, 1, at: 0)
        cluster.run(for: .seconds(1))
        #expect(Self.isTold(1, cluster))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .seconds(8))
        #expect(!Self.isTold(2, cluster))
        let isRefused = cluster.lockNews.contains { _, id, news in
            if id == 1, case .refused = news { true } else { false }
        }
        #expect(!isRefused)
    }

    @Test("P9: a place that was proposed once is refused by a record, not by what a primary knows")
    func refusedByPrimary() throws {
        var cluster = try Cluster.serving()
        let (a, b, c) = (Cluster.names[0], Cluster.names[1], Cluster.names[2])
        let job = (0..<100).lazy.map { Self.name("lock\($0)") }.first { key in
            b
                == Cluster.names.max {
                    (StableHash.of(key.text, $0.text), $0) < (StableHash.of(key.text, $1.text), $1)
                }
        }
        let key = try #require(job)
        let recorder = Recorder()
        cluster.passes = recorder.isolating(a)
        var request = LockRequest(key: key, processID: 101, started: 1, hold: .treeAtOnce)
        request.waits = false
        cluster.deliver(.lock(.asked(1, request)), to: a, after: .zero)
        cluster.run(for: .milliseconds(20))
        func newest() throws -> (attempt: UInt64, Ballot) {
            let prepared = recorder.messages.compactMap { said -> (UInt64, Ballot)? in
                guard said.from == a,
                    case .prepare(let attempt, .key(key), let ballot) = said.message
                else { return nil }
                return (attempt, ballot)
            }
            return try #require(prepared.last)
        }
        let first = try newest()
        cluster.say(.promise(attempt: first.attempt, accepted: nil), from: c, to: a)
        cluster.run(for: .milliseconds(20))
        let rival = Ballot(counter: cluster.base + 9, incarnation: 1)
        for voter in [b, c] {
            cluster.say(.nack(attempt: first.attempt, promised: rival), from: voter, to: a)
        }
        cluster.run(for: .milliseconds(20))
        let forward = try #require(
            recorder.messages.compactMap { said -> (attempt: UInt64, through: UInt64)? in
                guard case .forward(let attempt, key, _, _, let through) = said.message else {
                    return nil
                }
                return (attempt, through)
            }.last)
        cluster.say(
            .forwarded(attempt: forward.attempt, .refused(.held, nil)), from: b, to: a)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.lockNews.isEmpty)
        #expect(try newest().1.counter > forward.through)
    }

    @Test("C4: who was cut off comes into a queue that never rests")
    func busyQueue() throws {
        var cluster = try Cluster.serving(lease: .defaults(term: .seconds(3)))
        let (c, isCut) = (Cluster.names[2], Flag())
        cluster.passes = { _, from, to in !isCut.isSet || from != c && to != c }
        var rival: LockID = 100
        func contend(for rounds: Int) {
            for _ in 0..<rounds {
                rival += 1
                Self.ask(&cluster, rival, at: Int(rival % 2))
                cluster.run(for: .milliseconds(50))
                Self.end(rival, at: Int(rival % 2), &cluster)
                cluster.run(for: .milliseconds(50))
            }
        }
        // Its next change is proposed without a question, and may be chosen for all it knows.
        Self.ask(&cluster, 1, at: 2)
        cluster.run(for: .milliseconds(50))
        Self.end(1, at: 2, &cluster)
        cluster.run(for: .milliseconds(50))
        isCut.isSet = true
        Self.ask(&cluster, 2, at: 2)
        // It comes back under another session, and what it asked for before comes to nothing.
        contend(for: 35)
        isCut.isSet = false
        contend(for: 30)
        let isTold = Self.isTold(2, cluster)
        #expect(isTold)
    }

    @Test("who asks on a host that gets no session is told so, and not left waiting")
    func noSession() throws {
        var cluster = try Cluster.serving(lease: .defaults(term: .seconds(3)))
        let (c, isCut, isShut) = (Cluster.names[2], Flag(), Flag())
        cluster.passes = { envelope, from, to in
            if isShut.isSet, from == c, case .accept(_, let register, _, _) = envelope.message,
                register == .session(of: c)
            {
                return false
            }
            return !isCut.isSet || from != c && to != c
        }
        isCut.isSet = true
        Self.ask(&cluster, 1, at: 2)
        cluster.run(for: .milliseconds(3500))
        isShut.isSet = true
        isCut.isSet = false
        cluster.run(for: .seconds(4))
        let isRefused = cluster.lockNews.contains { _, id, news in
            if id == 1, case .refused(.noQuorum) = news { true } else { false }
        }
        #expect(isRefused)
    }

    @Test("C4: a lock goes from host to host in the order of coming, in milliseconds")
    func order() throws {
        var cluster = try Cluster.serving()
        for id in LockID(1)...4 {
            Self.ask(&cluster, id, at: Int(id) % 3)
            cluster.run(for: .milliseconds(50))
        }
        #expect((1...4).filter { Self.isTold($0, cluster) } == [1])
        for id in LockID(1)...3 {
            Self.end(id, at: Int(id) % 3, &cluster)
            cluster.run(for: .milliseconds(50))
            #expect((1...4).filter { Self.isTold($0, cluster) } == Array(1...(id + 1)))
        }
        let released = cluster.lockNews.filter { $0.news == .released }.map(\.id)
        #expect(released == [1, 2, 3])
    }

    @Test("C4: who gives up waiting leaves the queue, and is not granted anything")
    func givenUp() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 3, at: 2)
        cluster.run(for: .milliseconds(50))
        cluster.deliver(.lock(.abandoned(2)), to: Cluster.names[1], after: .zero)
        cluster.run(for: .milliseconds(50))
        Self.end(1, at: 0, &cluster)
        cluster.run(for: .milliseconds(50))
        #expect(!Self.isTold(2, cluster))
        #expect(Self.isTold(3, cluster))
        #expect(cluster.hosts[Cluster.names[1]]?.guardProcess?.attachments.isEmpty == true)
    }

    @Test("C2: what an earlier agent asked for and nobody knows of is given back")
    func unknown() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 3, at: 2)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(Cluster.names[1])
        cluster.start(Cluster.names[1])
        cluster.run(for: .seconds(3))
        Self.end(1, at: 0, &cluster)
        cluster.run(for: .seconds(2))
        #expect(Self.isTold(3, cluster))
    }

    @Test("G7: what holds goes on holding under the next agent, and is given back by it")
    func adopted() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(Cluster.names[0])
        cluster.start(Cluster.names[0])
        cluster.run(for: .seconds(3))
        #expect(!Self.isTold(2, cluster))
        Self.end(1, at: 0, &cluster)
        cluster.run(for: .seconds(1))
        #expect(Self.isTold(2, cluster))
    }

    @Test(
        "S10: after a guard's death a session is not given back while something may hold without a group"
    )
    func looseHolder() throws {
        for hold in [AttachmentHold.treeAtOnce, .processAlone] {
            var cluster = try Cluster.serving()
            Self.ask(&cluster, 1, at: 0, hold: hold)
            cluster.run(for: .milliseconds(50))
            #expect(Self.isTold(1, cluster))
            let host = Cluster.names[0]
            cluster.replaceGuard(host)
            cluster.run(for: .seconds(2))
            // Proved by the next guard, which has emptied every group; else T is waited for.
            #expect(cluster.isServing(host) == (hold == .treeAtOnce))
            cluster.run(for: .seconds(12))
            #expect(cluster.isServing(host))
            #expect(cluster.lockNews.contains { $0.id == 1 && $0.news == .lost(.unknown) })
        }
    }

    @Test("a process that holds alone comes back to the next agent, or is ended")
    func resumed() throws {
        for comesBack in [true, false] {
            var cluster = try Cluster.serving()
            Self.ask(&cluster, 1, at: 0, hold: .processAlone)
            cluster.run(for: .milliseconds(50))
            let nonce = try #require(Self.nonce(1, cluster))
            let host = Cluster.names[0]
            cluster.crashAgent(host)
            cluster.start(host)
            cluster.run(for: .seconds(2))
            if comesBack {
                var request = Self.request(101, hold: .processAlone)
                request.resumes = nonce
                cluster.deliver(.lock(.asked(7, request)), to: host, after: .zero)
            }
            cluster.run(for: .seconds(12))
            #expect(Self.isTold(7, cluster) == comesBack)
            let isHeld = cluster.hosts[host]?.guardProcess?.attachments[nonce] != nil
            #expect(isHeld == comesBack)
        }
    }

    @Test("C2: a place that was asked for before its guard refused the process is left at once")
    func refusedAtTheGuard() throws {
        var cluster = try Cluster.serving()
        let host = Cluster.names[0]
        cluster.hosts[host]?.guardProcess?.refusesAttachments = true
        Self.ask(&cluster, 1, at: 0, hold: .processAlone)
        cluster.run(for: .milliseconds(50))
        #expect(cluster.lockNews.contains { $0.id == 1 && $0.news == .refused(.processGone) })
        #expect(!Self.isTold(1, cluster))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        #expect(Self.isTold(2, cluster))
    }

    private static let chosenNonce = Nonce(high: 4, low: 2)

    /// Asks under a nonce that the client has chosen.
    private static func ask(
        _ cluster: inout Cluster, _ id: LockID, at host: Int, under nonce: Nonce,
        hold: AttachmentHold = .treeAtOnce
    ) {
        var request = Self.request(Int32(id) + 100, hold: hold)
        request.nonce = nonce
        cluster.deliver(.lock(.asked(id, request)), to: Cluster.names[host], after: .zero)
    }

    @Test(
        "C1: whoever asks under the nonce of another host's holder takes nothing from it",
        arguments: [AttachmentHold.treeAtOnce, .processAlone])
    func foreignNonce(hold: AttachmentHold) throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: 0, under: Self.chosenNonce)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 2, at: 1, under: Self.chosenNonce, hold: hold)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 3, at: 2)
        cluster.run(for: .seconds(8))
        #expect((1...3).filter { Self.isTold($0, cluster) } == [1])
        let isRefused = cluster.lockNews.contains { _, id, news in
            if id == 2, case .refused(.busy) = news { true } else { false }
        }
        #expect(isRefused)
        let attachments = cluster.hosts[Cluster.names[0]]?.guardProcess?.attachments
        #expect(attachments?[Self.chosenNonce]?.token != nil)
        Self.end(1, at: 0, &cluster)
        cluster.run(for: .milliseconds(50))
        #expect((1...3).filter { Self.isTold($0, cluster) } == [1, 3])
    }

    @Test("G7: whoever asks a new agent under the nonce of what its guard holds is somebody else")
    func nonceOfEarlierAgent() throws {
        var cluster = try Cluster.serving()
        let host = Cluster.names[0]
        Self.ask(&cluster, 1, at: 0, under: Self.chosenNonce)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(host)
        cluster.start(host)
        Self.ask(&cluster, 2, at: 0, under: Self.chosenNonce)
        cluster.run(for: .seconds(3))
        #expect(cluster.lockNews.last?.news == .refused(.busy(nil)))
        #expect(cluster.hosts[host]?.guardProcess?.attachments[Self.chosenNonce]?.processID == 101)
        Self.ask(&cluster, 3, at: 1)
        cluster.run(for: .seconds(1))
        #expect(!Self.isTold(3, cluster))
        Self.end(1, at: 0, &cluster)
        cluster.run(for: .seconds(1))
        #expect(Self.isTold(3, cluster))
    }

    @Test("C1: a host ends what holds a lock that is chosen to be another's")
    func chosenOver() throws {
        var cluster = try Cluster.serving()
        let host = Cluster.names[0]
        Self.ask(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        let known = try #require(cluster.known(Self.key, on: host))
        let nonce = try #require(Self.nonce(1, cluster))
        for (token, isOver) in [(known.token - 1, false), (known.token, true)] {
            var record = KeyRecord()
            record.token = token
            let ballot = Ballot(counter: cluster.base + 1000 + token, incarnation: 1)
            cluster.say(
                .chosen(.key(Self.key), Accepted(ballot: ballot, value: record.bytes)),
                from: Cluster.names[1], to: host)
            cluster.run(for: .milliseconds(20))
            #expect(cluster.hosts[host]?.guardProcess?.killed == (isOver ? [nonce] : []))
        }
        #expect(cluster.lockNews.last?.news == .lost(.asked))
    }

    @Test("G5: who has its place before its guard has taken it in is told nothing until then")
    func early() throws {
        var cluster = try Cluster.serving()
        let host = Cluster.names[0]
        cluster.hosts[host]?.guardProcess?.letsNobodyIn = true
        Self.ask(&cluster, 1, at: 0, hold: .processAlone)
        cluster.run(for: .milliseconds(50))
        let record = cluster.hosts[host]?.node?.knowledge.keys[Self.key]?.record
        let nonce = try #require(record?.lock?.holders.first?.place.nonce)
        #expect(!Self.isTold(1, cluster))
        cluster.deliver(
            .guardReported(.attachment(.entered(nonce, .group))), to: host, after: .zero)
        cluster.run(for: .milliseconds(50))
        // It was never taken in, so the guard says that it is not there.
        #expect(!Self.isTold(1, cluster))
        Self.ask(&cluster, 2, at: 1)
        cluster.run(for: .seconds(1))
        #expect(Self.isTold(2, cluster))
    }
}
