import HoldfastCore

/// An incremental parser that decodes and verifies a backup file.
///
/// It buffers at most one block, and rejects any input that `BackupWriter` could not have produced.
package struct BackupReader: Sendable {
    /// The header of the backup, or `nil` until the header block has been read.
    package private(set) var header: BackupFile.Header?
    /// The number of rows decoded so far.
    package private(set) var rowCount: UInt64 = 0
    /// Whether the end block has been read and the whole backup has been verified.
    package private(set) var isComplete = false
    /// The number of bytes received so far.
    package private(set) var byteCount = 0
    /// The received bytes of the next, incomplete block.
    private var buffer: [UInt8] = []
    private var fileChecksum = CRC32C()

    package init() {}

    /// Appends the next bytes of the file and decodes all complete blocks.
    ///
    /// - Returns: The rows of the blocks that these bytes completed.
    /// - Throws: `BackupReadError` if the input is not a valid backup. The reader must not be used
    ///   afterward.
    package mutating func append(
        _ bytes: some Sequence<UInt8>
    ) throws(BackupReadError) -> [BackupFile.Row] {
        let start = self.byteCount - self.buffer.count
        self.buffer += bytes
        self.byteCount = start + self.buffer.count
        var rows: [BackupFile.Row] = []
        var offset = 0
        while let count = try self.decodeNext(self.buffer[offset...], at: start + offset, &rows) {
            offset += count
        }
        self.buffer.removeFirst(offset)
        return rows
    }

    /// Verifies that the backup is complete.
    ///
    /// Call it after the last byte.
    ///
    /// - Throws: `BackupReadError` if the input is empty or truncated.
    package func finish() throws(BackupReadError) {
        guard !self.isComplete else { return }
        throw BackupReadError(self.byteCount > 0 ? .truncated : .notABackup, at: self.byteCount)
    }

    /// Decodes the preamble or block at the start of `bytes`.
    ///
    /// Returns its size in bytes, or `nil` if it is incomplete.
    private mutating func decodeNext(
        _ bytes: ArraySlice<UInt8>, at offset: Int, _ rows: inout [BackupFile.Row]
    ) throws(BackupReadError) -> Int? {
        guard !bytes.isEmpty else { return nil }
        guard !self.isComplete else { throw BackupReadError(.trailingData, at: offset) }
        guard offset > 0 else { return try Self.decodePreamble(bytes) }
        guard bytes.count >= 5 else { return nil }
        do {
            var reader = ByteReader(bytes)
            let kind: BackupFile.BlockKind = try reader.tag()
            let size = Int(try reader.integer(in: 0...UInt32(BackupFile.maxBlockBytes)))
            guard reader.remaining >= size + 4 else { return nil }
            let start = bytes.startIndex
            let content = bytes[(start + 5)..<(start + 5 + size)]
            var end = ByteReader(bytes[(start + 5 + size)..<(start + 9 + size)])
            let checksum: UInt32 = try end.integer()
            guard BackupFile.checksum(bytes.prefix(5), content) == checksum else {
                throw WireFormatError.unknown
            }
            try self.decodeBlock(kind, content, &rows)
            self.fileChecksum.add(UInt64(checksum))
            return size + 9
        } catch {
            throw BackupReadError(.corrupt, at: offset)
        }
    }

    private static func decodePreamble(_ bytes: ArraySlice<UInt8>) throws(BackupReadError) -> Int? {
        guard zip(bytes, BackupFile.magic).allSatisfy({ $0 == $1 }) else {
            throw BackupReadError(.notABackup, at: 0)
        }
        guard bytes.count >= BackupFile.preambleBytes else { return nil }
        var reader = ByteReader(bytes.dropFirst(BackupFile.magic.count))
        let covered = bytes.prefix(BackupFile.preambleBytes - 4)
        do {
            let format: UInt32 = try reader.integer()
            guard try reader.integer() == CRC32C.of(covered) else { throw WireFormatError.unknown }
            guard format == BackupFile.formatVersion else {
                throw BackupReadError(
                    .unsupportedFormat(format: format), at: BackupFile.magic.count)
            }
        } catch let failure as BackupReadError {
            throw failure
        } catch {
            throw BackupReadError(.corrupt, at: BackupFile.magic.count)
        }
        return BackupFile.preambleBytes
    }

    private mutating func decodeBlock(
        _ kind: BackupFile.BlockKind, _ content: ArraySlice<UInt8>, _ rows: inout [BackupFile.Row]
    ) throws(WireFormatError) {
        var reader = ByteReader(content)
        // The header must be the first block and must appear only once.
        guard (kind == .header) == (self.header == nil) else { throw .unknown }
        switch kind {
        case .header:
            self.header = try reader.backupHeader()
        case .rows:
            while reader.remaining > 0 {
                rows.append(try reader.backupRow())
                self.rowCount += 1
            }
        case .end:
            guard try reader.integer() == self.rowCount,
                try reader.integer() == self.fileChecksum.value
            else { throw .unknown }
            self.isComplete = true
        }
        try reader.finishWithUnknownFields()
    }
}
