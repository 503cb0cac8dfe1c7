import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Injects random faults into random hosts, often two at a time, while checking jobs,
    /// schedules, locks, values and exit statuses.
    ///
    /// - `HOLDFAST_CHAOS_SECONDS=360,120` sets the duration on three hosts and on one.
    /// - `HOLDFAST_SEED` and `HOLDFAST_CHAOS_ROUND` replay a run from one of its rounds.
    /// - `HOLDFAST_CHAOS_FAULTS="kill guard, freeze agent + reset"` selects the faults.
    @Suite("Chaos", .timeLimit(.minutes(1440)))
    struct ChaosTests {
        /// The number of failures after which the test stops.
        private static let failureLimit = 5

        @Test(
            """
            On an idle machine, all guarantees hold and hosts recover within T + 2 s (C1, C3, \
            C7, D2, D4, G3, G8, P1, S6)
            """,
            .timed, arguments: [3, 1])
        func idle(hostCount: Int) throws {
            try Self.run(hostCount: hostCount, checksTiming: ReleaseGate.enforcesLimits)
        }

        @Test("On an overloaded machine, all safety guarantees hold", arguments: [3, 1])
        func underLoad(hostCount: Int) throws {
            // The loops keep at least two tasks runnable for each CPU, and rest while other work does
            // that. Each loop exits when this process does.
            let load = 2 * sysconf(Int32(_SC_NPROCESSORS_ONLN))
            let script = """
                while kill -0 $PPID; do
                    read -r _ _ _ tasks _ </proc/loadavg
                    [ "${tasks%/*}" -le \(load + 1) ] || sleep 0.1
                done
                """
            let loops = try (0..<load).map { _ in
                try ChildProcess(["/bin/sh", "-c", script], output: "/dev/null")
            }
            defer { for loop in loops { loop.kill() } }
            try Self.run(hostCount: hostCount, checksTiming: false)
        }

        @Test("On etcd, all safety guarantees hold, also while etcd fails (V1 to V7)")
        func onEtcd() throws {
            try #require(Privileges.canCreateNetworkNamespaces)
            try Self.run(hostCount: 3, engine: .etcd, checksTiming: false)
        }

        @Test("On PostgreSQL, all safety guarantees hold, also while the database fails (V1 to V7)")
        func onPostgreSQL() throws {
            try #require(Privileges.canCreateNetworkNamespaces)
            try Self.run(hostCount: 3, engine: .postgresql, checksTiming: false)
        }

        private static func run(
            hostCount: Int, engine: ChaosFault.Requirement = .voters, checksTiming: Bool
        ) throws {
            try #require(Privileges.canStallDisks, Privileges.diskRequirement)
            let settings = try ChaosSettings(
                hostCount: hostCount, engine: engine,
                seconds: hostCount == 1 ? 45 : engine == .voters ? 200 : 300,
                checksTiming: checksTiming
            )
            var report = ChaosReporter("chaos on \(hostCount)")
            report.log("HOLDFAST_SEED=\(settings.seed), \(settings.faults.count) kinds of faults")
            // HOLDFAST_CHAOS_FAULTS may select only faults that need several hosts.
            if settings.faults.isEmpty, hostCount == 1 { return }
            try #require(!settings.faults.isEmpty, "none of the selected faults is possible here")
            let end = MonotonicClock.now() + settings.seconds
            var (number, failures) = (settings.firstRound, 0)
            while MonotonicClock.now() < end, failures < Self.failureLimit {
                do {
                    try Cluster.run(ChaosRunner.options(hostCount: hostCount, engine: engine)) {
                        cluster in
                        cluster.hosts.last?.clock = try SteppedClock("last", in: cluster.scratch)
                        try cluster.start()
                        let runner = try ChaosRunner(cluster, settings)
                        try runner.run(from: &number, until: end, &report)
                    }
                } catch {
                    failures += 1
                    Issue.record("HOLDFAST_SEED=\(settings.seed), \(report.currentRound): \(error)")
                }
            }
            report.logSummary()
            #expect(report.rounds > 0)
        }
    }
}
