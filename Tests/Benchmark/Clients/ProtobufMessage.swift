/// An encoded Protocol Buffers message with integer and byte fields, numbered below 16.
struct ProtobufMessage {
    private static let lengthDelimited: UInt8 = 2

    var bytes: [UInt8] = []

    /// Returns the message with one more integer field.
    func with(_ number: UInt8, integer: UInt64) -> ProtobufMessage {
        ProtobufMessage(bytes: self.bytes + [number << 3] + Self.varint(integer))
    }

    /// Returns the message with one more byte field.
    func with(_ number: UInt8, bytes: some Collection<UInt8>) -> ProtobufMessage {
        let header = [number << 3 | Self.lengthDelimited] + Self.varint(UInt64(bytes.count))
        return ProtobufMessage(bytes: self.bytes + header + bytes)
    }

    /// Returns the value of an integer field, or the length and the contents of a byte field.
    func field(_ number: UInt8) throws(BenchmarkError) -> (integer: UInt64, bytes: [UInt8]) {
        var rest = self.bytes[...]
        while let tag = rest.popFirst() {
            var (integer, shift) = (UInt64(0), UInt64(0))
            while let byte = rest.popFirst() {
                integer |= UInt64(byte & 0x7F) << shift
                shift += 7
                if byte < 0x80 { break }
            }
            let contents = rest.prefix(tag & 7 == Self.lengthDelimited ? Int(integer) : 0)
            if tag >> 3 == number { return (integer, Array(contents)) }
            rest = rest.dropFirst(contents.count)
        }
        throw BenchmarkError("a gRPC response has no field \(number)")
    }

    private static func varint(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(value & 0x7F) | 0x80] + Self.varint(value >> 7)
    }
}
