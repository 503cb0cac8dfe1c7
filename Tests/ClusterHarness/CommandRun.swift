import Glibc
import Testing

/// A command of `holdfast` that ended, and what it printed on both outputs.
struct CommandRun {
    var status: Int32
    var output: String
    var seconds: Double

    /// Runs it to its end, which is a failure of the test when it takes longer than `limit` seconds.
    static func of(
        _ arguments: [String], socket: String, _ scratch: Scratch, limit: Double = 40
    ) throws -> CommandRun {
        try Self.of(program: [Programs.command] + arguments, socket: socket, scratch, limit: limit)
    }

    fileprivate static func of(
        program words: [String], socket: String, _ scratch: Scratch, limit: Double
    ) throws -> CommandRun {
        let output = scratch.path + "/output.\(UInt64.random(in: 0...UInt64.max))"
        defer { unlink(output) }
        let start = Instant.now()
        let command = try ChildProcess(
            words, output: output,
            environment: ["HOLDFAST_SOCKET=\(socket)", "HOME=\(scratch.path)"])
        guard case .exited(let status) = command.waitForEnd(limit) else {
            throw Trouble("\(words) did not end by itself: \(TestFile.read(output).suffix(2000))")
        }
        return CommandRun(
            status: status, output: TestFile.read(output), seconds: Instant.now() - start)
    }
}

extension Cluster {
    /// Runs a script as a user of a host would, in the folder of the test.
    func shell(_ script: String, at host: TestHost? = nil, limit: Double = 60) throws -> CommandRun
    {
        let host = host ?? self.hosts[0]
        let start = "PATH=$(dirname \(Programs.command)):$PATH; cd \(self.scratch.path)\n"
        return try .of(
            program: (host.namespace?.prefix ?? []) + ["/bin/bash", "-c", start + script],
            socket: host.socket, self.scratch, limit: limit)
    }
}

extension Cluster {
    /// Runs a script, which is to end with this status and to print these texts.
    @discardableResult
    func type(
        _ script: String, at host: TestHost? = nil, status: Int32 = 0, says texts: String...,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> String {
        let run = try self.shell(script, at: host, limit: 180)
        #expect(
            run.status == status && texts.allSatisfy(run.output.contains),
            "\(script): \(run.status), \(run.output)", sourceLocation: sourceLocation)
        return run.output
    }

    /// Runs a script until it succeeds.
    func until(_ script: String, at host: TestHost? = nil, within limit: Double = 60) throws {
        try Instant.wait(limit, every: 0.2, until: script) {
            try self.shell(script, at: host).status == 0
        }
    }

    /// Kills a host, and has it serve again after a pause.
    func crash(_ host: TestHost, for pause: Double = 0) throws {
        host.kill()
        Instant.pause(pause)
        try host.start()
        try self.waitUntilServing(within: 60)
    }
}
