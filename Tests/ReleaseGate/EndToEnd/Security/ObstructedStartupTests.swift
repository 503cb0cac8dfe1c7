import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that an unprivileged user cannot block an agent's startup by holding its ports or
    /// locking its files.
    ///
    /// The hosts have no systemd file descriptor store, as after a boot. `Tests/ReleaseGate/Checks/check-package` tests
    /// the store.
    @Suite(
        "An unprivileged user cannot prevent an agent from starting",
        .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement))
    struct ObstructedStartupTests {
        /// Starts a Python program as an unprivileged user, and waits until its last statement has
        /// run.
        ///
        /// The process then sleeps, so it keeps its sockets and locks.
        private static func obstruct(_ host: TestHost, with program: String) throws -> ChildProcess
        {
            let output = host.directory + "/obstruction.log"
            let script = program + "\nprint('done', flush=True); import time; time.sleep(120)"
            let process = try ChildProcess(
                host.commandPrefix(for: .nobody) + ["/usr/bin/python3", "-c", script],
                output: output)
            try MonotonicClock.wait(20, until: "the obstruction") {
                TestFile.read(output) == "done\n"
            }
            return process
        }

        @Test("An agent whose ports are in use starts, names the user, and binds them once free")
        func portsInUse() throws {
            try Cluster.runFormed(.init(size: 2, leaseSeconds: 3, isNetworked: true)) { cluster in
                let host = cluster.hosts[1]
                host.killAgent()
                try host.configure("http", "127.0.0.1:7480")
                let squatter = try Self.obstruct(
                    host,
                    with: """
                        import socket
                        held = [socket.create_server(('', port)) for port in (\(host.port), 7480)]
                        """)
                defer { squatter.kill() }
                try host.restartAgent()
                let warnings = try host.api.send(.status).warnings
                #expect(warnings.contains { $0.contains("in use by user nobody") })
                #expect(warnings.contains { $0.contains("'http'") && $0.contains("in use") })
                try cluster.expectCommand(
                    "ss -tanp sport = :\(host.port)", at: host, prints: "pid=\(squatter.processID),"
                )
                squatter.kill()
                try cluster.waitUntilServing()
                try cluster.retryUntilSuccess(
                    "curl -sf http://127.0.0.1:7480/healthz", at: host, within: 20)
                #expect(try !host.api.send(.status).warnings.contains { $0.contains("in use") })
            }
        }

        @Test(
            """
            Other users cannot block an agent by locking files in a world-readable data \
            directory
            """)
        func fileLocks() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3, isNetworked: true)) { cluster in
                let host = cluster.hosts[0]
                host.killAgent()
                try #require(chmod(host.dataPath, 0o755) == 0)
                let locker = try Self.obstruct(
                    host,
                    with: """
                        import contextlib, fcntl, glob, os
                        for path in glob.glob('\(host.dataPath)/*') + ['\(host.dataPath)']:
                            with contextlib.suppress(OSError):
                                file = os.open(path, os.O_RDONLY)
                                fcntl.flock(file, fcntl.LOCK_EX); fcntl.lockf(file, fcntl.LOCK_SH)
                        """)
                defer { locker.kill() }
                try host.restartAgent()
                try cluster.waitUntilServing()
            }
        }

        @Test("An agent that re-executes after leaving the cluster keeps its sockets")
        func socketsSurviveReexec() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3, isNetworked: true)) { cluster in
                let sockets = "ss -Hlnte 2>/dev/null | grep -o 'ino:[0-9]*'"
                let before = try cluster.expectCommand(sockets)
                let name = try cluster.hosts[0].api.send(.status).cluster
                try cluster.expectCommand("holdfast leave --destroy \(name) && holdfast init again")
                #expect(try cluster.expectCommand(sockets) == before)
            }
        }
    }
}
