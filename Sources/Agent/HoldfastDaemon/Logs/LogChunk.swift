import NIOCore

/// A chunk of the output of one run.
package struct LogChunk: Hashable, Sendable {
    /// A position in one of a host's log files, which stays valid when the file is rotated.
    package struct Cursor: Codable, Hashable, Sendable {
        var inode: UInt64
        var offset: UInt64
    }

    /// The output, up to about `LogCollector.chunkBytes`.
    ///
    /// An empty chunk marks the end of a log that is not followed.
    package var bytes: [UInt8]
    /// The run's fencing token, which orders runs across hosts, or 0 if the run is unknown.
    package var run: UInt64
    /// The number of lines between the start position of the read and the end of the log.
    package var lineCount: UInt32
    /// The end of the chunk, or `nil` for a notice.
    package var cursor: Cursor?

    package init(_ bytes: [UInt8], run: UInt64 = 0, lineCount: UInt32 = 0) {
        self.bytes = bytes
        self.run = run
        self.lineCount = lineCount
    }

    /// Returns whether the chunk's run has a higher token than `token`.
    ///
    /// Always true if `token` is 0.
    func isFromRun(after token: UInt64) -> Bool { token == 0 || self.run > token }
}

/// The encoding of chunks between hosts: the run, the line count, the cursor, a length and the output.
extension ByteBuffer {
    mutating func write(_ chunk: LogChunk) {
        self.writeMultipleIntegers(
            chunk.run, chunk.lineCount, chunk.cursor?.inode ?? 0, chunk.cursor?.offset ?? 0,
            UInt32(chunk.bytes.count))
        self.writeBytes(chunk.bytes)
    }

    /// Returns the next chunk, or `nil` if it has not arrived completely.
    mutating func readLogChunk() -> LogChunk? {
        var rest = self
        guard
            let (run, lineCount, inode, offset, count) = rest.readMultipleIntegers(
                as: (UInt64, UInt32, UInt64, UInt64, UInt32).self),
            let bytes = rest.readBytes(length: Int(count))
        else { return nil }
        self = rest
        var chunk = LogChunk(bytes, run: run, lineCount: lineCount)
        chunk.cursor = offset == 0 ? nil : LogChunk.Cursor(inode: inode, offset: offset)
        return chunk
    }
}
