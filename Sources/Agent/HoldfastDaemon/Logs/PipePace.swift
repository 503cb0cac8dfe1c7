import NIOCore

/// Decides how long a pipe is left alone after a chunk, so that a steady trickle of lines is read in batches.
///
/// Each chunk wakes several threads. A pause lets no more than `batchBytes` gather at the present rate, which is far less than
/// the smallest pipe holds, so it does not slow the job.
struct PipePace {
    private static let longestPause = TimeAmount.milliseconds(50)
    private static let shortestPause = TimeAmount.milliseconds(1)
    private static let batchBytes: Int64 = 1024
    /// The number of chunks in quick succession that are read at once, such as the first lines of a run.
    private static let promptChunkCount = 8

    private var lastChunk = NIODeadline.distantPast
    private var quickChunkCount = 0

    /// Notes a chunk, and returns the pause before the next read, if there is one.
    mutating func pause(afterChunkOf byteCount: Int, at now: NIODeadline) -> TimeAmount? {
        let isQuick = now < self.lastChunk + Self.longestPause * 2
        defer { self.lastChunk = now }
        self.quickChunkCount = isQuick ? self.quickChunkCount + 1 : 0
        guard self.quickChunkCount >= Self.promptChunkCount else { return nil }
        let elapsed = (now - self.lastChunk).nanoseconds
        let pause = TimeAmount.nanoseconds(elapsed * Self.batchBytes / Int64(max(1, byteCount)))
        return pause < Self.shortestPause ? nil : min(pause, Self.longestPause)
    }
}
