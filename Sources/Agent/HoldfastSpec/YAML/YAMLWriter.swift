internal import HoldfastJSON

/// Serializes a node tree as YAML that has the same meaning in YAML 1.1 and 1.2.
package struct YAMLWriter {
    private var lines: [String] = []

    /// Returns `node` as YAML text that ends with a newline.
    static func write(_ node: YAMLNode) -> String {
        var writer = Self()
        writer.writeValue(node, after: "", indent: 0)
        return writer.lines.joined(separator: "\n") + "\n"
    }

    /// Writes one value.
    ///
    /// `head` is the text that precedes the value on its first line.
    private mutating func writeValue(_ node: YAMLNode, after head: String, indent: Int) {
        let space = head.isEmpty ? "" : " "
        switch node.content {
        case .scalar(let text, let isString):
            if isString, let block = Self.blockScalar(text, indent: indent) {
                self.lines.append(head + space + block)
            } else {
                self.lines.append(head + space + (isString ? Self.inlineScalar(text) : text))
            }
        case .sequence(let items):
            if let flow = Self.flowSequence(items), head.count + flow.count <= 90 {
                self.lines.append(head + space + flow)
                return
            }
            if !head.isEmpty { self.lines.append(head) }
            for item in items {
                self.writeValue(item, after: Self.indentation(indent) + "-", indent: indent + 1)
            }
        case .mapping(let pairs):
            guard !pairs.isEmpty else {
                self.lines.append(head + space + "{}")
                return
            }
            // The first field of a list item goes on the line of the dash.
            let isListItem = head.hasSuffix("-")
            if !head.isEmpty, !isListItem { self.lines.append(head) }
            for (index, pair) in pairs.enumerated() {
                guard case .scalar(let name, _) = pair.key.content else { continue }
                let start = isListItem && index == 0 ? head + " " : Self.indentation(indent)
                self.writeValue(
                    pair.value, after: start + Self.inlineScalar(name) + ":", indent: indent + 1)
            }
        }
    }

    private static func indentation(_ indent: Int) -> String {
        String(repeating: "  ", count: indent)
    }

    private static func flowSequence(_ items: [YAMLNode]) -> String? {
        var words: [String] = []
        for item in items {
            guard case .scalar(let text, let isString) = item.content, !text.contains("\n") else {
                return nil
            }
            words.append(isString ? Self.inlineScalar(text) : text)
        }
        return "[" + words.joined(separator: ", ") + "]"
    }

    /// Formats a string as a single-line scalar, in double quotes unless it is unambiguous without
    /// them.
    package static func inlineScalar(_ text: String) -> String {
        Self.isPlain(text) ? text : Self.doubleQuoted(text)
    }

    /// Returns a scalar in double quotes, with escapes for what a terminal or YAML would interpret.
    package static func doubleQuoted(_ text: String) -> String {
        "\"" + text.unicodeScalars.map(Self.escaped).joined() + "\""
    }

    private static func isPlain(_ text: String) -> Bool {
        let reservedWords = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"]
        guard let first = text.utf8.first, text.utf8.last != 0x20 else { return false }
        let isLetter = (0x41...0x5A).contains(first) || (0x61...0x7A).contains(first)
        guard isLetter || first == 0x2F || first == 0x5F else { return false }
        return !reservedWords.contains(text.lowercased())
            && text.utf8.allSatisfy { byte in
                switch byte {
                case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
                default: " /_.@%+=-".utf8.contains(byte)
                }
            }
    }

    private static func escaped(_ scalar: Unicode.Scalar) -> String {
        switch scalar.value {
        case 0x22: "\\\""
        case 0x5C: "\\\\"
        case 0x0A: "\\n"
        case 0x09: "\\t"
        case 0...0x1F, 0x7F...0x9F: "\\x" + Self.hexadecimal(scalar.value, digits: 2)
        case ...0xFFFF where scalar.isTerminalControl || scalar.value >= 0xFFFE:
            "\\u" + Self.hexadecimal(scalar.value, digits: 4)
        case _ where scalar.isTerminalControl: "\\U" + Self.hexadecimal(scalar.value, digits: 8)
        default: String(scalar)
        }
    }

    private static func hexadecimal(_ value: UInt32, digits: Int) -> String {
        let text = String(value, radix: 16)
        return String(repeating: "0", count: max(0, digits - text.utf8.count)) + text
    }

    /// Formats a multiline string as a literal block scalar (`|`), or returns `nil` if that style
    /// could alter the text.
    private static func blockScalar(_ text: String, indent: Int) -> String? {
        guard text.utf8.contains(0x0A), !text.hasSuffix("\n\n") else { return nil }
        let isPrintable = text.unicodeScalars.allSatisfy { scalar in
            scalar == "\n" || scalar == "\t" || !Self.escaped(scalar).hasPrefix("\\")
                || scalar == "\"" || scalar == "\\"
        }
        guard isPrintable else { return nil }
        let body = text.hasSuffix("\n") ? text.dropLast() : Substring(text)
        let lines = body.split(separator: "\n", omittingEmptySubsequences: false)
        guard let first = lines.first, !first.isEmpty, first.first != " ", first.first != "\t",
            lines.allSatisfy({ $0.isEmpty || !$0.allSatisfy(\.isWhitespace) })
        else { return nil }
        let indentation = Self.indentation(indent)
        return (text.hasSuffix("\n") ? "|" : "|-")
            + lines.map { $0.isEmpty ? "\n" : "\n" + indentation + $0 }.joined()
    }
}
