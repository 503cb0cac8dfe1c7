internal import HoldfastCore

/// A strict recursive-descent parser for JSON text (RFC 8259).
///
/// It rejects all input that the grammar does not allow, as well as objects with duplicate field
/// names.
struct JSONParser {
    /// The maximum nesting depth of arrays and objects.
    ///
    /// Deeper input is rejected, so that it cannot overflow the stack.
    private static let maxDepth = 512
    /// The number of fields up to which duplicate names are found by linear search, which is faster
    /// than a set for small objects.
    private static let linearSearchLimit = 16

    private enum ParseError: Error {
        case syntax, invalidUTF8
        case field(JSONError)
    }

    private let bytes: [UInt8]
    private var index = 0

    private init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// Parses one complete JSON text.
    ///
    /// - Throws: `JSONError` with the line and column of a syntax error, or the path of a duplicate
    ///   field.
    static func parse(_ bytes: [UInt8]) throws(JSONError) -> JSON {
        var parser = JSONParser(bytes)
        do throws(ParseError) {
            let value = try parser.parseValue(depth: 0)
            parser.skipWhitespace()
            guard parser.index == bytes.count else { throw .syntax }
            return value
        } catch {
            switch error {
            case .syntax: throw JSONError(location: parser.location, reason: "invalid JSON")
            case .invalidUTF8:
                throw JSONError(
                    location: parser.location, reason: "invalid UTF-8 in the preceding string")
            case .field(let fieldError): throw fieldError
            }
        }
    }

    /// The line and column of the current byte.
    ///
    /// Both start at 1, and columns count bytes.
    private var location: String {
        let before = self.bytes[..<min(self.index, self.bytes.count)]
        let line = before.count { $0 == UInt8(ascii: "\n") } + 1
        let start = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
        return "line \(line), column \(before.count - start + 1)"
    }

    private var currentByte: UInt8? {
        self.index < self.bytes.count ? self.bytes[self.index] : nil
    }

    private mutating func skipWhitespace() {
        while let byte = self.currentByte,
            byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09
        {
            self.index += 1
        }
    }

    private mutating func expect(_ scalar: Unicode.Scalar) throws(ParseError) {
        guard self.consume(scalar) else { throw .syntax }
    }

    private mutating func consume(_ scalar: Unicode.Scalar) -> Bool {
        guard self.currentByte == UInt8(ascii: scalar) else { return false }
        self.index += 1
        return true
    }

    private mutating func parseValue(depth: Int) throws(ParseError) -> JSON {
        self.skipWhitespace()
        guard depth < Self.maxDepth else { throw .syntax }
        switch self.currentByte {
        case UInt8(ascii: "{"): return .object(try self.parseObject(depth: depth))
        case UInt8(ascii: "["): return .array(try self.parseArray(depth: depth))
        case UInt8(ascii: "\""): return .string(try self.parseString())
        case UInt8(ascii: "t"): return try self.parseLiteral("true", .bool(true))
        case UInt8(ascii: "f"): return try self.parseLiteral("false", .bool(false))
        case UInt8(ascii: "n"): return try self.parseLiteral("null", .null)
        default: return .number(try self.parseNumber())
        }
    }

    private mutating func parseLiteral(_ word: StaticString, _ value: JSON) throws(ParseError)
        -> JSON
    {
        for offset in 0..<word.utf8CodeUnitCount {
            guard self.currentByte == word.utf8Start[offset] else { throw .syntax }
            self.index += 1
        }
        return value
    }

    private mutating func parseObject(depth: Int) throws(ParseError) -> [JSON.Field] {
        try self.expect("{")
        var fields: [JSON.Field] = []
        var names: Set<String> = []
        self.skipWhitespace()
        if self.consume("}") { return fields }
        repeat {
            self.skipWhitespace()
            let name = try self.parseString()
            guard Self.isUnique(name, among: fields, &names) else {
                throw .field(JSONError(reason: "'\(name)' is given twice"))
            }
            self.skipWhitespace()
            try self.expect(":")
            do throws(ParseError) {
                fields.append(JSON.Field(name, try self.parseValue(depth: depth + 1)))
            } catch {
                guard case .field(let fieldError) = error else { throw error }
                throw .field(fieldError.prependingPath(name))
            }
            self.skipWhitespace()
        } while self.consume(",")
        try self.expect("}")
        return fields
    }

    private static func isUnique(
        _ name: String, among fields: [JSON.Field], _ names: inout Set<String>
    ) -> Bool {
        guard fields.count >= Self.linearSearchLimit else {
            return !fields.contains { $0.name == name }
        }
        if names.isEmpty { names = Set(fields.map(\.name)) }
        return names.insert(name).inserted
    }

