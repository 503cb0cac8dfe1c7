import HoldfastCore
import TestSupport
import Testing

@Suite("The frames of attached runs")
struct AttachFrameTests {
    private static let largest = [UInt8](repeating: 7, count: AttachFrame.maxChunkBytes)

    @Test("Frames survive any split of the byte stream", arguments: [3, 4096, 1 << 20])
    func roundTrip(pieceBytes: Int) throws {
        let frames: [AttachFrame] = [
            .hello(client: 1, connection: .max, next: 3), .welcome(isOwner: true),
            .chunk(sequence: 4, .standardError, Self.largest), .chunk(sequence: 5, .end, []),
            .acknowledge(next: 6), .hangUp(connection: 7),
        ]
        let bytes = frames.flatMap(\.bytes)
        var (decoder, decoded) = (AttachFrameDecoder(), [AttachFrame]())
        for start in stride(from: 0, to: bytes.count, by: pieceBytes) {
            decoder.append(Array(bytes[start...].prefix(pieceBytes)))
            while let frame = try decoder.next() { decoded.append(frame) }
        }
        #expect(decoded == frames)
        try GoldenBytes.check(
            "attach-frames", version: 1, frames.filter { $0.bytes.count < 100 }, \.bytes)
    }

    @Test(
        "Oversized, unknown and malformed frames are rejected",
        arguments: [[0, 0, 2, 0], [1, 0, 0, 0, 9], [2, 0, 0, 0, 4, 0], [0, 0, 0, 0]] as [[UInt8]])
    func malformed(bytes: [UInt8]) {
        var decoder = AttachFrameDecoder()
        decoder.append(bytes)
        #expect(throws: WireFormatError.self) { try decoder.next() }
    }

    @Test("A sender keeps every unacknowledged chunk, and stops at its window")
    func window() {
        var buffer = AttachReplayBuffer()
        for _ in 0..<100 where !buffer.isFull { buffer.append(Self.largest, on: .standardOutput) }
        #expect(buffer.end == 16)
        buffer.acknowledge(17)
        #expect(buffer.isFull)
        buffer.acknowledge(2)
        buffer.acknowledge(1)
        #expect(!buffer.isFull && buffer.frame(1) == nil && buffer.frame(16) == nil)
        #expect(
            buffer.frame(2) == AttachFrame.chunk(sequence: 2, .standardOutput, Self.largest).bytes)
    }

    @Test("The history of acknowledged chunks is bounded")
    func history() {
        var buffer = AttachReplayBuffer(historyBytes: AttachFrame.windowBytes)
        for _ in 0..<40 {
            buffer.append(Self.largest, on: .standardOutput)
            buffer.acknowledge(buffer.end)
        }
        #expect(buffer.first == 25 && !buffer.isFull)
    }
}
