import Glibc
import Testing

/// The exit status, combined output and duration of a finished `holdfast` command or shell script.
struct CompletedCommand {
    var status: Int32
    var output: String
    var seconds: Double

    /// Runs `holdfast` with `arguments` and waits for it to exit.
    ///
    /// Throws `HarnessError` if it is killed by a signal or runs longer than `timeout` seconds.
    static func run(
        _ arguments: [String], socket: String, _ scratch: ScratchDirectory, timeout: Double = 40
    ) throws -> CompletedCommand {
        try Self.run(
            program: [TestPrograms.command] + arguments, socket: socket, scratch, timeout: timeout)
    }

    fileprivate static func run(
        program arguments: [String], socket: String, _ scratch: ScratchDirectory, timeout: Double
    ) throws -> CompletedCommand {
        let output = scratch.path + "/output.\(UInt64.random(in: 0...UInt64.max))"
        defer { unlink(output) }
        let start = MonotonicClock.now()
        let command = try ChildProcess(
            arguments, output: output,
            environment: ["HOLDFAST_SOCKET=\(socket)", "HOME=\(scratch.path)"])
        guard case .exited(let status) = command.waitForExit(timeout) else {
            throw HarnessError(
                "\(arguments) did not end by itself: \(TestFile.read(output).suffix(2000))")
        }
        return CompletedCommand(
            status: status, output: TestFile.read(output), seconds: MonotonicClock.now() - start)
    }
}

extension Cluster {
    /// Runs a Bash script in the test's directory, as a user of `host` would.
    ///
    /// The timeout is in seconds.
    func shell(_ script: String, at host: TestHost? = nil, timeout: Double = 60) throws
        -> CompletedCommand
    {
        let host = host ?? self.hosts[0]
        return try .run(
            program: self.bash(script, at: host), socket: host.socket, self.scratch,
            timeout: timeout)
    }

    /// Starts a script like `shell`, and sends its output to a file in the test's directory.
    func startShell(_ script: String, at host: TestHost? = nil, output: String) throws
        -> ChildProcess
    {
        let host = host ?? self.hosts[0]
        return try ChildProcess(
            self.bash(script, at: host), output: self.scratch.path + "/" + output,
            environment: ["HOLDFAST_SOCKET=\(host.socket)", "HOME=\(self.scratch.path)"])
    }

    private func bash(_ script: String, at host: TestHost) -> [String] {
        let preamble = "PATH=$(dirname \(TestPrograms.command)):$PATH; cd \(self.scratch.path)\n"
        return host.commandPrefix(for: nil) + ["/bin/bash", "-c", preamble + script]
    }
}

extension Cluster {
    /// Runs a script, and expects it to exit with `status` and to print each of `texts`.
    ///
    /// Returns its output.
    @discardableResult
    func expectCommand(
        _ script: String, at host: TestHost? = nil, status: Int32 = 0, prints texts: String...,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> String {
        let result = try self.shell(script, at: host, timeout: 180)
        #expect(
            result.status == status && texts.allSatisfy(result.output.contains),
            "\(script): \(result.status), \(result.output)", sourceLocation: sourceLocation)
        return result.output
    }

    /// Runs a script repeatedly until it exits with status 0.
    ///
    /// The timeout is in seconds.
    func retryUntilSuccess(_ script: String, at host: TestHost? = nil, within timeout: Double = 60)
        throws
    {
        try MonotonicClock.wait(timeout, every: 0.2, until: script) {
            try self.shell(script, at: host).status == 0
        }
    }

    /// Kills `host`, restarts it after `downtimeSeconds`, and waits until all hosts are serving.
    func crash(_ host: TestHost, for downtimeSeconds: Double = 0) throws {
        host.kill()
        MonotonicClock.sleep(downtimeSeconds)
        try host.start()
        try self.waitUntilServing(within: 60)
    }
}
