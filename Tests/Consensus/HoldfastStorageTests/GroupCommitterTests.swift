import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import Synchronization
import TestSupport
import Testing

extension StorageTests {
    @Suite("Group committer")
    struct GroupCommitterTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        /// Records the ticket ranges and failures that a group committer reports, in order.
        private final class CommitRecorder: Sendable {
            let ranges = Mutex<[ClosedRange<UInt64>]>([])
            let failures = Mutex<[FatalStoreError]>([])

            func committer(on fixture: StoreFixture) throws -> GroupCommitter {
                try GroupCommitter(
                    store: fixture.open(),
                    didCommit: { range in self.ranges.withLock { $0.append(range) } },
                    onFailure: { failure in self.failures.withLock { $0.append(failure) } })
            }
        }

        @Test("D3: Tickets are reported once and in order, and all reported writes are on disk")
        func ticketOrder() throws {
            let log = CommitRecorder()
            let committer = try log.committer(on: self.fixture)
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            for ticket in 1...UInt64(2000) {
                let write = DurableAcceptorWrite.accepted(
                    "k\(ticket % 90)", ticket, [UInt8(ticket & 0xFF)])
                committer.submit(ticket % 3 == 0 ? [] : [write], ticket: ticket)
                if ticket % 3 != 0 { expected.apply([write], commitNumber: ticket) }
            }
            committer.stop()
            let ranges = log.ranges.withLock { $0 }
            #expect(ranges.flatMap { Array($0) } == Array(1...2000))
            #expect(ranges.count < 2000, "nothing was batched")
            #expect(committer.pendingCount == 0)
            #expect(try self.fixture.load() == expected)
        }

        @Test("D3: All submissions that arrive during a commit are batched into the next one")
        func batching() throws {
            let log = CommitRecorder()
            let gate = DispatchSemaphore(value: 0)
            let committer = try GroupCommitter(
                store: self.fixture.open(),
                didCommit: { range in
                    if range.lowerBound == 1 { gate.wait() }
                    log.ranges.withLock { $0.append(range) }
                },
                onFailure: { _ in })
            committer.submit([.ceiling(1)], ticket: 1)
            while committer.pendingCount > 0 { usleep(100) }
            for ticket in [5, 6, 9] as [UInt64] {
                committer.submit([.ceiling(ticket)], ticket: ticket)
            }
            gate.signal()
            committer.stop()
            #expect(log.ranges.withLock { $0 } == [1...1, 5...9])
            #expect(try self.fixture.load().ceiling == 9)
        }

        @Test("An empty submission to an idle committer is reported without a disk write")
        func emptySubmission() throws {
            let log = CommitRecorder()
            let committer = try log.committer(on: self.fixture)
            let before = try FileManager.default.attributesOfItem(atPath: self.fixture.walPath)[
                .size]
            committer.submit([], ticket: 4)
            while committer.pendingCount > 0 { usleep(100) }
            committer.stop()
            #expect(log.ranges.withLock { $0 } == [4...4])
            let after = try FileManager.default.attributesOfItem(atPath: self.fixture.walPath)[
                .size]
            #expect(before as? Int == after as? Int)
        }

        @Test(
            "D2: A failure is reported once, and no commit is reported after it",
            .enabled(if: Privileges.canMount, "This test mounts a file system."))
        func failure() throws {
            try #require(self.fixture.mountTmpfs(size: "400k"))
            defer { self.fixture.unmountTmpfs() }
            let log = CommitRecorder()
            let committer = try log.committer(on: self.fixture)
            committer.submit([.ceiling(1)], ticket: 1)
            while committer.pendingCount > 0 { usleep(100) }
            let tooMuch = DurableAcceptorWrite.accepted("k", 1, Array(repeating: 1, count: 600_000))
            committer.submit([tooMuch], ticket: 2)
            for ticket in UInt64(3)...50 { committer.submit([], ticket: ticket) }
            committer.stop()
            #expect(log.ranges.withLock { $0 } == [1...1])
            #expect(log.failures.withLock { $0 } == [.diskFull(path: self.fixture.databasePath)])
        }

        @Test("Submissions from many threads are all reported")
        func concurrentSubmissions() throws {
            let log = CommitRecorder()
            let committer = try log.committer(on: self.fixture)
            let ticket = Mutex<UInt64>(0)
            DispatchQueue.concurrentPerform(iterations: 8) { _ in
                for _ in 0..<200 {
                    ticket.withLock { number in
                        number += 1
                        committer.submit([.ceiling(number)], ticket: number)
                    }
                }
            }
            committer.stop()
            #expect(log.ranges.withLock { $0.flatMap { Array($0) } } == Array(1...1600))
        }
    }
}
