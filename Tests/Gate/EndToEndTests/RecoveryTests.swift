import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastRecords
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Clusters that lost more than they can bear.
    @Suite("Losses and backups")
    struct RecoveryTests {
        /// Tokens go on by more than the lost hosts can have given out.
        private static let leap: UInt64 = 1 << 40

        private func put(_ count: Int, at host: TestHost) throws {
            for number in 0..<count {
                let entry = EntryID(key: try Key("key-\(number)"))
                _ = try host.api.put(entry, EntryPutRequest(text: "value \(number)"))
            }
        }

        private func expectValues(_ count: Int, at host: TestHost) throws {
            for number in 0..<count {
                let entry = EntryID(key: try Key("key-\(number)"))
                #expect(try host.api.get(entry).text == "value \(number)")
            }
        }

        private func run(
            _ words: [String], at host: TestHost, _ cluster: Cluster
        ) throws -> CommandRun {
            try CommandRun.of(words, socket: host.socket, cluster.scratch, limit: 90)
        }

        @Test(
            "R4: a backup of a running cluster makes a new one, with its values and higher tokens",
            .timeLimit(.minutes(4)))
        func backup() throws {
            try Cluster.runFormed { cluster in
                let first = cluster.hosts[0]
                var (command, log) = cluster.witness("job")
                try cluster.apply("  job: {command: \(command)}\n")
                let old = try cluster.waitUntilRunning("job")
                try self.put(100, at: first)
                _ = try first.api.invite()
                let file = cluster.scratch.path + "/test.backup"
                let made = try self.run(["backup", file], at: first, cluster)
                try #require(made.status == 0, "\(made.output)")
                let present = try self.run(["init", "x", "--from", file], at: first, cluster)
                #expect(present.status == 78, "\(present.output)")

                for host in cluster.hosts { host.kill() }
                try FileManager.default.removeItem(atPath: first.dataPath)
                try first.start()
                try first.waitUntilAnswering()
                let bytes = try Data(contentsOf: URL(filePath: file))
                // Who reads an invitation could join by it.
                #expect(bytes.range(of: Data(".invitations".utf8)) == nil)
                let cut = cluster.scratch.path + "/cut.backup"
                try bytes.dropLast(1).write(to: URL(filePath: cut))
                let refused = try self.run(["init", "again", "--from", cut], at: first, cluster)
                #expect(refused.status == 65, "\(refused.output)")
                // Whoever sends a part, and then goes, leaves the host as it was.
                _ = try first.api.restore([UInt8](bytes.prefix(5000)), at: 0)
                #expect(throws: APIFailure.self) { try first.api.foundRestored("again") }
                #expect(try first.api.status().clusterID == nil)

                let again = try self.run(["init", "again", "--from", file], at: first, cluster)
                try #require(again.status == 0, "\(again.output)")
                #expect(again.output.hasPrefix("again runs with what test had at "))
                try self.expectValues(100, at: first)
                let listed = try first.api.entries(in: .usual, KeyRange(limit: 1000)).entries
                #expect(listed.count == 100)
                let run = try cluster.waitUntilRunning(
                    "job", above: (old.token ?? 0) + Self.leap, at: first, within: 40)
                try log.wait(for: run.token)
                #expect(log.violations.isEmpty, "\(log.violations)")
                let entry = EntryID(key: try Key("new"))
                let outcome = try first.api.put(entry, EntryPutRequest(text: "x"))
                #expect(outcome.entry?.token ?? 0 > Self.leap)
            }
        }

        @Test(
            "R1: the last voter goes on without the lost ones, once none of them answers",
            .timeLimit(.minutes(4)))
        func recover() throws {
            try Cluster.runFormed { cluster in
                let (first, second, third) = (cluster.hosts[0], cluster.hosts[1], cluster.hosts[2])
                var (command, log) = cluster.witness("job")
                try cluster.apply("  job: {command: \(command)}\n")
                let old = try cluster.waitUntilRunning("job")
                try self.put(20, at: first)
                let ticks = cluster.scratch.path + "/ticks"
                try cluster.apply(
                    "  tick: {shell: echo $HOLDFAST_TICK >> \(ticks), schedule: {every: 1s}}")
                try cluster.until("[ $(wc -l < ticks) -ge 3 ]")
                let words = ["recover", "--name", "test", "--lost"]

                third.kill()
                Instant.pause(cluster.term)
                let alive = try self.run(words + ["h2,h3"], at: first, cluster)
                #expect(alive.status == 75, "\(alive.output)")
                #expect(alive.output.contains("h2 answers at \(second.address): it isn't lost"))
                let needless = try self.run(words + ["h3"], at: first, cluster)
                #expect(needless.status == 75, "\(needless.output)")
                #expect(try first.api.voters().voters == ["h1", "h2", "h3"])

                second.kill()
                Instant.pause(cluster.term)
                let silent = try self.run(words + ["h3"], at: first, cluster)
                #expect(silent.status == 75, "\(silent.output)")
                let other = ["recover", "--name", "prod", "--lost", "h2,h3"]
                #expect(try self.run(other, at: first, cluster).status == 78)
                let done = try self.run(words + ["h2,h3"], at: first, cluster)
                try #require(done.status == 0, "\(done.output)")
                #expect(done.output.contains("Never connect their disks again"))
                #expect(done.output.contains("test goes on without h2, h3. Jobs start in "))

                let run = try cluster.waitUntilRunning(
                    "job", above: (old.token ?? 0) + Self.leap, at: first, within: 60)
                #expect(run.host == "h1")
                try self.expectValues(20, at: first)
                try log.wait(for: run.token)

                try cluster.type("cp ticks before")
                try cluster.until("! cmp ticks before")
                #expect(try cluster.type("sort ticks | uniq -d") == "")

                // The old disk is connected again all the same.
                try second.start()
                try second.waitUntilAnswering()
                try Instant.wait(30, until: "h2 to hear that it was removed") {
                    try second.api.status().summary.contains("this host was removed")
                }
                Instant.pause(cluster.term)
                log.look()
                #expect(log.newest?.token == run.token && log.violations.isEmpty)
            }
        }
    }
}
