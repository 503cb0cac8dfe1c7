internal import CSQLite

/// A prepared SQLite statement, which keeps its connection open.
final class SQLiteStatement {
    private let handle: OpaquePointer
    private let database: SQLiteConnection

    init(_ handle: OpaquePointer, of database: SQLiteConnection) {
        self.handle = handle
        self.database = database
    }

    deinit { sqlite3_finalize(self.handle) }

    /// Binds the UTF-8 bytes of `text` to the parameter at `index`, which starts at 1.
    func bind(_ index: CInt, _ text: String) throws(FatalStoreError) {
        var text = text
        try self.check(
            text.withUTF8 {
                holdfast_sqlite_bind_bytes(self.handle, index, $0.baseAddress, CInt($0.count))
            })
    }

    func bind(_ index: CInt, _ bytes: [UInt8]) throws(FatalStoreError) {
        try self.check(
            bytes.withUnsafeBytes {
                holdfast_sqlite_bind_bytes(self.handle, index, $0.baseAddress, CInt($0.count))
            })
    }

    func bind(_ index: CInt, _ number: Int64) throws(FatalStoreError) {
        try self.check(sqlite3_bind_int64(self.handle, index, number))
    }

    /// Advances to the next result row.
    ///
    /// Returns `false` if there are no more rows.
    func step() throws(FatalStoreError) -> Bool {
        switch sqlite3_step(self.handle) {
        case SQLITE_ROW: true
        case SQLITE_DONE: false
        case let code: throw self.database.failure(code)
        }
    }

    /// Runs the statement to completion and resets it for reuse.
    func run() throws(FatalStoreError) {
        while try self.step() {}
        try self.check(sqlite3_reset(self.handle))
    }

    /// Resets the statement so that it can run again, for example after a failure.
    func reset() { sqlite3_reset(self.handle) }

    /// Returns the integer in column `index` of the current row.
    ///
    /// Columns start at 0.
    func integer(_ index: CInt) -> Int64 { sqlite3_column_int64(self.handle, index) }

    func bytes(_ index: CInt) -> [UInt8] {
        // SQLite requires this order of calls, because the first one may convert the value.
        let start = sqlite3_column_blob(self.handle, index)
        let count = Int(sqlite3_column_bytes(self.handle, index))
        return Array(UnsafeRawBufferPointer(start: start, count: start == nil ? 0 : count))
    }

    func text(_ index: CInt) -> String { String(decoding: self.bytes(index), as: UTF8.self) }

    private func check(_ code: CInt) throws(FatalStoreError) {
        guard code == SQLITE_OK else { throw self.database.failure(code) }
    }
}
