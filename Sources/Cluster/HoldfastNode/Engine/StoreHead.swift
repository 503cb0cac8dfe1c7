package import HoldfastCore
package import HoldfastEngine
package import HoldfastPaxos

/// The value that every commit to an external store compares and replaces (V1).
///
/// It names the agent process that may write the rows.
package struct StoreHead: StoredRecord, Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable, CaseIterable {
        case serving = 1
        /// The voter asks any standby to take over (V9).
        case leaving = 2
        /// The voter asks a standby that it cannot reach to take over (V9).
        case isolated = 3
        /// The rows of a new cluster are incomplete, so no standby may take over (V10).
        case uploading = 4
        /// The store has lost commits, so nothing is decided until a recovery (V7).
        case restored = 5
        /// As `restored`, and the rows are from a history that has forked (V7).
        case diverged = 6
        /// The voter is writing all rows again, and only its own host can finish that (V13).
        case incomplete = 7
        /// A host is loading the rows, and may never serve under this version (V4).
        case loading = 8

        /// Whether only a repair or a recovery can follow.
        package var isMarked: Bool { self == .restored || self == .diverged || self == .incomplete }
    }

    struct Takeover: Hashable, Sendable {
        static let limit = 64

        let version: UInt64
        /// The ceiling from before it.
        let ceiling: UInt64
    }

    package var cluster: ClusterID
    /// The version of the configuration under which the voter responds.
    package var version: UInt64
    package var voter: ClusterConfiguration.Voter
    /// Random bits that a process draws each time it acquires the head, or 0 in the mark of a recovery.
    package var nonce: UInt64
    package var state: State
    /// The lease duration of the configuration, and its bound on all outstanding leases (M19).
    package var leaseDuration: Duration
    package var longestLeaseDuration: Duration
    /// The longest lease duration that the voter has proposed under this version, which it may use before the next commit (M19).
    package var proposedLeaseDuration: Duration?
    /// A counter that increases with each commit of this cluster.
    package var commitNumber: UInt64 = 1
    /// The number of the latest commit that changed the rows, the voter, the standbys or a duration.
    package var lastChange: UInt64 = 1
    /// The version and the commit number of the latest takeover.
    package var takeoverVersion: UInt64 = 0
    package var takeoverCommit: UInt64 = 0
    /// See `StoreWatermark.unconfirmedTakeover`.
    package var unconfirmedTakeover: StoreWatermark.Takeover?
    /// An upper bound on all ballot counters that a reply has reflected (P5).
    package var ceiling: UInt64 = 0
    /// The data directories that may take over from the voter, in sorted order (V12).
    package var standbys: [AcceptorID] = []
    /// The sum of the checksums of all rows, or `nil` if they are known to be incomplete (V4).
    package var checksum: UInt64?
    /// The latest change that the voter knew to be on its own disk (V13).
    package var storedChange: UInt64 = 0
    /// The takeovers since all members were last in contact, among which a recovery finds the start of a fork (V7).
    var takeovers: [Takeover] = []
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields = UnknownFields()

    /// The latest change up to this head.
    ///
    /// The loss of a later commit is harmless, because it has only renewed leases (V5).
    var watermark: StoreWatermark {
        StoreWatermark(
            cluster: self.cluster, commitNumber: self.lastChange,
            takeoverVersion: self.takeoverVersion, takeoverCommit: self.takeoverCommit,
            unconfirmedTakeover: self.unconfirmedTakeover)
    }

    /// A bound on all leases that the voter may grant under this head (M19).
    package var leaseBound: Duration {
        max(self.longestLeaseDuration, self.proposedLeaseDuration ?? .zero)
    }

    /// Records the takeover with a version, unless that has been done.
    mutating func recordTakeover(_ version: UInt64) {
        guard version > self.takeoverVersion else { return }
        self.unconfirmedTakeover =
            self.takeovers.isEmpty
            ? nil
            : self.unconfirmedTakeover
                ?? .init(version: self.takeoverVersion, commit: self.takeoverCommit)
        self.takeovers =
            self.takeovers.suffix(Takeover.limit - 1) + [
                Takeover(version: version, ceiling: self.ceiling)
            ]
        (self.takeoverVersion, self.takeoverCommit) = (version, self.lastChange + 1)
        self.lastChange = self.commitNumber
    }

    /// Returns the configuration that this head stands for, given any other one of its cluster.
    ///
    /// Only the version, the voter and the durations ever change. The voter counts as its own
    /// predecessor, because no other host is asked for rows.
    package func configuration(like other: ClusterConfiguration) -> ClusterConfiguration {
        var configuration = other
        configuration.version = self.version
        configuration.voters = [self.voter]
        configuration.previousVoters = [self.voter]
        configuration.leaseDuration = self.leaseDuration
        configuration.longestLeaseDuration = self.longestLeaseDuration
        return configuration
    }
}

