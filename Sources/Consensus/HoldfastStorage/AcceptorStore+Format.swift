internal import HoldfastCore

extension AcceptorStore {
    /// The application ID is "HOLD" in ASCII.
    static let format = DurableDatabase.Format(applicationID: 0x484F_4C44, version: formatVersion)

    /// Creates the tables and the acceptor's identity in an empty database.
    static func createTables(
        in database: SQLiteConnection, host: HostName, acceptor: AcceptorID
    ) throws(FatalStoreError) {
        try database.run(
            """
            CREATE TABLE facts (name BLOB PRIMARY KEY, value BLOB NOT NULL,
                checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID
            """)
        try database.run(RegisterTable.createSQL)
        try database.run(PeerWatermarkTable.createSQL)
        let save = try database.prepare(MetadataTable.upsertSQL)
        try MetadataTable.save(.acceptor, acceptor.bytes, with: save)
        try MetadataTable.save(.host, Array(host.text.utf8), with: save)
        try MetadataTable.save(.file, FileIdentity(of: database.path).bytes, with: save)
        try MetadataTable.save(.ceiling, UInt64(0).bigEndianBytes, with: save)
        try MetadataTable.save(.operation, UInt64(0).bigEndianBytes, with: save)
    }
}
