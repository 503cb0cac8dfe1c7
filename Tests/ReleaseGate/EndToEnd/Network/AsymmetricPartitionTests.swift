import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests links that carry packets in only one direction, and partitions between only some
    /// hosts.
    @Suite("One-way and partial partitions")
    struct AsymmetricPartitionTests {
        typealias Network = EndToEndTests.NetworkTests

        enum BlockedDirection: CaseIterable {
            /// The holder receives packets, but its outgoing packets are dropped.
            case outbound
            /// The holder's packets arrive, but its incoming packets are dropped.
            case inbound
        }

        @Test(
            """
            A host that can only send or only receive freezes its jobs, and they fail over (S5, \
            S9)
            """, .timed,
            .timeLimit(.minutes(3)), arguments: BlockedDirection.allCases)
        func oneWayPartition(_ direction: BlockedDirection) throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let holder = cluster.hosts[0]
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: holder)
                let before = jobs.newest
                let timing = TimeLimit()
                let start = MonotonicClock.now()
                try cluster.network.set { sender, receiver in
                    (direction == .outbound ? sender : receiver) == holder.name ? .cut : .healthy
                }
                let minorityStatus = try Network.waitForSummary(
                    "no quorum: 1 of 3; 2 jobs frozen", missing: 2, at: holder)
                // A host that cannot send still receives messages for as long as TCP transmits
                // without acknowledgments.
                let reasons =
                    ["unreachable for "]
                    + (direction == .outbound ? ["has not responded for "] : [])
                try #require(minorityStatus.missing.map(\.host) == ["h2", "h3"])
                try Network.waitUntilMissing(["h2", "h3"], for: reasons, at: holder)
                // The heartbeats of a host that cannot send stop at once. A host that cannot
                // receive keeps sending them until its deadline.
                let limit =
                    Network.leaseSeconds * (direction == .outbound ? 1 : 1.7)
                    + Network.marginSeconds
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
                TimingReport.record("\(direction) holder → jobs frozen", freezeTime)
                TimingReport.record("\(direction) holder → both jobs failed over", failoverTime)
                #expect(freezeTime < Network.fenceLimitSeconds)
                timing.expect(failoverTime, below: limit, "failover")
                try #require(after.allSatisfy { $0.host != holder.name })
                // Wait long enough for all TCP and ARP timers to fire.
                MonotonicClock.sleep(Network.leaseSeconds)
                try jobs.checkLogs()
                let healed = MonotonicClock.now()
                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                TimingReport.record(
                    "\(direction) holder, healed → cluster healthy", MonotonicClock.now() - healed)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                try #require(jobs.newest.map(\.token) == after.map(\.token))
            }
        }

        @Test(
            """
            A holder that one peer can reach keeps its jobs, and the third host controls them \
            (S3, P10)
            """, .timed,
            .timeLimit(.minutes(3)))
        func partialPartition() throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let (holder, third) = (cluster.hosts[0], cluster.hosts[2])
                let timing = TimeLimit()
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: holder)
                let before = jobs.newest
                try cluster.network.cut(holder.name, third.name)
                MonotonicClock.sleep(Network.leaseSeconds * 2.5)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                let current = jobs.newest
                try #require(current.map(\.token) == before.map(\.token))
                let pause = current.map(\.longestGapSeconds).max() ?? .infinity
                TimingReport.record("longest pause of a job whose host one of two can reach", pause)
                timing.expect(pause, below: Network.leaseSeconds / 2, "longest pause of a job")

                // Each end of the broken link reports the other as missing, but not as gone.
                for (host, other) in [(holder, third), (third, holder)] {
                    let status = try Network.waitForSummary(
                        "quorum: 2 of 3; 2 jobs running", missing: 1, at: host)
                    try #require(status.missing.map(\.host) == [other.name])
                    try #require(status.missing.allSatisfy { $0.downSeconds == nil })
                }
                let location = try cluster.whereis("web", at: third)
                try #require(location.phase == .running)
                try #require(location.pid == before[0].processID)

                // Changes that the third host makes reach the holder through the second host.
                let requestTime = MonotonicClock.now()
                let stopped = try third.api.send(
                    EndpointRequest(.stopJob, "mail").with(.wait, .seconds(15)))
                TimingReport.record(
                    "stop by a host that cannot reach the holder",
                    MonotonicClock.now() - requestTime)
                try #require(stopped.state == .stopped)
                try #require(!ProcessTable.isAlive(before[1].processID))
                let again = try third.api.send(
                    EndpointRequest(.startJob, "mail").with(.wait, .seconds(15)))
                try #require(again.state == .running)
                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                try jobs.checkLogs()
            }
        }
    }
}
