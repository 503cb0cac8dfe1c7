import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests hosts whose disk writes hang while their network works.
    @Suite("Stalled disks", .enabled(if: Privileges.canStallDisks, Privileges.diskRequirement))
    struct StalledDiskTests {
        typealias Network = EndToEndTests.NetworkTests

        /// How long a write may take before the host stops its heartbeats.
        private static let limitSeconds = 10.0

        @Test(
            "The jobs of a host with a stalled disk fail over, and the host reports why (S11)",
            .timed,
            .timeLimit(.minutes(3)))
        func holderDiskStalls() throws {
            try Cluster.runFormed(Network.options(canStall: true)) { cluster in
                let holder = cluster.hosts[0]
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: holder)
                let before = jobs.newest
                let disk = try #require(holder.disk)
                let timing = TimeLimit()
                let start = MonotonicClock.now()
                try disk.stall()
                try cluster.apply(
                    "  more: {command: [sleep, '1000'], start: on-demand}\n",
                    at: cluster.hosts[1])
                try MonotonicClock.wait(
                    Self.limitSeconds + Network.recoveryLimitSeconds,
                    until: "both jobs to run elsewhere"
                ) {
                    try jobs.checkLogs()
                    return jobs.successors(of: before).count == 2
                }
                let freezeTime =
                    jobs.currentState(of: before).map { $0.lastSeconds - start }.max() ?? .infinity
                let failoverTime =
                    jobs.successors(of: before).map { $0.firstSeconds - start }.max() ?? .infinity
                TimingReport.record("holder's disk stalls → jobs frozen", freezeTime)
                TimingReport.record("holder's disk stalls → both jobs failed over", failoverTime)
                #expect((0..<Network.leaseSeconds * 1.2).contains(freezeTime - Self.limitSeconds))
                timing.expect(
                    failoverTime,
                    below: Self.limitSeconds + Network.leaseSeconds * 1.4 + Network.marginSeconds,
                    "failover")
                let status = try holder.api.send(.status)
                try #require(status.summary.hasPrefix("disk writes are stalled; "))
                try MonotonicClock.wait(
                    Network.recoveryLimitSeconds, until: "the other hosts to report the failover"
                ) {
                    let missing = try cluster.hosts[1].api.send(.status).missing
                    return missing.map(\.host) == [holder.name] && missing.first?.takenOver == 2
                }
                let healed = MonotonicClock.now()
                disk.resume()
                try Network.waitUntilHealthy(cluster)
                TimingReport.record(
                    "holder's disk resumed → cluster healthy", MonotonicClock.now() - healed)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
            }
        }

        @Test(
            "In a quiet cluster, jobs leave a hung disk or continue without their output (D6)",
            .timeLimit(.minutes(4)), arguments: [(1, true), (3, true), (3, false), (4, true)])
        func quietCluster(size: Int, includesData: Bool) throws {
            var options = Network.options(canStall: true)
            options.size = size
            try Cluster.run(options) { cluster in
                let host = cluster.hosts[size - 1]
                let logs = try StallingDisk("logs", megabytes: 200, in: cluster.scratch)
                defer { logs.remove() }
                chmod(logs.path, 0o777)
                try host.configure("logs", logs.path)
                try cluster.start()
                let beat = cluster.scratch.path + "/beat"
                try cluster.expectCommand("install -m 666 /dev/null \(beat)")
                try cluster.apply(
                    """
                      pinned:
                        shell: while :; do printf '%030000d\\n' 0; echo >>\(beat); sleep 0.1; done
                        hosts: {require: {host: \(host.name)}}
                      free: {command: [sleep, '1000'], hosts: {prefer: {host: \(host.name)}}}
                    """)
                let pinned = try cluster.waitUntilRunning("pinned")
                let free = try cluster.waitUntilRunning("free")
                try #require(free.host == host.name)
                try logs.stall()
                if includesData { try host.disk?.stall() }
                try cluster.retryUntilSuccess("holdfast status | grep 'recently dropped'", at: host)
                #expect(try host.api.send(.status).problems.map(\.kind) == [.diskStalled])
                if size > 1 {
                    let moved = try cluster.waitUntilRunning(
                        "free", above: try #require(free.token), within: 60)
                    #expect(moved.host != host.name)
                }
                MonotonicClock.sleep(Network.leaseSeconds * 2)
                try cluster.expectCommand(": >\(beat)")
                try cluster.retryUntilSuccess("test $(wc -l <\(beat)) -gt 20")
                for command in ["logs pinned", "events"] {
                    try cluster.retryUntilSuccess(
                        "holdfast \(command) 2>&1 | grep -q 'does not respond'", at: host)
                }
                logs.resume()
                host.disk?.resume()
                try cluster.retryUntilSuccess("holdfast status", at: host)
                try cluster.retryUntilSuccess("grep -q 'bytes dropped' \(logs.path)/pinned.log*")
                #expect(try cluster.waitUntilRunning("pinned").token == pinned.token)
            }
        }

        @Test(
            "A command that writes to a hung data directory does not block the agent (D6)",
            .timeLimit(.minutes(3)), arguments: ["rekey", "leave --destroy test"])
        func blockedCommand(command: String) throws {
            var options = Network.options(canStall: true)
            options.size = 1
            try Cluster.runFormed(options) { cluster in
                try cluster.hosts[0].disk?.stall()
                try cluster.expectCommand("(holdfast \(command); echo ended) > said 2>&1 &")
                MonotonicClock.sleep(3)
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'are stalled in'", within: 30)
                cluster.hosts[0].disk?.resume()
                try cluster.retryUntilSuccess("grep ended said")
            }
        }

        @Test(
            "Rotations of the key do not pile up behind a hung disk (M17)", .timeLimit(.minutes(3)))
        func secondRotation() throws {
            var options = Network.options(canStall: true)
            options.size = 1
            try Cluster.runFormed(options) { cluster in
                try cluster.hosts[0].disk?.stall()
                try cluster.expectCommand("for _ in 1 2; do holdfast rekey >> said 2>&1 & done")
                try cluster.retryUntilSuccess("grep 'is still writing its key' said")
                cluster.hosts[0].disk?.resume()
                try cluster.retryUntilSuccess("grep 'has a new key' said")
                try cluster.retryUntilSuccess("holdfast rekey")
            }
        }

        @Test("A witness whose disk hangs says so, and no job stops (D6)", .timeLimit(.minutes(3)))
        func witness() throws {
            try Cluster.run(Network.options(canStall: true)) { cluster in
                let (first, witness) = (try cluster.startUnjoined(), cluster.hosts[2])
                try cluster.hosts[1].join(first)
                try witness.join(first, asWitness: true)
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                try cluster.retryUntilSuccess("holdfast status | grep '^quorum: 3 of 3'")
                try witness.disk?.stall()
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'are stalled in'", at: witness)
                try MonotonicClock.wait(40, until: "the servers to miss the witness") {
                    try first.api.send(.status).missing.map(\.host) == [witness.name]
                }
                witness.disk?.resume()
                try cluster.retryUntilSuccess("holdfast status", at: witness)
                try cluster.retryUntilSuccess("holdfast status | grep '^quorum: 3 of 3'")
                #expect(try cluster.waitUntilRunning("web").token == run.token)
            }
        }

        @Test(
            "No job pauses while every disk takes six seconds for a write (S11)", .timed,
            .timeLimit(.minutes(3)))
        func busyDisks() throws {
            try Cluster.runFormed(Network.options(canStall: true)) { cluster in
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                let before = jobs.newest
                for host in cluster.hosts { try host.disk?.stall() }
                try cluster.expectCommand("holdfast kv put key value --timeout 1s || true")
                MonotonicClock.sleep(5)
                for host in cluster.hosts { host.disk?.resume() }
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                try #require(jobs.newest.map(\.token) == before.map(\.token))
                let pause = jobs.newest.map(\.longestGapSeconds).max() ?? .infinity
                TimeLimit().expect(pause, below: Network.leaseSeconds / 2, "longest pause of a job")
            }
        }

        @Test(
            "With the disk of one of three voters stalled, no job pauses and writes succeed",
            .timed,
            .timeLimit(.minutes(3)))
        func minorityDiskStalls() throws {
            try Cluster.runFormed(Network.options(canStall: true)) { cluster in
                let timing = TimeLimit()
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                let before = jobs.newest
                try cluster.hosts[2].disk?.stall()
                try cluster.apply("  more: {command: [sleep, '1000']}\n")
                MonotonicClock.sleep(Network.leaseSeconds * 2)
                _ = try cluster.waitUntilRunning("more")
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                try #require(jobs.newest.map(\.token) == before.map(\.token))
                let pause = jobs.newest.map(\.longestGapSeconds).max() ?? .infinity
                TimingReport.record("one voter's disk stalls: longest pause of the jobs", pause)
                timing.expect(pause, below: Network.leaseSeconds / 2, "longest pause of a job")
                let start = MonotonicClock.now()
                cluster.hosts[2].disk?.resume()
                try Network.waitUntilHealthy(cluster)
                TimingReport.record(
                    "one voter's disk resumed → cluster healthy", MonotonicClock.now() - start)
                try jobs.checkLogs()
            }
        }

        @Test(
            "With the disks of two voters stalled, writes fail and no job runs twice",
            .timeLimit(.minutes(3)))
        func majorityDisksStall() throws {
            try Cluster.runFormed(Network.options(canStall: true)) { cluster in
                let holder = cluster.hosts[0]
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: holder)
                try cluster.apply("  lazy: {command: [sleep, '1000'], start: on-demand}\n")
                for host in cluster.hosts[1...] { try host.disk?.stall() }
                let failure = #expect(throws: APIFailure.self) {
                    try holder.api.send(
                        EndpointRequest(.startJob, "lazy").with(.wait, .seconds(10)))
                }
                try #require(failure?.exitStatus == .temporary)
                try jobs.checkLogs()
                try MonotonicClock.wait(Network.recoveryLimitSeconds, until: "two missing hosts") {
                    let missing = try holder.api.send(.status).missing
                    return missing.map(\.host) == ["h2", "h3"]
                        && missing.allSatisfy { $0.text.contains("has not renewed its lease for") }
                }
                let start = MonotonicClock.now()
                for host in cluster.hosts[1...] { host.disk?.resume() }
                try Network.waitUntilHealthy(cluster)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                TimingReport.record(
                    "two voters' disks resumed → cluster healthy", MonotonicClock.now() - start)
            }
        }
    }
}
