import HoldfastCore
import NIOCore
import Testing

@testable import HoldfastTransport

@Suite("Fragments of large frames")
struct FrameQueueTests {
    private let large = (0..<Limits.peerFrameBytes).map { UInt8(truncatingIfNeeded: $0 / 251) }

    @Test("Whole frames pass between the fragments of a large frame, which arrives intact")
    func interleaving() throws {
        var (queue, decoder) = (FrameQueue(), FrameDecoder())
        queue.append(self.large)
        queue.append([2])
        var frames: [[UInt8]] = []
        for _ in 0..<100 where !queue.isEmpty {
            var buffer = ByteBuffer()
            queue.writeNext(to: &buffer)
            #expect(buffer.readableBytes <= FrameDecoder.fragmentBytes + FrameDecoder.headerBytes)
            if queue.isInProgress { buffer.writeFrame([1]) }
            decoder.append(buffer)
            while let frame = try decoder.next(limit: Limits.peerFrameBytes) {
                frames.append(frame)
            }
        }
        #expect(frames == Array(repeating: [1], count: 63) + [self.large, [2]])
        #expect(queue.byteCount == 0)
    }

    @Test("Fragments that add up to more than the limit are rejected")
    func limit() {
        var (buffer, decoder) = (ByteBuffer(), FrameDecoder())
        for _ in 0..<3 { buffer.writeFragment(Array(self.large.prefix(100)), isLast: false) }
        decoder.append(buffer)
        #expect(throws: FrameDecoder.FramingError.self) { try decoder.next(limit: 299) }
    }
}
