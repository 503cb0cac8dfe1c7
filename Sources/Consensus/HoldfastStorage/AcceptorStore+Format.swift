internal import HoldfastCore

extension AcceptorStore {
    /// The SQLite application ID that marks a file as an acceptor store: "HOLD" in ASCII.
    private static let applicationID: Int64 = 0x484F_4C44

    /// Returns `true` if the database is a formatted store, or `false` if it is empty.
    ///
    /// Throws if it has other contents or an unsupported format version.
    static func isFormatted(_ database: SQLiteConnection) throws(FatalStoreError) -> Bool {
        let application = try database.queryInteger("PRAGMA application_id")
        let version = try database.queryInteger("PRAGMA user_version")
        if application == Self.applicationID {
            guard version == Self.formatVersion else {
                throw .unknownFormat(path: database.path, found: version)
            }
            return true
        }
        let tables = try database.queryInteger("SELECT count(*) FROM sqlite_schema")
        guard application == 0, version == 0, tables == 0 else {
            throw .notAStore(path: database.path)
        }
        return false
    }

    /// Creates the tables and the acceptor's identity in an empty database, in one transaction, and
    /// syncs its files.
    static func format(
        _ database: SQLiteConnection, in directory: DataDirectory, host: HostName,
        acceptor: AcceptorID
    ) throws(FatalStoreError) {
        try database.run("BEGIN IMMEDIATE")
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
        try database.run("PRAGMA application_id = \(Self.applicationID)")
        try database.run("PRAGMA user_version = \(Self.formatVersion)")
        try database.run("COMMIT")
        // Checkpoint the identity into the main file, so that a lost write-ahead log can be
        // distinguished from an unused directory.
        try database.checkpoint(atPages: 0)
        try directory.sync()
    }
}
