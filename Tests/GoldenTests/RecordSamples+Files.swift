import CSQLite
import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastPaxos
import HoldfastSystem
import Testing

@testable import HoldfastDaemon
@testable import HoldfastSequences
@testable import HoldfastStorage

/// Samples of the rows and files that a host writes to its local disk.
extension RecordSamples {
    /// Returns the key and the value of one row of each kind in the durable sequence state.
    func sequenceRows() throws -> [EncodedSample] {
        let name = try IDSequenceName("orders")
        let ballots = (1...3).map { Ballot(counter: $0, incarnation: 77) }
        var ledger = DurableIDSequenceState(
            host: self.host, stored: StoredIDSequenceState(), newDiskID: 42)
        ledger.promise(ballots[1])
        ledger.recordOwned(name, [1...5], ballots[1])
        ledger.promise(ballots[2])
        ledger.setHostNumber(name, IDSequenceRecord.HostNumberState(number: 1, isReplicated: true))
        // Another host allocated 4 and 5 first. This host renumbers 4, while 5 remains lost.
        let span = AllocatedIDBallotMap.Span(first: 4, last: 5, ballot: ballots[0])
        ledger.merge([IDSequenceGossipState(name: name, spans: [span])])
        ledger.renumber(name, [4], by: [6...6], ballots[2], at: self.time(0))
        ledger.releaseRenumberings(of: name)
        ledger.acknowledge(name, RenumberingConsumerName("billing"), through: 1)
        let rows: [(String, IDSequenceStoreRowKey)] = [
            ("promise", .promise), ("span", .span(name, first: 4)),
            ("owner", .owner(name, IDSequenceHostCounts.ID(host: self.host, diskID: 42))),
            ("own", .owned(name, chunk: 0)), ("lost", .lost(name, chunk: 0)),
            ("mine", .hostNumber(name)),
            ("renumbering", .renumbering(name, through: 1)),
            ("reader", .reader(name, RenumberingConsumerName("billing"))),
            ("tellable", .announcedPosition(name)),
        ]
        return try rows.flatMap { name, row in
            let value = try #require(ledger.value(of: row), "the ledger has no row '\(name)'")
            return [EncodedSample("\(name).key", row.bytes), EncodedSample("\(name).value", value)]
        }
    }

    /// Returns every cell of the SQLite databases after one write of each kind, and the commit
    /// watermark file.
    func storeRows() throws -> [EncodedSample] {
        try withTemporaryDirectory { directory in
            try self.writeStores(in: directory)
            let store = directory + "/data/store.db"
            // The metadata row 'file' holds the inode of the database, which differs from run to
            // run.
            return try Self.columns(
                store, "facts", key: "name", where: "CAST(name AS TEXT) != 'file'")
                + Self.columns(store, "registers", key: "key")
                + Self.columns(store, "peers", key: "operation")
                + Self.columns(directory + "/rows.db", "rows", key: "key")
                + [
                    EncodedSample(
                        "facts.file.value", FileIdentity(inode: 1, birthTimeNanoseconds: 2).bytes),
                    EncodedSample(
                        "store.mark",
                        // The rest has a random salt, and `DurableDatabaseTests` has its sample.
                        Array(try Self.contents(of: directory + "/data/store.mark").prefix(12))),
                ]
        }
    }

