import HoldfastCore
import HoldfastPaxos
import Testing

/// Tests the acceptor's replies, and the writes that must be durable before each reply.
@Suite("Acceptor")
struct AcceptorTests {
    private static let register = RegisterID(bucket: "b", key: "k")

    private static func ballot(_ counter: UInt64, _ incarnation: UInt64 = 1) -> Ballot {
        Ballot(counter: counter, incarnation: incarnation)
    }

    private static func proposal(
        _ counter: UInt64, _ incarnation: UInt64 = 1, value: UInt8 = 0
    ) -> Accepted {
        Accepted(ballot: Self.ballot(counter, incarnation), value: [value])
    }

    private static func makeAcceptor(ceiling: UInt64 = 0, _ accepted: Accepted? = nil) -> Acceptor {
        Acceptor(
            restoring: DurableAcceptorState(
                acceptor: Identifier128(high: 1, low: 1), ceiling: ceiling,
                registers: accepted.map { [Self.register: $0] } ?? [:]))
    }

    enum Request: Sendable {
        case prepare(Ballot)
        case accept(Accepted)
        /// An accept request that also asks for a promise of the next ballot (P6).
        case acceptAndPrepareNext(Accepted)
    }

    struct TestCase: Sendable, CustomTestStringConvertible {
        var title: String
        var history: [Request]
        var request: Request
        var reply: Acceptor.Reply
        var testDescription: String { self.title }
    }

    static let testCases: [TestCase] = [
        TestCase(
            title: "P3: A first prepare is granted", history: [], request: .prepare(ballot(1)),
            reply: .promise(accepted: nil)),
        TestCase(
            title: "P3: A repeated prepare is rejected", history: [.prepare(ballot(3))],
            request: .prepare(ballot(3)), reply: .nack(promised: ballot(3))),
        TestCase(
            title: "P3: A lower prepare is rejected", history: [.prepare(ballot(3))],
            request: .prepare(ballot(2, 9)), reply: .nack(promised: ballot(3))),
        TestCase(
            title: "P3: A higher incarnation wins a tie", history: [.prepare(ballot(3, 1))],
            request: .prepare(ballot(3, 2)), reply: .promise(accepted: nil)),
        TestCase(
            title: "P3: A lower incarnation loses a tie", history: [.prepare(ballot(3, 2))],
            request: .prepare(ballot(3, 1)), reply: .nack(promised: ballot(3, 2))),
        TestCase(
            title: "P1: A promise reports the accepted value",
            history: [.prepare(ballot(1)), .accept(proposal(1, value: 7))],
            request: .prepare(ballot(2)), reply: .promise(accepted: proposal(1, value: 7))),
        TestCase(
            title: "P3: A prepare at the accepted ballot is rejected",
            history: [.accept(proposal(4))],
            request: .prepare(ballot(4)), reply: .nack(promised: ballot(4))),
        TestCase(
            title: "P3: An accept at the promised ballot succeeds", history: [.prepare(ballot(2))],
            request: .accept(proposal(2)), reply: .accepted),
        TestCase(
            title: "P3: An accept above the promise succeeds", history: [.prepare(ballot(2))],
            request: .accept(proposal(3)), reply: .accepted),
        TestCase(
            title: "P3: An accept without a promise succeeds", history: [],
            request: .accept(proposal(1)), reply: .accepted),
        TestCase(
            title: "P3: An accept below the promise is rejected", history: [.prepare(ballot(5))],
            request: .accept(proposal(4)), reply: .nack(promised: ballot(5))),
        TestCase(
            title: "P3: An accept below the accepted one is rejected",
            history: [.accept(proposal(5))],
            request: .accept(proposal(4)), reply: .nack(promised: ballot(5))),
        TestCase(
            title: "P3: A repeated accept succeeds", history: [.accept(proposal(5))],
            request: .accept(proposal(5)), reply: .accepted),
        TestCase(
            title: "P13: A second value at an accepted ballot is a mismatch",
            history: [.accept(proposal(5, value: 1))], request: .accept(proposal(5, value: 2)),
            reply: .mismatch),
        TestCase(
            title: "P13: The mismatch is also detected after a higher promise",
            history: [.accept(proposal(5, value: 1)), .prepare(ballot(9))],
            request: .accept(proposal(5, value: 2)), reply: .mismatch),
        TestCase(
            title: "P6: A promise of the next ballot rejects lower ballots",
            history: [.acceptAndPrepareNext(proposal(5))], request: .prepare(ballot(5, 2)),
            reply: .nack(promised: ballot(6))),
        TestCase(
            title: "P6: The next ballot is promised to the same proposer",
            history: [.acceptAndPrepareNext(proposal(5))], request: .accept(proposal(6)),
            reply: .accepted),
        TestCase(
            title: "P6: The next ballot is promised only on request",
            history: [.accept(proposal(5))],
            request: .prepare(ballot(5, 2)), reply: .promise(accepted: proposal(5))),
    ]

