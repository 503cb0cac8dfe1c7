import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// `withLock` in programs of their own, against three hosts.
    @Suite("Locks of the library")
    struct LibraryLockTests {
        private static func locker(
            _ arguments: [String], at index: Int, _ cluster: Cluster
        ) throws -> LibraryProgram {
            try LibraryProgram(
                [Programs.locker] + arguments, at: cluster.hosts[index], cluster)
        }

        private static func waitUntilFree(_ key: String, _ cluster: Cluster) throws {
            try Instant.wait(10, until: "'\(key)' to be free, and its queue empty") {
                let keys = try cluster.hosts[0].api.keys().keys.filter { $0.key == key }
                return keys.allSatisfy {
                    $0.lock.map { $0.holders.isEmpty && $0.waiters.isEmpty } ?? true
                }
            }
        }

        private static func waiterCount(_ key: String, _ cluster: Cluster) throws -> Int {
            try cluster.whereis(key, at: cluster.hosts[0]).lock?.waiters.count ?? 0
        }

        /// Where it stands when it does not end, as each host knows it.
        private static func tell(of key: String, _ count: String, _ cluster: Cluster) {
            print("'\(key)' counted to \(count)")
            for host in cluster.hosts {
                if let lock = try? cluster.whereis(key, at: host).lock {
                    print("\(host.name): \(lock)")
                }
                let events = (try? host.api.events(since: nil).events) ?? []
                for event in events.suffix(20) { print("\(host.name): \(event)") }
            }
        }

        @Test(
            "C4: what tasks of six processes on three hosts count under one lock is never miscounted",
            .timeLimit(.minutes(3)))
        func count() throws {
            try Cluster.runFormed { cluster in
                let file = cluster.scratch.path + "/count"
                let start = Instant.now()
                let programs = try (0..<6).map { number in
                    try Self.locker(["sum", "count", file, "20", "3"], at: number % 3, cluster)
                }
                do {
                    for program in programs {
                        try #require(try program.end(60) == .exited(0), "\(program.output)")
                    }
                } catch {
                    Self.tell(of: "sum", TestFile.read(file), cluster)
                    throw error
                }
                try #require(TestFile.read(file) == "360")
                Figure.tell(
                    "withLock of 18 tasks in 6 processes on 3 hosts, each",
                    (Instant.now() - start) / 360)
                try Self.waitUntilFree("sum", cluster)
            }
        }

        @Test(
            "who is cancelled, while waiting or while holding, or is killed leaves nothing held or queued",
            .timeLimit(.minutes(3)))
        func cancellation() throws {
            try Cluster.runFormed { cluster in
                // Each is cancelled late enough to be seen before, and the waiter first.
                let holder = try Self.locker(["c", "hold", "9000"], at: 0, cluster)
                try holder.wait(for: "held")
                let waiter = try Self.locker(["c", "hold", "3000"], at: 1, cluster)
                try Instant.wait(10, until: "it to queue") {
                    try Self.waiterCount("c", cluster) == 1
                }
                try #require(try waiter.end() == .exited(1))
                #expect(waiter.output == "error CancellationError()\n")
                try Instant.wait(10, until: "the queue to be empty") {
                    try Self.waiterCount("c", cluster) == 0
                }
                try #require(try holder.end() == .exited(0))
                #expect(holder.lines.dropFirst() == ["cancelled", "returned"])
                // At its return, and not some time later.
                let next = try CommandRun.of(
                    ["lock", "c", "--wait", "0", "--", "true"], socket: cluster.hosts[2].socket,
                    cluster.scratch)
                try #require(next.status == 0, "\(next.output)")

                let killed = try Self.locker(["c", "hold"], at: 0, cluster)
                try killed.wait(for: "held")
                let heir = try Self.locker(["c", "hold", "7000"], at: 2, cluster)
                try Instant.wait(10, until: "it to queue") {
                    try Self.waiterCount("c", cluster) == 1
                }
                killed.process.kill()
                try heir.wait(for: "held", within: 4)
                try #require(try heir.end() == .exited(0))
                try Self.waitUntilFree("c", cluster)
            }
        }

        @Test(
            "who gives up waiting leaves the queue, though a child that it started meanwhile lives on",
            .timeLimit(.minutes(3)))
        func childStartedMeanwhile() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let holder = try Self.locker(["w", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                let file = cluster.scratch.path + "/leave"
                let waiter = try Self.locker(["w", "leave", file], at: 0, cluster)
                try Instant.wait(10, until: "it to queue") {
                    try Self.waiterCount("w", cluster) == 1
                }
                try TestFile.write("", to: file)
                try waiter.wait(for: "left ")
                let child = try #require(
                    waiter.lines.last?.split(separator: " ").last.flatMap { Int32($0) })
                defer { kill(child, SIGKILL) }
                try Instant.wait(10, until: "the queue to be empty") {
                    try Self.waiterCount("w", cluster) == 0
                }
                #expect(ProcessTable.isAlive(child))
                #expect(waiter.process.isAlive && holder.process.isAlive)
            }
        }

        @Test(
            "G7: a lock is held through the restart of the agent, and given back to the next one",
            .timeLimit(.minutes(3)))
        func agentRestart() throws {
            try Cluster.runFormed(Cluster.Options(term: 4)) { cluster in
                let host = cluster.hosts[0]
                // Long enough for two restarts, and for the waiter to hold after that.
                let holder = try Self.locker(["r", "hold", "15000"], at: 0, cluster)
                try holder.wait(for: "held")
                let waiter = try Self.locker(["r", "hold", "22000"], at: 0, cluster)
                try Instant.wait(10, until: "it to queue") {
                    try Self.waiterCount("r", cluster) == 1
                }
                for _ in 0..<2 {
                    host.killAgent()
                    try host.startAgent()
                    try cluster.waitUntilServing([host])
                    try Instant.wait(10, until: "the waiter to be back") {
                        try Self.waiterCount("r", cluster) == 1
                    }
                    #expect(holder.lines.count == 1 && waiter.lines.isEmpty)
                }
                try #require(try holder.end() == .exited(0), "\(holder.output)")
                #expect(holder.lines.dropFirst() == ["cancelled", "returned"])
                try waiter.wait(for: "held", within: 5)
                try #require(try waiter.end() == .exited(0), "\(waiter.output)")
                try Self.waitUntilFree("r", cluster)
            }
        }

        @Test(
            "G3: without a quorum a holder is killed at the deadline, and nobody becomes one",
            .timeLimit(.minutes(3)))
        func quorumLoss() throws {
            try Cluster.runFormed { cluster in
                let holder = try Self.locker(["q", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                for host in cluster.hosts.dropFirst() { host.kill() }
                let timing = TimeLimit()
                let lost = Instant.now()
                let other = try Self.locker(["other", "hold"], at: 0, cluster)
                try #require(try holder.end() == .signalled(SIGKILL), "\(holder.output)")
                timing.expect(Instant.now() - lost, below: cluster.term + 2, "end of the holder")
                try #require(try other.end() == .exited(1))
                #expect(other.output.hasPrefix("error unavailable notChosen"), "\(other.output)")
                for host in cluster.hosts.dropFirst() { try host.start() }
                try cluster.waitUntilServing()
                try Self.waitUntilFree("q", cluster)
            }
        }

        @Test(
            "a host that is stopped asks its holders to end by SIGTERM, and only then gives away",
            .timeLimit(.minutes(3)))
        func hostStopped() throws {
            try Cluster.runFormed { cluster in
                let holder = try Self.locker(["s", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                _ = try cluster.hosts[0].stop()
                try #require(try holder.end() == .signalled(SIGTERM), "\(holder.output)")
                let next = try Self.locker(["s", "hold"], at: 1, cluster)
                try next.wait(for: "held", within: cluster.term + 10)
                next.process.kill()
            }
        }

        @Test(
            "a program inside of 'holdfast lock' that asks for the same key is told, and does not hang",
            .timeLimit(.minutes(3)))
        func inside() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let run = try CommandRun.of(
                    ["lock", "i", "--", Programs.locker, "i", "hold"],
                    socket: cluster.hosts[0].socket, cluster.scratch)
                #expect(run.status == 1)
                #expect(run.output.hasPrefix("error wouldDeadlock notChosen"), "\(run.output)")
            }
        }
    }
}
