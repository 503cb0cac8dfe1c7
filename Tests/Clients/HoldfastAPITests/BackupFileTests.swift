import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import TestSupport
import Testing

/// Checks that a backup file is either read exactly as it was written or rejected, however it was
/// damaged.
@Suite("Backup file")
struct BackupFileTests {
    private func read(
        _ bytes: [UInt8], chunkSize size: Int = 7
    ) throws(BackupReadError) -> (BackupReader, [BackupFile.Row]) {
        var (reader, rows, remaining) = (BackupReader(), [BackupFile.Row](), bytes[...])
        while !remaining.isEmpty {
            rows += try reader.append(remaining.prefix(size))
            remaining = remaining.dropFirst(size)
        }
        try reader.finish()
        return (reader, rows)
    }

    private func readError(_ bytes: [UInt8]) -> BackupReadError? {
        do throws(BackupReadError) {
            _ = try self.read(bytes)
            return nil
        } catch {
            return error
        }
    }

    @Test("A backup is read back unchanged for any chunk size", arguments: [1, 7, 100, 1 << 20])
    func roundTrip(chunkSize: Int) throws {
        let sample = try SampleBackup(count: 20)
        let (reader, rows) = try self.read(sample.bytes, chunkSize: chunkSize)
        #expect(reader.header == sample.header && rows == sample.rows && reader.isComplete)
        #expect(reader.rowCount == 20 && reader.byteCount == sample.bytes.count)
    }

    @Test("Large records are split across blocks, and the largest allowed record fits")
    func largeRecords() throws {
        var writer = BackupWriter()
        let rows = (0..<9).map {
            BackupFile.Row(
                register: RegisterID(bucket: "default", key: "\($0)"), counter: 1, incarnation: 2,
                value: [UInt8](repeating: UInt8($0), count: Limits.recordBytes))
        }
        let sample = try SampleBackup(count: 0)
        let bytes =
            writer.encodeHeader(sample.header) + writer.encodeRows(rows) + writer.encodeEnd()
        #expect(try self.read(bytes, chunkSize: 100_000).1 == rows)
    }

    @Test("A backup of an empty cluster is valid")
    func emptyBackup() throws {
        #expect(try self.read(SampleBackup(count: 0).bytes).1.isEmpty)
    }

    @Test("Corruption of any byte is detected and reported with an offset")
    func detectsCorruption() throws {
        let sample = try SampleBackup(count: 3)
        for index in sample.bytes.indices {
            for bit in [UInt8(1), 0x80] {
                var bytes = sample.bytes
                bytes[index] ^= bit
                let failure = self.readError(bytes)
                #expect(failure != nil, "byte \(index)")
                #expect(failure?.offset ?? 0 <= max(index, bytes.count), "byte \(index)")
                // A corrupted length that exceeds the remaining bytes looks like truncation.
                let isExpectedCause: Bool =
                    switch failure?.cause {
                    case .corrupt, .truncated: true
                    case .notABackup: index < 16
                    default: false
                    }
                #expect(isExpectedCause, "byte \(index): \(String(describing: failure))")
            }
        }
    }

    @Test("Truncation at any offset and trailing bytes are detected")
    func detectsTruncation() throws {
        let bytes = try SampleBackup(count: 3).bytes
        for count in 1..<bytes.count {
            #expect(
                self.readError(Array(bytes.prefix(count)))
                    == BackupReadError(.truncated, at: count),
                "\(count)")
        }
        #expect(self.readError([])?.cause == .notABackup)
        #expect(self.readError(bytes + [0]) == BackupReadError(.trailingData, at: bytes.count))
        #expect(self.readError(bytes + bytes)?.cause == .trailingData)
    }

    @Test("Missing, duplicated and reordered blocks are detected")
    func detectsRearrangedBlocks() throws {
        let sample = try SampleBackup(count: 3)
        let ends = sample.blockOffsets.dropFirst() + [sample.bytes.count]
        let blocks = zip(sample.blockOffsets, ends).map { Array(sample.bytes[$0..<$1]) }
        #expect(blocks.count == 5 && self.readError(blocks.flatMap { $0 }) == nil)
        let orders = [
            [0, 1, 3, 4], [0, 1, 2, 2, 3, 4], [0, 2, 1, 3, 4], [0, 1, 4], [0, 4], [0, 1, 2, 4, 3],
        ]
        for order in orders {
            #expect(self.readError(order.flatMap { blocks[$0] }) != nil, "\(order)")
        }
        // A block from another backup file.
        let other = try SampleBackup(count: 3, size: 11)
        let foreignBlock = Array(other.bytes[other.blockOffsets[1]..<other.blockOffsets[2]])
        #expect(self.readError(blocks[0] + foreignBlock + blocks[2] + blocks[3] + blocks[4]) != nil)
    }

    @Test("Files of other types are rejected as not being backups")
    func rejectsOtherFileTypes() {
        for text in ["HOLDFAST DATABASE", "SQLite format 3\0", "version: 1\njobs:\n", "\0"] {
            #expect(
                self.readError(Array(text.utf8)) == BackupReadError(.notABackup, at: 0), "\(text)")
        }
    }

    @Test("A backup in a newer format is rejected with its format version")
    func reportsNewerFormat() throws {
        var writer = ByteWriter()
        for byte in "HOLDFAST BACKUP\n".utf8 { writer.write(byte) }
        writer.write(UInt32(7))
        writer.write(CRC32C.of(writer.bytes))
        let failure = self.readError(writer.bytes + Array("what nobody knows yet".utf8))
        #expect(failure?.cause == .unsupportedFormat(format: 7))
        #expect(failure?.reason == "the backup has format 7, but this release supports format 3")
    }

    /// Returns the kind and the length that precede the content of a block.
    private func blockPrefix(kind: UInt8, length: Int) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(kind)
        writer.write(UInt32(length))
        return writer.bytes
    }

    @Test("A block with a valid checksum and any content is decoded or rejected")
    func mutatedBlocks() throws {
        let sample = try SampleBackup(count: 1)
        let bounds = [24] + sample.blockOffsets.dropFirst() + [sample.bytes.count]
        var random = SeededRandom(seed: 5)
        var causes: [BackupReadError.Cause?] = []
        for (start, end) in zip(bounds, bounds.dropFirst()) {
            for _ in 0..<700 {
                let content = Array(sample.bytes[(start + 5)..<(end - 4)]).mutated(using: &random)
                let block =
                    self.blockPrefix(kind: sample.bytes[start], length: content.count) + content
                var checksum = ByteWriter()
                checksum.write(CRC32C.of(block))
                causes.append(
                    self.readError(sample.bytes.prefix(start) + block + checksum.bytes)?.cause)
            }
        }
        // The file counts as truncated if its last block was decoded.
        #expect(causes.contains(.truncated) && causes.contains(.corrupt))
    }

    @Test("A block above the size limit is rejected before its content is buffered")
    func oversizedBlock() throws {
        let sample = try SampleBackup(count: 1)
        let start = sample.blockOffsets[1]
        for (length, cause) in [
            (1 << 20, BackupReadError.Cause.truncated), (1 << 20 + 1, .corrupt),
        ] {
            let prefix = self.blockPrefix(kind: sample.bytes[start], length: length)
            #expect(self.readError(sample.bytes.prefix(start) + prefix)?.cause == cause)
        }
    }
}
