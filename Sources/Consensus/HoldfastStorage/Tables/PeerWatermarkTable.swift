internal import HoldfastCore
internal import HoldfastPaxos

/// The `peers` table, which stores the highest commit number seen from each other acceptor (D4).
enum PeerWatermarkTable {
    static let createSQL = """
        CREATE TABLE peers (acceptor BLOB PRIMARY KEY, operation INTEGER NOT NULL,
            checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID
        """

    static let upsertSQL = """
        INSERT INTO peers (acceptor, operation, checksum) VALUES (?1, ?2, ?3)
        ON CONFLICT (acceptor) DO UPDATE SET operation = excluded.operation,
            checksum = excluded.checksum WHERE excluded.operation > peers.operation
        """

    /// Stores a peer's commit number, unless a higher one is already stored.
    ///
    /// `statement` must have been prepared from `upsertSQL`.
    static func save(
        _ acceptor: AcceptorID, _ commitNumber: UInt64, with statement: SQLiteStatement
    ) throws(FatalStoreError) {
        let checksum = RowChecksum.ofPeer(acceptor: acceptor.bytes, commitNumber: commitNumber)
        try statement.bind(1, acceptor.bytes)
        try statement.bind(2, Int64(bitPattern: commitNumber))
        try statement.bind(3, Int64(checksum))
        try statement.run()
    }

    static func load(from database: SQLiteConnection) throws(FatalStoreError) -> [AcceptorID:
        UInt64]
    {
        let rows = try database.prepare("SELECT acceptor, operation, checksum FROM peers")
        var peers: [AcceptorID: UInt64] = [:]
        while try rows.step() {
            let (bytes, commitNumber) = (rows.bytes(0), UInt64(bitPattern: rows.integer(1)))
            let checksum = RowChecksum.ofPeer(acceptor: bytes, commitNumber: commitNumber)
            guard let acceptor = AcceptorID(bytes: bytes), Int64(checksum) == rows.integer(2) else {
                throw .corrupt(path: database.path, detail: "checksum mismatch in the peers table")
            }
            peers[acceptor] = commitNumber
        }
        return peers
    }
}
