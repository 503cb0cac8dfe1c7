import Foundation
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests hosts whose data directory was rolled back or lost, with real files and processes.
    @Suite("Rolled-back and lost data directories")
    struct AmnesiaTests {
        @Test(
            "D4: A rolled-back host reports the rollback and stops voting; the others continue",
            .timeLimit(.minutes(3)))
        func rolledBackHostStopsVoting() throws {
            try Cluster.runFormed { cluster in
                let (first, second, third) = (cluster.hosts[0], cluster.hosts[1], cluster.hosts[2])
                third.agent?.signal(SIGTERM)
                try #require(third.agent?.waitForExit(10) == .exited(0))
                let backup = try StoreSnapshot(of: third)
                try third.startAgent()
                try cluster.waitUntilServing()
                try self.waitUntilVoting(third)
                for round in 0..<5 {
                    try cluster.apply("  web: {command: [sleep, '\(1000 + round)']}\n")
                    _ = try cluster.waitUntilRunning("web")
                }
                MonotonicClock.sleep(2)
                third.kill()
                try backup.restore()
                try third.start()
                try self.waitUntilAmnesic(third)
                let status = try third.api.send(.status)
                #expect(!status.problems.isEmpty)
                let events = try third.api.send(.listEvents).events
                #expect(events.contains { $0.kind == "rolled-back" && $0.host == third.name })
                #expect(TestFile.read(third.agentLog).contains("no longer votes"))

                // The other two voters form a quorum. The third host still runs jobs, but does not
                // vote.
                try cluster.waitUntilServing()
                let problem = try #require(try third.api.send(.status).problems.first)
                #expect(
                    problem.kind == .voterRolledBack
                        && problem.hint?.contains("holdfast leave") == true)
                try cluster.apply(
                    "  mail: {command: [sleep, '1000'], hosts: {require: {zone: z3}}}\n")
                let mail = try cluster.waitUntilRunning("mail")
                #expect(mail.host == third.name)

                // The rolled-back host does not vote even when the quorum depends on its vote.
                second.kill()
                try MonotonicClock.wait(20, until: "h1 to be alone") {
                    try !first.api.send(.status).quorum.ok
                }
                MonotonicClock.sleep(cluster.leaseSeconds)
                #expect(try first.api.send(.status).quorum.have == 1)
                try second.start()
                try cluster.waitUntilServing([first, second])

                // The detected rollback is persisted, so a restart does not restore the vote.
                third.killAgent()
                try third.startAgent()
                try self.waitUntilAmnesic(third)
            }
        }

        @Test(
            "D4: A crashed host votes again immediately, even if all hosts crashed together",
            .timeLimit(.minutes(3)))
        func crashedHostVotesAgain() throws {
            try Cluster.runFormed { cluster in
                var durations: [(untilResponding: Double, votes: Double)] = []
                for _ in 0..<5 {
                    try cluster.apply("  web: {command: [sleep, '1000']}\n")
                    let third = cluster.hosts[2]
                    third.killAgent()
                    let start = MonotonicClock.now()
                    try third.startAgent()
                    try MonotonicClock.wait(10, every: 0.001, until: "h3 to answer") {
                        (try? third.api.send(.status)) != nil
                    }
                    let untilResponding = MonotonicClock.now() - start
                    try self.waitUntilVoting(third)
                    durations.append((untilResponding, MonotonicClock.now() - start))
                    try cluster.apply("  web: {command: [sleep, '2000']}\n")
                }
                TimingReport.record(
                    "agent restarted, answers", durations.map(\.untilResponding).sorted()[2])
                TimingReport.record("agent restarted, votes", durations.map(\.votes).sorted()[2])
                for host in cluster.hosts { host.killAgent() }
                for host in cluster.hosts { try host.startAgent() }
                for host in cluster.hosts { try self.waitUntilVoting(host) }
                let logs = cluster.hosts.map { TestFile.read($0.agentLog) }.joined()
                #expect(!logs.contains("no longer votes"))
            }
        }

        @Test(
            "M4: A host that lost its data directory votes again only after it replaces itself",
            .timeLimit(.minutes(3)))
        func hostWithLostDirectoryReplacesItself() throws {
            try Cluster.runFormed { cluster in
                let (first, third) = (cluster.hosts[0], cluster.hosts[2])
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                _ = try cluster.waitUntilRunning("web")
                third.kill()
                try FileManager.default.removeItem(atPath: third.directory + "/data")
                try third.start()
                try third.waitUntilResponding()
                #expect(try third.api.send(.status).voterState == "none")
                #expect(try third.api.send(.status).summary.contains("not in a cluster"))
                let others = Array(cluster.hosts[..<2])
                try cluster.waitUntilServing(others)
                try MonotonicClock.wait(10, until: "only two voters to respond") {
                    try first.api.send(.status).quorum.have == 2
                }

                try cluster.retryUntilSuccess(
                    "holdfast status | grep -F \"'holdfast join --in-place-of h3' there\"")

                let failure = #expect(throws: APIFailure.self) { try third.join(first) }
                #expect(failure?.exitStatus == .configuration)
                #expect(failure?.next.contains("--in-place-of h3") == true)
                // Wait for the host's old session to expire.
                MonotonicClock.sleep(cluster.leaseSeconds + 1)
                let document = try third.join(first, replacing: "h3")
                #expect(document.voters == ["h1", "h2", "h3"])
                try self.waitUntilVoting(third)
                cluster.hosts[1].kill()
                MonotonicClock.sleep(cluster.leaseSeconds)
                try cluster.waitUntilServing([first, third])
            }
        }

        private func waitUntilAmnesic(_ host: TestHost) throws {
            try MonotonicClock.wait(10, until: "\(host.name) to detect the rollback") {
                (try? host.api.send(.status))?.voterState == "rolled-back"
            }
        }

        private func waitUntilVoting(_ host: TestHost) throws {
            try MonotonicClock.wait(10, every: 0.001, until: "\(host.name) to vote") {
                (try? host.api.send(.status))?.voterState == "voting"
            }
        }
    }
}
