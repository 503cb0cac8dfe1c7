internal import HoldfastJSON

/// A frequent document that writes its own fields, because `JSONEncoder` needs 67,000 instructions for a small one.
package protocol JSONFieldWritable {
    /// Writes the fields that `encode(to:)` encodes, sorted by name.
    func writeFields(to out: inout JSONFieldWriter)
}

/// Writes an object with the same text as `JSON.encode`, to which it leaves all rare cases.
package struct JSONFieldWriter {
    private var bytes: [UInt8] = []

    /// Returns the JSON text of a document.
    package static func encode(_ document: some JSONFieldWritable) -> [UInt8] {
        var out = Self()
        out.bytes.reserveCapacity(256)
        out.append(document)
        return out.bytes
    }

    package mutating func write(_ name: StaticString, _ text: String?) {
        guard var text else { return }
        guard text.withUTF8({ $0.count { !(0x20..<0x7F ~= $0) } }) == 0 else {
            return self.write(name, encoding: text)
        }
        self.begin(name)
        self.bytes.append(UInt8(ascii: "\""))
        // Unlike a search, a count is vectorized.
        if text.withUTF8({ $0.count(where: Self.needsEscape) }) > 0 {
            for byte in text.utf8 {
                if Self.needsEscape(byte) { self.bytes.append(UInt8(ascii: "\\")) }
                self.bytes.append(byte)
            }
        } else {
            self.bytes += text.utf8
        }
        self.bytes.append(UInt8(ascii: "\""))
    }

    package mutating func write(_ name: StaticString, _ number: UInt64?) {
        if let number { self.write(name, literal: number.description) }
    }

    package mutating func write(_ name: StaticString, _ number: Int?) {
        if let number { self.write(name, literal: number.description) }
    }

    package mutating func write(_ name: StaticString, _ flag: Bool?) {
        if let flag { self.write(name, literal: flag ? "true" : "false") }
    }

    package mutating func write(_ name: StaticString, _ number: Double?) {
        guard let number, number.isFinite else { return }
        let text = number.description
        self.write(name, literal: text.hasSuffix(".0") ? String(text.dropLast(2)) : text)
    }

    package mutating func write(_ name: StaticString, _ document: (some JSONFieldWritable)?) {
        guard let document else { return }
        self.begin(name)
        self.append(document)
    }

    /// Writes a field with `JSON.encode`, and omits a value that JSON cannot represent.
    package mutating func write(_ name: StaticString, encoding value: (some Encodable)?) {
        guard let value, let text = try? JSON.encode(value) else { return }
        self.begin(name)
        self.bytes += text
    }

    private static func needsEscape(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
    }

    private mutating func write(_ name: StaticString, literal: String) {
        self.begin(name)
        self.bytes += literal.utf8
    }

    private mutating func begin(_ name: StaticString) {
        if self.bytes.last != UInt8(ascii: "{") { self.bytes.append(UInt8(ascii: ",")) }
        self.bytes.append(UInt8(ascii: "\""))
        name.withUTF8Buffer { self.bytes += $0 }
        self.bytes += "\":".utf8
    }

    private mutating func append(_ document: some JSONFieldWritable) {
        self.bytes.append(UInt8(ascii: "{"))
        document.writeFields(to: &self)
        self.bytes.append(UInt8(ascii: "}"))
    }
}
