import CSQLite
import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import TestSupport
import Testing

extension StorageTests {
    @Suite("Store corruption")
    struct StoreCorruptionTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        @Test(
            "D1: A row that was modified outside the store is detected as corrupt",
            arguments: [
                "UPDATE registers SET value = x'0201'",
                "UPDATE registers SET counter = counter - 1",
                "UPDATE registers SET operation = operation + 1",
                "UPDATE registers SET operation = 0",
                "UPDATE registers SET incarnation = 0", "UPDATE registers SET key = x'78'",
                "UPDATE registers SET bucket = x'2e'", "UPDATE registers SET checksum = 0",
                "UPDATE facts SET value = zeroblob(8) WHERE name = CAST('ceiling' AS BLOB)",
                "DELETE FROM facts WHERE name = CAST('acceptor' AS BLOB)",
                "UPDATE facts SET value = x'6832' WHERE name = CAST('host' AS BLOB)",
                "UPDATE facts SET value = randomblob(8) WHERE name = CAST('operation' AS BLOB)",
                "DELETE FROM facts WHERE name = CAST('operation' AS BLOB)",
                "UPDATE facts SET value = zeroblob(16) WHERE name = CAST('amnesia' AS BLOB)",
                "UPDATE facts SET value = zeroblob(24) WHERE name = CAST('machine' AS BLOB)",
                "UPDATE facts SET value = zeroblob(1) WHERE name = CAST('copy' AS BLOB)",
                "UPDATE peers SET operation = operation - 1", "UPDATE peers SET checksum = 0",
                "UPDATE peers SET acceptor = zeroblob(16)",
            ])
        func modifiedRow(statement: String) throws {
            try self.fixture.open().commit([
                .accepted("k", 7, [1, 2]), .ceiling(7),
                .peerWatermark(StoreFixture.identity, commitNumber: 5),
                .amnesia(Amnesia(peerWatermark: 9, storedCommitNumber: 7)),
                .vmGeneration(VMGeneration(bootID: StoreFixture.identity, generation: 1)), .cloned,
            ])
            var handle: OpaquePointer?
            #expect(sqlite3_open(self.fixture.databasePath, &handle) == SQLITE_OK)
            #expect(sqlite3_exec(handle, "PRAGMA journal_mode", nil, nil, nil) == SQLITE_OK)
            #expect(sqlite3_exec(handle, statement, nil, nil, nil) == SQLITE_OK)
            #expect(sqlite3_changes(handle) == 1)
            holdfast_sqlite_leave_log_on_close(handle)
            sqlite3_close(handle)
            let failure = #expect(throws: FatalStoreError.self) { try self.fixture.load() }
            guard case .corrupt(self.fixture.databasePath, _) = failure else {
                Issue.record("\(String(describing: failure))")
                return
            }
        }

        /// Checks that corruption of the database file never changes the loaded state unnoticed.
        ///
        /// The test checkpoints the data into the database file, flips one random bit, and loads
        /// the store. Loading must either fail or return the state that was written. A test failure
        /// names the seed and the byte offset.
        @Test(
            "D1: A flipped bit is either detected or harmless",
            arguments: UInt64(1)...(ReleaseGate.isRunning ? 3 : 1))
        func flippedBit(seed: UInt64) throws {
            let expected = try self.fillMainFile()
            let original = try Data(contentsOf: URL(filePath: self.fixture.databasePath))
            var random = SeededRandom(seed: seed)
            var detectedCount = 0
            for _ in 0..<30 {
                let position = Int.random(in: 0..<original.count, using: &random)
                var byte = original[position] ^ (1 << UInt8.random(in: 0..<8, using: &random))
                try self.overwrite(at: position, with: &byte)
                do {
                    let state = try self.fixture.load()
                    #expect(state == expected, "seed \(seed), byte \(position)")
                } catch let failure as FatalStoreError {
                    detectedCount += 1
                    #expect(failure.exitStatus != .success)
                }
                byte = original[position]
                try self.overwrite(at: position, with: &byte)
            }
            #expect(detectedCount > 15)
            #expect(try self.fixture.load() == expected)
        }

        @Test(
            "A truncated database file is detected",
            arguments: [0, 1, 511, 512, 4096, 8192, 100_000])
        func truncatedFile(size: Int) throws {
            _ = try self.fillMainFile()
            #expect(truncate(self.fixture.databasePath, size) == 0)
            #expect(throws: FatalStoreError.self) { try self.fixture.load() }
        }

