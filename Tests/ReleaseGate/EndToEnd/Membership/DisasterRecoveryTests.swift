import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastRecords
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests backups, restores and `holdfast recover` on clusters that have permanently lost their
    /// quorum.
    @Suite("Backup and recovery from quorum loss")
    struct DisasterRecoveryTests {
        /// The minimum increase of fencing tokens after a recovery.
        ///
        /// It exceeds the number of tokens that the lost hosts can have issued.
        private static let tokenGap: UInt64 = 1 << 40

        /// Restarts a host with an empty data directory.
        private static func restartEmpty(_ host: TestHost) throws {
            try host.wipe()
            try host.start()
            try host.waitUntilResponding()
        }

        private func putValues(_ count: Int, at host: TestHost) throws {
            for number in 0..<count {
                let entry = EntryID(key: try Key("key-\(number)"))
                try host.api.send(
                    EndpointRequest(
                        .putEntry, entry.bucket.text, entry.key.text,
                        body: EntryPutRequest(text: "value \(number)")))
            }
        }

        private func expectValues(_ count: Int, at host: TestHost) throws {
            for number in 0..<count {
                let entry = EntryID(key: try Key("key-\(number)"))
                #expect(
                    try host.api.send(EndpointRequest(.getEntry, entry.bucket.text, entry.key.text))
                        .text == "value \(number)")
            }
        }

        private func run(
            _ arguments: [String], at host: TestHost, _ cluster: Cluster
        ) throws -> CompletedCommand {
            try CompletedCommand.run(arguments, socket: host.socket, cluster.scratch, timeout: 90)
        }

        @Test(
            "R4: A cluster restored from a backup has the same values and higher tokens",
            .timeLimit(.minutes(4)))
        func backupAndRestore() throws {
            try Cluster.runFormed { cluster in
                let first = cluster.hosts[0]
                var (command, log) = cluster.recorder("job")
                try cluster.apply("  job: {command: \(command)}\n")
                let old = try cluster.waitUntilRunning("job")
                try self.putValues(100, at: first)
                try first.api.send(.invite)
                let file = cluster.scratch.path + "/test.backup"
                let backupResult = try self.run(["backup", file], at: first, cluster)
                try #require(backupResult.status == 0, "\(backupResult.output)")
                let inClusterResult = try self.run(
                    ["init", "x", "--from", file], at: first, cluster)
                #expect(inClusterResult.status == 78, "\(inClusterResult.output)")

                for host in cluster.hosts { host.kill() }
                try FileManager.default.removeItem(atPath: first.dataPath)
                try first.start()
                try first.waitUntilResponding()
                let bytes = try Data(contentsOf: URL(filePath: file))
                // A backup must not contain invitations, because any reader of the file could use
                // them to join.
                #expect(bytes.range(of: Data(".invitations".utf8)) == nil)
                let truncated = cluster.scratch.path + "/cut.backup"
                try bytes.dropLast(1).write(to: URL(filePath: truncated))
                let refused = try self.run(
                    ["init", "again", "--from", truncated], at: first, cluster)
                #expect(refused.status == 65, "\(refused.output)")
                // A partial upload leaves the host unchanged.
                try first.api.send(
                    EndpointRequest(.uploadBackup, bytes: [UInt8](bytes.prefix(5000))).with(
                        .offset, 0))
                #expect(throws: APIFailure.self) {
                    try first.api.send(EndpointRequest(.restore).with(.newClusterName, "again"))
                }
                #expect(try first.api.send(.status).clusterID == nil)

                let again = try self.run(["init", "again", "--from", file], at: first, cluster)
                try #require(again.status == 0, "\(again.output)")
                #expect(
                    again.output.contains(
                        "\nCluster again is on hold, restored from the backup of test "))
                try self.expectValues(100, at: first)
                let listed = try first.api.send(
                    EndpointRequest(.listEntries, "default").with(.limit, 1000)
                )
                .entries
                #expect(listed.count == 100)
                let released = try self.run(["recover", "--name", "again"], at: first, cluster)
                try #require(released.status == 0, "\(released.output)")
                let run = try cluster.waitUntilRunning(
                    "job", above: (old.token ?? 0) + Self.tokenGap, at: first, within: 40)
                try log.wait(for: run.token)
                #expect(log.violations.isEmpty, "\(log.violations)")
                let entry = EntryID(key: try Key("new"))
                let outcome = try first.api.send(
                    EndpointRequest(
                        .putEntry, entry.bucket.text, entry.key.text,
                        body: EntryPutRequest(text: "x")))
                #expect(outcome.entry?.token ?? 0 > Self.tokenGap)
            }
        }

        @Test(
            "R6, R8: After a recovery no old run continues, and held work waits to be released",
            .timeLimit(.minutes(4)), arguments: [false, true])
        func recoveryHoldsWork(restoresBackup: Bool) throws {
            try Cluster.runFormed { cluster in
                let (first, second, third) = (cluster.hosts[0], cluster.hosts[1], cluster.hosts[2])
                let path = cluster.scratch.path
                var (command, log) = cluster.recorder("job")
                try cluster.apply(
                    """
                      job: {command: \(command), hosts: {prefer: {host: h1}}}
                      once:
                        shell: echo ran >> \(path)/once
                        restart: never
                        hosts: {require: {gate: open}}
                      tick:
                        shell: echo $HOLDFAST_TICK >> \(path)/ticks
                        schedule: {every: 1s, missed: {run: all}}
                    """)
                _ = try cluster.waitUntilRunning("job", preferring: "h1")
                try cluster.expectCommand(
                    """
                    set -e
                    holdfast queue add pay --create --key p1 --in 1h --directory . -- sh -c 'echo paid >> paid'
                    holdfast seq next orders --agreed
                    holdfast kv put state a --fence 5
                    holdfast kv put bound a --while-host h1
                    holdfast invite > /dev/null
                    holdfast backup old
                    """)

                // The guard of h1 freezes the job, and the others continue without h1.
                first.killAgent()
                try cluster.retryUntilSuccess("holdfast whereis job | grep -E '^h[23]'", at: second)
                try cluster.retryUntilSuccess("holdfast queue retry pay p1", at: second)
                try cluster.expectCommand(
                    "holdfast seq next orders --agreed", at: second, prints: "2")
                try cluster.expectCommand("holdfast kv put state b --replace --fence 9", at: second)
                try cluster.retryUntilSuccess("test -s paid")
                // A tick runs that h1 and the backup do not know. Until now, h1 may have held the key.
                try cluster.expectCommand("touch ticks; wc -l < ticks > count")
                try cluster.retryUntilSuccess("test $(wc -l < ticks) -gt $(cat count)")
                let lost = try cluster.waitUntilRunning("job", at: second)
                second.kill()
                third.kill()

                let notice: String
                if restoresBackup {
                    try Self.restartEmpty(first)
                    let dryRun = try cluster.expectCommand(
                        "holdfast init test --from old --dry-run")
                    notice = try cluster.expectCommand("holdfast init test --from old")
                    #expect(notice.hasPrefix(dryRun))
                    try cluster.expectCommand("holdfast recover --name test")
                } else {
                    try first.startAgent()
                    try cluster.retryUntilSuccess(
                        "holdfast recover --lost h2,h3 --name test > notice")
                    // The holds survive a restart of the agent that performed the recovery.
                    first.killAgent()
                    try first.startAgent()
                    notice = try cluster.expectCommand("cat notice", prints: "will be revoked")
                }
                for held in [
                    "in: pay", "held: once", "ticks: tick", "held: orders", "default/state",
                ] {
                    #expect(notice.contains(held), "\(notice)")
                }

                let run = try cluster.waitUntilRunning(
                    "job", above: lost.token ?? 0, at: first, within: 60)
                try log.wait(for: run.token)
                #expect(log.violations.isEmpty, "\(log.violations)")
                try cluster.retryUntilSuccess("holdfast kv get bound; test $? = 4")
                try cluster.retryUntilSuccess("holdfast history tick | grep unknown")
                try cluster.expectCommand("holdfast timers --verify")
                try cluster.expectCommand("holdfast ps --failed", status: 1, prints: "once")
                try cluster.expectCommand(
                    "holdfast queue list pay", prints: "may have run before the recovery")
                try cluster.expectCommand(
                    "holdfast seq next orders --agreed", status: 75,
                    prints: "holdfast seq resume orders --above NUMBER")
                try cluster.expectCommand("holdfast kv put state c --replace --fence 6", status: 1)
                let executions = try cluster.expectCommand("sort ticks | uniq -d; cat paid")
                #expect(executions == "paid\n")

                try cluster.expectCommand("holdfast status || true", prints: "'orders' is held")
                try cluster.expectCommand(
                    "holdfast seq resume ordres --above 2 2>&1", prints: "was created",
                    "still held: orders")

                // The commands that the notice suggests release the holds.
                try cluster.expectCommand(
                    "holdfast seq resume orders --above 2", prints: "continues with 3")
                #expect(try cluster.expectCommand("holdfast seq next orders --agreed") == "3\n")
                try cluster.expectCommand(
                    "holdfast kv put state c --replace --fence 10 --reset-fence")
                try cluster.expectCommand("holdfast kv put state d --replace --fence 9", status: 1)
                try cluster.expectCommand(
                    "holdfast kv put state d --replace --fence \(run.token ?? 0)")
                try cluster.expectCommand(
                    "holdfast queue retry pay p1 && holdfast queue list pay", prints: "pending",
                    "due"
                )
                try cluster.expectCommand(
                    "holdfast start once; holdfast show once; :", prints: "pending")
            }
        }

        @Test(
            "R7: Tokens increase on each restore of one backup, and exceed the --above value",
            .timeLimit(.minutes(4)))
        func tokensIncreaseAcrossRestores() throws {
            try Cluster.run(.init(size: 2)) { cluster in
                let host = try cluster.startUnjoined()
                try cluster.waitUntilServing([host])
                let file = cluster.scratch.path + "/token"
                try cluster.apply("  job: {shell: echo $HOLDFAST_TOKEN > \(file); sleep 1000}")
                var last = try #require(cluster.waitUntilRunning("job", at: host).token)
                try cluster.expectCommand("holdfast backup old")
                // Tokens above 2^60 cannot be represented exactly as a `Double`.
                for above in [nil, nil, UInt64(1) << 60] {
                    try Self.restartEmpty(host)
                    let option = above.map { "--above \($0)" } ?? ""
                    try cluster.expectCommand(
                        "holdfast init test --from old \(option) && holdfast recover --name test")
                    let run = try cluster.waitUntilRunning("job", above: above ?? last, at: host)
                    last = try #require(run.token)
                    try cluster.retryUntilSuccess("grep -x \(last) token")
                    try cluster.expectCommand("holdfast whereis job --json", prints: "\(last)")
                    try cluster.expectCommand("holdfast show job", prints: "\(last)")
                }
                // The stored tokens are now ahead of the clock.
                try cluster.expectCommand("holdfast backup new")
                try Self.restartEmpty(host)
                try cluster.expectCommand(
                    "holdfast init test --from new", status: 78, prints: "add --above")
                try cluster.expectCommand(
                    "holdfast init test --from new --above \(last) && holdfast recover --name test")
                _ = try cluster.waitUntilRunning("job", above: last, at: host)
            }
        }

        @Test(
            "R1: The last voter can recover the cluster only when no lost host responds",
            .timeLimit(.minutes(4)))
        func recoverOnLastVoter() throws {
            try Cluster.runFormed { cluster in
                let (first, second, third) = (cluster.hosts[0], cluster.hosts[1], cluster.hosts[2])
                var (command, log) = cluster.recorder("job")
                try cluster.apply("  job: {command: \(command)}\n")
                let old = try cluster.waitUntilRunning("job")
                try self.putValues(20, at: first)
                let ticks = cluster.scratch.path + "/ticks"
                try cluster.apply(
                    "  tick: {shell: echo $HOLDFAST_TICK >> \(ticks), schedule: {every: 1s}}")
                try cluster.retryUntilSuccess("[ $(wc -l < ticks) -ge 3 ]")
                let arguments = ["recover", "--name", "test", "--lost"]

                third.kill()
                MonotonicClock.sleep(cluster.leaseSeconds)
                let stillAlive = try self.run(arguments + ["h2,h3"], at: first, cluster)
                #expect(stillAlive.status == 75, "\(stillAlive.output)")
                #expect(
                    stillAlive.output.contains("h2 is not lost: it responds at \(second.address)"))
                let unnecessary = try self.run(arguments + ["h3"], at: first, cluster)
                #expect(unnecessary.status == 75, "\(unnecessary.output)")
                #expect(try first.api.send(.listVoters).voters == ["h1", "h2", "h3"])

                second.kill()
                MonotonicClock.sleep(cluster.leaseSeconds)
                let incomplete = try self.run(arguments + ["h3"], at: first, cluster)
                #expect(incomplete.status == 75, "\(incomplete.output)")
                let other = ["recover", "--name", "prod", "--lost", "h2,h3"]
                #expect(try self.run(other, at: first, cluster).status == 78)
                let done = try self.run(arguments + ["h2,h3"], at: first, cluster)
                try #require(done.status == 0, "\(done.output)")
                #expect(done.output.contains("Never reconnect the lost hosts with their old data"))
                #expect(done.output.contains("Recovered test without h2, h3. Jobs start in "))

                let run = try cluster.waitUntilRunning(
                    "job", above: (old.token ?? 0) + Self.tokenGap, at: first, within: 60)
                #expect(run.host == "h1")
                try self.expectValues(20, at: first)
                try log.wait(for: run.token)

                try cluster.expectCommand("cp ticks before")
                try cluster.retryUntilSuccess("! cmp ticks before")
                #expect(try cluster.expectCommand("sort ticks | uniq -d") == "")

                // Restart a lost host with its old data, although the output warned against it.
                try second.start()
                try second.waitUntilResponding()
                try MonotonicClock.wait(30, until: "h2 to hear that it was removed") {
                    try second.api.send(.status).summary.contains("this host was removed")
                }
                MonotonicClock.sleep(cluster.leaseSeconds)
                log.readNewLines()
                #expect(log.newest?.token == run.token && log.violations.isEmpty)
            }
        }
    }
}
