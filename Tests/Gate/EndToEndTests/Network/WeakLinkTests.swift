import Glibc
import HoldfastAPI
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Links that are neither good nor cut.
    @Suite("Weak links")
    struct WeakLinkTests {
        typealias All = EndToEndTests.NetworkTests

        @Test(
            "Links that come and go never make two, and leave nothing paused when they stay",
            .timeLimit(.minutes(3)), arguments: [false, true])
        func flapping(ofHolderOnly: Bool) throws {
            var chance = Chance()
            print("flapping: HOLDFAST_SEED=\(chance.seed)")
            try Cluster.runFormed(All.options()) { cluster in
                var jobs = try WitnessedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                let names = cluster.hosts.map(\.name)
                let end = Instant.now() + All.term * 2.5
                while Instant.now() < end {
                    let first = ofHolderOnly ? 0 : Int.random(in: 0..<3, using: &chance)
                    let second = (first + Int.random(in: 1...2, using: &chance)) % 3
                    let isCut = Bool.random(using: &chance)
                    try cluster.network.set(
                        from: names[first], to: names[second], isCut ? .cut : .good)
                    try cluster.network.set(
                        from: names[second], to: names[first], isCut ? .cut : .good)
                    Instant.pause(Double.random(in: 0.1...0.8, using: &chance))
                    try jobs.look()
                }
                let start = Instant.now()
                try cluster.network.heal()
                try All.waitUntilWhole(cluster)
                try jobs.waitUntilActing(within: All.recoveryLimit)
                Figure.tell("flapping links, healed → all as before", Instant.now() - start)
                let pause = jobs.newest.map(\.longestPause).max() ?? 0
                Figure.tell("flapping links, longest pause of the last runs", pause)
            }
        }

        @Test(
            "With a fifth of all packets lost and 50 to 200 ms of delay nothing runs twice, and changes still come about",
            .timeLimit(.minutes(3)))
        func lossy() throws {
            try Cluster.runFormed(All.options()) { cluster in
                var jobs = try WitnessedJobs(cluster, ["web", "mail"], on: cluster.hosts[0])
                try cluster.apply("  lazy: {command: [sleep, '1000'], start: on-demand}\n")
                let before = jobs.newest
                try cluster.network.set { _, _ in NetworkRoute(loss: 0.2, delay: 0.05...0.2) }
                let start = Instant.now()
                var slowest = 0.0
                var unfinished = 0
                var done = 0
                while Instant.now() - start < All.term * 3 || done == 0 {
                    let asked = Instant.now()
                    do {
                        _ = try cluster.hosts[done % 3].api.start(Key("lazy"), wait: nil)
                        _ = try cluster.hosts[done % 3].api.stop(Key("lazy"), wait: nil)
                        done += 1
                        slowest = max(slowest, Instant.now() - asked)
                    } catch {
                        // How often is chance: a packet lost thrice in a row outlasts the term.
                        unfinished += 1
                        try #require(
                            done > 0 || Instant.now() - start < All.term * 30,
                            "no change comes about: \(error)")
                    }
                    try jobs.look()
                }
                let counts = try cluster.network.counts
                print("weak links: \(counts.lost) of \(counts.carried) packets were lost")
                let pause = jobs.now(of: before).map(\.longestPause).max() ?? 0
                print("weak links: \(done) starts and stops, \(unfinished) of unknown outcome")
                Figure.tell("weak links, slowest start and stop", slowest)
                Figure.tell("weak links, longest pause of the jobs", pause)
                let healed = Instant.now()
                try cluster.network.heal()
                try All.waitUntilWhole(cluster)
                try jobs.waitUntilActing(within: All.recoveryLimit)
                Figure.tell("weak links, healed → all as before", Instant.now() - healed)
            }
        }
    }
}