    @Test("The acceptor replies to each request according to its history", arguments: testCases)
    func repliesAsExpected(row: TestCase) {
        var acceptor = Self.makeAcceptor()
        for request in row.history { _ = Self.send(request, on: &acceptor) }
        #expect(Self.send(row.request, on: &acceptor).reply == row.reply)
    }

    private static func send(_ request: Request, on acceptor: inout Acceptor)
        -> Acceptor.PendingReply
    {
        switch request {
        case .prepare(let ballot): acceptor.prepare(Self.register, ballot: ballot)
        case .accept(let proposal):
            acceptor.accept(Self.register, proposal, promiseNext: false)
        case .acceptAndPrepareNext(let proposal):
            acceptor.accept(Self.register, proposal, promiseNext: true)
        }
    }

    // MARK: Durability (P4, P5, P6)

    @Test("P5: A promise above the ceiling waits for a write, and one below it does not")
    func onlyRaisingCeilingWrites() {
        var acceptor = Self.makeAcceptor()
        let first = acceptor.prepare(Self.register, ballot: Self.ballot(1))
        #expect(first.writes == [.ceiling(1 + Acceptor.ceilingStep)])
        #expect(first.afterWrite == acceptor.newestWrite)
        // The ceiling is not durable yet, so this promise must also wait.
        let second = acceptor.prepare(Self.register, ballot: Self.ballot(2))
        #expect(second.writes.isEmpty)
        #expect(second.afterWrite == first.afterWrite)
        acceptor.didWrite(through: first.afterWrite)
        let third = acceptor.prepare(Self.register, ballot: Self.ballot(3))
        #expect(third.writes.isEmpty)
        #expect(third.afterWrite == 0)
        let beyond = acceptor.prepare(
            Self.register, ballot: Self.ballot(2 + Acceptor.ceilingStep))
        #expect(beyond.writes == [.ceiling(2 + 2 * Acceptor.ceilingStep)])
        #expect(beyond.afterWrite == acceptor.newestWrite)
    }

    @Test("P4: An acceptance waits for its write, and a rejection is sent immediately")
    func acceptWaitsForWrite() {
        var acceptor = Self.makeAcceptor()
        let response = acceptor.accept(Self.register, Self.proposal(5), promiseNext: false)
        #expect(response.writes == [.accepted(Self.register, Self.proposal(5))])
        #expect(response.afterWrite == acceptor.newestWrite)
        let nack = acceptor.accept(Self.register, Self.proposal(4), promiseNext: false)
        #expect(nack.writes.isEmpty)
        #expect(nack.afterWrite == 0)
    }

    @Test("P4: A promise or a read that reports a record waits until the record is durable")
    func reportsWaitForDurability() {
        var acceptor = Self.makeAcceptor(ceiling: 100)
        let accepted = acceptor.accept(Self.register, Self.proposal(101), promiseNext: false)
        let promise = acceptor.prepare(Self.register, ballot: Self.ballot(101, 2))
        #expect(promise.afterWrite >= accepted.afterWrite)
        #expect(acceptor.read(Self.register).afterWrite == accepted.afterWrite)
        acceptor.didWrite(through: acceptor.newestWrite)
        #expect(acceptor.read(Self.register).afterWrite == 0)
        #expect(acceptor.read(Self.register).accepted == Self.proposal(101))
    }

    @Test("P4: A duplicate proposal causes no write, and waits until the first one is durable")
    func duplicateAcceptWaitsForFirstWrite() {
        var acceptor = Self.makeAcceptor()
        let first = acceptor.accept(Self.register, Self.proposal(5), promiseNext: true)
        let again = acceptor.accept(Self.register, Self.proposal(5), promiseNext: true)
        #expect(again.writes.isEmpty)
        #expect(again.afterWrite == first.afterWrite)
        acceptor.didWrite(through: first.afterWrite)
        let late = acceptor.accept(Self.register, Self.proposal(5), promiseNext: true)
        #expect(late.afterWrite == 0)
    }

