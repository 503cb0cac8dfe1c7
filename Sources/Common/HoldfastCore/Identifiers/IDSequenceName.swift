/// The name of a number sequence.
///
/// A name has 1 to 63 bytes of letters, digits, `-`, `_`, `.` and `/`, and starts with a letter or
/// digit.
package struct IDSequenceName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String

    /// Validates a sequence name.
    ///
    /// - Throws: `InvalidName` if the length or a character is not allowed.
    package init(_ text: String) throws(InvalidName) {
        let bytes = text.utf8
        guard (1...Limits.sequenceNameBytes).contains(bytes.count) else {
            throw InvalidName(
                text: text,
                reason: "a sequence name must be 1 to \(Limits.sequenceNameBytes) bytes long")
        }
        guard let first = bytes.first, Self.isAlphanumeric(first),
            bytes.allSatisfy({ Self.isAlphanumeric($0) || Self.allowedPunctuation.contains($0) })
        else {
            throw InvalidName(
                text: text,
                reason: "a sequence name can contain only ASCII letters, digits, '-', '_', '.' "
                    + "and '/', and must begin with a letter or digit")
        }
        self.text = text
    }

    package static func < (left: Self, right: Self) -> Bool { left.text < right.text }

    package var description: String { self.text }

    private static let allowedPunctuation = Array("-_./".utf8)

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
        default: false
        }
    }
}
