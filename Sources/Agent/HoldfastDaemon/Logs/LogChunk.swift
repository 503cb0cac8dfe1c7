/// A chunk of the output of one run.
package struct LogChunk: Hashable, Sendable {
    /// The output, up to about `LogCollector.chunkBytes`.
    ///
    /// An empty chunk marks the end of a log that is not followed.
    package var bytes: [UInt8]
    /// The run's fencing token, which orders runs across hosts, or 0 if the run is unknown.
    package var run: UInt64
    /// The number of lines between the start position of the read and the end of the log.
    package var lineCount: UInt32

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
