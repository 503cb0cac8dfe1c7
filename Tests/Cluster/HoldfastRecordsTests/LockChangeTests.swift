import HoldfastCore
import HoldfastRecords
import Testing

/// Checks a lock's holders and waiters.
///
/// Each row gives a record, a change and the expected result.
@Suite("Changes to locks")
struct LockChangeTests {
    private static func entry(_ number: UInt64, _ host: String = "a", epoch: UInt64 = 1)
        -> LockQueueEntry
    {
        LockQueueEntry(
            session: Fixture.session(host, epoch), nonce: Fixture.nonce(number),
            processID: Int32(number), since: Fixture.time(Int64(number)))
    }

    private static func holder(
        _ number: UInt64, _ host: String = "a", token: UInt64, since: Int64, permit: UInt16 = 1
    ) -> LockHolder {
        LockHolder(
            queueEntry: Self.entry(number, host), token: token, since: Fixture.time(since),
            number: permit)
    }

    private static func record(
        token: UInt64, permits: UInt32 = 1, _ holders: [LockHolder],
        _ waiters: [LockQueueEntry] = []
    ) -> KeyRecord {
        var record = KeyRecord()
        record.token = token
        if !holders.isEmpty || !waiters.isEmpty {
            record.lock = LockState(permits: permits, holders: holders, waiters: waiters)
        }
        return record
    }

    private static func acquire(
        _ number: UInt64, _ host: String = "a", permits: UInt32 = 1, waits: Bool = true
    ) -> LockChange {
        .acquire(Self.entry(number, host), permits: permits, waits: waits)
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var title: String
        var before: KeyRecord?
        var change: LockChange
        var counter: UInt64 = 100
        var closed: Set<SessionID> = []
        var result: KeyRecordChange.Result
        var testDescription: String { self.title }
    }

    @Test(
        "Each change produces the expected result",
        arguments: acquisitions + releases + sessionChanges)
    func producesExpectedResult(row: Row) {
        let result = KeyRecordChange.lock(row.change).apply(
            to: row.before, counter: row.counter, isClosed: { row.closed.contains($0) })
        #expect(result == row.result)
    }

    @Test("C5: A holding ends when no holder has its token, regardless of later holders")
    func holdingEnds() {
        let two = Self.record(
            token: 9, permits: 2,
            [Self.holder(1, token: 5, since: 1), Self.holder(2, token: 9, since: 2)])
        #expect(two.holderTokens == [5, 9])
        #expect([4, 5, 7, 9, 10].filter { two.hasHoldingEnded($0) } == [4, 7])
        let free = Self.record(token: 9, [])
        #expect(free.holderTokens.isEmpty)
        #expect([5, 9, 10].filter { free.hasHoldingEnded($0) } == [5, 9])
    }

    @Test("C4: A holder gets the lowest free number, and keeps it until it is removed")
    func numbersAreReused() throws {
        var record = KeyRecord()
        func numbers(after change: LockChange, closing host: String? = nil) throws -> [UInt16] {
            let result = KeyRecordChange.lock(change).apply(to: record, counter: record.token + 1) {
                $0.host.text == host
            }
            if case .write(let next) = result { record = try KeyRecord(bytes: next.bytes) }
            return record.lock?.holders.map(\.number) ?? []
        }
        func release(_ number: UInt64) -> LockChange {
            .release(Fixture.nonce(number), of: Fixture.session("a", 1), at: Fixture.time(50))
        }
        #expect(try numbers(after: Self.acquire(1, permits: 3)) == [1])
        #expect(try numbers(after: Self.acquire(2, "b", permits: 3)) == [1, 2])
        #expect(try numbers(after: Self.acquire(3, permits: 3)) == [1, 2, 3])
        #expect(try numbers(after: Self.acquire(4, permits: 3)) == [1, 2, 3])
        #expect(try numbers(after: release(1)) == [2, 3, 1])
        #expect(try numbers(after: release(3)) == [2, 1])
        #expect(try numbers(after: Self.acquire(5, permits: 3), closing: "b") == [1, 2])
    }

