import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// The chaos test: random faults strike random hosts, often two at a time, while jobs,
    /// schedules, locks, values and exit statuses are checked.
    ///
    /// `HOLDFAST_STORM_SECONDS=360,120` sets the duration on three hosts and on one.
    /// `HOLDFAST_SEED` and `HOLDFAST_STORM_ROUND` repeat a run from one of its rounds.
    /// `HOLDFAST_STORM_FAULTS="kill guard, freeze agent + reset"` selects the faults.
    @Suite("Storm", .timeLimit(.minutes(1440)))
    struct StormTests {
        /// The test stops after this many failures.
        private static let failureLimit = 5

        @Test(
            "On an idle machine every guarantee holds and hosts recover within T + 2 s (C1, C3, C7, D2, D4, G3, G8, P1, S6)",
            arguments: [3, 1])
        func idle(hostCount: Int) throws {
            try Self.run(hostCount: hostCount, judgesTiming: true)
        }

        @Test("On an overloaded machine every safety guarantee holds", arguments: [3, 1])
        func underLoad(hostCount: Int) throws {
            // Two busy loops for each CPU. Each loop ends when this process does.
            let loops = try (0..<2 * sysconf(Int32(_SC_NPROCESSORS_ONLN))).map { _ in
                try ChildProcess(
                    ["/bin/sh", "-c", "while kill -0 $PPID; do :; done"], output: "/dev/null")
            }
            defer { for loop in loops { loop.kill() } }
            try Self.run(hostCount: hostCount, judgesTiming: false)
        }

        private static func run(hostCount: Int, judgesTiming: Bool) throws {
            try #require(Privileges.canStallDisks, Privileges.disksNeed)
            let settings = try StormSettings(
                hostCount: hostCount, seconds: hostCount == 1 ? 45 : 200, judgesTiming: judgesTiming
            )
            var report = StormReport("storm on \(hostCount)")
            report.say("HOLDFAST_SEED=\(settings.seed), \(settings.faults.count) kinds of faults")
            // HOLDFAST_STORM_FAULTS may select only faults that need several hosts.
            if settings.faults.isEmpty, hostCount == 1 { return }
            try #require(!settings.faults.isEmpty, "none of the selected faults is possible here")
            let end = Instant.now() + settings.seconds
            var (number, failures) = (settings.firstRound, 0)
            while Instant.now() < end, failures < Self.failureLimit {
                do {
                    try Cluster.run(Storm.options(hostCount: hostCount)) { cluster in
                        cluster.hosts.last?.clock = try SteppedClock("last", in: cluster.scratch)
                        try cluster.start()
                        let storm = try Storm(cluster, settings)
                        try storm.rage(from: &number, until: end, &report)
                    }
                } catch {
                    failures += 1
                    Issue.record("HOLDFAST_SEED=\(settings.seed), \(report.current): \(error)")
                }
            }
            report.sum()
            #expect(report.rounds > 0)
        }
    }
}