    @Test("P6: A piggybacked promise above the ceiling raises it first, in the same commit")
    func piggybackedPromiseRaisesCeiling() {
        var acceptor = Self.makeAcceptor(ceiling: 7)
        let next = acceptor.accept(Self.register, Self.proposal(8), promiseNext: true)
        #expect(
            next.writes == [
                .ceiling(9 + Acceptor.ceilingStep), .accepted(Self.register, Self.proposal(8)),
            ])
        #expect(next.afterWrite == acceptor.newestWrite)
    }

    // MARK: Restart

    @Test(
        "P5 °: After a restart, every ballot with the ceiling's counter counts as promised",
        arguments: [UInt64(0), 1, .max])
    func restartPromisesWholeCeiling(incarnation: UInt64) {
        var acceptor = Self.makeAcceptor(ceiling: 1001)
        let refused = Acceptor.Reply.nack(promised: Self.ballot(1001, .max))
        #expect(
            acceptor.prepare(Self.register, ballot: Self.ballot(1001, incarnation)).reply
                == refused)
        var other = Self.makeAcceptor(ceiling: 1001)
        let below = Self.proposal(1000, incarnation)
        #expect(other.accept(Self.register, below, promiseNext: true).reply == refused)
        #expect(
            acceptor.prepare(Self.register, ballot: Self.ballot(1002, 0)).reply
                == .promise(accepted: nil))
    }

    /// Checks that promises survive restarts.
    ///
    /// The test interleaves random prepares and accepts with restarts from the writes that the
    /// replies waited for. No ballot below a granted one may be promised afterward.
    @Test(
        "P3, P5: No ballot below an earlier promise is granted after a restart",
        arguments: 0..<50)
    func promisesSurviveRestart(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var disk = DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1))
        var acceptor = Acceptor(restoring: disk)
        var highest: Ballot?
        for _ in 0..<60 {
            let ballot = Self.ballot(random.next() % 3000 + 1, random.next() % 3)
            let response =
                random.next() % 2 == 0
                ? acceptor.prepare(Self.register, ballot: ballot)
                : acceptor.accept(
                    Self.register, Accepted(ballot: ballot, value: [1]),
                    promiseNext: random.next() % 2 == 0)
            disk.apply(response.writes, commitNumber: acceptor.newestWrite)
            acceptor.didWrite(through: acceptor.newestWrite)
            switch response.reply {
            case .promise, .accepted: highest = max(highest ?? ballot, ballot)
            case .nack, .mismatch: break
            }
            if random.next() % 8 == 0 { acceptor = Acceptor(restoring: disk) }
            guard let highest else { continue }
            var probe = acceptor
            let lower = Self.ballot(highest.counter - 1, .max)
            guard case .nack = probe.prepare(Self.register, ballot: lower).reply else {
                Issue.record("seed \(seed): \(lower) is promised after \(highest)")
                return
            }
        }
    }

    @Test("Restored rows are reported, in register order")
    func reportsRestoredRows() {
        let other = RegisterID(bucket: "a", key: "z")
        let acceptor = Acceptor(
            restoring: DurableAcceptorState(
                acceptor: Identifier128(high: 1, low: 1), ceiling: 9,
                registers: [Self.register: Self.proposal(3), other: Self.proposal(2)]))
        #expect(
            acceptor.ballots(after: nil, limit: 9).ballots.map(\.register)
                == [other, Self.register])
        #expect(acceptor.acceptedBallot(of: other) == Self.ballot(2))
        #expect(acceptor.read(Self.register).accepted == Self.proposal(3))
    }

    @Test("A bucket's registers are listed in order from a cursor, omitting empty ones")
    func listsRegistersInPages() {
        var acceptor = Self.makeAcceptor()
        for (bucket, key) in [("b", "z"), ("b", "a"), ("other", "m"), ("b", "k"), ("b", "ä")] {
            _ = acceptor.accept(
                RegisterID(bucket: bucket, key: key), Self.proposal(1), promiseNext: false)
        }
        _ = acceptor.prepare(RegisterID(bucket: "b", key: "promised"), ballot: Self.ballot(2))
        func keys(_ last: String?, _ limit: Int) -> [String] {
            acceptor.registers(of: "b", after: last, limit: limit).map(\.key)
        }
        #expect(keys(nil, 9) == ["a", "k", "z", "ä"])
        #expect(keys(nil, 2) == ["a", "k"])
        #expect(keys("k", 2) == ["z", "ä"])
        #expect(keys("b", 1) == ["k"])
        #expect(keys("ä", 9) == [])
    }

    @Test("P3: Promises for missing keys are bounded, and an evicted one still holds")
    func evictedPromisesHold() {
        let disk = DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1))
        var acceptor = Acceptor(restoring: disk, promiseLimit: 4)
        _ = acceptor.accept(Self.register, Self.proposal(1), promiseNext: true)
        let missing = (0..<100).map { RegisterID(bucket: "b", key: "\($0)") }
        for register in missing {
            let counter = acceptor.promisedCounter(of: register) + 5
            _ = acceptor.prepare(register, ballot: Self.ballot(counter, 2))
            #expect(acceptor.promiseCount <= 9)
        }
        for register in missing {
            let reply = acceptor.accept(register, Self.proposal(5, 1), promiseNext: true).reply
            #expect(reply != .accepted)
        }
        // The eviction does not disturb a prepared ballot, or a creation that has just begun.
        let next = acceptor.accept(Self.register, Self.proposal(2), promiseNext: true)
        #expect(next.reply == .accepted)
        let latest = Self.proposal(acceptor.promisedCounter(of: missing[99]), 2)
        #expect(acceptor.accept(missing[99], latest, promiseNext: true).reply == .accepted)
    }

    @Test("P3: A voting acceptor stops the process instead of copying a row")
    func votingAcceptorCopiesNothing() async {
        await #expect(processExitsWith: .failure) {
            var acceptor = Self.makeAcceptor()
            _ = acceptor.prepare(Self.register, ballot: Self.ballot(5))
            _ = acceptor.storePrefetched([
                RegisterRow(register: Self.register, accepted: Self.proposal(1))
            ])
        }
    }
}
