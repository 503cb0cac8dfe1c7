import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests CLI commands that reach the agent over SSH, as they do from another machine.
    @Suite("Remote access over SSH", .enabled(if: Privileges.canChangeUser))
    struct SSHAccessTests {
        /// A script that runs an OpenSSH server with its own keys and configuration.
        private static let serverScript = """
            cd "$1" && chmod 755 . && mkdir -p /run/sshd keys &&
            ssh-keygen -q -t ed25519 -N '' -f keys/host && ssh-keygen -q -t ed25519 -N '' -f keys/user &&
            printf '%s\\n' "Port $2" 'ListenAddress 127.0.0.1' "HostKey $1/keys/host" 'PidFile none' \
              "AuthorizedKeysFile $1/keys/user.pub" 'StrictModes no' >configuration &&
            printf '%s\\n' '#!/bin/sh' "exec /usr/bin/ssh -i $1/keys/user -o LogLevel=ERROR \
              -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \\"\\$@\\"" >keys/ssh &&
            chmod 755 keys/ssh &&
            exec /usr/sbin/sshd -r -D -e -f "$1/configuration"
            """

        @Test(
            "Commands work over SSH, locks are rejected, and no ssh process is left behind",
            .timeLimit(.minutes(3)))
        func commandsOverSSH() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let directory = cluster.scratch.path + "/ssh"
                mkdir(directory, 0o755)
                let port = try FreePorts.find(1)[0]
                let log = cluster.scratch.path + "/sshd.log"
                let server = try ChildProcess(
                    ["/bin/sh", "-c", Self.serverScript, "sh", directory, "\(port)"], output: log)
                defer { server.kill() }
                try MonotonicClock.wait(90, until: "sshd to listen") {
                    try #require(server.isAlive, "\(TestFile.read(log))")
                    return TestFile.read(log).contains("Server listening")
                }
                func run(_ arguments: [String], at port: UInt16 = port) throws -> CompletedCommand {
                    let output = cluster.scratch.path + "/remote.\(UInt64.random(in: 0...1 << 60))"
                    let address = "ssh://root@127.0.0.1:\(port)\(host.socket)"
                    let start = MonotonicClock.now()
                    let command = try ChildProcess(
                        [
                            "/usr/bin/env", "PATH=\(directory)/keys:/usr/bin:/bin",
                            TestPrograms.command,
                        ] + arguments, output: output,
                        environment: [
                            "HOLDFAST_ADDRESS=\(address)", "HOME=\(cluster.scratch.path)",
                        ])
                    guard case .exited(let status) = command.waitForExit(40) else {
                        throw HarnessError("'holdfast \(arguments)' did not end by itself")
                    }
                    return CompletedCommand(
                        status: status, output: TestFile.read(output),
                        seconds: MonotonicClock.now() - start)
                }
                let put = try run(["kv", "put", "leader", "h1"])
                #expect(put.status == 0, "\(put.output)")
                TimingReport.record("a command through ssh", put.seconds)
                #expect(try run(["kv", "get", "leader"]).output.hasPrefix("h1"))
                let piped = try run([
                    "run", "yes", "--attach", "--directory", "/", "--", "sh", "-c",
                    "yes | head -c 5000000",
                ])
                #expect(piped.status == 0 && piped.output.utf8.count == 5_000_000)
                try cluster.expectCommand(
                    "PATH=\(directory)/keys:$PATH; "
                        + "export HOLDFAST_ADDRESS=ssh://root@127.0.0.1:\(port)\(host.socket); "
                        + UITests.script("get 'job?key=yes'"), prints: "<h1", "yes")
                let lock = try run(["lock", "x", "--", "true"])
                #expect(lock.status == 64 && lock.output.contains("cannot hold a lock"))
                let unreachable = try run(["ps"], at: FreePorts.find(1)[0])
                #expect(unreachable.status == 69 && unreachable.output.contains("ssh exited"))
                try MonotonicClock.wait(5, until: "no ssh to be left") {
                    ProcessTable.find(containing: "\(directory)/keys/user").isEmpty
                }
            }
        }
    }
}
