internal import HoldfastCore
internal import HoldfastPaxos

/// The metadata of an acceptor store, which is kept in the `facts` table with one row per name.
struct MetadataTable {
    /// The row names in the `facts` table.
    enum Name: String {
        case acceptor, host, file, ceiling, configuration, operation, amnesia, unvoted, machine
        case copy, serving, members, unchecked, removal
        case dataMark = "data_mark"
        case storeWatermark = "store_watermark"
    }

    var acceptor: AcceptorID
    var host: String
    var fileIdentity: FileIdentity
    var ceiling: UInt64
    var configuration: [UInt8]?
    var members: [UInt8]?
    var activeConfiguration: ActiveConfiguration?
    var dataMark: ReplicaFreshnessMark?
    /// The number of the latest commit that did not store its number in `RegisterTable`.
    private var commitNumber: UInt64
    var amnesia: Amnesia?
    var nonVotingWrites: PreVotingCommitRange?
    var uncheckedPeers: UncheckedPeers?
    var refusals: StoredRefusals?
    var vmGeneration: VMGeneration?
    var storeWatermark: StoreWatermark?
    var isCopy: Bool

    static let upsertSQL = """
        INSERT INTO facts (name, value, checksum) VALUES (?1, ?2, ?3)
        ON CONFLICT (name) DO UPDATE SET value = excluded.value, checksum = excluded.checksum
        """

    /// Inserts or replaces one metadata row.
    ///
    /// `statement` must have been prepared from `upsertSQL`.
    static func save(
        _ name: Name, _ value: [UInt8], with statement: SQLiteStatement
    ) throws(FatalStoreError) {
        try statement.bind(1, name.rawValue)
        try statement.bind(2, value)
        try statement.bind(3, Int64(RowChecksum.ofMetadata(name: name.rawValue, value: value)))
        try statement.run()
    }

    /// Returns the number of the latest commit in the database that this metadata was read from.
    func latestCommitNumber(in database: SQLiteConnection) throws(FatalStoreError) -> UInt64 {
        max(self.commitNumber, try RegisterTable.latestCommitNumber(in: database))
    }

    init(reading database: SQLiteConnection) throws(FatalStoreError) {
        var values: [String: [UInt8]] = [:]
        let rows = try database.prepare("SELECT name, value, checksum FROM facts")
        while try rows.step() {
            let (name, value) = (rows.text(0), rows.bytes(1))
            guard Int64(RowChecksum.ofMetadata(name: name, value: value)) == rows.integer(2) else {
                throw .corrupt(
                    path: database.path, detail: "checksum mismatch in row \(name)")
            }
            values[name] = value
        }
        guard let acceptor = values[Name.acceptor.rawValue].flatMap(AcceptorID.init(bytes:)),
            let host = values[Name.host.rawValue],
            let fileIdentity = values[Name.file.rawValue].flatMap(FileIdentity.init(bytes:)),
            let ceiling = values[Name.ceiling.rawValue].flatMap({ UInt64(bigEndianBytes: $0) }),
            let commitNumber = values[Name.operation.rawValue].flatMap({
                UInt64(bigEndianBytes: $0)
            })
        else {
            throw .corrupt(path: database.path, detail: "the identity record is incomplete")
        }
        self.acceptor = acceptor
        self.host = String(decoding: host, as: UTF8.self)
        self.fileIdentity = fileIdentity
        self.ceiling = ceiling
        self.configuration = values[Name.configuration.rawValue]
        self.members = values[Name.members.rawValue]
        self.isCopy = values[Name.copy.rawValue] != nil
        self.commitNumber = commitNumber
        if let bytes = values[Name.serving.rawValue] {
            guard let activeConfiguration = ActiveConfiguration(bytes: bytes) else {
                throw .corrupt(path: database.path, detail: "the voter record is corrupt")
            }
            self.activeConfiguration = activeConfiguration
        }
        if let bytes = values[Name.dataMark.rawValue] {
            guard case .present(let mark) = Stored<ReplicaFreshnessMark>(bytes) else {
                throw .corrupt(
                    path: database.path,
                    detail: "the replication record is corrupt, or from a newer version")
            }
            self.dataMark = mark
        }
        if let bytes = values[Name.amnesia.rawValue] {
            guard let amnesia = Amnesia(bytes: bytes) else {
                throw .corrupt(path: database.path, detail: "the rollback record is corrupt")
            }
            self.amnesia = amnesia
        }
        if let bytes = values[Name.unvoted.rawValue] {
            guard let nonVotingWrites = PreVotingCommitRange(bytes: bytes) else {
                throw .corrupt(
                    path: database.path, detail: "the record of non-voter writes is corrupt")
            }
            self.nonVotingWrites = nonVotingWrites
        }
        if case .present(let refusals) = Stored<StoredRefusals>(values[Name.removal.rawValue]) {
            self.refusals = refusals
        }
        if case .present(let peers) = Stored<UncheckedPeers>(values[Name.unchecked.rawValue]) {
            self.uncheckedPeers = peers
        }
        if let bytes = values[Name.machine.rawValue] {
            guard let vmGeneration = VMGeneration(bytes: bytes) else {
                throw .corrupt(path: database.path, detail: "the machine record is corrupt")
            }
            self.vmGeneration = vmGeneration
        }
        if let bytes = values[Name.storeWatermark.rawValue] {
            guard let watermark = StoreWatermark(bytes: bytes) else {
                throw .corrupt(path: database.path, detail: "the engine record is corrupt")
            }
            self.storeWatermark = watermark
        }
    }
}

