/// What a machine answers that knows nothing of a connection (RFC 9293, 3.5.2).
enum ConnectionReset {
    private static let ethernetBytes = 14
    private static let packetBytes = 20
    private static let segmentBytes = 20
    private static let reset: UInt8 = 0x04
    private static let acknowledgment: UInt8 = 0x10

    /// The frame that ends the sender's side of a connection; `nil` for what belongs to none yet.
    static func answer(to frame: [UInt8]) -> [UInt8]? {
        let packet = Self.ethernetBytes
        guard frame.count >= packet + Self.packetBytes + Self.segmentBytes,
            frame[12] == 0x08, frame[13] == 0, frame[packet + 9] == 6
        else { return nil }
        let segment = packet + Int(frame[packet] & 0x0F) * 4
        guard frame.count >= segment + Self.segmentBytes,
            frame[segment + 13] & Self.acknowledgment != 0,
            frame[segment + 13] & Self.reset == 0
        else { return nil }
        // The number that its sender expects next is the one that it acknowledges.
        let ports = Array(frame[segment + 2..<segment + 4] + frame[segment..<segment + 2])
        var answer = ports + frame[segment + 8..<segment + 12] + [0, 0, 0, 0]
        answer += [0x50, Self.reset, 0, 0, 0, 0, 0, 0]
        let addresses = Array(
            frame[packet + 16..<packet + 20] + frame[packet + 12..<packet + 16])
        Self.seal(&answer, at: 16, with: addresses + [0, 6, 0, UInt8(Self.segmentBytes)])
        var header: [UInt8] = [0x45, 0, 0, UInt8(Self.packetBytes + Self.segmentBytes)]
        header += [0, 0, 0x40, 0, 64, 6, 0, 0] + addresses
        Self.seal(&header, at: 10)
        return frame[6..<12] + frame[0..<6] + [0x08, 0] + header + answer
    }

    /// Writes the checksum of RFC 1071 over `bytes`, and over what counts but is not sent.
    private static func seal(_ bytes: inout [UInt8], at place: Int, with more: [UInt8] = []) {
        let all = more + bytes
        var sum = stride(from: 0, to: all.count, by: 2).reduce(UInt32(0)) {
            $0 + UInt32(all[$1]) << 8 + UInt32(all[$1 + 1])
        }
        while sum > 0xFFFF { sum = sum & 0xFFFF + sum >> 16 }
        bytes[place] = UInt8(truncatingIfNeeded: ~sum >> 8)
        bytes[place + 1] = UInt8(truncatingIfNeeded: ~sum)
    }
}
