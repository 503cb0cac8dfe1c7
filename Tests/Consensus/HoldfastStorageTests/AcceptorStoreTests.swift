import CSQLite
import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import Testing

extension StorageTests {
    @Suite("Acceptor store")
    struct AcceptorStoreTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        @Test(
            "A new data directory is private to its owner and contains only an identity"
        )
        func newDirectory() throws {
            #expect(
                try self.fixture.load() == DurableAcceptorState(acceptor: StoreFixture.identity))
            var status = stat()
            #expect(stat(self.fixture.dataDirectory, &status) == 0)
            #expect(status.st_mode & 0o777 == 0o700)
        }

        @Test("A directory is wiped at the next start only if it is marked as decommissioned")
        func decommissioning() throws {
            try self.fixture.open().commit([.configuration([1, 2])])
            let before = try self.fixture.load()
            try DecommissionMarker.wipeIfMarked(self.fixture.dataDirectory)
            #expect(try self.fixture.load() == before)
            try DecommissionMarker.mark(self.fixture.dataDirectory, keepsFiles: false)
            #expect(try self.fixture.load() == before)
            try DecommissionMarker.wipeIfMarked(self.fixture.dataDirectory)
            let other = AcceptorID(high: 1, low: 1)
            #expect(
                try self.fixture.open(identity: other).load()
                    == DurableAcceptorState(acceptor: other))
            // The marker was removed too, so the new contents are not wiped.
            try DecommissionMarker.wipeIfMarked(self.fixture.dataDirectory)
            #expect(try self.fixture.open().acceptor == other)
        }

        @Test("Files that are set aside stay together and usable, even if the move is interrupted")
        func settingAside() throws {
            let path = self.fixture.dataDirectory
            try self.fixture.open().commit([.configuration([1, 2])])
            let before = try self.fixture.load()
            let archive = try #require(try DecommissionMarker.mark(path, keepsFiles: true))
            mkdir(archive, 0o700)
            rename(path + "/store.db", archive + "/store.db")
            #expect(try DecommissionMarker.archiveFiles(path) == archive)
            #expect(try DecommissionMarker.archiveFiles(path) == nil)
            #expect(DecommissionMarker.archives(in: path) == [archive])
            #expect(try self.fixture.load().configuration == nil)
            let old = try AcceptorStore(
                directory: archive, host: HostName("h1"), freshIdentity: StoreFixture.identity)
            #expect(try old.load() == before)
        }

        @Test("The database file shrinks incrementally after most of its rows are dropped")
        func shrinking() throws {
            let store = try self.fixture.open()
            func size() throws -> Int {
                let path = self.fixture.dataDirectory + "/store.db"
                return try #require(
                    FileManager.default.attributesOfItem(atPath: path)[.size] as? Int)
            }
            let count = 8000
            for start in stride(from: 0, to: count, by: 400) {
                try store.commit(
                    (start..<start + 400).map {
                        .accepted("key \($0)", 1, Array(repeating: 7, count: 1000))
                    })
            }
            try store.checkpointIfDue()
            let largest = try size()
            #expect(largest > 8_000_000)
            for start in stride(from: 0, to: count - 10, by: 100) {
                try store.commit(
                    (start..<min(start + 100, count - 10)).map {
                        .dropped(RegisterID(bucket: ".keys", key: "key \($0)"))
                    })
            }
            while try store.shrink() {}
            #expect(try size() < 2_000_000)
            #expect(try store.load().registers.count == 10)
        }

        @Test("The last committed write of each register survives reopening the store")
        func reopen() throws {
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            let batches: [[DurableAcceptorWrite]] = [
                [.configuration([1, 2]), .ceiling(1000)],
                [
                    .accepted("a", 1, []), .accepted("b", .max >> 2, [0, 255]),
                    .accepted("a", 2, [7]),
                ],
                [.accepted("ä\u{0}\u{1F600}", 3, Array(repeating: 9, count: 256 * 1024))], [],
                [.accepted("b", 1 << 62, [1]), .configuration([3])],
            ]
            for batch in batches {
                try self.fixture.open().commit(batch)
                expected.apply(batch)
            }
            let other = AcceptorID(high: 1, low: 1)
            let store = try self.fixture.open(identity: other)
            #expect(store.acceptor == StoreFixture.identity)
            #expect(try store.load() == expected)
        }

        @Test("The ceiling never decreases, within a commit or after reopening")
        func ceiling() throws {
            try self.fixture.open().commit([.ceiling(10), .ceiling(5)])
            #expect(try self.fixture.load().ceiling == 10)
            let store = try self.fixture.open()
            try store.commit([.ceiling(9)])
            try store.commit([.ceiling(0)])
            #expect(try store.load().ceiling == 10)
        }

        @Test("Keys that differ only in Unicode normalization are distinct registers on disk")
        func unicodeNormalization() throws {
            let writes: [DurableAcceptorWrite] = [
                .accepted("e\u{301}", 9, [9]), .accepted("\u{E9}", 5, [5]),
                .accepted("e\u{301}", 10, [10]),
            ]
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            expected.apply(writes)
            try self.fixture.open().commit(writes)
            let state = try self.fixture.load()
            #expect(state == expected)
            #expect(state.registers.count == 2)
            #expect(state.registers[RegisterID(bucket: ".keys", key: "\u{E9}")]?.value == [5])
        }

        @Test(
            "D1: Checkpoints bound the size of the write-ahead log without losing data")
        func checkpoints() throws {
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            var store: AcceptorStore? = try self.fixture.open()
            for counter in 1...UInt64(150) {
                let write = DurableAcceptorWrite.accepted(
                    "k\(counter % 7)", counter, Array(repeating: UInt8(counter), count: 200_000))
                try store?.commit([write])
                expected.apply([write])
            }
            let size = try FileManager.default.attributesOfItem(atPath: self.fixture.walPath)[.size]
            #expect(try #require(size as? Int) < 8 << 20)
            #expect(try store?.load() == expected)
            store = nil
            #expect(try self.fixture.load() == expected)
        }

        @Test("Commits do not extend a preallocated log, and an existing log is not preallocated")
        func preallocatedLog() throws {
            func size(_ fixture: StoreFixture) throws -> Int? {
                try FileManager.default.attributesOfItem(atPath: fixture.walPath)[.size] as? Int
            }
            var expected = DurableAcceptorState(acceptor: StoreFixture.identity)
            try self.fixture.open().preallocateLog()
            let preallocated = try #require(try size(self.fixture))
            #expect(preallocated > 4_000_000)
            #expect(try self.fixture.load() == expected)
            for counter in 1...UInt64(20) {
                let write = DurableAcceptorWrite.accepted("k\(counter % 7)", counter, [1])
                try self.fixture.open().commit([write])
                expected.apply([write])
            }
            #expect(try self.fixture.load() == expected)
            #expect(try size(self.fixture) == preallocated)

            let existing = try StoreFixture()
            _ = try existing.load()
            let before = try size(existing)
            try existing.open().preallocateLog()
            #expect(try size(existing) == before)
        }

        @Test("D1: Opening a directory that is in use fails and names the owning process")
        func directoryLock() throws {
            let writer = try StoreWriterProcess([self.fixture.dataDirectory, "--count", "0"])
            defer { writer.kill() }
            #expect(writer.readLine() == "ready")
            let failure = #expect(throws: FatalStoreError.self) { try self.fixture.open() }
            #expect(
                failure == .inUse(directory: self.fixture.dataDirectory, process: writer.processID))
            #expect(failure?.why == "it is in use by process \(writer.processID)")
            #expect(failure?.exitStatus == .temporary)
            writer.kill()
            #expect(throws: Never.self) { try self.fixture.open() }
        }

        @Test("The data directory of another host is rejected and left unchanged")
        func otherHost() throws {
            try self.fixture.open().commit([.ceiling(3)])
            let failure = #expect(throws: FatalStoreError.self) {
                try self.fixture.open(host: "h2")
            }
            #expect(failure?.exitStatus == .configuration)
            #expect(failure?.why == "it belongs to host h1, but this host is h2")
            #expect(try self.fixture.load().ceiling == 3)
        }

        @Test("M4: A copied data directory is rejected, even at the path of the original")
        func copiedDirectory() throws {
            try self.fixture.open().commit([.ceiling(3)])
            let manager = FileManager.default
            let aside = self.fixture.path + "/aside"
            try manager.moveItem(atPath: self.fixture.dataDirectory, toPath: aside)
            try manager.copyItem(atPath: aside, toPath: self.fixture.dataDirectory)
            #expect(throws: FatalStoreError.copied(directory: self.fixture.dataDirectory)) {
                try self.fixture.open()
            }
            try manager.removeItem(atPath: self.fixture.dataDirectory)
            try manager.moveItem(atPath: aside, toPath: self.fixture.dataDirectory)
            #expect(try self.fixture.load().ceiling == 3)
        }

        @Test("M4: An emptied data directory gets a new identity")
        func emptiedDirectory() throws {
            try self.fixture.open().commit([.ceiling(3)])
            try FileManager.default.removeItem(atPath: self.fixture.dataDirectory)
            let fresh = AcceptorID(high: 2, low: 2)
            #expect(
                try self.fixture.open(identity: fresh).load()
                    == DurableAcceptorState(acceptor: fresh))
        }

        @Test("An unknown format version is rejected with an error that names the version")
        func unknownFormat() throws {
            _ = try self.fixture.load()
            try self.execute("PRAGMA user_version = 99")
            let failure = #expect(throws: FatalStoreError.self) { try self.fixture.open() }
            #expect(failure == .unknownFormat(path: self.fixture.databasePath, found: 99))
            #expect(failure?.exitStatus == .badData)
        }

        @Test("Another application's database is rejected and left unchanged")
        func foreignDatabase() throws {
            try FileManager.default.createDirectory(
                atPath: self.fixture.dataDirectory, withIntermediateDirectories: false)
            try self.execute("CREATE TABLE theirs (x)")
            let before = try Data(contentsOf: URL(filePath: self.fixture.databasePath))
            #expect(throws: FatalStoreError.notAStore(path: self.fixture.databasePath)) {
                try self.fixture.open()
            }
            #expect(try Data(contentsOf: URL(filePath: self.fixture.databasePath)) == before)
        }

        @Test("A file that is not a database is rejected")
        func notADatabase() throws {
            try FileManager.default.createDirectory(
                atPath: self.fixture.dataDirectory, withIntermediateDirectories: false)
            let text = Data(String(repeating: "hello\n", count: 1000).utf8)
            try text.write(to: URL(filePath: self.fixture.databasePath))
            #expect(throws: FatalStoreError.notAStore(path: self.fixture.databasePath)) {
                try self.fixture.open()
            }
        }

        private func execute(_ statement: String) throws {
            var handle: OpaquePointer?
            #expect(sqlite3_open(self.fixture.databasePath, &handle) == SQLITE_OK)
            #expect(sqlite3_exec(handle, statement, nil, nil, nil) == SQLITE_OK)
            sqlite3_close(handle)
        }
    }
}