extension StoreWatermark {
    var bytes: [UInt8] {
        let earlier = self.unconfirmedTakeover.map { [$0.version, $0.commit] } ?? []
        let numbers = [self.commitNumber, self.takeoverVersion, self.takeoverCommit] + earlier
        return self.cluster.bytes + numbers.flatMap(\.bigEndianBytes)
    }

    fileprivate init?(bytes: [UInt8]) {
        guard [40, 56].contains(bytes.count),
            let cluster = Identifier128(bytes: Array(bytes[..<16]))
        else { return nil }
        let numbers = stride(from: 16, to: bytes.count, by: 8).compactMap {
            UInt64(bigEndianBytes: bytes[$0..<$0 + 8])
        }
        self.init(
            cluster: cluster, commitNumber: numbers[0], takeoverVersion: numbers[1],
            takeoverCommit: numbers[2],
            unconfirmedTakeover: numbers.count > 3
                ? .init(version: numbers[3], commit: numbers[4]) : nil)
    }
}

extension ActiveConfiguration {
    var bytes: [UInt8] { self.version.bigEndianBytes + self.base.bigEndianBytes }

    fileprivate init?(bytes: [UInt8]) {
        guard bytes.count == 16, let version = UInt64(bigEndianBytes: bytes[..<8]),
            let base = UInt64(bigEndianBytes: bytes[8...])
        else { return nil }
        self.init(version: version, base: base)
    }
}

extension Amnesia {
    var bytes: [UInt8] {
        self.peerWatermark.bigEndianBytes + self.storedCommitNumber.bigEndianBytes
    }

    fileprivate init?(bytes: [UInt8]) {
        guard bytes.count == 16, let seen = UInt64(bigEndianBytes: bytes[..<8]),
            let held = UInt64(bigEndianBytes: bytes[8...])
        else { return nil }
        self.init(peerWatermark: seen, storedCommitNumber: held)
    }
}

extension PreVotingCommitRange {
    var bytes: [UInt8] {
        self.baseCommitNumber.bigEndianBytes + self.lastCommitNumber.bigEndianBytes
    }

    fileprivate init?(bytes: [UInt8]) {
        guard bytes.count == 16, let held = UInt64(bigEndianBytes: bytes[..<8]),
            let through = UInt64(bigEndianBytes: bytes[8...])
        else { return nil }
        self.init(baseCommitNumber: held, lastCommitNumber: through)
    }
}

extension VMGeneration {
    var bytes: [UInt8] { self.bootID.bytes + self.generation.bigEndianBytes }

    fileprivate init?(bytes: [UInt8]) {
        guard bytes.count == 24, let boot = Identifier128(bytes: Array(bytes[..<16])),
            let generation = UInt64(bigEndianBytes: bytes[16...])
        else { return nil }
        self.init(bootID: boot, generation: generation)
    }
}

extension Identifier128 {
    var bytes: [UInt8] { self.high.bigEndianBytes + self.low.bigEndianBytes }

    /// Decodes an identifier from 16 big-endian bytes.
    init?(bytes: [UInt8]) {
        guard bytes.count == 16, let high = UInt64(bigEndianBytes: bytes[..<8]),
            let low = UInt64(bigEndianBytes: bytes[8...])
        else { return nil }
        self.init(high: high, low: low)
    }
}
