import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests network links that flap, lose packets or delay them.
    @Suite("Unreliable links")
    struct UnreliableLinkTests {
        typealias Network = EndToEndTests.NetworkTests

        @Test(
            "Flapping links never cause overlapping runs, and all jobs resume afterward",
            .timeLimit(.minutes(3)), arguments: [false, true])
        func flappingLinks(ofHolderOnly: Bool) throws {
            var generator = TestRandom()
            print("flapping: HOLDFAST_SEED=\(generator.seed)")
            try Cluster.runFormed(Network.options()) { cluster in
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                let names = cluster.hosts.map(\.name)
                let end = MonotonicClock.now() + Network.leaseSeconds * 2.5
                while MonotonicClock.now() < end {
                    let first = ofHolderOnly ? 0 : Int.random(in: 0..<3, using: &generator)
                    let second = (first + Int.random(in: 1...2, using: &generator)) % 3
                    let isCut = Bool.random(using: &generator)
                    try cluster.network.set(
                        from: names[first], to: names[second], isCut ? .cut : .healthy)
                    try cluster.network.set(
                        from: names[second], to: names[first], isCut ? .cut : .healthy)
                    MonotonicClock.sleep(Double.random(in: 0.1...0.8, using: &generator))
                    try jobs.checkLogs()
                }
                let start = MonotonicClock.now()
                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                TimingReport.record(
                    "flapping links, healed → cluster healthy", MonotonicClock.now() - start)
                let pause = jobs.newest.map(\.longestGapSeconds).max() ?? 0
                TimingReport.record("flapping links, longest pause of the last runs", pause)
            }
        }

        @Test(
            "With 20% packet loss and 50 to 200 ms of delay, writes succeed and no job runs twice",
            .timeLimit(.minutes(3)))
        func lossyLinks() throws {
            try Cluster.runFormed(Network.options()) { cluster in
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                try cluster.apply("  lazy: {command: [sleep, '1000'], start: on-demand}\n")
                let before = jobs.newest
                try cluster.network.set { _, _ in LinkConditions(loss: 0.2, delay: 0.05...0.2) }
                let start = MonotonicClock.now()
                var slowest = 0.0
                var unfinished = 0
                var done = 0
                while MonotonicClock.now() - start < Network.leaseSeconds * 3 || done == 0 {
                    let requestTime = MonotonicClock.now()
                    do {
                        _ = try cluster.hosts[done % 3].api.send(EndpointRequest(.startJob, "lazy"))
                        _ = try cluster.hosts[done % 3].api.send(EndpointRequest(.stopJob, "lazy"))
                        done += 1
                        slowest = max(slowest, MonotonicClock.now() - requestTime)
                    } catch {
                        // Some failures are expected. Losing the same packet three times in a row
                        // takes longer than the lease.
                        unfinished += 1
                        try #require(
                            done > 0 || MonotonicClock.now() - start < Network.leaseSeconds * 30,
                            "no change succeeded: \(error)")
                    }
                    try jobs.checkLogs()
                }
                let counts = try cluster.network.counts
                print("weak links: \(counts.lost) of \(counts.carried) packets were lost")
                let pause = jobs.currentState(of: before).map(\.longestGapSeconds).max() ?? 0
                print("weak links: \(done) starts and stops, \(unfinished) of unknown outcome")
                TimingReport.record("weak links, slowest start and stop", slowest)
                TimingReport.record("weak links, longest pause of the jobs", pause)
                let healed = MonotonicClock.now()
                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                try jobs.waitUntilActive(within: Network.recoveryLimitSeconds)
                TimingReport.record(
                    "weak links, healed → cluster healthy", MonotonicClock.now() - healed)
            }
        }
    }
}
