import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Locks of hosts whose guard dies, or is away.
@Suite("Locks and their guards")
struct LockGuardTests {
    private static let lock = key("lock")
    private static let host = name("a")
    private static let other = name("b")

    private static func ask(
        _ cluster: inout Cluster, _ id: LockID, at host: HostName, hold: AttachmentHold
    ) {
        let request = LockRequest(
            key: Self.lock, processID: Int32(id) + 100, started: 1, hold: hold)
        cluster.deliver(.lock(.asked(id, request)), to: host, after: .zero)
        cluster.run(for: .milliseconds(50))
    }

    private static func news(_ id: LockID, _ cluster: Cluster) -> [LockNews] {
        cluster.lockNews.filter { $0.id == id }.map(\.news)
    }

    private static func holds(_ id: LockID, _ cluster: Cluster) -> Bool {
        Self.news(id, cluster).contains { if case .held = $0 { true } else { false } }
    }

    @Test(
        "who waits is told that its guard stays away, and waits on if it comes back",
        arguments: [AttachmentHold.treeAtOnce, .processAlone])
    func guardAway(hold: AttachmentHold) throws {
        for comesBack in [false, true] {
            var cluster = try Cluster.serving()
            Self.ask(&cluster, 1, at: Self.other, hold: .processAlone)
            Self.ask(&cluster, 2, at: Self.host, hold: hold)
            cluster.endGuard(Self.host)
            cluster.run(for: .seconds(3))
            #expect(!Self.news(2, cluster).contains(.refused(.guardAway)))
            if comesBack {
                cluster.hosts[Self.host]?.guardProcess = TestGuard()
                cluster.reconnectGuard(Self.host, after: .zero)
            }
            cluster.run(for: .seconds(4))
            #expect(Self.news(2, cluster).contains(.refused(.guardAway)) == !comesBack)
            cluster.run(for: .seconds(12))
            cluster.deliver(.lock(.givenBack(1)), to: Self.other, after: .zero)
            cluster.run(for: .seconds(2))
            #expect(Self.holds(2, cluster) == comesBack)
        }
    }

    @Test(
        "whoever asks while the guard answers nothing is told so, and what it does later holds nothing",
        arguments: [AttachmentHold.treeAtOnce, .processAlone])
    func silentGuard(hold: AttachmentHold) throws {
        var cluster = try Cluster.serving()
        cluster.hosts[Self.host]?.guardProcess?.letsNobodyIn = true
        Self.ask(&cluster, 1, at: Self.host, hold: hold)
        cluster.run(for: .seconds(8))
        #expect(Self.news(1, cluster).contains(.refused(.guardAway)))
        cluster.hosts[Self.host]?.guardProcess?.letsNobodyIn = false
        Self.ask(&cluster, 2, at: Self.host, hold: hold)
        cluster.run(for: .seconds(2))
        #expect(!Self.holds(1, cluster) && Self.holds(2, cluster))
    }

    @Test("whoever asks while there is no guard is told so, and not that there is no quorum")
    func noGuard() throws {
        var cluster = try Cluster.serving()
        cluster.endGuard(Self.host)
        cluster.run(for: .milliseconds(50))
        Self.ask(&cluster, 1, at: Self.host, hold: .treeAtOnce)
        cluster.run(for: .seconds(6))
        #expect(Self.news(1, cluster) == [.refused(.guardAway)])
    }

