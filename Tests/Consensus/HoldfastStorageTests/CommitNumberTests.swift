import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import Testing

extension StorageTests {
    /// Tests the stored state that lets other hosts detect a disk rollback (D4).
    @Suite("Commit numbers")
    struct CommitNumberTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        private static let peer = AcceptorID(high: 3, low: .max)

        @Test("D4: The commit number is stored with the writes and never decreases")
        func monotonicCommitNumber() throws {
            let store = try self.fixture.open()
            #expect(store.commitNumber == 0)
            try store.commit([.ceiling(1)], commitNumber: 5)
            try store.commit([.ceiling(2)], commitNumber: 3)
            #expect(try store.load().commitNumber == 5)
            try store.commit([], commitNumber: 9)
            #expect(store.commitNumber == 5)
            try store.commit([.ceiling(3)], commitNumber: 1 << 62)
        }

        @Test("D4: The commit number survives the deletion of the rows that stored it")
        func deletedRows() throws {
            let dropped = DurableAcceptorWrite.dropped(RegisterID(bucket: ".keys", key: "b"))
            let batches: [[DurableAcceptorWrite]] = [
                [.accepted("a", 1, [1])], [.accepted("b", 2, [2])], [dropped],
                [.accepted("b", 3, [3]), dropped], [dropped, .accepted("b", 4, [4])],
                [.accepted("c", 5, [5]), .cleared], [.cleared, .accepted("a", 6, [6])],
                [.ceiling(0)], [.accepted("a", 6, [6])],
            ]
            // The numbers cross 2^63, where SQLite's signed integers wrap around.
            for (number, batch) in zip((UInt64(1) << 63 - 1)..., batches) {
                try self.fixture.open().commit(batch, commitNumber: number)
                let state = try self.fixture.load()
                #expect(state.commitNumber == number && state.lostWrites == nil, "\(batch)")
            }
            #expect(StoreSummary(directory: self.fixture.dataDirectory)?.isUnused == true)
        }

        @Test("A commit that replaces one small row writes one page to the log")
        func pagesPerCommit() throws {
            let store = try self.fixture.open()
            for counter in 1...UInt64(50) { try store.commit([.accepted("k", counter, [1])]) }
            let size = try FileManager.default.attributesOfItem(atPath: self.fixture.walPath)[.size]
            // The log has a header of 32 bytes, and each page has one of 24 bytes.
            #expect(size as? Int == 32 + 50 * (24 + 4096))
        }

        @Test("D4: The highest watermark of each peer and the amnesia state are persisted")
        func peerWatermarks() throws {
            let other = AcceptorID(high: 1, low: 1)
            try self.fixture.open().commit([
                .peerWatermark(Self.peer, commitNumber: 7),
                .peerWatermark(other, commitNumber: 1 << 62),
                .peerWatermark(Self.peer, commitNumber: 6),
            ])
            try self.fixture.open().commit([.peerWatermark(Self.peer, commitNumber: 2)])
            #expect(try self.fixture.load().peerWatermarks == [Self.peer: 7, other: 1 << 62])
            let amnesia = Amnesia(peerWatermark: 12, storedCommitNumber: 8)
            try self.fixture.open().commit([.amnesia(amnesia)])
            #expect(try self.fixture.load().amnesia == amnesia)
        }

        @Test("D4: Non-voting writes do not advance the published commit number until a vote")
        func nonVotingWrites() throws {
            try self.fixture.open().commit([.ceiling(1)], commitNumber: 4)
            #expect(try self.fixture.load().publishedCommitNumber == 4)
            let unvoted = PreVotingCommitRange(baseCommitNumber: 4, lastCommitNumber: 6)
            try self.fixture.open().commit(
                [.ceiling(2), .nonVotingWrites(unvoted)], commitNumber: 6)
            #expect(try self.fixture.load().nonVotingWrites == unvoted)
            #expect(try self.fixture.load().publishedCommitNumber == 4)
            try self.fixture.open().commit([.ceiling(3)], commitNumber: 7)
            #expect(try self.fixture.load().publishedCommitNumber == 7)
        }

        @Test("M4: The VM generation and the cloned flag are persisted")
        func vmGeneration() throws {
            #expect(try self.fixture.load().vmGeneration == nil)
            let machine = VMGeneration(
                bootID: Identifier128(high: 1 << 63, low: 2), generation: .max)
            try self.fixture.open().commit([.vmGeneration(machine)])
            #expect(try self.fixture.load().vmGeneration == machine)
            #expect(try !self.fixture.load().isCloned)
            try self.fixture.open().commit([.cloned])
            #expect(try self.fixture.load().isCloned)
            #expect(try self.fixture.load().vmGeneration == machine)
        }

        @Test("D4: The commit number is lower after SQLite discards a corrupt log tail")
        func discardedLogTail() throws {
            var store: AcceptorStore? = try self.fixture.open()
            for counter in 1...UInt64(9) {
                try store?.commit(
                    [.accepted("k", counter, Self.value(counter))], commitNumber: counter)
            }
            store = nil
            // Corrupt the sixth commit. SQLite silently discards that commit and all later ones.
            let log = try Data(contentsOf: URL(filePath: self.fixture.walPath))
            let offset = try #require(log.range(of: Data(Self.value(6)))?.lowerBound)
            let file = open(self.fixture.walPath, O_WRONLY)
            var byte = log[offset] ^ 4
            try #require(pwrite(file, &byte, 1, offset) == 1)
            close(file)
            let state = try self.fixture.load()
            #expect(state.commitNumber == 5)
            #expect(state.registers.values.map(\.ballot.counter) == [5])
        }

        private static func value(_ counter: UInt64) -> [UInt8] {
            Array(repeating: UInt8(counter), count: 64)
        }
    }
}
