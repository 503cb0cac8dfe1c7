/// The user-chosen name of a job, a lock or a value.
///
/// A key has 1 to 255 bytes of UTF-8 and no control characters. `/` separates namespaces by
/// convention only. Keys are compared byte by byte.
package struct Key: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String

    /// Validates a key.
    ///
    /// - Throws: `InvalidName` if the key is empty, too long or contains a control character.
    package init(_ text: String) throws(InvalidName) {
        let size = text.utf8.count
        guard (1...Limits.keyBytes).contains(size) else {
            throw InvalidName(
                text: text, reason: "a key must be 1 to \(Limits.keyBytes) bytes long, not \(size)")
        }
        // Most keys are printable ASCII, which needs no decoding.
        guard
            text.allBytesSatisfy({ (0x20...0x7E).contains($0) })
                || !text.unicodeScalars.contains(where: Self.isControl)
        else {
            throw InvalidName(text: text, reason: "a key cannot contain control characters")
        }
        self.text = text
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.byteEqualText < right.byteEqualText
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.byteEqualText == right.byteEqualText
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.byteEqualText) }

    private var byteEqualText: ByteEqualString { ByteEqualString(self.text) }

    package var description: String { self.text }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0...0x1F, 0x7F...0x9F, 0x2028, 0x2029: true
        default: false
        }
    }
}

extension Key {
    /// The prefix of the keys of all queue slots.
    package static let queueSlotPrefix = ".queue/"
}
