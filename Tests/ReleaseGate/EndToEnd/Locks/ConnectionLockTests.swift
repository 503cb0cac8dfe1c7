import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests connection-scoped locks, which are held for as long as the client's connection stays
    /// open.
    @Suite("Connection-scoped locks")
    struct ConnectionLockTests {
        /// Starts a child process to act as the lock holder.
        ///
        /// The test process cannot be the holder, because a holder is killed at the lease deadline.
        private static func startHolderProcess() throws -> ChildProcess {
            try ChildProcess(["/bin/sleep", "100"], output: "/dev/null")
        }

        private static func lockRequest(
            _ program: ChildProcess, waits: Bool = true, id: String? = nil
        ) -> AcquireLockRequest {
            AcquireLockRequest(
                pid: program.processID, scope: .connection, timeout: waits ? nil : 0, id: id)
        }

        private static func waitUntilFree(_ key: String, _ cluster: Cluster) throws {
            try MonotonicClock.wait(10, until: "'\(key)' to be free") {
                try cluster.hosts[2].api.send(.listKeys).keys.allSatisfy { $0.key != key }
            }
        }

        @Test(
            "C4: Two connections of one process exclude each other, and closing one releases it",
            .timeLimit(.minutes(3)))
        func connectionsExcludeEachOther() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let program = try Self.startHolderProcess()
                let request = Self.lockRequest(program)
                let first = try LockConnection("both", request, at: host)
                let token = try #require(try first.wait(for: .held).token)
                let second = try LockConnection("both", request, at: host)
                #expect(try second.wait(for: .queued).lock?.holders.count == 1)
                let third = try LockConnection(
                    "both", Self.lockRequest(program, waits: false), at: host)
                let busy = try MonotonicClock.wait(15, every: 0.002, for: "the refusal") {
                    third.readUpdates()
                    return third.failure
                }
                #expect(busy.exit == 75)
                MonotonicClock.sleep(0.2)
                second.readUpdates()
                #expect(second.documents.allSatisfy { $0.state == .queued })

                first.disconnect()
                let held = try second.wait(for: .held)
                #expect(try #require(held.token) > token)
                // A different connection can release the lock by its ID.
                _ = try host.api.send(
                    EndpointRequest(.releaseLock, "both").with(.lockID, text: held.id))
                try second.wait(for: .released)
                try Self.waitUntilFree("both", cluster)
                #expect(program.isAlive)
            }
        }

        @Test(
            "C4: A disconnected waiter leaves the queue, and an exiting holder releases its lock",
            .timeLimit(.minutes(3)))
        func disconnectAndProcessExit() throws {
            try Cluster.runFormed { cluster in
                let programs = try (0..<3).map { _ in try Self.startHolderProcess() }
                let connections = try (0..<3).map { number in
                    let connection = try LockConnection(
                        "end", Self.lockRequest(programs[number]), at: cluster.hosts[number])
                    try connection.wait(for: number == 0 ? .held : .queued)
                    return connection
                }
                connections[1].disconnect()
                try MonotonicClock.wait(10, until: "one waiter") {
                    try cluster.whereis("end", at: cluster.hosts[1]).lock?.waiters.count == 1
                }
                programs[0].kill()
                try connections[2].wait(for: .held)
                connections[1].readUpdates()
                #expect(!connections[1].documents.contains { $0.state == .held })
                #expect(programs[1].isAlive && programs[2].isAlive)
            }
        }

        @Test(
            "G7: A holder reconnects to a restarted agent by its ID and keeps its token",
            .timeLimit(.minutes(3)))
        func reconnectAfterAgentRestart() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let (program, rival) = (
                    try Self.startHolderProcess(), try Self.startHolderProcess()
                )
                let first = try LockConnection("back", Self.lockRequest(program), at: host)
                let held = try first.wait(for: .held)
                let other = try LockConnection(
                    "back", Self.lockRequest(rival), at: cluster.hosts[1])
                try other.wait(for: .queued)
                host.killAgent()
                try host.startAgent()
                try cluster.waitUntilServing()
                let again = try LockConnection(
                    "back", Self.lockRequest(program, id: held.id), at: host)
                #expect(try again.wait(for: .held).token == held.token)
                other.readUpdates()
                #expect(other.documents.allSatisfy { $0.state == .queued })
                again.disconnect()
                #expect(try #require(try other.wait(for: .held).token) > held.token ?? 0)
            }
        }

        @Test(
            "A holder that does not reconnect survives an agent restart, and releases by its ID",
            .timeLimit(.minutes(3)))
        func releaseAfterAgentRestart() throws {
            try Cluster.runFormed { cluster in
                let (host, program) = (cluster.hosts[0], try Self.startHolderProcess())
                let first = try LockConnection("back", Self.lockRequest(program), at: host)
                let held = try first.wait(for: .held)
                host.killAgent()
                try host.startAgent()
                try cluster.waitUntilServing()
                #expect(try cluster.whereis("back", at: host).token == held.token)
                let release = EndpointRequest(.releaseLock, "back").with(.lockID, text: held.id)
                #expect(try host.api.send(release).state == .released)
                try Self.waitUntilFree("back", cluster)
                #expect(program.isAlive)
            }
        }

        enum Ending: CaseIterable { case deadline, broken, crash, release }

        @Test(
            "G26: A child that is started under the lock stops with the holder, unless it releases",
            .timeLimit(.minutes(3)), .enabled(if: Privileges.canChangeUser),
            arguments: Ending.allCases)
        func childStopsWithHolder(ending: Ending) throws {
            try Cluster.runFormed { cluster in
                let (host, path) = (cluster.hosts[0], cluster.scratch.path)
                let program = try ChildProcess(
                    [
                        "/bin/sh", "-c",
                        """
                        mkfifo \(path)/start; exec 3<>\(path)/start
                        while read name <&3; do (setsid sleep 100 & echo $! >\(path)/$name); done
                        """,
                    ], output: "/dev/null")
                func startDaemon(_ name: String) throws -> Int32 {
                    try MonotonicClock.wait(10, until: "the pipe") {
                        access(path + "/start", F_OK) == 0
                    }
                    try TestFile.write(name + "\n", to: path + "/start")
                    return try MonotonicClock.wait(10, every: 0.01, for: "the daemon") {
                        Int32(TestFile.read(path + "/" + name).dropLast())
                    }
                }
                func isRunning(_ process: Int32) -> Bool {
                    TestFile.read("/proc/\(process)/status").contains("VmSize")
                }
                let first = try LockConnection("tree", Self.lockRequest(program), at: host)
                try first.wait(for: .held)
                let earlier = try startDaemon("earlier")
                defer { kill(earlier, SIGKILL) }
                first.disconnect()
                try Self.waitUntilFree("tree", cluster)

                let second = try LockConnection("tree", Self.lockRequest(program), at: host)
                let held = try second.wait(for: .held)
                #expect(held.containment == "cgroup")
                let child = try startDaemon("child")
                defer { if isRunning(child) { kill(child, SIGKILL) } }
                let rival = try Self.startHolderProcess()
                let next = try LockConnection("tree", Self.lockRequest(rival), at: cluster.hosts[1])
                try next.wait(for: .queued)
                switch ending {
                case .deadline: host.killAgent()
                case .broken:
                    _ = try host.api.send(
                        EndpointRequest(.breakLock, "tree").with(.holderToken, held.token ?? 0))
                case .crash: program.kill()
                case .release: second.disconnect()
                }
                try next.wait(for: .held)
                #expect(isRunning(child) == (ending == .release))
                #expect(isRunning(earlier))
                guard ending == .broken else { return }
                let events = try CompletedCommand.run(
                    ["events", "tree"], socket: host.socket, cluster.scratch)
                #expect(events.output.contains("was stopped because the lock was broken"))
            }
        }

        @Test(
            "G26: The connection that a crash closes does not count as a release",
            .timeLimit(.minutes(3)), .enabled(if: Privileges.canChangeUser))
        func crashIsNoRelease() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let holder = """
                    import json, os, socket, subprocess
                    agent = socket.socket(socket.AF_UNIX)
                    agent.connect(os.environ["HOLDFAST_SOCKET"])
                    body = json.dumps({"pid": os.getpid(), "scope": "connection"}).encode()
                    head = b"POST /v1/locks/k HTTP/1.1\\r\\nHost: h\\r\\nContent-Length: %d\\r\\n\\r\\n"
                    agent.sendall(head % len(body) + body)
                    next(line for line in agent.makefile() if '"held"' in line)
                    print(subprocess.Popen(["sleep", "20"], stdout=subprocess.DEVNULL).pid, flush=True)
                    os.kill(os.getpid(), 9)
                    """
                try TestFile.write(holder, to: cluster.scratch.path + "/holder.py")
                // The end of the connection races with the exit, so one attempt proves little.
                try cluster.expectCommand(
                    """
                    for i in $(seq 20); do
                        child=$(python3 holder.py); [ -n "$child" ] || exit 1
                        holdfast lock k -- sh -c "! grep -s VmSize /proc/$child/status" || exit 2
                    done
                    """)
            }
        }

        @Test("An option that the scope cannot honor is an error", .timeLimit(.minutes(3)))
        func unsupportedOptions() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let program = try Self.startHolderProcess()
                for request in [
                    AcquireLockRequest(pid: program.processID, scope: .connection, onLost: .freeze),
                    AcquireLockRequest(pid: program.processID, scope: .connection, signal: SIGINT),
                ] {
                    let connection = try LockConnection("option", request, at: cluster.hosts[0])
                    let failure = try MonotonicClock.wait(15, every: 0.002, for: "the refusal") {
                        connection.readUpdates()
                        return connection.failure
                    }
                    #expect(failure.exit == 65)
                }
            }
        }

        @Test(
            "S6: Without a quorum, the holder is killed at the deadline and reported as status 74",
            .timed,
            .timeLimit(.minutes(3)))
        func holderKilledAtDeadline() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let (program, successor) = (
                    try Self.startHolderProcess(), try Self.startHolderProcess()
                )
                let connection = try LockConnection("alone", Self.lockRequest(program), at: host)
                let token = try #require(try connection.wait(for: .held).token)
                let start = MonotonicClock.now()
                for other in cluster.hosts[1...] { other.kill() }
                #expect(program.waitForExit(cluster.leaseSeconds) == .signalled(SIGKILL))
                TimingReport.record("majority killed → holder killed", MonotonicClock.now() - start)
                #expect(MonotonicClock.now() - start < cluster.leaseSeconds)
                #expect(try connection.wait(for: .lost).error?.exit == 74)

                for other in cluster.hosts[1...] { try other.start() }
                try cluster.waitUntilServing()
                let next = try LockConnection(
                    "alone", Self.lockRequest(successor), at: cluster.hosts[1])
                #expect(try #require(try next.wait(for: .held).token) > token)
            }
        }
    }
}