        @Test("A store without its write-ahead log is rejected on every attempt to open it")
        func missingLog() throws {
            try self.fixture.open().commit([.ceiling(3)])
            try FileManager.default.removeItem(atPath: self.fixture.walPath)
            for _ in 0..<2 {
                #expect(throws: FatalStoreError.logMissing(directory: self.fixture.dataDirectory)) {
                    try self.fixture.open()
                }
            }
        }

        @Test("A store without its database file is rejected, and its log is preserved")
        func missingMainFile() throws {
            try self.fixture.open().commit([.ceiling(3)])
            try FileManager.default.moveItem(
                atPath: self.fixture.databasePath, toPath: self.fixture.databasePath + ".aside")
            #expect(throws: FatalStoreError.self) { try self.fixture.open() }
            try FileManager.default.moveItem(
                atPath: self.fixture.databasePath + ".aside", toPath: self.fixture.databasePath)
            #expect(try self.fixture.load().ceiling == 3)
        }

        @Test("A torn final write does not affect earlier commits")
        func tornLog() throws {
            try self.fixture.open().commit([.accepted("k", 7, [1, 2])])
            let log = try FileHandle(forWritingTo: URL(filePath: self.fixture.walPath))
            try log.seekToEnd()
            try log.write(contentsOf: Data(repeating: 0x5A, count: 5000))
            try log.close()
            #expect(try self.fixture.load().registers.count == 1)
        }

        @Test("M4: A copied store is rejected until a commit has adopted it")
        func adoption() throws {
            let generation = VMGeneration(bootID: StoreFixture.identity, generation: 1)
            try self.fixture.open().commit([
                .accepted("k", 1, [1]), .vmGeneration(generation), .cloned,
            ])
            let original = self.fixture.path + "/original"
            try FileManager.default.moveItem(atPath: self.fixture.dataDirectory, toPath: original)
            try FileManager.default.copyItem(atPath: original, toPath: self.fixture.dataDirectory)
            #expect(StoreSummary(directory: self.fixture.dataDirectory)?.host == "h1")
            _ = try self.fixture.open(adopting: true).load()
            #expect(throws: FatalStoreError.copied(directory: self.fixture.dataDirectory)) {
                try self.fixture.load()
            }
            try self.fixture.open(adopting: true).commit([.ceiling(30)])
            let state = try self.fixture.load()
            #expect(state.registers.count == 1 && !state.isCloned && state.vmGeneration == nil)
        }

        @Test(
            "D2: A write-ahead log that has lost durable commits is detected",
            arguments: [true, false])
        func shortLog(isFlipped: Bool) throws {
            do {
                let store = try self.fixture.open()
                for counter in UInt64(1)...20 { try store.commit([.accepted("k", counter, [1])]) }
            }
            let size = try FileManager.default.attributesOfItem(atPath: self.fixture.walPath)[.size]
            let middle = try #require(size as? Int) / 2
            if isFlipped {
                let log = open(self.fixture.walPath, O_RDWR)
                var byte: UInt8 = 0
                try #require(pread(log, &byte, 1, middle) == 1)
                byte ^= 1
                try #require(pwrite(log, &byte, 1, middle) == 1)
                close(log)
            } else {
                #expect(truncate(self.fixture.walPath, middle) == 0)
            }
            for _ in 0..<2 {
                let lost = try #require(try self.fixture.load().lostWrites)
                #expect(lost.expectedCommitNumber == 20)
                #expect((1..<20).contains(lost.storedCommitNumber))
                #expect(lost.evidenceFile == self.fixture.dataDirectory + "/store.mark")
            }
            try self.fixture.open(adopting: true).commit([.ceiling(30)])
            #expect(try self.fixture.load().lostWrites == nil)
            try self.fixture.open().commit([.accepted("k", 30, [1])])
            #expect(try self.fixture.load().lostWrites == nil)
        }

        @Test("D1: A backup that is copied over the files is detected, until it is adopted")
        func overwrittenInPlace() throws {
            func commit(_ counter: UInt64, adopting: Bool = false) throws {
                let store = try self.fixture.open(adopting: adopting)
                try store.commit([.accepted("k", counter, [1])])
                try store.checkpointIfDue()
            }
            try commit(1)
            let backup = try FileManager.default.contentsOfDirectory(
                at: URL(filePath: self.fixture.dataDirectory), includingPropertiesForKeys: nil
            ).map { ($0, try Data(contentsOf: $0)) }
            for counter in UInt64(2)...4 { try commit(counter) }
            #expect(try self.fixture.load().lostWrites == nil)
            for (file, content) in backup { try content.write(to: file) }
            #expect(try self.fixture.load().lostWrites?.expectedCommitNumber == 4)
            try commit(5, adopting: true)
            #expect(try self.fixture.load().lostWrites == nil)
        }

        @Test("D6: The probe notices that the log of an open store was deleted")
        func deletedWhileOpen() throws {
            let store = try self.fixture.open()
            let probe = DirectoryProbe(self.fixture.dataDirectory, hasStore: true)
            #expect(probe.run() == 0)
            try #require(unlink(self.fixture.walPath) == 0)
            try store.commit([.ceiling(1)])
            #expect(probe.run() == ESTALE)
            try #require(symlink(self.fixture.walPath, self.fixture.walPath) == 0)
            #expect(probe.run() == ELOOP)
        }

        @Test("A stale, missing or corrupt commit watermark file is ignored", arguments: 0..<3)
        func unusableWatermark(variant: Int) throws {
            try self.fixture.open().commit([.accepted("k", 1, [1])])
            let path = self.fixture.dataDirectory + "/store.mark"
            let before = try Data(contentsOf: URL(filePath: path))
            try self.fixture.open().commit([.accepted("k", 2, [1])])
            switch variant {
            case 0: try before.write(to: URL(filePath: path))
            case 1: try FileManager.default.removeItem(atPath: path)
            default: try Data(repeating: 0xFF, count: 12).write(to: URL(filePath: path))
            }
            let state = try self.fixture.load()
            #expect(state.lostWrites == nil)
            #expect(state.commitNumber == 2)
        }

        /// Commits until the write-ahead log has been checkpointed into the database file and
        /// restarted.
        ///
        /// Returns the expected state.
        private func fillMainFile() throws -> DurableAcceptorState {
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            let store = try self.fixture.open()
            for counter in 1...UInt64(45) {
                let size = counter < 44 ? 100_000 : 10
                let write = DurableAcceptorWrite.accepted(
                    "k\(counter)", counter, Array(repeating: UInt8(counter), count: size))
                try store.commit([write])
                expected.apply([write])
            }
            return expected
        }

        private func overwrite(at position: Int, with byte: inout UInt8) throws {
            let file = open(self.fixture.databasePath, O_WRONLY)
            try #require(pwrite(file, &byte, 1, position) == 1)
            close(file)
        }
    }
}
