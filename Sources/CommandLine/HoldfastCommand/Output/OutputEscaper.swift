internal import HoldfastAPI

/// Escapes the control characters in output that arrives in arbitrary chunks.
///
/// Invalid UTF-8, such as a single 8-bit control, becomes U+FFFD.
package struct OutputEscaper: Sendable {
    /// The leading bytes of a UTF-8 character whose remaining bytes are in the next chunk.
    private var pending: [UInt8] = []

    package init() {}

    /// Appends a chunk of output, and returns the escaped form of all characters that are now
    /// complete.
    package mutating func escape(_ chunk: [UInt8]) -> [UInt8] {
        let bytes = self.pending + chunk
        var end = bytes.count
        if let lead = bytes.suffix(3).lastIndex(where: { $0 & 0xC0 != 0x80 }),
            (~bytes[lead]).leadingZeroBitCount > bytes.count - lead
        {
            end = lead
        }
        self.pending = Array(bytes[end...])
        return Self.printable(bytes[..<end])
    }

    /// Returns the replacement character if the output ended in the middle of a UTF-8 sequence, and
    /// otherwise no bytes.
    package mutating func finish() -> [UInt8] {
        Self.printable(exchange(&self.pending, with: [])[...])
    }

    static func printable(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        Array(TerminalSanitizer.sanitizeMultiline(String(decoding: bytes, as: UTF8.self)).utf8)
    }
}
