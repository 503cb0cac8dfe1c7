import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Stress-tests jobs that are scheduled every second, while three real hosts are killed and
    /// upgraded and one host's clock is changed.
    @Suite("Schedules under faults")
    struct ScheduleStressTests {
        private static let keys = ["tick-a", "tick-b", "tick-c"]

        /// The duration of the test in seconds, from `HOLDFAST_TICK_SECONDS`.
        ///
        /// The default is 25.
        private static let seconds =
            ProcessInfo.processInfo.environment["HOLDFAST_TICK_SECONDS"].flatMap(Double.init) ?? 25

        private static func jobs(in directory: String) -> String {
            zip(Self.keys, ["skip", "hold", "{retry: 100}"]).map { key, onLost in
                """
                  \(key):
                    shell: '\(TickLog.command("\(directory)/\(key).ticks"))'
                    schedule: {every: 1s, history_limit: 1000, on_lost: \(onLost)}

                """
            }.joined()
        }

        @Test(
            "C7: Crashes, upgrades and clock changes never repeat or silently drop a tick",
            .timeLimit(.minutes(30)))
        func ticksSurviveFaults() throws {
            // A short lease fits more faults into the test. A tick that is lost to an expired lease
            // must have an outcome too.
            try Cluster.run(Cluster.Options(leaseSeconds: 2)) { cluster in
                let clock = try SteppedClock("h3", in: cluster.scratch)
                cluster.hosts[2].agentEnvironment = clock.environment
                try cluster.start()
                let directory = cluster.scratch.path
                try cluster.apply(Self.jobs(in: directory))
                var generator = TestRandom()
                print("figure: schedules under faults, seed \(generator.seed)")
                var pendingFaults: [ScheduleFault] = []
                var count = 0
                let start = MonotonicClock.now()
                while MonotonicClock.now() - start < Self.seconds {
                    // Inject every kind of fault once before repeating any.
                    if pendingFaults.isEmpty {
                        pendingFaults = ScheduleFault.allCases.shuffled(using: &generator)
                    }
                    try pendingFaults.removeLast().inject(cluster, clock, &generator)
                    count += 1
                    try cluster.waitUntilServing()
                    try Self.acknowledgeHeldTicks(cluster)
                    MonotonicClock.sleep(Double.random(in: 0.2...1.5, using: &generator))
                }
                MonotonicClock.sleep(2)
                try Self.acknowledgeHeldTicks(cluster)
                for key in Self.keys {
                    try cluster.hosts[0].api.send(
                        EndpointRequest(.stopJob, key).with(.wait, .seconds(9)))
                }
                TimingReport.record("\(count) faults injected", MonotonicClock.now() - start)
                for key in Self.keys { try Self.verifyHistory(key, directory, cluster) }
                for host in cluster.hosts {
                    let audit = try host.api.send(.auditSchedules)
                    #expect(audit.findings.isEmpty, "\(audit.findings)")
                    #expect(audit.uncomputed == 0)
                    #expect(audit.schedules == 3 && audit.runs > 3)
                }
            }
        }

        /// Acknowledges all held ticks.
        ///
        /// A held tick blocks its job until an operator acknowledges it.
        private static func acknowledgeHeldTicks(_ cluster: Cluster) throws {
            let timers = try cluster.hosts[0].api.send(.listTimers).timers
            for timer in timers where timer.state == .held {
                // Ignore errors, because this host's view may be stale and the tick may no longer
                // be held.
                _ = try? cluster.hosts[0].api.send(EndpointRequest(.acknowledgeTick, timer.key))
            }
        }

        /// Checks that every tick of a job has exactly one outcome, and that the outcomes match the
        /// log that the runs wrote.
        ///
        /// No attempt may run twice, and no run may be missing from the history.
        private static func verifyHistory(_ key: String, _ directory: String, _ cluster: Cluster)
            throws
        {
            let history = try cluster.hosts[0].api.send(EndpointRequest(.tickHistory, key))
            let recorder = TickLog(TestFile.read("\(directory)/\(key).ticks"))
            #expect(recorder.violations.isEmpty, "\(key): \(recorder.violations)")
            let runs = Dictionary(grouping: recorder.runs) { $0.tick }
            var counts: [String: UInt32] = [:]
            for tick in history.ticks {
                counts[tick.outcome.rawValue, default: 0] += tick.count
                let tickRuns = runs[tick.tick] ?? []
                switch tick.outcome {
                case .ran where tick.result == "exited 0":
                    #expect(
                        tickRuns.last?.hasEnded == true && tickRuns.last?.token == tick.token,
                        "\(key) is said to have run at \(tick.tick), and did not")
                case .ran, .failed, .lost, .failedToStart: break
                default:
                    #expect(tickRuns.isEmpty, "\(key) ran at \(tick.tick), and is \(tick.outcome)")
                }
                // Only `tick-c` retries lost runs. The other jobs run each tick at most once.
                if key != "tick-c" { #expect(tickRuns.count <= 1, "\(key) at \(tick.tick)") }
            }
            let known = Set(history.ticks.filter { $0.count == 1 }.map(\.tick))
            let unknown = runs.keys.filter { !known.contains($0) }.sorted()
            #expect(unknown.isEmpty, "\(key) ran at \(unknown), but has no record of it")
            let first = try #require(history.ticks.map(\.tick).min())
            let seconds = try Self.unixSeconds(history.decided) - Self.unixSeconds(first) + 1
            let counted = history.ticks.reduce(0) { $0 + Int($1.count) }
            #expect(counted == seconds, "\(key) has \(counted) outcomes for \(seconds) ticks")
            let text = counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
            print("figure: \(key): \(seconds) ticks, \(text.joined(separator: ", "))")
        }

        private static func unixSeconds(_ text: String) throws -> Int {
            let date = try Date(text, strategy: .iso8601)
            return Int(date.timeIntervalSince1970)
        }
    }
}
