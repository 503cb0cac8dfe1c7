/// The chunks that one side of an attached run may have to send again.
package struct AttachReplayBuffer: Sendable {
    /// The size that each chunk counts in addition to its frame, which bounds their number.
    private static let overheadBytes = 256

    /// The encoded chunks, each with the total size of all chunks that ever preceded it.
    private var chunks: [(offset: Int, frame: [UInt8])] = []
    private var endOffset = 0
    /// The size of the acknowledged chunks that are kept for other receivers, in bytes.
    private let historyBytes: Int
    /// The sequence number of the oldest chunk that is kept.
    package private(set) var first: UInt64 = 0
    /// The sequence number of the oldest chunk that has not been acknowledged.
    package private(set) var acknowledged: UInt64 = 0

    package init(historyBytes: Int = 0) { self.historyBytes = historyBytes }

    /// The sequence number that the next chunk gets.
    package var end: UInt64 { self.first + UInt64(self.chunks.count) }

    /// Whether the sender must wait for an acknowledgment before it reads more.
    package var isFull: Bool {
        self.endOffset - self.offset(of: self.acknowledged) >= AttachFrame.windowBytes
    }

    private func offset(of sequence: UInt64) -> Int {
        sequence == self.end ? self.endOffset : self.chunks[Int(sequence - self.first)].offset
    }

    /// Returns the encoded chunk with a sequence number, or `nil` if it is not kept.
    package func frame(_ sequence: UInt64) -> [UInt8]? {
        guard sequence >= self.first, sequence < self.end else { return nil }
        return self.chunks[Int(sequence - self.first)].frame
    }

    /// Adds a chunk of at most `AttachFrame.maxChunkBytes`, and returns its frame.
    @discardableResult
    package mutating func append(_ bytes: [UInt8], on channel: AttachFrame.Channel) -> [UInt8] {
        let frame = AttachFrame.chunk(sequence: self.end, channel, bytes).bytes
        self.chunks.append((self.endOffset, frame))
        self.endOffset += frame.count + Self.overheadBytes
        return frame
    }

    /// Releases the chunks before `next`.
    ///
    /// An acknowledgment that is outdated, or that names a future chunk, is ignored.
    package mutating func acknowledge(_ next: UInt64) {
        guard next > self.acknowledged, next <= self.end else { return }
        self.acknowledged = next
        let limit = self.offset(of: next) - self.historyBytes
        let count = self.chunks.firstIndex { $0.offset >= limit } ?? self.chunks.count
        self.chunks.removeFirst(count)
        self.first += UInt64(count)
    }
}
