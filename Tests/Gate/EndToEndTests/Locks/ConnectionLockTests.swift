import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Locks of programs, which hold as long as a connection lives.
    @Suite("Locks by connections")
    struct ConnectionLockTests {
        /// What holds is a process of the test's own: at a deadline it is killed.
        private static func program() throws -> ChildProcess {
            try ChildProcess(["/bin/sleep", "100"], output: "/dev/null")
        }

        private static func question(
            _ program: ChildProcess, waits: Bool = true, id: String? = nil
        ) -> LockQuestion {
            LockQuestion(pid: program.processID, scope: .connection, waits: waits, id: id)
        }

        private static func waitUntilFree(_ key: String, _ cluster: Cluster) throws {
            try Instant.wait(10, until: "'\(key)' to be free") {
                try cluster.hosts[2].api.keys().keys.allSatisfy { $0.key != key }
            }
        }

        @Test(
            "C4: two connections of one process exclude each other, and the end of one frees what it held",
            .timeLimit(.minutes(3)))
        func excluding() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let program = try Self.program()
                let question = Self.question(program)
                let first = try LockConnection("both", question, at: host)
                let token = try #require(try first.wait(for: .held).token)
                let second = try LockConnection("both", question, at: host)
                #expect(try second.wait(for: .queued).lock?.holders.count == 1)
                let hasty = try #require(throws: APIFailure.self) {
                    try host.api.lock(Key("both"), Self.question(program, waits: false)) { _ in }
                }
                #expect(hasty.document.exit == 75)
                Instant.pause(0.2)
                second.look()
                #expect(second.documents.allSatisfy { $0.state == .queued })

                first.end()
                let held = try second.wait(for: .held)
                #expect(try #require(held.token) > token)
                // Another may give it back, if it knows the id.
                _ = try host.api.send(
                    Request("DELETE", "locks", "both").with("id", held.id))
                try second.wait(for: .released)
                try Self.waitUntilFree("both", cluster)
                #expect(program.isAlive)
            }
        }

        @Test(
            "C4: a connection that ends while it waits leaves the queue, and a process that ends frees its lock",
            .timeLimit(.minutes(3)))
        func ending() throws {
            try Cluster.runFormed { cluster in
                let programs = try (0..<3).map { _ in try Self.program() }
                let connections = try (0..<3).map { number in
                    let connection = try LockConnection(
                        "end", Self.question(programs[number]), at: cluster.hosts[number])
                    try connection.wait(for: number == 0 ? .held : .queued)
                    return connection
                }
                connections[1].end()
                try Instant.wait(10, until: "one to wait") {
                    try cluster.whereis("end", at: cluster.hosts[1]).lock?.waiters.count == 1
                }
                programs[0].kill()
                try connections[2].wait(for: .held)
                connections[1].look()
                #expect(!connections[1].documents.contains { $0.state == .held })
                #expect(programs[1].isAlive && programs[2].isAlive)
            }
        }

        @Test(
            "G7: who holds by a connection comes back to the next agent by its id, with the same token",
            .timeLimit(.minutes(3)))
        func comingBack() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let (program, rival) = (try Self.program(), try Self.program())
                let first = try LockConnection("back", Self.question(program), at: host)
                let held = try first.wait(for: .held)
                let other = try LockConnection(
                    "back", Self.question(rival), at: cluster.hosts[1])
                try other.wait(for: .queued)
                host.killAgent()
                try host.startAgent()
                try cluster.waitUntilServing()
                let again = try LockConnection(
                    "back", Self.question(program, id: held.id), at: host)
                #expect(try again.wait(for: .held).token == held.token)
                other.look()
                #expect(other.documents.allSatisfy { $0.state == .queued })
                again.end()
                #expect(try #require(try other.wait(for: .held).token) > held.token ?? 0)
            }
        }

        @Test(
            "S6: without a quorum the process of a connection is killed at the deadline, and told 74",
            .timeLimit(.minutes(3)))
        func deadline() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let (program, heir) = (try Self.program(), try Self.program())
                let connection = try LockConnection("alone", Self.question(program), at: host)
                let token = try #require(try connection.wait(for: .held).token)
                let start = Instant.now()
                for other in cluster.hosts[1...] { other.kill() }
                #expect(program.waitForEnd(cluster.term) == .signalled(SIGKILL))
                Figure.tell("majority killed → the process of a connection", Instant.now() - start)
                #expect(Instant.now() - start < cluster.term)
                #expect(try connection.wait(for: .lost).error?.exit == 74)

                for other in cluster.hosts[1...] { try other.start() }
                try cluster.waitUntilServing()
                let next = try LockConnection(
                    "alone", Self.question(heir), at: cluster.hosts[1])
                #expect(try #require(try next.wait(for: .held).token) > token)
            }
        }
    }
}
