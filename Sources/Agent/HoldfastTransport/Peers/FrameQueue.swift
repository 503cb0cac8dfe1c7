internal import NIOCore

/// The frames of one priority that wait for a connection, in order.
struct FrameQueue {
    /// The frames, of which those before `head` have been sent.
    private var frames: [[UInt8]] = []
    private var head = 0
    /// The number of bytes of the first frame that have been sent as fragments.
    private var offset = 0
    private(set) var byteCount = 0

    var count: Int { self.frames.count - self.head }
    var isEmpty: Bool { self.count == 0 }
    /// Whether a part of the first frame has been sent.
    var isInProgress: Bool { self.offset > 0 }
    /// Whether the first frame is sent in fragments.
    var needsFragments: Bool {
        !self.isEmpty && self.frames[self.head].count > FrameDecoder.fragmentBytes
    }

    mutating func append(_ frame: [UInt8]) {
        self.frames.append(frame)
        self.byteCount += frame.count
    }

    /// Moves the first frame, or its next fragment, to `buffer`.
    ///
    /// - Precondition: The queue is not empty.
    mutating func writeNext(to buffer: inout ByteBuffer) {
        let frame = self.frames[self.head]
        if self.needsFragments {
            let end = min(self.offset + FrameDecoder.fragmentBytes, frame.count)
            buffer.writeFragment(Array(frame[self.offset..<end]), isLast: end == frame.count)
            self.offset = end == frame.count ? 0 : end
            if self.isInProgress { return }
        } else {
            buffer.writeFrame(frame)
        }
        self.frames[self.head] = []
        self.head += 1
        self.byteCount -= frame.count
        // Compact the array rarely, because compaction moves all remaining frames.
        if self.isEmpty || self.head >= 1024 {
            self.frames.removeFirst(self.head)
            self.head = 0
        }
    }
}
