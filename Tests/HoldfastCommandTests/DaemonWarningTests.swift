import HoldfastAPISupport
import Testing

@Suite("Warnings about work that is handed to a daemon")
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
        "check and apply name each job and succeed",
        arguments: [["check"], ["apply", "--no-wait"]])
    func files(command: [String]) throws {
        try CommandTests.withServer { server in
            let result = try Command.holdfast(
                command + ["-"], socket: server.socket, input: Self.jobs)
            #expect(result.status == 0 && !result.output.contains("warning"))
            #expect(
                result.errors.contains(
                    ":4:15: warning: job 'web': 'docker run' hands work to a container runtime. "
                        + "Holdfast cannot stop that work, so two copies can run at once.\n"))
            #expect(result.errors.contains(":6:12: warning: job 'report': 'ssh' hands work"))
            #expect(result.errors.contains("hint: run the program directly"))
            #expect(!result.errors.contains("'plain'"))
        }
    }

    @Test("many warnings are counted, and --all-notes lists them")
    func manyJobs() throws {
        let file = "version: 1\njobs:\n" + (10..<22).map { "  j\($0): {shell: ssh db}\n" }.joined()
        let brief = try Command.holdfast(["check", "-"], input: file).errors
        #expect(brief.contains("applies to 2 more jobs") && !brief.contains("'j21'"))
        let full = try Command.holdfast(["check", "-", "--all-notes"], input: file).errors
        #expect(full.contains("'j21'") && !full.contains("more jobs"))
    }

    @Test(
        "a command that takes a command line warns, and otherwise behaves as without the warning",
        arguments: [["run", "k", "--no-wait"], ["queue", "add", "q"], ["each"], ["lock", "k"]])
    func commandLines(command: [String]) throws {
        func run(_ script: String) throws -> Command {
            let server = try TestServer()
            defer { server.stop() }
            return try Command.holdfast(
                command + ["--", "sh", "-c", script], socket: server.socket)
        }
        let (warned, plain) = (try run("true || systemd-run app"), try run("true"))
        #expect(warned.errors.hasPrefix("warning: 'systemd-run' hands work to a service manager."))
        #expect(!plain.errors.contains("warning"))
        #expect(warned.status == plain.status && !warned.output.contains("warning"))
    }
}