    private mutating func parseArray(depth: Int) throws(ParseError) -> [JSON] {
        try self.expect("[")
        var items: [JSON] = []
        self.skipWhitespace()
        if self.consume("]") { return items }
        repeat {
            do throws(ParseError) {
                items.append(try self.parseValue(depth: depth + 1))
            } catch {
                guard case .field(let fieldError) = error else { throw error }
                throw .field(fieldError.prependingPath("[\(items.count)]"))
            }
            self.skipWhitespace()
        } while self.consume(",")
        try self.expect("]")
        return items
    }

    // MARK: Numbers

    private mutating func parseNumber() throws(ParseError) -> String {
        let start = self.index
        _ = self.consume("-")
        if !self.consume("0") { try self.expectDigits() }
        if self.consume(".") { try self.expectDigits() }
        if self.consume("e") || self.consume("E") {
            if !self.consume("+") { _ = self.consume("-") }
            try self.expectDigits()
        }
        return String(decoding: self.bytes[start..<self.index], as: UTF8.self)
    }

    private mutating func expectDigits() throws(ParseError) {
        let start = self.index
        while let byte = self.currentByte, (0x30...0x39).contains(byte) { self.index += 1 }
        guard self.index > start else { throw .syntax }
    }

    // MARK: Strings

    private mutating func parseString() throws(ParseError) -> String {
        try self.expect("\"")
        let start = self.index
        self.index = self.bytes.withUnsafeBufferPointer { bytes in
            bytes[start...].firstIndex {
                $0 < 0x20 || $0 == UInt8(ascii: "\\") || $0 == UInt8(ascii: "\"")
            } ?? bytes.count
        }
        if self.currentByte == UInt8(ascii: "\"") {
            self.index += 1
            return try self.decodeUTF8(self.bytes[start..<self.index - 1])
        }
        return try self.parseEscapedString(after: self.bytes[start..<self.index])
    }

    /// Parses the remainder of a JSON string that contains an escape sequence.
    private mutating func parseEscapedString(after start: ArraySlice<UInt8>) throws(ParseError)
        -> String
    {
        var text = start
        while let byte = self.currentByte, byte >= 0x20 {
            self.index += 1
            switch byte {
            case UInt8(ascii: "\""): return try self.decodeUTF8(text)
            case UInt8(ascii: "\\"): text += try self.parseEscape()
            default: text.append(byte)
            }
        }
        throw .syntax
    }

    private func decodeUTF8(_ bytes: ArraySlice<UInt8>) throws(ParseError) -> String {
        // Validation costs far more than this check, and most strings are ASCII.
        if bytes.reduce(0, |) < 0x80 { return String(decoding: bytes, as: UTF8.self) }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .invalidUTF8
        }
        return text
    }

    private mutating func parseEscape() throws(ParseError) -> [UInt8] {
        let escaped: UInt8
        switch self.currentByte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"):
            escaped = self.bytes[self.index]
        case UInt8(ascii: "b"): escaped = 0x08
        case UInt8(ascii: "f"): escaped = 0x0C
        case UInt8(ascii: "n"): escaped = 0x0A
        case UInt8(ascii: "r"): escaped = 0x0D
        case UInt8(ascii: "t"): escaped = 0x09
        case UInt8(ascii: "u"):
            self.index += 1
            return Array(String(try self.parseUnicodeEscape()).utf8)
        default: throw .syntax
        }
        self.index += 1
        return [escaped]
    }

    private mutating func parseUnicodeEscape() throws(ParseError) -> Character {
        var value = try self.parseCodeUnit()
        if (0xD800..<0xDC00).contains(value) {
            // This is the high surrogate of a UTF-16 surrogate pair (RFC 8259, section 7).
            try self.expect("\\")
            try self.expect("u")
            let second = try self.parseCodeUnit()
            guard (0xDC00..<0xE000).contains(second) else { throw .syntax }
            value = 0x10000 + (value - 0xD800) << 10 + (second - 0xDC00)
        }
        guard let scalar = Unicode.Scalar(value) else { throw .syntax }
        return Character(scalar)
    }

    private mutating func parseCodeUnit() throws(ParseError) -> UInt32 {
        var value: UInt32 = 0
        for _ in 0..<4 {
            guard let digit = self.currentByte.flatMap(Self.hexValue) else { throw .syntax }
            self.index += 1
            value = value << 4 | digit
        }
        return value
    }

    /// Returns the value of a hexadecimal digit, or `nil` for any other byte.
    private static func hexValue(_ byte: UInt8) -> UInt32? {
        switch byte {
        case 0x30...0x39: UInt32(byte - 0x30)
        case 0x41...0x46: UInt32(byte - 0x41 + 10)
        case 0x61...0x66: UInt32(byte - 0x61 + 10)
        default: nil
        }
    }
}
