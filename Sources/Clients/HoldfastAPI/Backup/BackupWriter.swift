import HoldfastCore

/// An incremental encoder that produces a backup file block by block, without buffering the output.
package struct BackupWriter: Sendable {
    private var fileChecksum = CRC32C()
    private var rowCount: UInt64 = 0

    package init() {}

    package mutating func encodeHeader(_ head: BackupFile.Header) -> [UInt8] {
        var preamble = ByteWriter()
        for byte in BackupFile.magic { preamble.write(byte) }
        preamble.write(BackupFile.formatVersion)
        preamble.write(CRC32C.of(preamble.bytes))
        var content = ByteWriter()
        content.write(head)
        return preamble.bytes + self.encodeBlock(.header, content.bytes)
    }

    package mutating func encodeRows(_ rows: [BackupFile.Row]) -> [UInt8] {
        var (bytes, content) = ([UInt8](), ByteWriter())
        for row in rows {
            content.write(row)
            self.rowCount += 1
            guard content.bytes.count >= BackupFile.targetBlockBytes else { continue }
            bytes += self.encodeBlock(.rows, content.bytes)
            content = ByteWriter()
        }
        return content.bytes.isEmpty ? bytes : bytes + self.encodeBlock(.rows, content.bytes)
    }

    package mutating func encodeEnd() -> [UInt8] {
        var content = ByteWriter()
        content.write(self.rowCount)
        content.write(self.fileChecksum.value)
        return self.encodeBlock(.end, content.bytes)
    }

    private mutating func encodeBlock(_ kind: BackupFile.BlockKind, _ content: [UInt8]) -> [UInt8] {
        var part = ByteWriter(reserving: content.count + 9)
        part.write(kind.rawValue)
        part.write(UInt32(content.count))
        let checksum = BackupFile.checksum(part.bytes, content)
        self.fileChecksum.add(UInt64(checksum))
        var trailer = ByteWriter()
        trailer.write(checksum)
        return part.bytes + content + trailer.bytes
    }
}

extension BackupFile {
    /// Returns the CRC-32C of a block's kind and length bytes, followed by its content.
    static func checksum(_ prefix: some Sequence<UInt8>, _ content: some Sequence<UInt8>) -> UInt32
    {
        var sum = CRC32C()
        sum.add(prefix)
        sum.add(content)
        return sum.value
    }
}
