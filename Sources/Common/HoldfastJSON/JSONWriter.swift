/// Writes the tokens of a JSON text (RFC 8259), and escapes every character that a terminal may
/// interpret.
package struct JSONWriter {
    private(set) var bytes: [UInt8] = []
    private let isPretty: Bool
    private var depth = 0

    init(isPretty: Bool) {
        self.isPretty = isPretty
        // One allocation is enough for most documents.
        self.bytes.reserveCapacity(480)
    }

    /// Starts an object or an array.
    mutating func open(_ bracket: Unicode.Scalar) {
        self.append(bracket)
        if self.isPretty { self.append("\n") }
        self.depth += 1
    }

    /// Ends an object or an array.
    mutating func close(_ bracket: Unicode.Scalar) {
        self.depth -= 1
        if self.isPretty {
            self.append("\n")
            self.indent()
        }
        self.append(bracket)
    }

    /// Starts a field of an object or an element of an array.
    mutating func beginMember(isFirst: Bool) {
        if !isFirst { self.append(",") }
        guard self.isPretty else { return }
        if !isFirst { self.append("\n") }
        self.indent()
    }

    mutating func write(name: String) {
        self.write(string: name)
        if self.isPretty { self.write(literal: " : ") } else { self.append(":") }
    }

    mutating func write(literal: consuming String) {
        literal.withUTF8 { self.bytes.append(contentsOf: $0) }
    }

    mutating func write(string: String) {
        var string = string
        self.append("\"")
        string.withUTF8 { text in
            // Runs of plain characters are copied at once.
            var (start, index) = (0, 0)
            while index < text.count {
                guard !Self.isPlain(text[index]) else {
                    index += 1
                    continue
                }
                self.bytes.append(contentsOf: UnsafeBufferPointer(rebasing: text[start..<index]))
                var (rest, decoder) = (text[index...].makeIterator(), UTF8())
                guard case .scalarValue(let scalar) = decoder.decode(&rest) else {
                    preconditionFailure("a string is valid UTF-8")
                }
                self.write(escaping: scalar)
                index += UTF8.width(scalar)
                start = index
            }
            self.bytes.append(contentsOf: UnsafeBufferPointer(rebasing: text[start...]))
        }
        self.append("\"")
    }

    /// Returns whether a byte is an ASCII character that needs no escape.
    private static func isPlain(_ byte: UInt8) -> Bool {
        byte >= 0x20 && byte < 0x7F && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
    }

    private mutating func write(escaping scalar: Unicode.Scalar) {
        switch scalar {
        case "\"": self.write(literal: #"\""#)
        case "\\": self.write(literal: #"\\"#)
        case "\u{8}": self.write(literal: #"\b"#)
        case "\u{C}": self.write(literal: #"\f"#)
        case "\n": self.write(literal: #"\n"#)
        case "\r": self.write(literal: #"\r"#)
        case "\t": self.write(literal: #"\t"#)
        case _ where scalar.isTerminalControl:
            for unit in scalar.utf16 {
                self.write(literal: #"\u"#)
                self.bytes += String(0x10000 + Int(unit), radix: 16).utf8.dropFirst()
            }
        default: UTF8.encode(scalar) { self.bytes.append($0) }
        }
    }

    private mutating func append(_ ascii: Unicode.Scalar) {
        self.bytes.append(UInt8(ascii: ascii))
    }

    private mutating func indent() {
        self.bytes += repeatElement(UInt8(ascii: " "), count: 2 * self.depth)
    }
}
