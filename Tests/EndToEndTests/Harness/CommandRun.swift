import Glibc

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
