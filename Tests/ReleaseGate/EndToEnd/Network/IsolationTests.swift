import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests complete network partitions, which isolate either one host or all three hosts.
    @Suite("Complete partitions")
    struct IsolationTests {
        typealias Network = EndToEndTests.NetworkTests

        enum PartitionKind: CaseIterable {
            /// Packets are dropped without an error to the sender.
            case silent
            /// The link is down, so sends fail immediately.
            case unplugged
        }

        @Test(
            """
            An isolated host freezes its jobs in time, they fail over, and both sides report it \
            (S6, C1)
            """, .timed,
            .timeLimit(.minutes(3)), arguments: PartitionKind.allCases)
        func isolatedHolderFailsOver(_ cut: PartitionKind) throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let (holder, other) = (cluster.hosts[0], cluster.hosts[1])
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: holder)
                let before = jobs.newest
                let timing = TimeLimit()
                let start = MonotonicClock.now()
                switch cut {
                case .silent: try cluster.network.isolate([holder.name])
                case .unplugged: try holder.namespace?.setLinkUp(false)
                }

                // Check the isolated host.
                let minorityStatus = try Network.waitForSummary(
                    "no quorum: 1 of 3; 2 jobs frozen", missing: 2, at: holder)
                try #require(!minorityStatus.quorum.ok && minorityStatus.quorum.lostSeconds != nil)
                try #require(minorityStatus.missing.map(\.host) == ["h2", "h3"])
                try Network.waitUntilMissing(["h2", "h3"], for: [" unreachable for "], at: holder)

                // Check the majority side.
                try MonotonicClock.wait(
                    Network.recoveryLimitSeconds, until: "both jobs to run elsewhere"
                ) {
                    try jobs.checkLogs()
                    return jobs.successors(of: before).count == 2
                }
                let freezeTime =
                    jobs.currentState(of: before).map { $0.lastSeconds - start }.max() ?? .infinity
                let after = jobs.successors(of: before)
                let failoverTime = after.map { $0.firstSeconds - start }.max() ?? .infinity
                try #require(after.allSatisfy { $0.host != holder.name })
                TimingReport.record("T", Network.leaseSeconds)
                TimingReport.record("\(cut) cut → jobs frozen", freezeTime)
                TimingReport.record("\(cut) cut → both jobs failed over", failoverTime)
                #expect(freezeTime < Network.fenceLimitSeconds)
                timing.expect(
                    failoverTime, below: Network.leaseSeconds + Network.marginSeconds, "failover")
                let majorityStatus = try Network.waitForSummary(
                    "quorum: 2 of 3; 2 jobs running", missing: 1, at: other)
                try #require(majorityStatus.missing.map(\.host) == [holder.name])
                let missing = try #require(majorityStatus.missing.first)
                try #require(missing.takenOver == 2)
                try #require(missing.downSeconds != nil)
                try #require(missing.text.hasPrefix("h1 unreachable for "))
                try #require(missing.text.hasSuffix("; 2 jobs failed over"))

                try healAndVerify(cluster, holder, &jobs, before, cut)
            }
        }

        private func healAndVerify(
            _ cluster: Cluster, _ holder: TestHost, _ jobs: inout RecordedJobs,
            _ before: [RecorderLog.Run], _ cut: PartitionKind
        ) throws {
            let start = MonotonicClock.now()
            try cluster.network.heal()
            try holder.namespace?.setLinkUp(true)
            try Network.waitUntilHealthy(cluster)
            TimingReport.record(
                "\(cut) cut, healed → cluster healthy", MonotonicClock.now() - start)
            for run in before { try #require(!ProcessTable.isAlive(run.processID)) }
            let successors = jobs.successors(of: before)
            MonotonicClock.sleep(0.3)
            try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
            try #require(jobs.newest.map(\.token) == successors.map(\.token))
        }

        @Test(
            """
            Frozen jobs and locks resume after a total outage, even if their host is last back \
            (S13)
            """,
            .timeLimit(.minutes(3)))
        func resumeAfterTotalOutage() throws {
            try Cluster.runFormed(Network.options()) { cluster in
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: cluster.hosts[2])
                var log = cluster.recorder("lock").log
                let holder = try EndToEndTests.LockTests.LockProcess(
                    ["k", "--on-lost", "freeze", "--", TestPrograms.recorder, log.path],
                    at: cluster.hosts[2], cluster)
                try MonotonicClock.wait(10, until: "the lock holder to start") {
                    log.readNewLines()
                    return log.newest != nil
                }
                try cluster.network.isolate(cluster.hosts.map(\.name))
                try MonotonicClock.wait(
                    Network.recoveryLimitSeconds, until: "the jobs to be paused"
                ) {
                    try cluster.hosts[2].api.send(.status).summary.contains("2 jobs frozen")
                }
                for host in cluster.hosts[..<2] {
                    _ = try Network.waitForSummary(
                        "no quorum: 1 of 3; no jobs running here", at: host)
                }
                MonotonicClock.sleep(Network.leaseSeconds)
                try jobs.requireSilence(0.5)
                let before = jobs.newest
                try cluster.network.set { sender, receiver in
                    [sender, receiver].contains("h3") ? .cut : .healthy
                }
                try MonotonicClock.wait(
                    Network.recoveryLimitSeconds, until: "h1 and h2 to have a quorum"
                ) {
                    try cluster.hosts[0].api.send(.status).quorum.ok
                }
                let start = MonotonicClock.now()
                try cluster.network.heal()
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                TimingReport.record(
                    "total outage healed → both jobs resume", MonotonicClock.now() - start)
                try Network.waitUntilHealthy(cluster)
                TimingReport.record(
                    "total outage healed → cluster healthy", MonotonicClock.now() - start)
                try jobs.checkLogs()
                #expect(jobs.newest.map(\.token) == before.map(\.token))
                #expect(jobs.newest.map(\.processID) == before.map(\.processID))
                try MonotonicClock.wait(10, until: "the lock holder to resume: \(holder.output)") {
                    log.readNewLines()
                    return log.newest.map { $0.lastSeconds > start } ?? false
                }
                #expect(log.runs.count == 1)
            }
        }

        @Test(
            "A frozen job resumes as the same process after a partition shorter than the lease",
            .timeLimit(.minutes(3)))
        func resumeAfterShortPartition() throws {
            try Cluster.runFormed(Network.longLeaseOptions) { cluster in
                var jobs = try RecordedJobs(cluster, ["web"], on: cluster.hosts[0])
                let before = jobs.newest
                try cluster.network.isolate(cluster.hosts.map(\.name))
                let start = MonotonicClock.now()
                _ = try Network.waitForSummary(
                    "no quorum: 1 of 3; 1 job frozen", at: cluster.hosts[0])
                let freezeTime = MonotonicClock.now() - start
                try cluster.network.heal()
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                TimingReport.record("partition that was healed at the deadline", freezeTime)
                TimingReport.record("job resumes after", MonotonicClock.now() - start - freezeTime)
                try Network.waitUntilHealthy(cluster)
                try jobs.checkLogs()
                try #require(jobs.newest.map(\.token) == before.map(\.token))
                try #require(jobs.newest.map(\.processID) == before.map(\.processID))
            }
        }
    }
}