    @Test(
        "S10: what a dead guard held without a group is handed on once its session is over, not before",
        arguments: [AttachmentHold.treeAtOnce, .processAlone])
    func looseHolder(hold: AttachmentHold) throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: Self.host, hold: hold)
        Self.ask(&cluster, 2, at: Self.other, hold: .treeAtOnce)
        cluster.replaceGuard(Self.host)
        cluster.run(for: .seconds(2))
        #expect(Self.news(1, cluster).contains(.lost(.unknown)))
        // What was in a group is gone: the next guard has emptied it.
        #expect(Self.holds(2, cluster) == (hold == .treeAtOnce))
        cluster.run(for: .seconds(12))
        #expect(Self.holds(2, cluster))
        #expect(cluster.hosts[Self.host]?.node?.locks.attempts.count == 0)
    }

    @Test("who gives back while its guard is away is let go once that is back, and not ended")
    func givenBackMeanwhile() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: Self.host, hold: .processAlone)
        cluster.deliver(.lock(.givenBack(1)), to: Self.host, after: .milliseconds(20))
        cluster.reconnectGuard(Self.host, after: .milliseconds(50))
        cluster.run(for: .seconds(2))
        #expect(Self.news(1, cluster).last == .released)
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
        #expect(cluster.hosts[Self.host]?.guardProcess?.attachments.isEmpty == true)
    }

    @Test("what ends by itself while its guard replaces its program was not lost")
    func endedUnheard() throws {
        for isFenced in [false, true] {
            var cluster = try Cluster.serving()
            Self.ask(&cluster, 1, at: Self.host, hold: .treeAtOnce)
            #expect(Self.holds(1, cluster))
            cluster.deliver(.guardLost(isDead: false), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(10))
            let held = try #require(cluster.hosts[Self.host]?.guardProcess?.attachments.keys.first)
            _ = cluster.hosts[Self.host]?.guardProcess?.endAttachment(held)
            cluster.hosts[Self.host]?.guardProcess?.isFenced = isFenced
            cluster.reconnectGuard(Self.host, after: .zero)
            cluster.run(for: .seconds(2))
            #expect(Self.news(1, cluster).last == (isFenced ? .lost(.fenced) : .released))
        }
    }

    @Test("a tree that outlives its process is named by one that lives, and holds on if it may")
    func heir() throws {
        for isLeft in [false, true] {
            var cluster = try Cluster.serving()
            Self.ask(&cluster, 1, at: Self.host, hold: .treeAtOnce)
            Self.ask(&cluster, 2, at: Self.other, hold: .treeAtOnce)
            let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
            var present = try #require(attachments?.values.first)
            if isLeft {
                cluster.deliver(
                    .lock(.endsWithProcess(present.attachment)), to: Self.host, after: .zero)
            }
            present.processID = 4711
            cluster.deliver(
                .guardReported(.attachment(.present(present))), to: Self.host,
                after: .milliseconds(1))
            cluster.run(for: .seconds(1))
            let said = LockNews.heldOn(present.attachment, processID: 4711)
            #expect(Self.news(1, cluster).last == (isLeft ? .released : said))
            #expect(Self.holds(2, cluster) == isLeft)
            #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
            let lock = cluster.hosts[Self.other]?.node?.knowledge.keys[Self.lock]?.record.lock
            #expect(lock?.holders.first?.place.processID == (isLeft ? 102 : 4711))
        }
    }

    @Test("what is to end with its process does, though the agent that is told has yet to meet it")
    func endsWithProcessAfterRestart() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: Self.host, hold: .treeAtOnce)
        Self.ask(&cluster, 2, at: Self.other, hold: .treeAtOnce)
        let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
        var present = try #require(attachments?.values.first)
        cluster.crashAgent(Self.host)
        cluster.start(Self.host)
        cluster.deliver(.lock(.endsWithProcess(present.attachment)), to: Self.host, after: .zero)
        present.processID = 4711
        cluster.deliver(
            .guardReported(.attachment(.present(present))), to: Self.host, after: .milliseconds(500)
        )
        cluster.run(for: .seconds(3))
        #expect(Self.holds(2, cluster))
    }

    @Test("C8: a lock is broken from any host, by its token alone: what held it is killed first")
    func broken() throws {
        var cluster = try Cluster.serving()
        Self.ask(&cluster, 1, at: Self.host, hold: .treeAtOnce)
        Self.ask(&cluster, 2, at: Self.other, hold: .treeAtOnce)
        let attachment = try #require(
            cluster.hosts[Self.host]?.guardProcess?.attachments.values.first)
        let token = try #require(attachment.token)
        for wrong in [token + 1, token - 1] {
            cluster.deliver(.lock(.broken(Self.lock, wrong)), to: Self.other, after: .zero)
        }
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [])
        cluster.deliver(.lock(.broken(Self.lock, token)), to: Self.other, after: .zero)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [attachment.attachment])
        #expect(Self.news(1, cluster).last == .lost(.asked))
        #expect(Self.holds(2, cluster))
    }

    @Test("C8: a lock that is broken before its host has heard of the grant is broken, too")
    func brokenDuringGrant() throws {
        var cluster = try Cluster.serving()
        let request = LockRequest(key: Self.lock, processID: 101, started: 1, hold: .treeAtOnce)
        cluster.deliver(.lock(.asked(1, request)), to: Self.host, after: .zero)
        let isGranted = cluster.run(
            until: { cluster in
                let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
                return attachments?.values.first?.token != nil
            }, within: .seconds(1))
        #expect(isGranted && !Self.holds(1, cluster))
        let attachment = try #require(
            cluster.hosts[Self.host]?.guardProcess?.attachments.values.first)
        let token = try #require(attachment.token)
        cluster.deliver(.lock(.broken(Self.lock, token)), to: Self.host, after: .zero)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [attachment.attachment])
        #expect(Self.news(1, cluster).last == .lost(.asked))
    }

    @Test("who closes a circle of locks is refused, and told of it; who only waits in a row is not")
    func circle() throws {
        var cluster = try Cluster.serving()
        func ask(_ id: LockID, _ name: String, around: [Int32], at host: HostName = Self.host) {
            var request = LockRequest(
                key: key(name), processID: Int32(id) + 100, started: 1, hold: .treeAtOnce)
            request.around = around
            cluster.deliver(.lock(.asked(id, request)), to: host, after: .zero)
            cluster.run(for: .milliseconds(100))
        }
        for (id, name) in [(LockID(1), "x"), (2, "y"), (3, "z")] { ask(id, name, around: [9]) }
        ask(4, "y", around: [50, 101])
        ask(5, "z", around: [51, 102])
        #expect(Self.news(4, cluster).count == 1 && Self.news(5, cluster).count == 1)
        ask(6, "x", around: [52, 103])
        #expect(
            Self.news(6, cluster) == [.refused(.circle([key("x"), key("y"), key("z")]))])
        // Processes of another host have other numbers.
        ask(7, "x", around: [52, 103], at: Self.other)
        #expect(Self.news(7, cluster).count == 1)
    }

    @Test("who waits in a long queue is told of some steps, and of each of the last")
    func fewNews() throws {
        var cluster = try Cluster.serving()
        let count = LockID(60)
        for id in 1...count { Self.ask(&cluster, id, at: Self.host, hold: .processAlone) }
        for id in 1..<count {
            cluster.deliver(.lock(.givenBack(id)), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(50))
        }
        cluster.run(for: .seconds(1))
        let places = Self.news(count, cluster).compactMap { news -> Int? in
            if case .queued(let ahead, _) = news { ahead } else { nil }
        }
        #expect(places.first == Int(count) - 2 && places.count < 15, "\(places)")
        #expect(places.suffix(4) == [3, 2, 1, 0])
        #expect(Self.holds(count, cluster))
    }

    private static let nonce = Nonce(high: 5, low: 6)

    @Test("P9: what was granted by an agent that ended before it said so is told to who asks again")
    func grantedUnsaid() throws {
        for isAskedAgain in [true, false] {
            var cluster = try Cluster.serving()
            var request = LockRequest(
                key: Self.lock, processID: 101, started: 1, hold: .processAlone)
            request.nonce = Self.nonce
            cluster.deliver(.lock(.asked(1, request)), to: Self.host, after: .zero)
            let isGranted = cluster.run(
                until: { $0.hosts[Self.host]?.guardProcess?.attachments[Self.nonce]?.token != nil },
                within: .seconds(1))
            #expect(isGranted)
            #expect(!Self.holds(1, cluster))
            cluster.crashAgent(Self.host)
            cluster.start(Self.host)
            cluster.run(for: .milliseconds(100))
            request.nonce = Nonce(high: 5, low: 7)
            request.earlier = isAskedAgain ? [Self.nonce] : []
            cluster.deliver(.lock(.asked(2, request)), to: Self.host, after: .zero)
            cluster.run(for: .seconds(14))
            #expect(Self.holds(2, cluster))
            // Who does not ask again holds what nobody can give back.
            let killed = cluster.hosts[Self.host]?.guardProcess?.killed
            #expect(killed == (isAskedAgain ? [] : [Self.nonce]))
            cluster.deliver(.lock(.givenBack(2)), to: Self.host, after: .zero)
            cluster.run(for: .seconds(1))
            #expect(Self.news(2, cluster).last == .released)
            #expect(cluster.hosts[Self.host]?.guardProcess?.attachments.isEmpty == true)
        }
    }

    @Test("a process holds for good once it is taken; who leaves before has it give back")
    func taken() throws {
        for isTaken in [true, false] {
            var cluster = try Cluster.serving()
            var request = LockRequest(
                key: Self.lock, processID: 101, started: 1, hold: .treeOnceGranted)
            request.isToBeTaken = true
            cluster.deliver(.lock(.asked(1, request)), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(50))
            #expect(Self.holds(1, cluster))
            if isTaken { cluster.deliver(.lock(.taken(1)), to: Self.host, after: .zero) }
            cluster.deliver(.lock(.abandoned(1)), to: Self.host, after: .milliseconds(1))
            Self.ask(&cluster, 2, at: Self.other, hold: .treeAtOnce)
            cluster.run(for: .seconds(1))
            #expect(Self.holds(2, cluster) == !isTaken)
            #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
        }
    }
}
