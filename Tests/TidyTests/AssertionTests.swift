import Testing

/// Checks that the specification says correctly where each rule is asserted.
@Suite("Assertions of protocol rules")
struct AssertionTests {
    /// Returns the assertions of each rule in the sources, in the form "Stops in File.swift".
    private static func assertions() throws -> [String: Set<String>] {
        let pattern = #/"((?:[A-Z]\d+(?:, )?)+): /#
        var found: [String: Set<String>] = [:]
        for file in try SourceFile.all(in: "Sources")
        where !file.path.hasSuffix("/InvariantViolation.swift") {
            let name = file.path.split(separator: "/").last ?? ""
            for (call, action) in [("invariant(", "Stops"), ("unless:", "Logs")] {
                let calls = file.code(with: call).map(\.number)
                let strings = calls.isEmpty ? [] : file.code(with: "\"")
                for number in calls {
                    let message = strings.first { $0.number >= number }?.text ?? ""
                    guard let rules = message.firstMatch(of: pattern)?.1 else {
                        Issue.record("\(file.path):\(number): the message names no rule")
                        continue
                    }
                    for rule in rules.split(separator: ", ") {
                        found[String(rule), default: []].insert("\(action) in \(name)")
                    }
                }
            }
        }
        return found
    }

    @Test("Every rule lists exactly the files that assert it, or says why none does")
    func documentedAssertions() throws {
        var assertions = try Self.assertions()
        let page = try DeveloperDocumentationTests.rules()
        for section in page.components(separatedBy: "\n## ").dropFirst() {
            // The simulator checks the I rules.
            guard let rule = section.prefixMatch(of: /([A-HJ-Z]\d+):/)?.1 else { continue }
            let paragraph = section.components(separatedBy: "\n\n").first {
                $0.hasPrefix("*Assertions:* ")
            }
            let words = try #require(paragraph, "\(rule) has no paragraph on assertions")
                .split(whereSeparator: \.isWhitespace)
            var documented: Set<String> = []
            if words[1] == "None." {
                #expect(words.count > 5, "\(rule) does not say why it is not asserted")
            } else {
                var action: Substring = ""
                for word in words {
                    if word == "Stops" || word == "Logs" { action = word }
                    guard let file = word.prefixMatch(of: /`(.+)`/)?.1 else { continue }
                    documented.insert("\(action) in \(file)")
                }
            }
            #expect(documented == assertions.removeValue(forKey: String(rule)) ?? [], "\(rule)")
        }
        #expect(assertions.isEmpty, "these rules have no heading")
    }

    @Test(
        "Code that enforces deadlines never stops on a broken rule",
        arguments: ["GuardCore", "Guard", "Linux"])
    func guardNeverStops(module: String) throws {
        for file in try SourceFile.all(of: "Holdfast\(module)") {
            for (number, _) in ["invariant(", "precondition("].flatMap(file.code) {
                Issue.record("\(file.path):\(number): report an InvariantViolation instead")
            }
        }
    }
}
