package import HoldfastCore

/// The format of a backup file, which contains the records read from a quorum of the cluster.
///
///     preamble:  "HOLDFAST BACKUP\n"  format (4 bytes)  checksum (4 bytes)
///     block:     kind (1 byte)  length (4 bytes)  content  checksum (4 bytes)
///
/// The preamble is the same in every format version. It is followed by a header block, any number
/// of row blocks, and an end block. Integers are little-endian. Each checksum is a CRC-32C of the
/// preceding bytes of its preamble or block. The end block contains a checksum of all block
/// checksums, which detects missing, duplicated and reordered blocks.
package enum BackupFile {
    static let magic = Array("HOLDFAST BACKUP\n".utf8)
    static let formatVersion: UInt32 = 3
    /// The size of the preamble before the first block, in bytes.
    static let preambleBytes = 24
    /// The maximum size of a block's content, in bytes.
    static let maxBlockBytes = 1024 * 1024
    /// The content size, in bytes, at which the writer finishes a block of rows.
    static let targetBlockBytes = 256 * 1024

    enum BlockKind: UInt8 {
        case header = 1
        case rows
        case end
    }

    /// The metadata of a backup: its origin, its creation time and the cluster's settings.
    package struct Header: Hashable, Sendable {
        package var cluster: ClusterID
        /// The name of the cluster.
        package var name: String
        /// The host that wrote the backup.
        ///
        /// `release` is the version of its agent.
        package var host: HostName
        package var release: String
        /// The cluster time at which the backup was created.
        package var createdAt: WallTime
        /// The maximum duration of a lease in the backed-up cluster.
        package var maxLeaseDuration: Duration
        /// The desired number of voters.
        package var desiredVoterCount: Int
        /// How long a voter may be down before a non-voter replaces it.
        ///
        /// `nil` disables replacement.
        package var replacementDelay: Duration?
        /// The addresses with which the members joined, at most `addressLimit`.
        package var addresses: [String] = []

        package static let addressLimit = 200
        fileprivate static let trailingFields: [OptionalFieldCodec<Header>] = [
            .init(
                128,
                .list(
                    of: ByteCodec<String> {
                        $0.write($1)
                    } read: { (r) throws(WireFormatError) in
                        try r.text(limit: Limits.textBytes)
                    }, limit: Self.addressLimit), default: [], get: { $0.addresses },
                set: { $0.addresses = $1 })
        ]

        package init(
            cluster: ClusterID, name: String, host: HostName, release: String, createdAt: WallTime,
            maxLeaseDuration: Duration, desiredVoterCount: Int, replacementDelay: Duration?
        ) {
            self.cluster = cluster
            self.name = name
            self.host = host
            self.release = release
            self.createdAt = createdAt
            self.maxLeaseDuration = maxLeaseDuration
            self.desiredVoterCount = desiredVoterCount
            self.replacementDelay = replacementDelay
        }
    }

    /// The record of one register, with the ballot at which it was chosen.
    package struct Row: Hashable, Sendable {
        package var register: RegisterID
        package var counter: UInt64
        package var incarnation: UInt64
        package var value: [UInt8]

        package init(
            register: RegisterID, counter: UInt64, incarnation: UInt64, value: [UInt8]
        ) {
            self.register = register
            self.counter = counter
            self.incarnation = incarnation
            self.value = value
        }
    }
}

extension ByteWriter {
    mutating func write(_ header: BackupFile.Header) {
        self.write(header.cluster)
        self.write(header.name)
        self.write(header.host.text)
        self.write(header.release)
        self.write(header.createdAt)
        self.write(header.maxLeaseDuration)
        self.write(UInt8(clamping: header.desiredVoterCount))
        self.write(header.replacementDelay) { $0.write($1) }
        self.write(trailing: BackupFile.Header.trailingFields, of: header)
    }

    mutating func write(_ row: BackupFile.Row) {
        self.write(row.register.bucket)
        self.write(row.register.key)
        self.write(row.counter)
        self.write(row.incarnation)
        self.write(row.value)
    }
}

extension ByteReader {
    mutating func backupHeader() throws(WireFormatError) -> BackupFile.Header {
        let header = BackupFile.Header(
            cluster: try self.identifier(), name: try self.text(limit: Limits.textBytes),
            host: try self.hostName(), release: try self.text(limit: Limits.textBytes),
            createdAt: try self.wallTime(), maxLeaseDuration: try self.leaseDuration(),
            desiredVoterCount: Int(try self.integer(in: 1...UInt8(Limits.voterCount))),
            replacementDelay: try self.optional { (r) throws(WireFormatError) in
                try r.configuredDuration()
            }
        )
        return try self.read(trailing: BackupFile.Header.trailingFields, into: header)
    }

    mutating func backupRow() throws(WireFormatError) -> BackupFile.Row {
        BackupFile.Row(
            register: RegisterID(
                bucket: try self.text(limit: Limits.keyBytes),
                key: try self.text(limit: Limits.keyBytes)),
            counter: try self.counter(), incarnation: try self.integer(),
            value: try self.blob(limit: Limits.recordBytes))
    }
}
