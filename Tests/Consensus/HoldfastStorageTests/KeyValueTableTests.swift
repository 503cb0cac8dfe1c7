import CSQLite
import Foundation
import HoldfastStorage
import TestSupport
import Testing

extension StorageTests {
    @Suite("Key-value table")
    struct KeyValueTableTests {
        let fixture: StoreFixture
        var path: String { self.fixture.path + "/rows.db" }

        init() throws { self.fixture = try StoreFixture() }

        private func row(_ key: UInt8, _ value: [UInt8]?) -> KeyValueTable.Row {
            KeyValueTable.Row(key: [key], value: value)
        }

        @Test("Committed rows are loaded in key order after reopening, and deleted rows are not")
        func commits() throws {
            do {
                let store = try KeyValueTable(path: self.path)
                #expect(try store.load().isEmpty)
                try store.commit([
                    self.row(2, [7]), self.row(1, []), self.row(3, [1]), self.row(2, [8, 0]),
                ])
                try store.commit([self.row(3, nil), self.row(9, nil)])
            }
            #expect(
                try KeyValueTable(path: self.path).load() == [
                    self.row(1, []), self.row(2, [8, 0]),
                ])
        }

        @Test(
            "A full disk fails a commit atomically, and a later commit that fits succeeds",
            .enabled(if: Privileges.canMount, "requires permission to mount a file system"))
        func fullDisk() throws {
            #expect(self.fixture.mountTmpfs(size: "256k"))
            defer { self.fixture.unmountTmpfs() }
            do {
                let store = try KeyValueTable(path: self.path)
                try store.commit([self.row(1, [1])])
                let long = [UInt8](repeating: 1, count: 300_000)
                for _ in 0..<3 {
                    let failure = #expect(throws: FatalStoreError.self) {
                        try store.commit([self.row(2, [2]), self.row(3, long)])
                    }
                    guard case .diskFull = failure else {
                        Issue.record("\(String(describing: failure))")
                        return
                    }
                }
                try store.commit([self.row(4, [4])])
            }
            #expect(
                try KeyValueTable(path: self.path).load() == [self.row(1, [1]), self.row(4, [4])])
        }

        @Test(
            "D1: A row that was modified outside the table is detected as corrupt",
            arguments: [
                "UPDATE rows SET value = x'02'", "UPDATE rows SET key = x'02'",
                "UPDATE rows SET checksum = 0",
            ])
        func modifiedRow(statement: String) throws {
            try KeyValueTable(path: self.path).commit([self.row(1, [1])])
            var handle: OpaquePointer?
            #expect(sqlite3_open(self.path, &handle) == SQLITE_OK)
            #expect(sqlite3_exec(handle, statement, nil, nil, nil) == SQLITE_OK)
            holdfast_sqlite_leave_log_on_close(handle)
            sqlite3_close(handle)
            self.expectCorruption()
        }

        @Test("A missing write-ahead log or a truncated file is detected as corruption")
        func missingOrTruncatedFiles() throws {
            try KeyValueTable(path: self.path).commit([self.row(1, [1])])
            try FileManager.default.removeItem(atPath: self.path + "-wal")
            self.expectCorruption()
            try Data([1, 2]).write(to: URL(filePath: self.path))
            self.expectCorruption()
            try FileManager.default.removeItem(atPath: self.path)
            self.expectCorruption()
        }

        private func expectCorruption() {
            let failure = #expect(throws: FatalStoreError.self) {
                try KeyValueTable(path: self.path).load()
            }
            guard case .corrupt(self.path, _) = failure else {
                Issue.record("\(String(describing: failure))")
                return
            }
        }
    }
}
