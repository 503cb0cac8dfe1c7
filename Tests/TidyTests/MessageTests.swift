import Foundation
import Testing

/// Enforces the conventions for the text of messages.
@Suite("Messages in the sources")
struct MessageTests {
    /// Returns the text of a file without its comments, and with continued literals joined.
    private static func literals(of file: SourceFile) -> String {
        file.text.replacingOccurrences(
            of: #"(?m)^ *//.*$|"\s+\+ ""#, with: "", options: .regularExpression)
    }

    @Test("Every value in a command that a message recommends is inserted with \\(shell:)")
    func commandsQuoteTheirArguments() throws {
        let unquoted =
            #"(?:['"]|: |\\n +|" +)holdfast(?: (?:[^'"\n\\]|\\\(shell:)*)?\\\((?!shell:)"#
        for file in try SourceFile.all(in: "Sources") where !file.code(with: "holdfast ").isEmpty {
            let text = Self.literals(of: file)
            guard let range = text.range(of: unquoted, options: .regularExpression) else {
                continue
            }
            Issue.record("\(file.path): \(text[range])")
        }
    }
}
