import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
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
            AcquireLockRequest(pid: program.processID, scope: .connection, waits: waits, id: id)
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
            "S6: Without a quorum, the holder is killed at the deadline and reported as status 74",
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
