internal import FoundationEssentials
package import HoldfastJSON

// This is a module of its own, because the static `holdfast` reads JSON and links no Foundation.
extension JSON {
    private static let compactEncoder = Self.makeEncoder([])

    private static func makeEncoder(_ format: JSONEncoder.OutputFormatting) -> JSONEncoder {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes, format]
        return encoder
    }

    /// Encodes a document as JSON text that is safe to print to a terminal.
    ///
    /// Fields are sorted by name, so that equal documents produce identical text. With `pretty`,
    /// the text is indented over several lines.
    ///
    /// - Throws: `JSONError` if the document contains a number that JSON cannot represent, such as
    ///   infinity.
    package static func encode(
        _ document: some Encodable, pretty: Bool = false
    ) throws(JSONError) -> [UInt8] {
        let encoder = pretty ? Self.makeEncoder(.prettyPrinted) : Self.compactEncoder
        let bytes: [UInt8]
        do {
            bytes = try encoder.encode(document).withUnsafeBytes { Array($0) }
        } catch {
            throw error as? JSONError ?? JSONError(reason: "\(error)")
        }
        // The encoder escapes only the 7-bit controls. All others are inside strings.
        guard bytes.contains(where: { $0 >= 0x7F }) else { return bytes }
        var escaped: [UInt8] = []
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            guard scalar.value >= 0x7F, scalar.isTerminalControl else {
                UTF8.encode(scalar) { escaped.append($0) }
                continue
            }
            for unit in scalar.utf16 {
                escaped += "\\u\(String(0x10000 + Int(unit), radix: 16).dropFirst())".utf8
            }
        }
        return escaped
    }

    /// Returns the text that `encode` gives for this value, whose field names must be unique.
    package func serialized(pretty: Bool = false) -> [UInt8] {
        (try? Self.encode(self, pretty: pretty)) ?? []
    }
}
