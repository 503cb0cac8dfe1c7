import Foundation
import Testing

@testable import HoldfastStorage

extension StorageTests {
    @Suite("Durable database")
    struct DurableDatabaseTests {
        enum Checkpoint: CaseIterable { case none, interrupted, complete, followedByCommit }

        let fixture: StoreFixture
        private var path: String { self.fixture.path + "/test.db" }

        init() throws { self.fixture = try StoreFixture() }

        private func open() throws -> DurableDatabase {
            try DurableDatabase(path: self.path, .init(applicationID: 1, version: 1), keeping: nil)
        }

        /// Writes the numbers 1 to 3 to one page, and then to another.
        private func fill(_ checkpoint: Checkpoint) throws {
            let database = try self.open()
            func commit(_ sql: String) throws {
                try database.transaction { () throws(FatalStoreError) in
                    try database.connection.run(sql)
                }
            }
            try database.create {}
            for table in ["a", "b"] { try commit("CREATE TABLE \(table) AS SELECT 0 AS n") }
            try database.checkpoint(atPages: 1)
            for table in ["a", "b"] {
                for number in 1...3 { try commit("UPDATE \(table) SET n = \(number)") }
            }
            switch checkpoint {
            case .none: break
            case .interrupted: try database.connection.checkpoint()
            case .complete, .followedByCommit: try database.checkpoint(atPages: 1)
            }
            if checkpoint == .followedByCommit { try commit("UPDATE a SET n = 4") }
        }

        @Test(
            "D1: Damage to any frame of the log is detected or harmless, in any state of a checkpoint",
            arguments: Checkpoint.allCases, [true, false])
        func damagedLog(checkpoint: Checkpoint, isTruncated: Bool) throws {
            try self.fill(checkpoint)
            let files = ["db", "mark", "db-wal"].map {
                URL(filePath: self.fixture.path + "/test." + $0)
            }
            let originals = try files.map { try Data(contentsOf: $0) }
            for frame in -1..<6 {
                var contents = originals
                let offset = max(17, 100 + frame * 4120)
                if isTruncated { contents[2].count = offset } else { contents[2][offset] ^= 1 }
                for (file, data) in zip(files, contents) { try data.write(to: file) }
                let isHarmless =
                    checkpoint == .complete || checkpoint == .followedByCommit && frame > 0
                for _ in 0..<2 {
                    let database = try self.open()
                    #expect(database.hasLostCommits != isHarmless, "frame \(frame)")
                    guard isHarmless else { continue }
                    let sum = try database.connection.queryInteger("SELECT a.n + b.n FROM a, b")
                    #expect(sum == (checkpoint == .complete ? 6 : 7))
                }
            }
        }

        @Test(
            "D2: A start writes the log again only if a write did not end",
            arguments: [true, false])
        func rewrite(isWriting: Bool) throws {
            try self.fill(.none)
            if isWriting {
                try CommitWatermarkFile(path: self.fixture.path + "/test.mark").beginWrite()
            }
            let log = self.path + "-wal"
            let before = FileManager.default.contents(atPath: log)
            utimes(log, [timeval(), timeval()])
            #expect(try !self.open().hasLostCommits)
            var status = stat()
            stat(log, &status)
            #expect((status.st_mtim.tv_sec != 0) == isWriting)
            #expect(FileManager.default.contents(atPath: log) == before)
        }

        @Test("The bytes of the watermark do not change")
        func watermarkFormat() throws {
            try CommitWatermarkFile(path: self.path).write(
                .init(
                    commitNumber: 14, position: .init(salt: 2, frames: 3), isCheckpointed: true,
                    isWriting: true))
            let bytes = try Data(contentsOf: URL(filePath: self.path))
            #expect(
                bytes.map { String(format: "%02x", $0) }.joined()
                    == "000000000000000e7d76ce730000000000000002000000010000000330b9014001")
        }
    }
}
