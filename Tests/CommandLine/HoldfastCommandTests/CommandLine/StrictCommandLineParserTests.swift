import HoldfastAPISupport
import Testing

@Suite("Strict command-line parsing")
struct StrictCommandLineParserTests {
    /// Runs `runCLI` through a shell, so that an argument can contain invalid UTF-8, which a
    /// `String` cannot hold.
    ///
    /// In `arguments`, `$E` expands to the byte 0xE9.
    private static func runInShell(
        _ arguments: String, socket: String = "/tmp/no-such.sock", variables: [String] = []
    ) throws -> CommandOutput {
        let script =
            "E=$(printf '\\351'); exec \(CommandOutput.programDirectory)/holdfast \(arguments)"
        return try TestProcess(
            ["/bin/sh", "-c", script],
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(socket)"] + variables
        ).waitForExit()
    }

    private static func isUsageError(_ result: CommandOutput, _ message: String) -> Bool {
        result.status == 64 && result.output == "" && result.errorOutput.contains(message)
            && result.errorOutput.hasPrefix("error: invalid command line: ")
    }

    // MARK: - Invalid UTF-8

    @Test(
        "An argument that is not UTF-8 is identified and rejected before any request is sent",
        arguments: [
            ("kv put \"k$E\" one", "argument 3, $'k\\xe9', is not UTF-8"),
            ("kv put k \"v$E\"", "argument 4, $'v\\xe9', is not UTF-8"),
            ("lock bl -- printf %s \"caf$E\"", "argument 6, $'caf\\xe9', is not UTF-8"),
            ("run r -- rm \"caf$E\"", "argument 5, $'caf\\xe9', is not UTF-8"),
        ])
    func rejectsInvalidUTF8Argument(arguments: String, message: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let result = try Self.runInShell(arguments, socket: server.socket)
        #expect(Self.isUsageError(result, message), "\(result.errorOutput)")
        #expect(server.requests.isEmpty)
    }

    @Test("A socket variable or working directory that is not UTF-8 is rejected")
    func rejectsInvalidUTF8Path() throws {
        let variable = try TestProcess([
            "/bin/sh", "-c",
            "HOLDFAST_SOCKET=$(printf '/tmp/\\351') exec \(CommandOutput.programDirectory)/holdfast status",
        ]).waitForExit()
        #expect(Self.isUsageError(variable, "HOLDFAST_SOCKET, $'/tmp/\\xe9', is not UTF-8"))
        let script = """
            cd "$(mktemp -d)" && D=$(printf 'd\\351') && mkdir "$D" && cd "$D" || exit 1
            \(CommandOutput.programDirectory)/holdfast run r --socket /tmp/no-such.sock --directory . -- sleep 1; S=$?
            \(CommandOutput.programDirectory)/holdfast run r --socket /tmp/no-such.sock -- sleep 1
            echo $S $?
            """
        let directory = try TestProcess(["/bin/sh", "-c", script]).waitForExit()
        #expect(directory.output == "64 69\n")
        #expect(directory.errorOutput.contains("cannot use the current directory: its path, $'/"))
    }

    // MARK: - Repeated options

    @Test(
        "A single-use option is rejected if it is given twice",
        arguments: [
            (["kv", "put", "k", "v", "--while-host", "h2", "--while-host", "h3"], "--while-host"),
            (["kv", "put", "k", "v", "--until=1s", "--until", "2s"], "--until"),
            (["logs", "k", "-n", "1", "--lines", "2"], "--lines"),
            (["next", "k", "--count=1", "-n", "2"], "-n"),
            (["lock", "k", "--timeout", "1s", "--timeout", "2s", "--", "true"], "--timeout"),
            (["logs", "k", "-f", "--follow"], "--follow"),
        ])
    func rejectsRepeatedOption(arguments: [String], name: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let result = try CommandOutput.runCLI(arguments, socket: server.socket)
        #expect(Self.isUsageError(result, "\(name) is given twice"), "\(result.errorOutput)")
        #expect(server.requests.isEmpty)
    }

