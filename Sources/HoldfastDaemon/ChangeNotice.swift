package import HoldfastCore

/// Who has asked a host for which change, told to the others for their events.
package struct ChangeNotice: Hashable, Sendable {
    /// Differs from the first byte of a `RelayFrame` and of a `SequenceFrame`.
    private static let format: UInt8 = 3

    package var who: String
    /// In the words of the command.
    package var what: String

    package init(who: String, what: String) {
        self.who = who
        self.what = what
    }

    package static func begins(_ bytes: [UInt8]) -> Bool { bytes.first == Self.format }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 64)
        out.write(Self.format)
        out.write(self.who)
        out.write(self.what)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.who = try input.text(limit: Limits.textBytes)
        self.what = try input.text(limit: Limits.textBytes)
        try input.finish()
    }
}
