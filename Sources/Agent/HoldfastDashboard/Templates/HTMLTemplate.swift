internal import HoldfastAPI
internal import HoldfastCore

/// An HTML template in a subset of the Mustache language.
///
/// | Tag | Meaning |
/// |---|---|
/// | `{{name}}` | The value, escaped for text and for quoted attributes |
/// | `{{%name}}` | The value, percent-encoded for a URL |
/// | `{{.}}` | The value of the innermost section |
/// | `{{#name}}…{{/name}}` | The contents, once for each of the value's `sectionItems` |
/// | `{{^name}}…{{/name}}` | The contents, if the value has no `sectionItems` |
/// | `{{>name}}` | The template in the file `name.html` |
///
/// No tag prints a value without escaping it. A name is looked up from the innermost section
/// outward, and an undefined name is an error.
struct HTMLTemplate: Sendable {
    /// An error in a template, or a name that the page does not define.
    struct Invalid: Error, Equatable {
        var reason: String
    }

    private enum Node {
        case literal([UInt8])
        case value(String, isURLComponent: Bool)
        case section(String, isInverted: Bool, [Node])
    }

    private static let maxIncludeDepth = 8

    private let nodes: [Node]

    /// Parses a template.
    ///
    /// `partial` returns the text of an included template, or `nil` if there is none.
    init(_ text: String, partial: (String) -> String? = { _ in nil }) throws(Invalid) {
        var rest = Array(text.utf8)[...]
        self.nodes = try Self.parse(&rest, until: nil, depth: 0, partial)
    }

    private static func parse(
        _ rest: inout ArraySlice<UInt8>, until section: String?, depth: Int,
        _ partial: (String) -> String?
    ) throws(Invalid) -> [Node] {
        var nodes: [Node] = []
        while let start = Self.index(ofDoubled: "{", in: rest) {
            guard let end = Self.index(ofDoubled: "}", in: rest[start...]) else {
                throw Invalid(reason: "a tag is not closed")
            }
            nodes.append(.literal(Array(rest[..<start])))
            let tag = String(decoding: rest[start + 2..<end], as: UTF8.self)
            let name = String(tag.dropFirst())
            rest = rest[(end + 2)...]
            switch tag.first {
            case "#", "^":
                let body = try Self.parse(&rest, until: name, depth: depth, partial)
                nodes.append(.section(name, isInverted: tag.first == "^", body))
            case "/":
                guard name == section else { throw Invalid(reason: "'\(name)' is not open") }
                return nodes
            case ">":
                guard depth < Self.maxIncludeDepth, let text = partial(name) else {
                    throw Invalid(reason: "cannot include '\(name)'")
                }
                var included = Array(text.utf8)[...]
                nodes += try Self.parse(&included, until: nil, depth: depth + 1, partial)
            case "%": nodes.append(.value(name, isURLComponent: true))
            default: nodes.append(.value(tag, isURLComponent: false))
            }
        }
        if let section { throw Invalid(reason: "'\(section)' is not closed") }
        return nodes + [.literal(Array(rest))]
    }

    private static func index(ofDoubled brace: Unicode.Scalar, in bytes: ArraySlice<UInt8>) -> Int?
    {
        let byte = UInt8(ascii: brace)
        var index = bytes.startIndex
        while index + 1 < bytes.endIndex {
            if bytes[index] == byte, bytes[index + 1] == byte { return index }
            index += 1
        }
        return nil
    }

    /// Returns the HTML for `fields`, in UTF-8.
    func render(_ fields: TemplateFields) throws(Invalid) -> [UInt8] {
        var (output, scopes) = ([UInt8](), [fields as any TemplateValue])
        try Self.render(self.nodes, &scopes, to: &output)
        return output
    }

    private static func render(
        _ nodes: [Node], _ scopes: inout [any TemplateValue], to output: inout [UInt8]
    ) throws(Invalid) {
        for node in nodes {
            switch node {
            case .literal(let bytes): output += bytes
            case .value(let name, let isURLComponent):
                let text = try Self.value(of: name, in: scopes).templateText
                Self.escape(isURLComponent ? PercentEncoding.encode(text) : text, to: &output)
            case .section(let name, let isInverted, let body):
                let items = try Self.value(of: name, in: scopes).sectionItems
                if isInverted, items.isEmpty { try Self.render(body, &scopes, to: &output) }
                for item in items where !isInverted {
                    scopes.append(item)
                    try Self.render(body, &scopes, to: &output)
                    scopes.removeLast()
                }
            }
        }
    }

    private static func value(
        of name: String, in scopes: [any TemplateValue]
    ) throws(Invalid) -> any TemplateValue {
        for scope in scopes.reversed() {
            if name == "." { return scope }
            if let value = (scope as? TemplateFields)?[name] { return value }
        }
        throw Invalid(reason: "'\(name)' is not defined")
    }

    /// Appends `text` with its markup escaped and its control characters made visible.
    private static func escape(_ text: String, to output: inout [UInt8]) {
        for byte in TerminalSanitizer.sanitizeMultiline(text).utf8 {
            switch byte {
            case UInt8(ascii: "&"): output += "&amp;".utf8
            case UInt8(ascii: "<"): output += "&lt;".utf8
            case UInt8(ascii: ">"): output += "&gt;".utf8
            case UInt8(ascii: "\""): output += "&quot;".utf8
            case UInt8(ascii: "'"): output += "&#39;".utf8
            default: output.append(byte)
            }
        }
    }
}