extension StoreHead {
    private static let format: UInt8 = 5

    /// The encoded head: a format version, followed by the fields in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 192)
        out.write(Self.format)
        out.write(self.cluster)
        out.write(self.version)
        out.write(self.voter.host.text)
        out.write(self.voter.acceptor)
        out.write(self.nonce)
        out.write(self.state.rawValue)
        out.write(self.leaseDuration)
        out.write(self.longestLeaseDuration)
        out.write(self.commitNumber)
        out.write(self.lastChange)
        out.write(self.takeoverVersion)
        out.write(self.takeoverCommit)
        out.write(self.unconfirmedTakeover)
        out.write(self.ceiling)
        out.write(list: self.standbys) { $0.write($1) }
        out.write(self.checksum) { $0.write($1) }
        out.write(self.storedChange)
        out.write(self.proposedLeaseDuration) { $0.write($1) }
        out.write(list: self.takeovers) {
            $0.write($1.version)
            $0.write($1.ceiling)
        }
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Decodes a head.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            cluster: try input.identifier(), version: try input.counter(),
            voter: .init(host: try input.hostName(), acceptor: try input.identifier()),
            nonce: try input.integer(), state: try input.tag(State.self),
            leaseDuration: try input.leaseDuration(),
            longestLeaseDuration: try input.leaseDuration(),
            commitNumber: try input.counter(), lastChange: try input.counter(),
            takeoverVersion: try input.counter(), takeoverCommit: try input.counter(),
            unconfirmedTakeover: try input.takeover(), ceiling: try input.counter(),
            standbys: try input.list(limit: Limits.listedHostCount) { (r) throws(WireFormatError) in
                try r.identifier()
            })
        self.checksum = try input.optional { (r) throws(WireFormatError) in try r.integer() }
        self.storedChange = try input.counter()
        self.proposedLeaseDuration = try input.optional { (r) throws(WireFormatError) in
            try r.leaseDuration()
        }
        self.takeovers = try input.list(limit: Takeover.limit) { (r) throws(WireFormatError) in
            Takeover(version: try r.counter(), ceiling: try r.counter())
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension ByteWriter {
    mutating func write(_ takeover: StoreWatermark.Takeover?) {
        self.write(takeover) {
            $0.write($1.version)
            $0.write($1.commit)
        }
    }
}

extension ByteReader {
    mutating func takeover() throws(WireFormatError) -> StoreWatermark.Takeover? {
        try self.optional { (r) throws(WireFormatError) in
            StoreWatermark.Takeover(version: try r.counter(), commit: try r.counter())
        }
    }
}

extension RegisterID {
    /// The key of this register's row in an external store, in the form `BUCKET/KEY`.
    package var storeKey: [UInt8] { Array(self.description.utf8) }
}

extension RegisterRow {
    private static let format: UInt8 = 1

    /// The row as an external store holds it.
    ///
    /// The value has a format version, a ballot and a record.
    var storeRow: StoreRow {
        var out = ByteWriter(reserving: self.accepted.value.count + 32)
        out.write(Self.format)
        out.write(self.accepted)
        return StoreRow(key: self.register.storeKey, value: out.bytes)
    }

    /// Decodes a row of an external store.
    ///
    /// - Throws: `WireFormatError` if the row is malformed, or has the format of a later release.
    package init(_ row: StoreRow) throws(WireFormatError) {
        var input = ByteReader(row.value)
        let parts = row.key.split(separator: UInt8(ascii: "/"), maxSplits: 1)
            .filter { $0.count <= Limits.keyBytes }
            .compactMap { String(validating: $0, as: UTF8.self) }
        guard parts.count == 2, try input.byte() == Self.format else { throw .unknown }
        self.init(
            register: RegisterID(bucket: parts[0], key: parts[1]), accepted: try input.accepted())
        try input.finishWithUnknownFields()
    }
}
