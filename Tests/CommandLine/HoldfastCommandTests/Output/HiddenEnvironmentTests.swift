import HoldfastAPISupport
import Testing

@Suite("Hidden environment values")
struct HiddenEnvironmentTests {
    private static func jobsFile(password: String) -> String {
        "{version: 1, jobs: {web: {command: [sleep, '9'], env: {PASSWORD: \(password), SAME: SECRET}}}}"
    }

    private static func withJob(_ body: (String) throws -> Void) throws {
        let server = try TestServer()
        defer { server.stop() }
        let applied = try CommandOutput.runCLI(
            ["apply", "-", "--min-healthy-time", "0s"], socket: server.socket,
            input: Self.jobsFile(password: "SECRET-old"))
        try #require(applied.status == 0, "\(applied.errorOutput)")
        try body(server.socket)
    }

    @Test("No command prints an environment value without --show-env")
    func hidesValuesByDefault() throws {
        try Self.withJob { socket in
            func output(_ arguments: [String]) throws -> String {
                let run = try CommandOutput.runCLI(
                    arguments, socket: socket, input: Self.jobsFile(password: "SECRET-new"))
                return run.output + run.errorOutput
            }
            let definitionCommands = [
                ["get"], ["get", "web", "-o", "json"], ["show", "web"], ["diff", "-"],
                ["show", "web", "--json"],
            ]
            let otherCommands = ["whereis", "stop", "start", "restart"].map {
                [$0, "web", "--json"]
            }
            for arguments in definitionCommands + otherCommands + [["ps", "--json"]] {
                let text = try output(arguments)
                #expect(!text.contains("SECRET"), "\(arguments): \(text)")
                #expect(text.contains("PASSWORD") || arguments[0] == "ps", "\(arguments): \(text)")
            }
            for arguments in definitionCommands {
                #expect(try output(arguments + ["--show-env"]).contains("SECRET-old"))
            }
            #expect(try !output(["diff", "-"]).contains("SAME"))
        }
    }

    @Test("apply rejects hidden values, and 'get --show-env' exports a file with no changes")
    func roundTrip() throws {
        try Self.withJob { socket in
            let hidden = try CommandOutput.runCLI(["get"], socket: socket).output
            let rejected = try CommandOutput.runCLI(["apply", "-"], socket: socket, input: hidden)
            #expect(
                rejected.status == 65 && rejected.errorOutput.contains("'holdfast get --show-env'"))
            let exported = try CommandOutput.runCLI(["get", "--show-env"], socket: socket).output
            #expect(
                try CommandOutput.runCLI(["diff", "-"], socket: socket, input: exported).status == 0
            )
        }
    }
}
