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

    /// The files that must interpret the messages of etcd, libpq or OpenSSL.
    private static let foreignMessageReaders = [
        "/HoldfastEtcd/", "/PostgreSQLConnection.swift", "/ClientTLSSetup.swift",
    ]

    @Test("No code searches for the wording of one of Holdfast's own messages")
    func noSearchForWording() throws {
        let search = #"\.(?:utf8\.)?(?:hasPrefix|hasSuffix|contains|replacing|firstRange|starts)\("#
        let fields = "reason|why|message|summary|next|advice|hint|cause|note|warning|failure"
        let patterns = [
            // A search in a message.
            #"\b(?:\#(fields))\??\#(search)"#,
            // A search among messages, or a comparison with a message that is kept in a constant.
            #"\b(?:\#(fields))s\.(?:first|contains|filter)\b.*\$0\#(search)"#,
            #"\b(?:\#(fields)) [!=]= (?:Self|[A-Z]\w+)\.\w+(?:Reason|Text|Message)\b"#,
            // A search for a phrase.
            #"\#(search)(?:of: |with: )?"[^"]*[a-z] [a-z]"#,
        ]
        for file in try SourceFile.all(in: "Sources")
        where !Self.foreignMessageReaders.contains(where: file.path.contains) {
            let calls = [
                "hasPrefix(", "hasSuffix(", "contains(", "replacing(", "firstRange(", "starts(",
                "= ",
            ]
            for (number, line) in calls.flatMap(file.code)
            where patterns.contains(where: {
                line.range(of: $0, options: .regularExpression) != nil
            })
                && !(file.path.hasSuffix("/StrictCommandLineParser.swift")
                    && line.contains(/"unexpected argument"|message\.hasSuffix\("\."\)/))
            {
                Issue.record("\(file.path):\(number): decide by a typed cause, not by the text")
            }
        }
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
