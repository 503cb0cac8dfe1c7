internal import HoldfastCore
internal import HoldfastPaxos

/// The `registers` table, which stores the accepted value of each register.
///
/// Each row also has the number of the commit that wrote it (D4). An ordinary commit therefore
/// changes only the page of its row, and needs no second page for the commit number.
enum RegisterTable {
    static let createSQL = """
        CREATE TABLE registers (bucket BLOB NOT NULL, key BLOB NOT NULL,
            counter INTEGER NOT NULL, incarnation INTEGER NOT NULL, operation INTEGER NOT NULL,
            value BLOB NOT NULL, checksum INTEGER NOT NULL, PRIMARY KEY (bucket, key))
            STRICT, WITHOUT ROWID
        """

    /// Overwrites a row without reading it, which takes a fifth less work than an upsert.
    static let replaceSQL = """
        REPLACE INTO registers (bucket, key, counter, incarnation, operation, value, checksum)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
        """

    /// Inserts or replaces the row of a register.
    ///
    /// `statement` must have been prepared from `replaceSQL`.
    static func save(
        _ register: RegisterID, _ accepted: Accepted, commitNumber: UInt64,
        with statement: SQLiteStatement
    ) throws(FatalStoreError) {
        let checksum = RowChecksum.ofRegister(register, accepted, commitNumber: commitNumber)
        try statement.bind(1, register.bucket)
        try statement.bind(2, register.key)
        try statement.bind(3, Int64(bitPattern: accepted.ballot.counter))
        try statement.bind(4, Int64(bitPattern: accepted.ballot.incarnation))
        try statement.bind(5, Int64(bitPattern: commitNumber))
        try statement.bind(6, accepted.value)
        try statement.bind(7, Int64(checksum))
        try statement.run()
    }

    /// Returns the highest commit number in any row, or 0 if there are no rows.
    ///
    /// Only `load` verifies the checksums.
    static func latestCommitNumber(in database: SQLiteConnection) throws(FatalStoreError) -> UInt64
    {
        // SQL's max() would compare the numbers as signed integers.
        let rows = try database.prepare("SELECT operation FROM registers")
        var latest: UInt64 = 0
        while try rows.step() { latest = max(latest, UInt64(bitPattern: rows.integer(0))) }
        return latest
    }

    /// Loads all rows and verifies their checksums.
    static func load(
        from database: SQLiteConnection
    ) throws(FatalStoreError) -> [RegisterID: Accepted] {
        let rows = try database.prepare(
            "SELECT bucket, key, counter, incarnation, operation, value, checksum FROM registers")
        var registers: [RegisterID: Accepted] = [:]
        while try rows.step() {
            let register = RegisterID(bucket: rows.text(0), key: rows.text(1))
            let accepted = Accepted(
                ballot: Ballot(
                    counter: UInt64(bitPattern: rows.integer(2)),
                    incarnation: UInt64(bitPattern: rows.integer(3))),
                value: rows.bytes(5))
            let checksum = RowChecksum.ofRegister(
                register, accepted, commitNumber: UInt64(bitPattern: rows.integer(4)))
            guard Int64(checksum) == rows.integer(6) else {
                throw .corrupt(path: database.path, detail: "checksum mismatch in row \(register)")
            }
            guard registers.updateValue(accepted, forKey: register) == nil else {
                throw .corrupt(path: database.path, detail: "duplicate row \(register)")
            }
        }
        return registers
    }
}
