import Foundation
import HoldfastAPI
import Testing

/// Checks that the messages and tests that the documentation quotes exist.
@Suite("Quotations in the documentation")
struct QuotationTests {
    private static let troubleshooting = "Sources/Documentation/troubleshooting.md"

    @Test("The troubleshooting page has a section for every problem that status reports")
    func problems() throws {
        let codes = FindingDocument.Kind.problems.map(\.rawValue)
        let headings = try SourceFile.text(of: Self.troubleshooting)
            .matches(of: /\n### `(.+)`/).map { String($0.1) }
        try #require(!codes.isEmpty)
        #expect(codes.sorted() == headings.sorted())
    }

    @Test("The fixed text of every message on the troubleshooting page occurs in the sources")
    func messages() throws {
        let sources = try Self.swiftFiles(in: "Sources").joined()
        // Join the string literals that continue on the next line.
        let literals = try NSRegularExpression(pattern: #""\s+\+ "|\\\n +"#)
            .stringByReplacingMatches(
                in: sources, range: NSRange(location: 0, length: sources.utf16.count),
                withTemplate: "")
        let messages = Self.messages(in: try SourceFile.text(of: Self.troubleshooting))
        try #require(!messages.isEmpty)
        for message in messages {
            // An error and its cause are separate literals, printed with a colon between them.
            for part in message.split(separator: #/<\w+>|\.\.\.|: /#) {
                let words = part.trimmingCharacters(in: .whitespaces)
                let occurs = strstr(literals, words) != nil
                #expect(occurs, "no source contains '\(words)' of the message '\(message)'")
            }
        }
    }

    @Test("Every test that SECURITY.md names exists")
    func securityTests() throws {
        let files = try Self.swiftFiles(in: "Tests")
        let names = try SourceFile.text(of: ".github/SECURITY.md").matches(
            of: /`(\w+Tests)\/(\w+)`/)
        try #require(!names.isEmpty)
        for (name, suite, function) in names.map(\.output) {
            let exists = files.contains { file in
                ["struct", "class", "extension"].contains { strstr(file, "\($0) \(suite)") != nil }
                    && strstr(file, "func \(function)(") != nil
            }
            #expect(exists, "there is no test \(name)")
        }
    }

    /// Returns each line of a `text` block, and each code span in a table column titled "Message".
    private static func messages(in page: String) -> [Substring] {
        var messages: [Substring] = []
        var (isInBlock, isInTable) = (false, false)
        for line in page.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("```") {
                isInBlock = line == "```text"
            } else if isInBlock {
                messages.append(line)
            } else if isInTable, line.hasPrefix("|") {
                messages += line.dropFirst().prefix { $0 != "|" }.matches(of: /`(.+?)`/).map(\.1)
            } else {
                isInTable = line.hasPrefix("| Message |")
            }
        }
        return messages
    }

    private static func swiftFiles(in directory: String) throws -> [String] {
        try SourceFile.names(in: directory, recursively: true).filter { $0.hasSuffix(".swift") }
            .map { try SourceFile.text(of: "\(directory)/\($0)") }
    }
}
