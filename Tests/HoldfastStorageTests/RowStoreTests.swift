import CSQLite
import Foundation
import HoldfastStorage
import TestSupport
import Testing

extension StorageTests {
    @Suite("Rows of bytes")
    struct RowStoreTests {
        let scratch: Scratch
        var path: String { self.scratch.path + "/rows.db" }

        init() throws { self.scratch = try Scratch() }

        private func row(_ key: UInt8, _ value: [UInt8]?) -> RowStore.Row {
            RowStore.Row(key: [key], value: value)
        }

        @Test("what was committed is there again, in order of key, and what was deleted is not")
        func commits() throws {
            do {
                let store = try RowStore(path: self.path)
                #expect(try store.load().isEmpty)
                try store.commit([
                    self.row(2, [7]), self.row(1, []), self.row(3, [1]), self.row(2, [8, 0]),
                ])
                try store.commit([self.row(3, nil), self.row(9, nil)])
            }
            #expect(
                try RowStore(path: self.path).load() == [self.row(1, []), self.row(2, [8, 0])])
        }

        @Test(
            "a full disk fails a commit as a whole, and the next one succeeds once there is room",
            .enabled(if: Privileges.canMount, "requires permission to mount a file system"))
        func fullDisk() throws {
            #expect(self.scratch.mountMemory(size: "256k"))
            defer { self.scratch.unmountMemory() }
            do {
                let store = try RowStore(path: self.path)
                try store.commit([self.row(1, [1])])
                let long = [UInt8](repeating: 1, count: 300_000)
                for _ in 0..<3 {
                    let failure = #expect(throws: StoreFailure.self) {
                        try store.commit([self.row(2, [2]), self.row(3, long)])
                    }
                    guard case .full = failure else {
                        Issue.record("\(String(describing: failure))")
                        return
                    }
                }
                try store.commit([self.row(4, [4])])
            }
            #expect(
                try RowStore(path: self.path).load() == [self.row(1, [1]), self.row(4, [4])])
        }

        @Test(
            "D1: a row changed behind our back is not believed",
            arguments: [
                "UPDATE rows SET value = x'02'", "UPDATE rows SET key = x'02'",
                "UPDATE rows SET checksum = 0",
            ])
        func damage(statement: String) throws {
            try RowStore(path: self.path).commit([self.row(1, [1])])
            var handle: OpaquePointer?
            #expect(sqlite3_open(self.path, &handle) == SQLITE_OK)
            #expect(sqlite3_exec(handle, statement, nil, nil, nil) == SQLITE_OK)
            holdfast_sqlite_leave_log_on_close(handle)
            sqlite3_close(handle)
            self.expectDamage()
        }

        @Test("a file without its log, or cut short, is not believed")
        func missingParts() throws {
            try RowStore(path: self.path).commit([self.row(1, [1])])
            try FileManager.default.removeItem(atPath: self.path + "-wal")
            self.expectDamage()
            try Data([1, 2]).write(to: URL(filePath: self.path))
            self.expectDamage()
        }

        private func expectDamage() {
            let failure = #expect(throws: StoreFailure.self) {
                try RowStore(path: self.path).load()
            }
            guard case .damaged(self.path, _) = failure else {
                Issue.record("\(String(describing: failure))")
                return
            }
        }
    }
}
