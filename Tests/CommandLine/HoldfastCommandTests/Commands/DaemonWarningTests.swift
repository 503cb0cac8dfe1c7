import HoldfastAPISupport
import Testing

@Suite("Commands that delegate work to a daemon")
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

    @Test("check has an error for each affected job, which names the field and 'container'")
    func refusesJobsFile() throws {
        let result = try CommandOutput.runCLI(["check", "-"], input: Self.jobs)
        let errors = result.errorOutput.split(separator: "\n").filter { $0.contains("hands work") }
        #expect(result.status == 1 && errors.count == 2)
        #expect(errors.first?.contains(":4:15: job 'web': 'docker run' hands work") == true)
        #expect(errors.last?.contains(":6:12: job 'report': 'ssh' hands work") == true)
        #expect(
            errors.allSatisfy { $0.contains("'outside_work: allow'") && $0.contains("'container'") }
        )
        let allowed = Self.jobs + "\ndefaults: {outside_work: allow}"
        #expect(try CommandOutput.runCLI(["check", "-"], input: allowed).status == 0)
    }

    @Test("lock prints a warning and otherwise behaves the same")
    func warnsAboutLock() throws {
        func run(_ script: String) throws -> CommandOutput {
            let server = try TestServer()
            defer { server.stop() }
            return try CommandOutput.runCLI(
                ["lock", "k", "--", "sh", "-c", script], socket: server.socket)
        }
        let (warned, plain) = (try run("true || systemd-run app"), try run("true"))
        #expect(
            warned.errorOutput.hasPrefix("warning: 'systemd-run' hands work to a service manager"))
        #expect(!plain.errorOutput.contains("warning"))
        #expect(warned.status == plain.status && !warned.output.contains("warning"))
    }
}
