import Foundation
import Testing

/// Checks that the developer documentation matches the sources.
@Suite("Developer documentation")
struct DeveloperDocumentationTests {
    static let protocolPage = "Sources/Documentation/internals/protocol.md"
    static let overviewPage = "Sources/Documentation/internals/README.md"
    static let rulePages = (try? Self.files(in: "Sources/Documentation/internals/rules")) ?? []
    static let pages =
        rulePages + [protocolPage, overviewPage, ".github/CONTRIBUTING.md", "Tests/README.md"]

    /// Returns the text of all rules.
    static func rules() throws -> String {
        try Self.rulePages.map { try SourceFile.text(of: $0) }.joined(separator: "\n")
    }

    @Test("Every cited rule has a heading, and every heading is cited")
    func ruleCitations() throws {
        let headings = try Self.rules()
            .matches(of: /\n## ([A-Z][0-9]+):/).map { String($0.1) }
        #expect(Set(headings).count == headings.count, "a rule has two headings")
        var cited: [String: String] = [:]
        for path in try ["Sources", "Tests/Support"].flatMap(Self.files)
        where !Self.pages.contains(path) {
            for rule in try Self.citedRules(in: SourceFile.text(of: path)) { cited[rule] = path }
        }
        for (rule, path) in cited.sorted(by: { $0.key < $1.key }) {
            #expect(headings.contains(rule), "\(path) cites \(rule), which has no heading")
        }
        for rule in headings {
            #expect(cited[rule] != nil, "\(rule) has a heading, but is never cited")
        }
    }

    @Test(
        "Every file that a page names exists and contains the symbols attributed to it",
        arguments: pages)
    func fileReferences(page: String) throws {
        // Join the lines, because a sentence can span several of them.
        let text = try SourceFile.text(of: page).split(whereSeparator: \.isWhitespace)
            .joined(separator: " ")
        let paths = try Self.files(in: "Sources") + Self.files(in: "Tests")
        let known = Dictionary(grouping: paths) { String($0.split(separator: "/").last ?? "") }
        for name in text.matches(of: /`([\w+\-]+\.(?:swift|c|h))`/).map({ String($0.1) }) {
            #expect(known[name] != nil, "there is no \(name)")
        }
        // Match phrases of the form "`Symbol` in `File.swift`", with one or more symbols.
        for match in text.matches(of: /((?:`\w+`(?:, | and ))*`\w+`) in `([\w+\-]+\.\w+)`/) {
            let sources = try (known[String(match.2)] ?? []).map { try SourceFile.text(of: $0) }
            for word in match.1.matches(of: /\w+/).map(\.0) where word != "and" {
                #expect(sources.contains { $0.contains(word) }, "\(match.2) has no \(word)")
            }
        }
    }

    @Test("The README of the sources lists every module under its directory")
    func moduleList() throws {
        let sections = try SourceFile.text(of: "Sources/README.md").components(separatedBy: "\n## ")
        for (module, path) in try SourceFile.modules() {
            let section = sections.first { $0.hasPrefix(path.split(separator: "/")[1] + "\n") }
            #expect(section?.contains("`\(module)`") == true, "\(path) is missing")
        }
    }

    /// Returns the repository paths of the Swift, C and Markdown files under `directory`.
    private static func files(in directory: String) throws -> [String] {
        try SourceFile.names(in: directory, recursively: true)
            .filter { $0.contains(/\.(swift|c|h|md)$/) }.sorted().map { "\(directory)/\($0)" }
    }

    /// Returns the protocol rules that a text cites, such as `P9` or `S11`.
    ///
    /// Searching all sources takes half a second. A time zone rule such as `M3.5.0` does not count
    /// as a citation.
    private static func citedRules(in text: String) throws -> Set<String> {
        let word = try NSRegularExpression(pattern: #"\b[PMDSGCINXRV]1?\d{1,2}\b(?!\.\d)"#)
        let whole = NSRange(text.startIndex..., in: text)
        return Set(
            word.matches(in: text, range: whole).compactMap { match in
                Range(match.range, in: text).map { String(text[$0]) }
            })
    }
}