    /// Returns the statements that create the tables of the SQLite databases.
    func schemas() throws -> [String] {
        try withTemporaryDirectory { directory in
            try self.writeStores(in: directory)
            return try ["/data/store.db", "/rows.db"].flatMap {
                try Self.columns(directory + $0, "sqlite_schema", key: "name")
            }
            .filter { $0.name.hasSuffix(".sql") && !$0.bytes.isEmpty }
            .map {
                String(decoding: $0.bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
                    .joined(separator: " ")
            }
        }
    }

    func backup() -> [EncodedSample] {
        var writer = BackupWriter()
        let head = BackupFile.Header(
            cluster: self.identifier, name: "prod", host: self.host, release: "1.2.3",
            createdAt: self.time(0), maxLeaseDuration: .seconds(6),
            desiredVoterCount: 5, replacementDelay: .seconds(60))
        var (other, withAddresses) = (BackupWriter(), head)
        withAddresses.addresses = ["10.0.0.1:7411"]
        let row = BackupFile.Row(
            register: .key(self.key), counter: 5, incarnation: 77, value: [1, 2, 3])
        return [
            EncodedSample("head", writer.encodeHeader(head)),
            EncodedSample("rows", writer.encodeRows([row])),
            EncodedSample("end", writer.encodeEnd()),
            EncodedSample("head-with-addresses", other.encodeHeader(withAddresses)),
        ]
    }

    func logIndex() throws -> [EncodedSample] {
        try withTemporaryDirectory { directory in
            let path = directory + "/marks"
            let marks = LogIndex(try .openFile(path, .readWrite, .create))
            let mark = LogIndex.Entry(
                offset: 4096, run: 5, time: self.time(0), isContinuation: true)
            try #require(marks.add(mark))
            return [EncodedSample("mark", try Self.contents(of: path))]
        }
    }

    private func writeStores(in directory: String) throws {
        let accepted = Accepted(ballot: Ballot(counter: 5, incarnation: 77), value: [1, 2, 3])
        let store = try AcceptorStore(
            directory: directory + "/data", host: self.host, freshIdentity: self.identifier)
        try store.commit(
            [
                .accepted(.key(self.key), accepted), .ceiling(1000), .configuration([4, 5]),
                .members([6, 7]), .activeConfiguration(ActiveConfiguration(version: 2, base: 3)),
                .peerWatermark(self.nonce, commitNumber: 8),
                .amnesia(Amnesia(peerWatermark: 10, storedCommitNumber: 9)),
                .nonVotingWrites(PreVotingCommitRange(baseCommitNumber: 11, lastCommitNumber: 12)),
                .vmGeneration(VMGeneration(bootID: self.nonce, generation: 13)), .cloned,
                .completenessMark(
                    ReplicaFreshnessMark(
                        version: 15, floor: 16, time: self.time(0), isComplete: true)),
                .storeWatermark(
                    StoreWatermark(
                        cluster: self.nonce, commitNumber: 21, takeoverVersion: 18,
                        takeoverCommit: 20, unconfirmedTakeover: .init(version: 17, commit: 19))),
            ], commitNumber: 14)
        try KeyValueTable(path: directory + "/rows.db")
            .commit([KeyValueTable.Row(key: Array("key".utf8), value: [1, 2, 3])])
    }

    /// Returns a sample named `table.key.column` for each cell.
    ///
    /// Integers appear as decimal text.
    private static func columns(
        _ path: String, _ table: String, key: String, where condition: String = "true"
    ) throws -> [EncodedSample] {
        var database: OpaquePointer?
        defer { sqlite3_close(database) }
        try #require(sqlite3_open(path, &database) == SQLITE_OK)
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        let query = "SELECT \(key), * FROM \(table) WHERE \(condition) ORDER BY 1"
        try #require(sqlite3_prepare_v2(database, query, -1, &statement, nil) == SQLITE_OK)
        func bytes(_ column: Int32) -> [UInt8] {
            let start = sqlite3_column_blob(statement, column)
            let count = Int(sqlite3_column_bytes(statement, column))
            return Array(UnsafeRawBufferPointer(start: start, count: count))
        }
        var samples: [EncodedSample] = []
        while sqlite3_step(statement) == SQLITE_ROW {
            let row = String(decoding: bytes(0), as: UTF8.self)
            for column in 1..<sqlite3_column_count(statement) {
                let name = String(cString: sqlite3_column_name(statement, column))
                samples.append(EncodedSample("\(table).\(row).\(name)", bytes(column)))
            }
        }
        try #require(!samples.isEmpty, "the table '\(table)' is empty")
        return samples
    }

    private static func contents(of path: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(filePath: path)))
    }
}