    static let acquisitions: [Row] = [
        Row(
            title: "C4, P12: a free lock is granted with the ballot's counter as its token",
            before: nil,
            change: acquire(1),
            result: .write(record(token: 100, [holder(1, token: 100, since: 1)]))),
        Row(
            title: "P12: a token equal to the ballot's counter requires a higher ballot",
            before: record(token: 100, []), change: acquire(1),
            result: .needsCounter(above: 100)),
        Row(
            title: "C4: requests are queued in order of arrival",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2)]),
            change: acquire(3),
            result: .write(
                record(token: 7, [holder(1, token: 7, since: 1)], [entry(2), entry(3)]))),
        Row(
            title: "a non-blocking request is rejected while the lock is held",
            before: record(token: 7, [holder(1, token: 7, since: 1)]),
            change: acquire(2, waits: false), result: .keep(.held)),
        Row(
            title: "a non-blocking request acquires a free permit",
            before: record(token: 7, permits: 2, [holder(1, token: 7, since: 1)]),
            change: acquire(2, permits: 2, waits: false),
            result: .write(
                record(
                    token: 100, permits: 2,
                    [holder(1, token: 7, since: 1), holder(2, token: 100, since: 2, permit: 2)]))),
        Row(
            title: "a different permit count is rejected while the lock is held",
            before: record(token: 7, permits: 2, [holder(1, token: 7, since: 1)]),
            change: acquire(2, permits: 3), result: .keep(.otherPermits)),
        Row(
            title: "a different permit count is accepted once the lock is unused",
            before: record(token: 7, permits: 2, [holder(1, "b", token: 7, since: 1)]),
            change: acquire(2, permits: 3), closed: [Fixture.session("b", 1)],
            result: .write(record(token: 100, permits: 3, [holder(2, token: 100, since: 2)]))),
        Row(
            title: "P9: a repeated request is not added twice",
            before: record(token: 7, [holder(1, token: 7, since: 1)]), change: acquire(1),
            result: .keep(.already)),
        Row(
            title: "C1: a request with the nonce of another host's holder is rejected",
            before: record(token: 7, [holder(1, token: 7, since: 1)]), change: acquire(1, "b"),
            result: .keep(.held)),
        Row(
            title: "C4: a request with the nonce of another host's waiter is rejected",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2)]),
            change: acquire(2, "b"), result: .keep(.held)),
        Row(
            title: "S1: a late request from an earlier session does not affect the next session",
            before: record(
                token: 7,
                [LockHolder(queueEntry: entry(1, epoch: 2), token: 7, since: Fixture.time(1))]),
            change: acquire(1), result: .keep(.held)),
        Row(
            title: "C1: a closed session cannot acquire a lock", before: nil, change: acquire(1),
            closed: [Fixture.session("a", 1)], result: .keep(.notWanted)),
        Row(
            title: "a key with a job cannot be locked", before: Fixture.defined(token: 7),
            change: acquire(1), result: .keep(.declared)),
        Row(
            title: "the queue of waiters is bounded",
            before: record(
                token: 7, [holder(1, token: 7, since: 1)],
                (0..<Limits.lockWaiterCount).map { entry(UInt64($0) + 2) }),
            change: acquire(9999), result: .keep(.queueFull)),
    ]

    static let releases: [Row] = [
        Row(
            title: "C4: a release grants the lock to the first waiter in the same change",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2), entry(3)]),
            change: .release(Fixture.nonce(1), of: Fixture.session("a", 1), at: Fixture.time(50)),
            result: .write(record(token: 100, [holder(2, token: 100, since: 50)], [entry(3)]))),
        Row(
            title: "C4: a grant skips waiters whose sessions are chosen closed",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2, "b"), entry(3)]),
            change: .release(Fixture.nonce(1), of: Fixture.session("a", 1), at: Fixture.time(50)),
            closed: [Fixture.session("b", 1)],
            result: .write(record(token: 100, [holder(3, token: 100, since: 50)]))),
        Row(
            title: "removing a waiter keeps the order of the others",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2), entry(3)]),
            change: .release(Fixture.nonce(2), of: Fixture.session("a", 1), at: Fixture.time(50)),
            result: .write(record(token: 7, [holder(1, token: 7, since: 1)], [entry(3)]))),
        Row(
            title: "the last release does not change the token",
            before: record(token: 7, [holder(1, token: 7, since: 1)]),
            change: .release(Fixture.nonce(1), of: Fixture.session("a", 1), at: Fixture.time(50)),
            result: .write(record(token: 7, []))),
        Row(
            title: "C1: a release with the nonce of another host's holder has no effect",
            before: record(token: 7, [holder(1, token: 7, since: 1)]),
            change: .release(Fixture.nonce(1), of: Fixture.session("b", 1), at: Fixture.time(50)),
            result: .keep(.already)),
        Row(
            title: "P9: a release with an unknown nonce has no effect",
            before: record(token: 7, [holder(1, token: 7, since: 1)]),
            change: .release(Fixture.nonce(2), of: Fixture.session("a", 1), at: Fixture.time(50)),
            result: .keep(.already)),
        Row(
            title: "C4, P12: the permits of closed sessions are granted one at a time",
            before: record(
                token: 7, permits: 2,
                [holder(1, "b", token: 6, since: 1), holder(2, "b", token: 7, since: 1)],
                [entry(3), entry(4)]),
            change: .advance(at: Fixture.time(50)), closed: [Fixture.session("b", 1)],
            result: .write(
                record(token: 100, permits: 2, [holder(3, token: 100, since: 50)], [entry(4)]))),
        Row(
            title: "C4: the next ballot grants the next permit",
            before: record(
                token: 100, permits: 2, [holder(3, token: 100, since: 50)], [entry(4)]),
            change: .advance(at: Fixture.time(60)), counter: 101,
            result: .write(
                record(
                    token: 101, permits: 2,
                    [
                        holder(3, token: 100, since: 50),
                        holder(4, token: 101, since: 60, permit: 2),
                    ]))),
        Row(
            title: "C1: a holder that is not known to be closed keeps the lock",
            before: record(token: 7, [holder(1, "b", token: 7, since: 1)], [entry(2)]),
            change: .advance(at: Fixture.time(50)), result: .keep(.already)),
    ]

    static let sessionChanges: [Row] = [
        Row(
            title: "S1: a request repeated in the next session moves to the end of the queue",
            before: record(token: 7, [holder(1, token: 7, since: 1)], [entry(2), entry(3)]),
            change: .acquire(entry(2, epoch: 2), permits: 1, waits: true),
            result: .write(
                record(
                    token: 7, [holder(1, token: 7, since: 1)], [entry(3), entry(2, epoch: 2)])))
    ]

    @Test("A job cannot be defined on a key that is in use as a lock")
    func rejectsJobOnLock() {
        let locked = Self.record(token: 7, [Self.holder(1, token: 7, since: 1)])
        for change in [
            KeyRecordChange.declare(Fixture.spec, request: Fixture.nonce(9)),
            .run(Fixture.spec, request: Fixture.nonce(9)),
            .schedule(
                .declare(
                    JobSpec(command: ["/bin/one"], schedule: JobSchedule(.cron(["* * * * *"]))),
                    request: Fixture.nonce(9), at: WallTime(milliseconds: 1))),
        ] {
            #expect(change.apply(to: locked, counter: 8) { _ in false } == .keep(.locked))
            guard
                case .write(let record) = change.apply(
                    to: locked, counter: 8, isClosed: { _ in true })
            else {
                Issue.record("a closed session's lock blocked the job")
                continue
            }
            #expect(record.lock == nil)
            #expect(record.token == 7)
        }
    }
}
