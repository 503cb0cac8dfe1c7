import HoldfastCore
import Testing

@testable import HoldfastDaemon

@Suite("Frames of sequences")
struct SequenceFrameTests {
    @Test("no frame is both a log frame and a sequence frame")
    func marks() {
        let content: [UInt8] = [1, 2, 3]
        let frame = SequenceFrame.frame(content)
        #expect(SequenceFrame.content(frame) == content)
        #expect(throws: MalformedBytes.self) { try RelayFrame(decoding: frame) }
        for frame in [
            RelayFrame.end(id: 2), .cancel(id: 1),
            .part(id: 1, offset: 0, LogPart([2]), isLast: false),
        ] {
            #expect(SequenceFrame.content(frame.encode()) == nil)
            #expect(!SequenceFrame.isUrgent(frame.encode()))
        }
        #expect(SequenceFrame.isUrgent(frame))
        #expect(!SequenceFrame.isUrgent(SequenceFrame.frame([UInt8](repeating: 0, count: 5000))))
    }

    @Test("what there is no room for is dropped, and room that is given back is there again")
    func room() {
        let room = RelayRoom(bytes: 10)
        #expect(room.take(6) && !room.take(5) && room.take(4) && !room.take(1))
        room.give(6)
        #expect(room.take(6))
    }
}
