import Testing

@testable import HoldfastCommand

@Suite("Examples in help text")
struct HelpExampleTests {
    @Test("Every command has examples, and each example parses")
    func examplesParse() throws {
        Self.checkExamples(CommandHelpDump.load(), path: [])
    }

    @Test("The holdfast invocations in a shell line are extracted correctly")
    func extractsInvocations() {
        let line = #"A=$(holdfast a --pid $$) && ls | sudo holdfast b 'c d' "$A" 2> f # holdfast e"#
        #expect(Self.invocations(in: line) == [["a", "--pid", "1"], ["b", "c d", "1"]])
    }

    private static func checkExamples(_ command: CommandHelpDump, path: [String]) {
        for subcommand in command.subcommands ?? [] where subcommand.commandName != "help" {
            Self.checkExamples(subcommand, path: path + [subcommand.commandName])
        }
        let name = (["holdfast"] + path).joined(separator: " ")
        let lines = (command.discussion ?? "").split(separator: "\n")
            .drop { $0 != "EXAMPLES:" }.dropFirst()
        #expect(lines.first?.hasPrefix("  # ") == true, "\(name) has no EXAMPLES section")
        #expect(lines.allSatisfy { $0.hasPrefix("  ") }, "\(name) has text after its examples")
        // The argument parser wraps longer lines, which would break a copied command.
        #expect(lines.allSatisfy { $0.count < 80 }, "\(name) has an example that is too wide")
        let invocations = lines.flatMap { Self.invocations(in: String($0)) }
        #expect(invocations.contains { $0.starts(with: path) }, "no example runs \(name)")
        for arguments in invocations {
            do {
                _ = try StrictCommandLineParser.parse(
                    GlobalOptionReordering.withCommandFirst(arguments))
            } catch {
                #expect(
                    StrictCommandLineParser.failure(for: error, in: arguments) == nil,
                    "\(arguments)")
            }
        }
    }

    /// Returns the arguments of each `holdfast` command in a shell line, with every variable
    /// replaced by `1`.
    private static func invocations(in line: String) -> [[String]] {
        var (commands, word, quote) = ([[String]()], String?.none, Character?.none)
        for character in line + " " {
            if let open = quote {
                if character == open { quote = nil } else { word?.append(character) }
            } else if character == "'" || character == "\"" {
                (quote, word) = (character, word ?? "")
            } else if character == "#", word == nil {
                break
            } else if " |&;()<>".contains(character) {
                if let word, !(character == ">" && word == "2") {
                    commands[commands.count - 1].append(word.hasPrefix("$") ? "1" : word)
                }
                word = nil
                if character != " " { commands.append([]) }
            } else {
                word = (word ?? "") + String(character)
            }
        }
        return commands.compactMap { words in
            let prefixes = ["sudo", "exec", "if", "while", "until", "then", "do", "!"]
            let command = words.dropFirst(words.first == "ssh" ? 2 : 0)
                .drop { prefixes.contains($0) || $0.contains("=") }
            return command.first == "holdfast" ? Array(command.dropFirst()) : nil
        }
    }
}
