import Foundation
import Testing

@testable import HoldfastStorage

extension StorageTests {
    @Suite("SQLite connection")
    struct SQLiteConnectionTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        @Test(
            "D1: The SQLite settings that durability depends on are in effect",
            arguments: [
                ("synchronous", "2"), ("journal_mode", "wal"), ("locking_mode", "exclusive"),
                ("mmap_size", "0"), ("wal_autocheckpoint", "0"),
            ])
        func durabilitySettings(name: String, value: String) throws {
            _ = try self.fixture.load()
            let database = try DurableDatabase(
                path: self.fixture.databasePath, AcceptorStore.format, keeping: nil
            ).connection
            #expect(try database.queryText("PRAGMA \(name)") == value)
            #expect(!FileManager.default.fileExists(atPath: self.fixture.databasePath + "-shm"))
        }
    }
}
