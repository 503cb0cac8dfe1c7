package import HoldfastCore
package import HoldfastPaxos

/// The durable state of a Paxos acceptor, stored in the SQLite database `store.db` in the data
/// directory.
///
/// Use a store from one thread at a time. The first failure is permanent: every later call rethrows
/// it without accessing the disk, because a failed fsync must not be retried (D2). The caller must
/// exit the process after a failure.
///
/// The `facts` table holds metadata, such as the acceptor ID, host name, file identity, promise
/// ceiling, configuration and VM generation. The `registers` table holds the
/// accepted values. The `peers` table holds the watermarks of other acceptors (D4). Every row has a
/// checksum.
package final class AcceptorStore {
    /// The version of the on-disk format.
    ///
    /// It is incremented when older releases can no longer read the file.
    package static let formatVersion: Int64 = 4

    /// The acceptor ID, which identifies this data directory (M4).
    ///
    /// It is assigned when the directory is formatted.
    package let acceptor: AcceptorID

    private let file: DurableDatabase
    private var marker: CommitMarker
    private var database: SQLiteConnection { self.file.connection }
    private let saveRegister: SQLiteStatement
    private let deleteRegister: SQLiteStatement
    private let deleteAllRegisters: SQLiteStatement
    private let saveMetadata: SQLiteStatement
    private let savePeer: SQLiteStatement
    private let countFreePages: SQLiteStatement
    private let vacuum: SQLiteStatement
    /// The stored upper bound on all ballot counters that the acceptor has promised.
    private var ceiling: UInt64
    /// The number of the latest commit on disk.
    ///
    /// Each commit stores it in the same transaction (D4): in the rows that it writes to
    /// `registers`, or else in `facts`. The highest number in these two tables counts.
    package private(set) var commitNumber: UInt64
    /// Whether the next commit adopts this copied data directory as the original (M4).
    private var isAdopting: Bool
    /// Whether rows were deleted, so that the file may have free pages to release.
    private var needsVacuum = false
    /// The number of calls of `shrink` since the free pages were counted.
    private var uncountedCommits = 0

    /// The number of free pages that are kept in the file for future writes (1 MB).
    private static let retainedFreePages: Int64 = 256
    /// The number of pages that one vacuum step releases.
    ///
    /// Steps are small because commits wait while pages are moved and written.
    private static let pagesPerVacuumStep = 64

    /// Opens the store in a data directory.
    ///
    /// The directory is formatted if it is missing or empty, or if an earlier attempt to format it
    /// was interrupted.
    ///
    /// - Parameters:
    ///   - path: The path of the data directory. Its parent must exist.
    ///   - host: The name of this host, which must match the name that the directory was formatted
    ///     with.
    ///   - adopting: Whether to accept a copied store, or a store that has lost its latest writes.
    ///     The first commit then erases all evidence of that state, so it must start a recovery
    ///     (R9).
    ///   - freshIdentity: A unique 128-bit acceptor ID. It is evaluated only if the directory has
    ///     no ID yet.
    /// - Throws: `FatalStoreError` if the directory cannot be used. Its contents are unchanged
    ///   unless it was being formatted.
    package init(
        directory path: String, host: HostName, adopting: Bool = false,
        freshIdentity: @autoclosure () throws(FatalStoreError) -> AcceptorID
    ) throws(FatalStoreError) {
        let directory = try DataDirectory(path)
        let file = try DurableDatabase(path: directory.storePath, Self.format, keeping: directory)
        let database = file.connection
        guard !file.isLogMissing || adopting else { throw .logMissing(directory: path) }
        var marker = CommitMarker(in: directory.path)
        if file.isNew {
            try marker.clear()
            let acceptor = try freshIdentity()
            try file.create(canShrink: true) { () throws(FatalStoreError) in
                try Self.createTables(in: database, host: host, acceptor: acceptor)
            }
        }
        let metadata = try MetadataTable(reading: database)
        guard metadata.host == host.text else {
            throw .hostMismatch(directory: path, recorded: metadata.host, configured: host)
        }
        guard try metadata.fileIdentity.isSameFile(as: FileIdentity(of: database.path)) || adopting
        else {
            throw .copied(directory: path)
        }
        self.isAdopting = adopting
        self.acceptor = metadata.acceptor
        self.ceiling = metadata.ceiling
        self.commitNumber = try metadata.latestCommitNumber(in: database)
        self.file = file
        self.marker = marker
        self.saveMetadata = try database.prepare(MetadataTable.upsertSQL)
        self.savePeer = try database.prepare(PeerWatermarkTable.upsertSQL)
        self.saveRegister = try database.prepare(RegisterTable.replaceSQL)
        self.deleteRegister = try database.prepare(
            "DELETE FROM registers WHERE bucket = ?1 AND key = ?2")
        self.deleteAllRegisters = try database.prepare("DELETE FROM registers")
        self.countFreePages = try database.prepare("PRAGMA freelist_count")
        self.vacuum = try database.prepare(
            "PRAGMA incremental_vacuum(\(Self.pagesPerVacuumStep))")
    }

    /// Extends the write-ahead log of a newly formatted store to its working size.
    ///
    /// A commit that extends the log takes twice as long as one that overwrites it, because the
    /// sync must also record the new blocks and size. Without this call, the first thousand
    /// commits would extend it. An existing store is left unchanged, because the added bytes could
    /// complete a torn frame that SQLite has already discarded.
    ///
    /// - Throws: `.systemCallFailed` if the log cannot be opened or synced.
    package func preallocateLog() throws(FatalStoreError) {
        guard self.file.isNew else { return }
        // If the sync fails, the next start must know that a write was in progress.
        try self.file.transaction { () throws(FatalStoreError) in
            try self.database.preallocateLog(pages: DurableDatabase.checkpointPages)
        }
    }

    /// Loads the acceptor's entire state and verifies the checksum of every row.
    ///
    /// - Throws: `.corrupt` if a check fails, or another `FatalStoreError` if the file cannot be
    ///   read.
    package func load() throws(FatalStoreError) -> DurableAcceptorState {
        try self.file.withStickyFailure { () throws(FatalStoreError) in
            try self.file.verify()
            let metadata = try MetadataTable(reading: self.database)
            var state = DurableAcceptorState(
                acceptor: metadata.acceptor, configuration: metadata.configuration,
                ceiling: metadata.ceiling, registers: try RegisterTable.load(from: self.database),
                commitNumber: self.commitNumber)
            state.members = metadata.members
            state.activeConfiguration = metadata.activeConfiguration
            state.completenessMark = metadata.dataMark
            state.storeWatermark = metadata.storeWatermark
            state.peerWatermarks = try PeerWatermarkTable.load(from: self.database)
            guard !self.isAdopting else { return state }
            state.amnesia = metadata.amnesia
            state.nonVotingWrites = metadata.nonVotingWrites
            state.refusals = metadata.refusals
            state.uncheckedPeers = metadata.uncheckedPeers
            state.vmGeneration = metadata.vmGeneration
            state.isCloned = metadata.isCopy
            if self.file.hasLostCommits || self.file.watermarkNumber > self.commitNumber {
                // After an interrupted checkpoint, one page can have the newest number while others are old.
                state.lostWrites = LostWriteEvidence(
                    expectedCommitNumber: max(self.file.watermarkNumber, self.commitNumber + 1),
                    storedCommitNumber: self.commitNumber, evidenceFile: self.file.watermarkPath)
            } else if self.marker.number > self.commitNumber {
                state.lostWrites = LostWriteEvidence(
                    expectedCommitNumber: self.marker.number, storedCommitNumber: self.commitNumber,
                    evidenceFile: self.marker.path)
            }
            return state
        }
    }

    /// Applies writes in one atomic transaction, and returns once they are durable.
    ///
    /// If `writes` is empty, nothing is committed and the stored commit number does not change.
    ///
    /// - Parameters:
    ///   - writes: The writes, in the order in which to apply them.
    ///   - commitNumber: The number of this commit, which must exceed all earlier ones (D4).
    /// - Throws: `FatalStoreError` if the commit fails. The state on disk is then unknown, and the
    ///   failure is permanent (D2).
    package func commit(
        _ writes: [DurableAcceptorWrite], commitNumber: UInt64
    ) throws(FatalStoreError) {
        guard !writes.isEmpty else { return try self.file.withStickyFailure {} }
        var ceiling = self.ceiling
        let commitNumber = max(commitNumber, self.commitNumber)
        try self.file.transaction(number: commitNumber) { () throws(FatalStoreError) in
            // Whether a row in `registers` is certain to have the new commit number.
            var isNumberStored = false
            if self.isAdopting { try self.adoptCopy() }
            for write in writes {
                switch write {
                case .accepted(let register, let accepted):
                    try RegisterTable.save(
                        register, accepted, commitNumber: commitNumber, with: self.saveRegister)
                    isNumberStored = true
                case .ceiling(let counter):
                    guard counter > ceiling else { continue }
                    ceiling = counter
                    try MetadataTable.save(
                        .ceiling, counter.bigEndianBytes, with: self.saveMetadata)
                case .configuration(let bytes):
                    try MetadataTable.save(.configuration, bytes, with: self.saveMetadata)
                case .members(let bytes):
                    try MetadataTable.save(.members, bytes, with: self.saveMetadata)
                case .activeConfiguration(let serving):
                    try MetadataTable.save(.serving, serving.bytes, with: self.saveMetadata)
                case .completenessMark(let mark):
                    try MetadataTable.save(.dataMark, mark.bytes, with: self.saveMetadata)
                case .dropped(let register):
                    try self.deleteRegister.bind(1, register.bucket)
                    try self.deleteRegister.bind(2, register.key)
                    try self.deleteRegister.run()
                    isNumberStored = false
                    self.needsVacuum = true
                case .cleared:
                    try self.deleteAllRegisters.run()
                    isNumberStored = false
                    self.needsVacuum = true
                case .peerWatermark(let acceptor, let commitNumber):
                    try PeerWatermarkTable.save(acceptor, commitNumber, with: self.savePeer)
                case .amnesia(let amnesia):
                    try MetadataTable.save(.amnesia, amnesia.bytes, with: self.saveMetadata)
                case .nonVotingWrites(let unvoted):
                    try MetadataTable.save(.unvoted, unvoted.bytes, with: self.saveMetadata)
                case .refusals(let refusals):
                    try MetadataTable.save(.removal, refusals?.bytes ?? [], with: self.saveMetadata)
                case .uncheckedPeers(let peers):
                    try MetadataTable.save(.unchecked, peers.bytes, with: self.saveMetadata)
                case .vmGeneration(let machine):
                    try MetadataTable.save(.machine, machine.bytes, with: self.saveMetadata)
                case .cloned: try MetadataTable.save(.copy, [], with: self.saveMetadata)
                case .storeWatermark(let mark):
                    try MetadataTable.save(.storeWatermark, mark.bytes, with: self.saveMetadata)
                }
            }
            if !isNumberStored {
                try MetadataTable.save(
                    .operation, commitNumber.bigEndianBytes, with: self.saveMetadata)
            }
        }
        // Like the watermark, the evidence of a loss lasts until the first commit.
        if self.marker.number > self.commitNumber { try self.marker.clear() }
        self.isAdopting = false
        self.ceiling = ceiling
        self.commitNumber = commitNumber
    }

    private func adoptCopy() throws(FatalStoreError) {
        try MetadataTable.save(
            .file, FileIdentity(of: self.database.path).bytes, with: self.saveMetadata)
        let delete = try self.database.prepare("DELETE FROM facts WHERE name = ?1")
        for name in [MetadataTable.Name.copy, .machine, .amnesia, .unvoted] {
            try delete.bind(1, name.rawValue)
            try delete.run()
        }
    }

    /// Checkpoints the write-ahead log if it has reached its size threshold, and advances the `CommitMarker`.
    ///
    /// A checkpoint takes a few milliseconds, so calling this between commits keeps it off the
    /// commit path. Otherwise the next commit runs it.
    package func checkpointIfDue() throws(FatalStoreError) {
        try self.file.checkpoint()
        self.marker.advance(to: self.commitNumber)
    }

    /// Releases a batch of free database pages to the file system.
    ///
    /// - Returns: Whether this function should be called again to release more.
    package func shrink() throws(FatalStoreError) -> Bool {
        // A tombstone that replaces a large value frees pages too.
        self.uncountedCommits += 1
        guard self.needsVacuum || self.uncountedCommits >= 16 else { return false }
        self.uncountedCommits = 0
        try self.file.withStickyFailure { () throws(FatalStoreError) in
            let count = try self.countFreePages.step() ? self.countFreePages.integer(0) : 0
            self.countFreePages.reset()
            guard count > Self.retainedFreePages else {
                guard exchange(&self.needsVacuum, with: false) else { return }
                // The file shrinks only at a checkpoint.
                return try self.file.checkpoint(atPages: 1)
            }
            self.needsVacuum = true
            try self.file.transaction(self.vacuum.run)
        }
        return self.needsVacuum
    }
}
