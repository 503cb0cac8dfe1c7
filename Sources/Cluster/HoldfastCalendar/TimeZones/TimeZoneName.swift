/// A validated name of a time zone in the tz database, such as `Europe/Berlin`.
///
/// The name is also used as a path in the database's directory, so validation prevents path
/// traversal.
package struct TimeZoneName: Hashable, Sendable, CustomStringConvertible {
    package static let utc = TimeZoneName(checked: "UTC")

    package let text: String

    private init(checked text: String) {
        self.text = text
    }

    /// Validates a time zone name.
    ///
    /// - Throws: `InvalidTimeZoneName` with a reason that completes the sentence "it is …".
    package init(_ text: String) throws(InvalidTimeZoneName) {
        let parts = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard !text.isEmpty, text.utf8.count <= 64, parts.count <= 3 else {
            throw InvalidTimeZoneName(reason: "not a time zone name such as Europe/Berlin")
        }
        guard parts.allSatisfy(Self.isValidComponent) else {
            throw InvalidTimeZoneName(
                reason: "not a valid time zone name: use letters, digits, '_', '-', '+' and "
                    + "single slashes")
        }
        switch text.lowercased() {
        case "local", "localtime", "posixrules":
            throw InvalidTimeZoneName(
                reason: "host-dependent; use a time zone name such as Europe/Berlin")
        case "z", "utc", "gmt":
            guard text == "UTC" || text == "GMT" else {
                throw InvalidTimeZoneName(reason: "not the standard spelling", suggestion: "UTC")
            }
        default: break
        }
        if let first = parts.first, parts.count > 1, ["posix", "right"].contains(String(first)) {
            throw InvalidTimeZoneName(
                reason: "a time zone variant; remove the prefix",
                suggestion: String(text.dropFirst(first.count + 1)))
        }
        self.text = text
    }

    package var description: String { self.text }

    private static func isValidComponent(_ part: Substring.UTF8View) -> Bool {
        guard let first = part.first, Self.isLetterOrDigit(first) else { return false }
        return part.allSatisfy {
            Self.isLetterOrDigit($0) || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "-")
                || $0 == UInt8(ascii: "+")
        }
    }

    private static func isLetterOrDigit(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: false
        }
    }
}

/// The error for an invalid time zone name.
///
/// `reason` completes the sentence "it is …".
package struct InvalidTimeZoneName: Error, Hashable, Sendable {
    package var reason: String
    package var suggestion: String?

    package init(reason: String, suggestion: String? = nil) {
        self.reason = reason
        self.suggestion = suggestion
    }
}
