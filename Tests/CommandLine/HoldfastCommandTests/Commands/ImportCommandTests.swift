import Testing

@Suite("holdfast import")
struct ImportCommandTests {
    @Test(
        "The exit status tells whether meaning was lost, and the output passes check",
        arguments: [("@daily /opt/a", 0, "0 warnings"), ("@reboot /opt/a", 1, "1 warning")])
    func exitStatus(crontab: String, status: Int, count: String) throws {
        let result = try CommandOutput.runCLI(
            ["import", "crontab", "-", "--user", "root", "--timezone", "UTC"], input: crontab)
        #expect(Int(result.status) == status)
        #expect(result.errorOutput.hasPrefix("imported 1 job, with \(count) and "))
        #expect(result.output.hasPrefix("# Each job in this file will run ONCE IN THE CLUSTER"))
        #expect(try CommandOutput.runCLI(["check", "-"], input: result.output).status == 0)
    }

    @Test(
        "A wrong argument prints no jobs file",
        arguments: [
            (["systemd", "/nonexistent.service"], 65), (["upstart", "-"], 64), (["crontab"], 64),
            (["procfile", "-", "--system"], 64), (["crontab", "-", "--timezone", "Mars"], 64),
        ])
    func wrongArguments(arguments: [String], status: Int) throws {
        let result = try CommandOutput.runCLI(["import"] + arguments)
        #expect(Int(result.status) == status)
        #expect(result.output.isEmpty)
    }
}
