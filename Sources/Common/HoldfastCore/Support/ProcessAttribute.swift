/// A kernel setting, such as the umask, that is applied to a job's process before the exec.
///
/// An element of `all` fully defines an attribute. Jobs files, JSON, records and the guard's frames
/// all encode the attribute from that definition, and launch.c applies it by its number.
package struct ProcessAttribute: Sendable {
    /// The text notation of an attribute's value.
    package enum Notation: Sendable {
        case decimal
        /// Octal with a leading zero, so that the value cannot be mistaken for a decimal number.
        case octal
    }

    /// The field name of the attribute in a jobs file.
    package let name: String
    /// The identifier of the attribute in records, the guard's frames and launch.c.
    ///
    /// Identifiers never change and are never reused.
    package let number: UInt8
    package let range: ClosedRange<Int32>
    package let notation: Notation

    package static let all = [Self.umask, .nice]

    /// The permission bits that are cleared on files that the process creates.
    ///
    /// The default is 0022.
    package static let umask = Self(name: "umask", number: 1, range: 0...0o777, notation: .octal)

    /// The scheduling niceness of the process.
    ///
    /// A negative value requires privileges (setpriority(2)).
    package static let nice = Self(name: "nice", number: 2, range: -20...19, notation: .decimal)
}

extension ProcessAttribute: Hashable {
    package static func == (left: Self, right: Self) -> Bool { left.number == right.number }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.number) }
}

extension ProcessAttribute {
    /// Parses a value of this attribute, and returns `nil` if `text` is malformed or out of range.
    package func value(of text: String) -> Int32? {
        let value: Int32?
        switch self.notation {
        case .decimal: value = Int32(text)
        case .octal:
            let isOctal =
                text.utf8.first == 0x30 && text.utf8.allSatisfy { (0x30...0x37).contains($0) }
            value = isOctal ? Int32(text, radix: 8) : nil
        }
        return value.flatMap { self.range.contains($0) ? $0 : nil }
    }

    /// Formats `value` in the shortest form that can be parsed again.
    package func text(of value: Int32) -> String {
        switch self.notation {
        case .decimal: "\(value)"
        case .octal: value == 0 ? "0" : "0" + String(value, radix: 8)
        }
    }

    /// A description of the allowed values, for error messages.
    package var allowedValuesDescription: String {
        let kind =
            switch self.notation {
            case .decimal: "a whole number"
            case .octal: "an octal number"
            }
        return "\(kind) from \(self.text(of: self.range.lowerBound)) to "
            + self.text(of: self.range.upperBound)
    }
}
