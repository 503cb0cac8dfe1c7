import HoldfastCommand
import Testing

@Suite("Global option reordering")
struct GlobalOptionReorderingTests {
    @Test(
        "--socket and --json may precede the subcommand",
        arguments: [
            (["--socket", "/a", "status"], ["status", "--socket", "/a"]),
            (
                ["--socket=/a", "whereis", "k", "--json"],
                ["whereis", "--socket=/a", "k", "--json"]
            ),
            (["--socket", "/a", "kv", "get", "x"], ["kv", "get", "--socket", "/a", "x"]),
            (["--socket=/a", "kv"], ["kv", "--socket=/a"]),
            (["--json", "ps"], ["ps", "--json"]),
            (
                ["--json", "--socket", "/a", "kv", "get", "x"],
                ["kv", "get", "--json", "--socket", "/a", "x"]
            ),
            (["--json"], ["--json"]),
            (["status", "--socket", "/a"], ["status", "--socket", "/a"]),
            (["--socket", "/a"], ["--socket", "/a"]),
            (["--socket"], ["--socket"]),
            (["--socket", "/a", "--help"], ["--socket", "/a", "--help"]),
            (["--version"], ["--version"]),
            ([], []),
        ])
    func movesGlobalOptions(arguments: [String], expected: [String]) {
        #expect(GlobalOptionReordering.withCommandFirst(arguments) == expected)
    }
}
