import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import Testing

extension StorageTests {
    /// What the others need to see that a disk has stepped back (D4).
    @Suite("Operations of a store")
    struct OperationTests {
        let scratch: Scratch

        init() throws { self.scratch = try Scratch() }

        private static let peer = AcceptorID(high: 3, low: .max)

        @Test("D4: the operation is kept with the writes, and never goes down")
        func operation() throws {
            let store = try self.scratch.open()
            #expect(store.operation == 0)
            try store.commit([.ceiling(1)], operation: 5)
            try store.commit([.ceiling(2)], operation: 3)
            #expect(try store.load().operation == 5)
            try store.commit([], operation: 9)
            #expect(store.operation == 5)
            try store.commit([.ceiling(3)], operation: 1 << 62)
        }

        @Test("D4: what was heard of others stays, the greatest of each; so does an amnesia")
        func heard() throws {
            let other = AcceptorID(high: 1, low: 1)
            try self.scratch.open().commit([
                .heard(Self.peer, operation: 7), .heard(other, operation: 1 << 62),
                .heard(Self.peer, operation: 6),
            ])
            try self.scratch.open().commit([.heard(Self.peer, operation: 2)])
            #expect(try self.scratch.load().heard == [Self.peer: 7, other: 1 << 62])
            let amnesia = Amnesia(seen: 12, held: 8)
            try self.scratch.open().commit([.amnesia(amnesia)])
            #expect(try self.scratch.load().amnesia == amnesia)
        }

        @Test("D4: what was written without a vote counts for nothing until a vote is written")
        func unvoted() throws {
            try self.scratch.open().commit([.ceiling(1)], operation: 4)
            #expect(try self.scratch.load().nameableOperation == 4)
            let unvoted = Unvoted(held: 4, through: 6)
            try self.scratch.open().commit([.ceiling(2), .unvoted(unvoted)], operation: 6)
            #expect(try self.scratch.load().unvoted == unvoted)
            #expect(try self.scratch.load().nameableOperation == 4)
            try self.scratch.open().commit([.ceiling(3)], operation: 7)
            #expect(try self.scratch.load().nameableOperation == 7)
        }

        @Test("M4: the machine stays, and so does it that a directory is a copy")
        func machine() throws {
            #expect(try self.scratch.load().machine == nil)
            let machine = MachineImage(
                boot: Identifier128(high: 1 << 63, low: 2), generation: .max)
            try self.scratch.open().commit([.machine(machine)])
            #expect(try self.scratch.load().machine == machine)
            #expect(try !self.scratch.load().isCopy)
            try self.scratch.open().commit([.copy])
            #expect(try self.scratch.load().isCopy)
            #expect(try self.scratch.load().machine == machine)
        }

        @Test("D4: a log whose end SQLite drops after a flipped bit shows an older operation")
        func droppedEnd() throws {
            var store: AcceptorStore? = try self.scratch.open()
            for counter in 1...UInt64(9) {
                try store?.commit(
                    [.accepted("k", counter, Self.value(counter))], operation: counter)
            }
            store = nil
            // Inside what the sixth commit wrote: all from there on is gone, without a word.
            let log = try Data(contentsOf: URL(filePath: self.scratch.log))
            let place = try #require(log.range(of: Data(Self.value(6)))?.lowerBound)
            let file = open(self.scratch.log, O_WRONLY)
            var byte = log[place] ^ 4
            try #require(pwrite(file, &byte, 1, place) == 1)
            close(file)
            let state = try self.scratch.load()
            #expect(state.operation == 5)
            #expect(state.registers.values.map(\.ballot.counter) == [5])
        }

        private static func value(_ counter: UInt64) -> [UInt8] {
            Array(repeating: UInt8(counter), count: 64)
        }
    }
}
