import Foundation

/// A `Codable` struct or enum of `HoldfastAPI`, as its source code declares it.
///
/// The parser relies on the layout that swift-format enforces.
struct DocumentDeclaration {
    /// A stored property or an enum case.
    struct Member {
        var name: String
        /// The type of a property.
        var type = ""
        /// The doc comment.
        var comment: String
    }

    var isEnum: Bool
    /// The doc comment.
    var comment: String
    var members: [Member] = []
    /// The JSON name of each member whose Swift name is different.
    var jsonNames: [String: String] = [:]
    /// Whether the type is part of a request, in which unknown fields are rejected.
    var isRequest = false

    /// Returns all declarations by qualified name, such as `KeyDocument.State`.
    static func all() throws -> [String: Self] {
        let directory = GoldenSet.repository.path + "/Sources/Clients/HoldfastAPI/"
        var all: [String: Self] = [:]
        for path in try FileManager.default.subpathsOfDirectory(atPath: directory)
        where path.hasSuffix(".swift") {
            let text = try String(contentsOfFile: directory + path, encoding: .utf8)
            if text.contains(": Codable") { Self.parse(text, into: &all) }
        }
        return all
    }

    private static func parse(_ text: String, into all: inout [String: Self]) {
        // The names of the enclosing types, one for each level of indentation.
        var scope: [String] = []
        var comment = ""
        // A property is stored even if it has a private setter or an observer.
        let text = text.replacingOccurrences(of: "public private(set) ", with: "public ")
            .replacingOccurrences(of: #" \{(\n +didSet)"#, with: "$1", options: .regularExpression)
            // A log's output is stored as bytes, and encoded on demand.
            .replacingOccurrences(
                of: "var base64: String? {\n        get", with: "var base64: String?\n        get")
        for line in text.split(separator: "\n") {
            let code = line.drop { $0 == " " }
            if code.hasPrefix("///") {
                comment += code.dropFirst(3)
                continue
            }
            defer { comment = "" }
            let depth = (line.utf8.count - code.utf8.count) / 4
            guard depth <= scope.count else { continue }
            scope.removeLast(scope.count - depth)
            var words = code.split(separator: " ").map(String.init)
            if words.first == "public" || words.first == "package" { words.removeFirst() }
            guard words.count >= 2 else { continue }
            let name = words[1].trimmingCharacters(in: [":", ","])
            let owner = scope.filter { $0 != "CodingKeys" }.joined(separator: ".")
            let summary = comment.trimmingCharacters(in: .whitespaces)
            switch words[0] {
            case "struct", "enum":
                scope.append(name)
                if code.contains("TypoSuggestingCodingKey") { all[owner]?.isRequest = true }
                guard code.contains("Codable") else { continue }
                all[scope.joined(separator: ".")] = Self(
                    isEnum: words[0] == "enum", comment: summary)
            case "var" where !code.contains("{"), "let":
                let declaration = words.dropFirst(2).joined(separator: " ")
                let parts = declaration.components(separatedBy: "= ")
                let type = parts[0].isEmpty ? Self.type(ofLiteral: parts[1]) : parts[0]
                all[owner]?.members.append(
                    Member(
                        name: name, type: type.trimmingCharacters(in: .whitespaces),
                        comment: summary))
            case "case":
                for item in code.dropFirst("case ".count).components(separatedBy: ", ") {
                    let parts = item.components(separatedBy: " = ")
                    if parts.count == 2 {
                        all[owner]?.jsonNames[parts[0]] = String(parts[1].dropFirst().dropLast())
                    }
                    guard scope.last != "CodingKeys" else { continue }
                    all[owner]?.members.append(Member(name: parts[0], comment: summary))
                }
            default: break
            }
        }
    }

    /// Returns the type of an initial value such as `0`, `false` or `Type.case`.
    private static func type(ofLiteral text: String) -> String {
        if Int(text) != nil { return "Int" }
        if Bool(text) != nil { return "Bool" }
        return text.split(separator: ".").dropLast().joined(separator: ".")
    }
}
