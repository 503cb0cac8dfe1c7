import HoldfastCore
import Testing

@Suite("Writing and reading bytes")
struct ByteEncodingTests {
    @Test("A writer keeps its contents while it grows", arguments: [0, 1, 9, 4096])
    func growth(reserved: Int) {
        var writer = ByteWriter(reserving: reserved)
        var expected: [UInt8] = []
        for size in [0, 1, 127, 128, 129, 1000] {
            let bytes = (0..<size).map { UInt8(truncatingIfNeeded: $0 + 1) }
            writer.write(raw: bytes)
            writer.write(UInt32(0x0403_0201))
            expected += bytes + [1, 2, 3, 4]
            #expect(writer.bytes == expected)
            #expect(writer.count == expected.count)
        }
    }

    @Test("A copy of a writer is independent of the original")
    func valueSemantics() {
        var original = ByteWriter(reserving: 16)
        var copy = original
        original.write(UInt8(1))
        copy.write(UInt8(2))
        #expect(original.bytes + copy.bytes == [1, 2])
    }

    @Test("A reader reads unaligned integers, and never reads beyond its slice")
    func slice() throws {
        let bytes: [UInt8] = [9, 0xFE, 0xFF, 1, 2, 3, 4, 5, 6, 7, 8]
        var long = ByteReader(bytes[1...])
        #expect(try long.integer(Int16.self) == -2)
        #expect(try long.integer(UInt64.self) == 0x0807_0605_0403_0201)
        var reader = ByteReader(bytes[1..<8])
        #expect(try reader.integer(Int16.self) == -2)
        #expect(throws: WireFormatError.truncated) { try reader.integer(UInt64.self) }
        #expect(try reader.integer(UInt32.self) == 0x0403_0201)
        #expect(throws: WireFormatError.truncated) { try reader.integer(UInt16.self) }
    }

    @Test("A reader returns valid UTF-8 unchanged, and rejects other text")
    func text() throws {
        for text in ["", "a", "longer than a small string", "cafe\u{301}"] {
            var writer = ByteWriter()
            writer.write(text)
            var reader = ByteReader(writer.bytes)
            #expect(try reader.text(limit: 100).hasSameBytes(as: text))
        }
        var reader = ByteReader([2, 0x61, 0x80])
        #expect(throws: WireFormatError.badText) { try reader.text(limit: 100) }
    }

    @Test("A duration is rounded toward zero and clamped to 64 bits of nanoseconds")
    func nanoseconds() {
        #expect((Duration.nanoseconds(-3) / 2).wholeNanoseconds == -1)
        #expect(Duration.nanoseconds(Int64.max - 1).wholeNanoseconds == .max - 1)
        #expect(Duration.seconds(Int64.max).wholeNanoseconds == .max)
        #expect(Duration.seconds(Int64.min).wholeNanoseconds == .min)
    }
}
