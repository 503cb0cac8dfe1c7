import Foundation
import TestSupport
import Testing

@Suite("Golden files: user interfaces")
struct InterfaceTests {
    /// A command in the output of ArgumentParser's `--experimental-dump-help`.
    private struct Command: Decodable {
        struct Argument: Decodable {
            var names: [[String: String]]?
            var kind: String
            var valueName: String?
        }

        var commandName: String
        var arguments: [Argument]?
        var subcommands: [Command]?

        var allArguments: [Argument] {
            (self.arguments ?? []) + (self.subcommands ?? []).flatMap(\.allArguments)
        }

        /// The command lines that invoke this command and each of its subcommands.
        var invocations: [[String]] {
            let below = (self.subcommands ?? []).flatMap(\.invocations)
            return ([[]] + below).map { [self.commandName] + $0 }
        }
    }

    private struct HelpDump: Decodable {
        var command: Command
    }

    @Test("The command reference contains the --help output of every command")
    func commandReference() throws {
        let commands = try Self.root().invocations.filter { $0.last != "help" }
        try #require(commands.contains { $0.count > 2 }, "nested subcommands were not discovered")
        var lines: [String] = []
        for words in commands + [["holdfastd"]] {
            let request = words == ["holdfast"] ? ["help", "--all"] : ["--help"]
            let help = try Self.output(of: words + request)
            #expect(help.contains("\nEXAMPLES:\n"), "\(words) has no examples")
            lines += HelpPage(words, help).markdown
        }
        // The guard does not use ArgumentParser.
        let help = try Self.output(of: ["holdfast-guard", "--help"])
        lines += [
            "## holdfast-guard", "", "```text", help.trimmingCharacters(in: .newlines), "```",
        ]
        try GoldenSet.check(referencePage: "commands.md", lines)
    }

    @Test("The short help fits one screen, and names only commands that exist")
    func shortHelp() throws {
        let lines = try Self.output(of: ["holdfast", "--help"]).components(separatedBy: "\n")
        #expect(lines.count < 24 && lines.allSatisfy { $0.count <= 80 })
        let names = try Self.root().subcommands?.map(\.commandName) ?? []
        let listed = lines.filter { $0.hasPrefix("  ") }.compactMap {
            $0.split(separator: " ").first { $0 != "holdfast" }.map(String.init)
        }
        #expect(listed.count > 10 && listed.allSatisfy(names.contains))
    }

    @Test("An option takes the same kind of value in every command")
    func optionTypes() throws {
        var values: [String: Set<String?>] = [:]
        for argument in try Self.root().allArguments {
            for name in argument.names ?? [] where name["kind"] == "long" {
                values[name["name"] ?? "", default: []]
                    .insert(argument.kind == "option" ? argument.valueName : nil)
            }
        }
        #expect(values.count > 80)
        #expect(values.filter { $0.value.count > 1 } == [:])
    }

    private static func root() throws -> Command {
        let dump = try Self.output(of: ["holdfast", "--experimental-dump-help"])
        return try JSONDecoder().decode(HelpDump.self, from: Data(dump.utf8)).command
    }

    private static func output(of words: [String]) throws -> String {
        let output = try ProgramOutput(
            ProgramDirectory.underTest + "/" + words[0], Array(words.dropFirst()))
        try #require(output.status == 0, "\(words.joined(separator: " ")): \(output.text)")
        return output.text
    }
}
