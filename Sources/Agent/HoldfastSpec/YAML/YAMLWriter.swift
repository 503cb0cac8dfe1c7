internal import CYAML
internal import HoldfastJSON

/// Serializes a node tree as YAML that has the same meaning in YAML 1.1 and 1.2.
///
/// libyaml writes the text, and this type chooses the style of each value.
package enum YAMLWriter {
    /// The most characters that the items of a list on one line have.
    private static let flowLimit = 74

    /// Returns `node` as YAML text that ends with a newline.
    static func write(_ node: YAMLNode) -> String {
        var (emitter, document, output) = (yaml_emitter_t(), yaml_document_t(), [UInt8]())
        yaml_document_initialize(&document, nil, nil, nil, 1, 1)
        _ = Self.add(node, to: &document)
        yaml_emitter_initialize(&emitter)
        defer { yaml_emitter_delete(&emitter) }
        yaml_emitter_set_unicode(&emitter, 1)
        yaml_emitter_set_width(&emitter, -1)
        withUnsafeMutablePointer(to: &output) { output in
            yaml_emitter_set_output(
                &emitter,
                { output, bytes, count in
                    output?.assumingMemoryBound(to: [UInt8].self).pointee += UnsafeBufferPointer(
                        start: bytes, count: count)
                    return 1
                }, output)
            // It frees the document, and fails only for lack of memory.
            let status = yaml_emitter_dump(&emitter, &document)
            precondition(status == 1, "libyaml cannot write a document")
        }
        // libyaml passes some controls on, such as bidirectional ones. They are always in double quotes.
        guard output.contains(where: { $0 > 0x7F }) else {
            return String(decoding: output, as: UTF8.self)
        }
        return String(decoding: output, as: UTF8.self).unicodeScalars.map {
            guard !$0.isASCII, $0.isTerminalControl else { return String($0) }
            return "\\u" + String($0.value | 0x10000, radix: 16).dropFirst()
        }.joined()
    }

    private static func add(_ node: YAMLNode, to document: inout yaml_document_t) -> Int32 {
        switch node.content {
        case .scalar(let text, let isString):
            let isBlock =
                text.utf8.contains(0x0A) && text != "\n" && !text.hasSuffix("\n\n")
                && !text.unicodeScalars.contains { $0 != "\n" && $0.isTerminalControl }
            let style =
                !isString || Self.isPlain(text)
                ? YAML_PLAIN_SCALAR_STYLE
                : isBlock ? YAML_LITERAL_SCALAR_STYLE : YAML_DOUBLE_QUOTED_SCALAR_STYLE
            return yaml_document_add_scalar(
                &document, nil, Array(text.utf8) + [0], Int32(text.utf8.count), style)
        case .sequence(let items):
            let width = items.reduce(0) { width, item in
                guard case .scalar(let text, _) = item.content, !text.contains("\n") else {
                    return Self.flowLimit + 1
                }
                return width + text.count + 2
            }
            let list = yaml_document_add_sequence(
                &document, nil,
                width > Self.flowLimit ? YAML_BLOCK_SEQUENCE_STYLE : YAML_FLOW_SEQUENCE_STYLE)
            for item in items.map({ Self.add($0, to: &document) }) {
                yaml_document_append_sequence_item(&document, list, item)
            }
            return list
        case .mapping(let pairs):
            let mapping = yaml_document_add_mapping(&document, nil, YAML_BLOCK_MAPPING_STYLE)
            for pair in pairs {
                let (key, value) = (
                    Self.add(pair.key, to: &document), Self.add(pair.value, to: &document)
                )
                yaml_document_append_mapping_pair(&document, mapping, key, value)
            }
            return mapping
        }
    }

    /// Formats a string as a single-line scalar, in double quotes unless it is unambiguous without
    /// them.
    package static func inlineScalar(_ text: String) -> String {
        Self.isPlain(text) ? text : Self.doubleQuoted(text)
    }

    /// Returns a scalar in double quotes, with escapes for what a terminal or YAML would interpret.
    package static func doubleQuoted(_ text: String) -> String {
        // A leading control character forces the style, and its escape is removed again.
        "\"" + String(Self.write(.string("\0" + text)).unicodeScalars.dropFirst(3).dropLast())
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
}
