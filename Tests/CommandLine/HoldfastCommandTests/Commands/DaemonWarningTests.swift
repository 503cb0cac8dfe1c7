import HoldfastAPISupport
import Testing

@Suite("Warnings about commands that delegate work to a daemon")
struct DaemonWarningTests {
    private static let jobs = """
        version: 1
        jobs:
          web:
            command: [sudo, docker, run, web]
          report:
            shell: cd / && ssh db report
          plain:
            shell: echo docker run
        """

    @Test(
        "check and apply warn about each affected job and still succeed",
        arguments: [["check"], ["apply", "--no-wait"]])
    func warnsAboutJobsFile(command: [String]) throws {
        try CommandTests.withServer { server in
            let result = try CommandOutput.runCLI(
                command + ["-"], socket: server.socket, input: Self.jobs)
            #expect(result.status == 0 && !result.output.contains("warning"))
            #expect(
                result.errorOutput.contains(
                    ":4:15: warning: job 'web': 'docker run' hands work to a container runtime. "
                        + "Holdfast cannot stop that work, so two copies can run at once.\n"))
            #expect(result.errorOutput.contains(":6:12: warning: job 'report': 'ssh' hands work"))
            #expect(result.errorOutput.contains("hint: run the image with the field 'container'"))
            #expect(!result.errorOutput.contains("'plain'"))
        }
    }

    @Test("Excess warnings are summarized as a count, and --all-notes lists them all")
    func summarizesManyWarnings() throws {
        let file = "version: 1\njobs:\n" + (10..<22).map { "  j\($0): {shell: ssh db}\n" }.joined()
        let brief = try CommandOutput.runCLI(["check", "-"], input: file).errorOutput
        #expect(brief.contains("applies to 2 more jobs") && !brief.contains("'j21'"))
        let full = try CommandOutput.runCLI(["check", "-", "--all-notes"], input: file).errorOutput
        #expect(full.contains("'j21'") && !full.contains("more jobs"))
    }

    @Test(
        "run, queue add, each and lock print the warning and otherwise behave the same",
        arguments: [
            ["run", "k", "--no-wait"], ["queue", "add", "q", "--create"], ["each"], ["lock", "k"],
        ])
    func warnsAboutCommandLine(command: [String]) throws {
        func run(_ script: String) throws -> CommandOutput {
            let server = try TestServer()
            defer { server.stop() }
            return try CommandOutput.runCLI(
                command + ["--", "sh", "-c", script], socket: server.socket)
        }
        let (warned, plain) = (try run("true || systemd-run app"), try run("true"))
        #expect(
            warned.errorOutput.hasPrefix("warning: 'systemd-run' hands work to a service manager."))
        #expect(!plain.errorOutput.contains("warning"))
        #expect(warned.status == plain.status && !warned.output.contains("warning"))
    }
}
