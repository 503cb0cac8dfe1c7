internal import Glibc
internal import HoldfastCore

/// Text operations that work on bytes, as the programs whose files are imported do.
///
/// Swift's characters would merge a delimiter with a combining mark that follows it.
extension String {
    init(utf8 bytes: some Collection<UInt8>) { self.init(decoding: bytes, as: UTF8.self) }

    var trimmed: String {
        var bytes = self.utf8.drop(while: \.isBlank)
        while bytes.last?.isBlank == true { bytes = bytes.dropLast() }
        return String(utf8: bytes)
    }

    var words: [String] { self.utf8.split(whereSeparator: \.isBlank).map { String(utf8: $0) } }

    var fileName: String { self.parts(separatedBy: "/").last ?? "" }

    /// The directory that contains the file at this path.
    var directoryName: String {
        guard let slash = self.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == self.startIndex ? "/" : String(utf8: self.utf8[..<slash])
    }

    /// Whether a shell accepts this text as the name of a variable.
    var isVariableName: Bool { JobVariable.isShellName(self) }

    /// The text without a matching pair of quotes around it.
    var unquoted: String {
        guard self.utf8.count >= 2, let first = self.utf8.first, first == self.utf8.last,
            "\"'".utf8.contains(first)
        else { return self }
        return String(utf8: self.utf8.dropFirst().dropLast())
    }

    func has(_ scalar: Unicode.Scalar) -> Bool { self.unicodeScalars.contains(scalar) }

    /// Returns whether a file name matches a glob(7) pattern.
    func matches(_ pattern: String) -> Bool { fnmatch(pattern, self, FNM_PERIOD) == 0 }

    func has(anyOf scalars: String) -> Bool { self.unicodeScalars.contains(where: scalars.has) }

    /// Returns the non-empty parts between any of the ASCII characters in `separators`.
    func parts(separatedBy separators: String) -> [String] {
        self.utf8.split { separators.utf8.contains($0) }.map { String(utf8: $0) }
    }

    /// Returns the text before and after the first of the ASCII characters in `separators`.
    func cut(at separators: String) -> (String, String)? {
        guard let index = self.utf8.firstIndex(where: { separators.utf8.contains($0) }) else {
            return nil
        }
        return (String(utf8: self.utf8[..<index]), String(utf8: self.utf8[index...].dropFirst()))
    }

    /// Returns the text after `prefix`, or `nil` if it does not begin with `prefix`.
    func after(_ prefix: String) -> String? {
        self.utf8.starts(with: prefix.utf8)
            ? String(utf8: self.utf8.dropFirst(prefix.utf8.count)) : nil
    }

    /// Returns the text before `suffix`, or `nil` if it does not end with `suffix`.
    func before(_ suffix: String) -> String? {
        self.utf8.suffix(suffix.utf8.count).elementsEqual(suffix.utf8)
            ? String(utf8: self.utf8.dropLast(suffix.utf8.count)) : nil
    }

    func substituting(_ scalar: Unicode.Scalar, with text: String) -> String {
        guard self.has(scalar) else { return self }
        return self.unicodeScalars.map { $0 == scalar ? text : String($0) }.joined()
    }
}

extension UInt8 {
    var isBlank: Bool { self == 0x20 || self == 0x09 || self == 0x0A || self == 0x0D }
    var isDigit: Bool { (0x30...0x39).contains(self) }
    var isLetter: Bool { (0x61...0x7A).contains(self | 0x20) }
    var isWordByte: Bool { self.isDigit || self.isLetter || self == 0x5F }
}
