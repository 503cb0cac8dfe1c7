import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import Testing

/// Checks in real shells that a name never runs.
///
/// Each name would create the file `proof`.
@Suite("Names that contain shell syntax")
struct HostileNameTests {
    private static let hostile = [
        "$(touch proof)", "`touch proof`", ";touch proof;", "(touch proof)", "';touch proof;'",
        #"\';touch proof;#"#, #"";touch proof;""#, "\u{202E}';touch proof;#", "<(touch proof)",
        "*(e:touch proof:)", "$[x[$(touch proof)]]",
    ].map { "web-" + $0 }
    private static let odd = [
        "odd key", "it's", "~", "*", "=ls", "-%s\\", "ключ", "😀", "a!!", "{a,b}", "#", "\u{3000}",
    ]

    private static func run(_ command: [String], on server: TestServer) throws -> CommandOutput {
        let environment = [
            "PATH=\(CommandOutput.programDirectory):/usr/bin:/bin", "HOME=\(server.directory)",
            "HOLDFAST_SOCKET=\(server.socket)", "TERM=vt100", "LANG=C.UTF-8",
        ]
        return try TestProcess(command, environment: environment, directory: server.directory)
            .waitForExit()
    }

    @Test(
        "Tab completes a plain name, and runs no other",
        arguments: [
            ("bash", "bash --rcfile ./script -i"),
            ("zsh", "(echo 'autoload compinit; compinit -u'; cat script) >.zshrc; zsh -di"),
            ("fish", "fish --no-config -C 'source script' -i"),
        ])
    func completion(shell: String, start: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let names = Self.hostile + ["web-plain", "db:migrate@one"]
        try server.apply(names)
        for name in names {
            let put = try CommandOutput.runCLI(["kv", "put", name, "found"], socket: server.socket)
            try #require(put.status == 0)
        }
        let type = """
            import os, pty, sys
            pid, terminal = pty.fork()
            if not pid: os.execlp('sh', 'sh', '-c', sys.argv[1])
            os.write(terminal, b'holdfast get web-\\t >job\\nholdfast kv get web-\\t >value\\n'
                     b'holdfast get db:m\\t >colon\\nholdfast get db:migrate@o\\t >at\\nexit\\n')
            try:
                while text := os.read(terminal, 9999): os.write(1, text)
            except OSError: os.waitpid(pid, 0)
            """
        let setup = "holdfast --generate-completion-script \(shell) >script; "
        let screen = try Self.run(["/usr/bin/python3", "-c", type, setup + start], on: server)
        let results = try Self.run(["/bin/cat", "job", "value"], on: server).output
        #expect(results.contains("web-plain") && results.contains("found"), "\(screen.output)")
        for file in ["colon", "at"] {
            #expect(
                try Self.run(["/bin/cat", file], on: server).output.contains("db:migrate@one"),
                "\(screen.output)")
        }
        #expect(access(server.directory + "/proof", F_OK) != 0)
    }

    @Test("A shell reads a quoted name back", arguments: ["sh", "bash", "zsh", "fish"])
    func quoting(shell: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let names = Self.hostile + Self.odd
        for quote in [ShellWord.encode, TerminalSanitizer.shellQuote] {
            let line = "printf '%s\\n' " + names.map(quote).joined(separator: " ")
            let printed = try Self.run(["/usr/bin/env", shell, "-c", line], on: server)
            #expect(Array(printed.output.utf8) == names.flatMap { $0.utf8 + [0x0A] }, "\(printed)")
        }
        #expect(access(server.directory + "/proof", F_OK) != 0)
    }

    @Test("A hint works, and is harmless with its quotes or with the escapes of JSON")
    func hints() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(Self.hostile)
        for name in Self.hostile {
            try server.call(.stopJob, name)
            let error = try CommandOutput.runCLI(["whereis", name], socket: server.socket)
            let hint = try #require(error.errorOutput.firstMatch(of: /hint: .* '(.*)'/)).1
            let escaped = hint.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
            for line in ["'\(hint)'", String(escaped)] {
                _ = try Self.run(["/bin/bash", "-c", line], on: server)
            }
            let pasted = try Self.run(["/bin/bash", "-c", String(hint)], on: server)
            #expect(pasted.status == 0, "\(hint): \(pasted)")
        }
        #expect(access(server.directory + "/proof", F_OK) != 0)
    }
}
