import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the client library's `withLock` in separate processes against a real cluster.
    @Suite("Client library locks")
    struct LibraryLockTests {
        private static func startLocker(
            _ arguments: [String], at index: Int, _ cluster: Cluster
        ) throws -> LibraryProgram {
            try LibraryProgram(
                [TestPrograms.locker] + arguments, at: cluster.hosts[index], cluster)
        }

        private static func waitUntilFree(_ key: String, _ cluster: Cluster) throws {
            try MonotonicClock.wait(10, until: "'\(key)' to be free, and its queue empty") {
                let keys = try cluster.hosts[0].api.send(.listKeys).keys.filter { $0.key == key }
                return keys.allSatisfy {
                    $0.lock.map { $0.holders.isEmpty && $0.waiters.isEmpty } ?? true
                }
            }
        }

        private static func waiterCount(_ key: String, _ cluster: Cluster) throws -> Int {
            try cluster.whereis(key, at: cluster.hosts[0]).lock?.waiters.count ?? 0
        }

        /// Prints the counter value, and each host's view of the lock and recent events, to help
        /// diagnose a failed test.
        private static func printDiagnostics(for key: String, _ count: String, _ cluster: Cluster) {
            print("'\(key)' counted to \(count)")
            for host in cluster.hosts {
                if let lock = try? cluster.whereis(key, at: host).lock {
                    print("\(host.name): \(lock)")
                }
                let events = (try? host.api.send(.listEvents).events) ?? []
                for event in events.suffix(20) { print("\(host.name): \(event)") }
            }
        }

        @Test(
            "C4: Tasks in six processes on three hosts lose no increment under one lock",
            .timeLimit(.minutes(3)))
        func noLostIncrement() throws {
            try Cluster.runFormed { cluster in
                let file = cluster.scratch.path + "/count"
                let start = MonotonicClock.now()
                let programs = try (0..<6).map { number in
                    try Self.startLocker(
                        ["sum", "count", file, "20", "3"], at: number % 3, cluster)
                }
                do {
                    for program in programs {
                        try #require(try program.waitForExit(60) == .exited(0), "\(program.output)")
                    }
                } catch {
                    Self.printDiagnostics(for: "sum", TestFile.read(file), cluster)
                    throw error
                }
                try #require(TestFile.read(file) == "360")
                TimingReport.record(
                    "withLock of 18 tasks in 6 processes on 3 hosts, each",
                    (MonotonicClock.now() - start) / 360)
                try Self.waitUntilFree("sum", cluster)
            }
        }

        @Test(
            "A canceled or killed client leaves no holder and no waiter behind",
            .timeLimit(.minutes(3)))
        func cancellation() throws {
            try Cluster.runFormed { cluster in
                // The delays let the test observe each client before it cancels itself. The waiter
                // cancels first.
                let holder = try Self.startLocker(["c", "hold", "9000"], at: 0, cluster)
                try holder.wait(for: "held")
                let waiter = try Self.startLocker(["c", "hold", "3000"], at: 1, cluster)
                try MonotonicClock.wait(10, until: "the waiter to join the queue") {
                    try Self.waiterCount("c", cluster) == 1
                }
                try #require(try waiter.waitForExit() == .exited(1))
                #expect(waiter.output == "error CancellationError()\n")
                try MonotonicClock.wait(10, until: "the queue to be empty") {
                    try Self.waiterCount("c", cluster) == 0
                }
                try #require(try holder.waitForExit() == .exited(0))
                #expect(holder.lines.dropFirst() == ["cancelled", "returned"])
                // The lock must already be free when `withLock` returns.
                let next = try CompletedCommand.run(
                    ["lock", "c", "--timeout", "0", "--", "true"], socket: cluster.hosts[2].socket,
                    cluster.scratch)
                try #require(next.status == 0, "\(next.output)")

                let killed = try Self.startLocker(["c", "hold"], at: 0, cluster)
                try killed.wait(for: "held")
                let successor = try Self.startLocker(["c", "hold", "7000"], at: 2, cluster)
                try MonotonicClock.wait(10, until: "the waiter to join the queue") {
                    try Self.waiterCount("c", cluster) == 1
                }
                killed.process.kill()
                try successor.wait(for: "held", within: 4)
                try #require(try successor.waitForExit() == .exited(0))
                try Self.waitUntilFree("c", cluster)
            }
        }

        @Test(
            "A waiter that gives up leaves the queue, even if a child that it started lives on",
            .timeLimit(.minutes(3)))
        func waiterWithSurvivingChild() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let holder = try Self.startLocker(["w", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                let file = cluster.scratch.path + "/leave"
                let waiter = try Self.startLocker(["w", "leave", file], at: 0, cluster)
                try MonotonicClock.wait(10, until: "the waiter to join the queue") {
                    try Self.waiterCount("w", cluster) == 1
                }
                try TestFile.write("", to: file)
                try waiter.wait(for: "left ")
                let child = try #require(
                    waiter.lines.last?.split(separator: " ").last.flatMap { Int32($0) })
                defer { kill(child, SIGKILL) }
                try MonotonicClock.wait(10, until: "the queue to be empty") {
                    try Self.waiterCount("w", cluster) == 0
                }
                #expect(ProcessTable.isAlive(child))
                #expect(waiter.process.isAlive && holder.process.isAlive)
            }
        }

        @Test(
            "G7: A lock is held across agent restarts and released through the new agent",
            .timeLimit(.minutes(3)))
        func agentRestart() throws {
            try Cluster.runFormed(Cluster.Options(leaseSeconds: 4)) { cluster in
                let host = cluster.hosts[0]
                // The hold times allow for two restarts, and for the waiter to acquire the lock
                // afterward.
                let holder = try Self.startLocker(["r", "hold", "15000"], at: 0, cluster)
                try holder.wait(for: "held")
                let waiter = try Self.startLocker(["r", "hold", "22000"], at: 0, cluster)
                try MonotonicClock.wait(10, until: "the waiter to join the queue") {
                    try Self.waiterCount("r", cluster) == 1
                }
                for _ in 0..<2 {
                    host.killAgent()
                    try host.startAgent()
                    try cluster.waitUntilServing([host])
                    try MonotonicClock.wait(10, until: "the waiter to be back") {
                        try Self.waiterCount("r", cluster) == 1
                    }
                    #expect(holder.lines.count == 1 && waiter.lines.isEmpty)
                }
                try #require(try holder.waitForExit() == .exited(0), "\(holder.output)")
                #expect(holder.lines.dropFirst() == ["cancelled", "returned"])
                try waiter.wait(for: "held", within: 5)
                try #require(try waiter.waitForExit() == .exited(0), "\(waiter.output)")
                try Self.waitUntilFree("r", cluster)
            }
        }

        @Test(
            "G3: Without a quorum, the holder is killed at the deadline and no lock is granted",
            .timed,
            .timeLimit(.minutes(3)))
        func quorumLoss() throws {
            try Cluster.runFormed { cluster in
                let holder = try Self.startLocker(["q", "linger"], at: 0, cluster)
                let cooperative = try Self.startLocker(["c", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                try cooperative.wait(for: "held")
                for host in cluster.hosts.dropFirst() { host.kill() }
                let timing = TimeLimit()
                let lost = MonotonicClock.now()
                let other = try Self.startLocker(["other", "hold"], at: 0, cluster)
                try #require(try holder.waitForExit() == .signalled(SIGKILL), "\(holder.output)")
                timing.expect(
                    MonotonicClock.now() - lost, below: cluster.leaseSeconds + 2,
                    "end of the holder")
                try #require(try cooperative.waitForExit() == .exited(1), "\(cooperative.output)")
                #expect(cooperative.output.contains("cancelled\nerror lockLost"))
                try #require(try other.waitForExit() == .exited(1))
                #expect(other.output.hasPrefix("error unavailable notCommitted"), "\(other.output)")
                for host in cluster.hosts.dropFirst() { try host.start() }
                try cluster.waitUntilServing()
                try Self.waitUntilFree("q", cluster)
            }
        }

        @Test(
            "A stopping host warns its lock holders before it releases their locks",
            .timeLimit(.minutes(3)))
        func hostStopped() throws {
            try Cluster.runFormed { cluster in
                let holder = try Self.startLocker(["s", "hold"], at: 0, cluster)
                try holder.wait(for: "held")
                _ = try cluster.hosts[0].stop()
                try #require(try holder.waitForExit() == .exited(1), "\(holder.output)")
                #expect(holder.output.contains("this host is shutting down"))
                let next = try Self.startLocker(["s", "hold"], at: 1, cluster)
                try next.wait(for: "held", within: cluster.leaseSeconds + 10)
                next.process.kill()
            }
        }

        @Test(
            "A program under 'holdfast lock' that requests the same lock gets a deadlock error",
            .timeLimit(.minutes(3)))
        func nestedAcquisitionFails() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let run = try CompletedCommand.run(
                    ["lock", "i", "--", TestPrograms.locker, "i", "hold"],
                    socket: cluster.hosts[0].socket, cluster.scratch)
                #expect(run.status == 1)
                #expect(run.output.hasPrefix("error wouldDeadlock notCommitted"), "\(run.output)")
            }
        }
    }
}
