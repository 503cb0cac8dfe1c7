import HoldfastAPISupport
import Testing

@testable import HoldfastCommand

@Suite("Hints for unknown commands and options")
struct CommandEquivalentHintsTests {
    private static func hint(_ line: String) -> String? {
        let arguments = line.split(separator: " ").map(String.init)
        do {
            _ = try StrictCommandLineParser.parse(arguments)
            return nil
        } catch {
            return StrictCommandLineParser.failure(for: error, in: arguments)?.next
        }
    }

    @Test(
        "A command name from another tool gets a hint with the equivalent command",
        arguments: [
            ("list", "ps"), ("ls", "ps"), ("nodes", "hosts"), ("members", "hosts"),
            ("validate x", "check FILE"), ("plan x", "diff FILE"), ("rollback x", "undo JOB"),
            ("restore x", "init NAME --from FILE"), ("describe x", "show JOB"),
            ("kv del k", "kv delete KEY"), ("queue rm q t", "queue delete QUEUE TASK"),
            ("seq info", "seq list"), ("apply --dry-run x", "diff FILE"),
            ("status web", "show JOB"), ("replace h3", "join --in-place-of HOST"),
            ("queue create q", "apply FILE"),
        ])
    func suggestsCommand(line: String, usage: String) {
        #expect(Self.hint(line)?.hasSuffix("run 'holdfast \(usage)'") == true)
    }

    @Test("Every suggested command parses, and no hint shadows a real command")
    func hintTableIsValid() throws {
        let root = CommandHelpDump.load()
        for command in CommandEquivalentHints.commands {
            #expect(Self.hint(command.usage) == nil, "\(command.usage)")
            for guess in command.foreignNames {
                let match = guess.split(separator: " ")
                    .reduce(Optional(root)) { $0?.subcommand(String($1)) }
                #expect(match == nil, "\(guess)")
            }
        }
    }

    @Test(
        "An unknown option gets a hint with the closest real option",
        arguments: [
            ("apply -f x", "pass the file as an argument: holdfast apply FILE"),
            ("logs web --tail 5", "did you mean --lines?"),
            ("logs --tail=5 web", "did you mean --lines?"),
            ("logs web --timestamps", "did you mean --times?"),
            ("kv put k v --ttl 5s", "did you mean --until?"),
            ("kv put k v --force", "did you mean --replace?"),
            ("lock k --deadline 5s -- true", "did you mean --timeout?"),
            ("join --replace h3", "did you mean --in-place-of?"),
            ("ps -o json", "did you mean --json?"), ("ps -json", "did you mean --json?"),
            (
                "kv get k --zzz",
                "valid options: --stale, --bucket, --no-quorum, --timeout, --socket, --json"
            ),
            ("run web tail -f x", "put the command to run, with its options, after '--'"),
            ("join hf1-x", "paste the invitation at the prompt, or pass it on standard input"),
            ("kv get", "see 'holdfast kv get --help'"),
        ])
    func suggestsOption(line: String, hint: String) {
        #expect(Self.hint(line) == hint)
    }

    @Test("'version' prints the version")
    func versionCommand() throws {
        let result = try CommandOutput.runCLI(["version"])
        #expect(result.status == 0)
        #expect(try result.output == CommandOutput.runCLI(["--version"]).output)
    }

    @Test("A second 'kv put' reports that the first value won, even in a pipe")
    func secondPut() throws {
        let server = try TestServer()
        defer { server.stop() }
        _ = try CommandOutput.runCLI(["kv", "put", "k", "one"], socket: server.socket)
        let result = try CommandOutput.runCLI(["kv", "put", "k", "two"], socket: server.socket)
        #expect(result.status == 1 && result.output == "one")
        #expect(
            result.errorOutput.hasSuffix(
                "the first value wins\nhint: to overwrite the value, use --replace\n"))
    }
}