    @Test("Repeatable options and arguments after -- may occur twice")
    func acceptsRepeatableOption() throws {
        let server = try TestServer()
        defer { server.stop() }
        let result = try CommandOutput.runCLI(
            [
                "run", "k", "--no-wait", "--env", "A=1", "--env", "B=2", "--require", "a=b",
                "--require",
                "c=d", "--", "x", "--env", "--env", "-n", "-n",
            ], socket: server.socket)
        #expect(result.status == 0, "\(result.errorOutput)")
    }

    // MARK: - Arguments that look like options

    @Test(
        "An option-like argument, such as -h after a key, is a usage error with a hint",
        arguments: [
            (["kv", "put", "k", "-h"], "holdfast kv put … -- -h"),
            (["kv", "put", "k", "--version"], "holdfast kv put … -- --version"),
            (["kv", "put", "-dash", "v"], "holdfast kv put -- -dash"),
            (["kv", "put", "neg", "-1"], "holdfast kv put … -- -1"),
            (["whereis", "k", "--help"], "--help comes after the argument 'k'"),
            (["kv", "put", "k", "v", "--fence", "-3"], "write --fence=-3"),
            (["whereis", "k", "--timeout", "-5s"], "write --timeout=-5s"),
            (["lock", "-k", "--", "true"], "holdfast lock -- -k -- COMMAND"),
            (["whereis", "k", "--jsn"], "did you mean --json?"),
        ])
    func rejectsOptionLikeArgument(arguments: [String], message: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let result = try CommandOutput.runCLI(arguments, socket: server.socket)
        #expect(Self.isUsageError(result, message), "\(result.errorOutput)")
        #expect(server.requests.isEmpty)
    }

    @Test(
        "--help and --version succeed before the first positional argument",
        arguments: [
            ["-h"], ["--help"], ["--version"], ["kv", "put", "-h"], ["help", "kv"],
            ["whereis", "--timeout", "5s", "--help"], ["lock", "--help"], ["--help", "whereis"],
        ])
    func helpAndVersion(arguments: [String]) throws {
        let result = try CommandOutput.runCLI(arguments)
        #expect(
            result.status == 0 && result.output != "" && result.errorOutput == "",
            "\(result.errorOutput)")
    }

    @Test("A key or value may start with a dash after --")
    func leadingDashAfterTerminator() throws {
        let server = try TestServer()
        defer { server.stop() }
        let put = try CommandOutput.runCLI(
            ["kv", "put", "--", "-dash", "-1"], socket: server.socket)
        #expect(put.status == 0 && put.output == "-1", "\(put.errorOutput)")
        let run = try CommandOutput.runCLI(
            ["run", "--", "-k", "--", "true", "-y"], socket: server.socket)
        #expect(run.status == 0, "\(run.errorOutput)")
        let job = try server.call(.getKey, "-k").job
        #expect(try job?.spec().command == ["true", "-y"])
        let lock = try CommandOutput.runCLI(
            ["lock", "-n", "1", "--", "-l", "--", "/bin/echo", "-n", "held"],
            socket: server.socket)
        #expect(lock.status == 0 && lock.output == "held", "\(lock.errorOutput)")
    }

    @Test(
        "An unknown command is reported, and only read-only commands are suggested for it",
        arguments: [
            (["wheris", "x"], "unknown command 'wheris'\nhint: did you mean 'whereis'?"),
            (["top"], "unknown command 'top'\nhint: see"),
            (["delte", "x"], "unknown command 'delte'\nhint: see"),
            (["kv", "drop", "--help"], "unknown command 'kv drop'"),
            (["kv", "lst"], "unknown command 'kv lst'\nhint: did you mean 'kv list'?"),
            (["kv", "delte", "k"], "unknown command 'kv delte'\nhint: see"),
            (["-f", "events"], "'-f' comes before the command\nhint: put options after"),
        ])
    func unknownCommand(arguments: [String], message: String) throws {
        let result = try CommandOutput.runCLI(arguments)
        #expect(Self.isUsageError(result, message), "\(result.errorOutput)")
    }
}
