import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore

@testable import ClusterHarness

/// A chaos workload that runs two jobs every second.
///
/// It checks that no tick runs twice, and that each tick has one outcome that matches the log of
/// its runs.
final class ChaosScheduleWorkload: ChaosWorkload {
    private static let keys = ["tick": "skip", "tock": "{retry: 100}"]

    private let cluster: Cluster
    private var logSizes: [String: Int] = [:]
    private var runCount = 0

    init(_ cluster: Cluster) throws {
        self.cluster = cluster
        for (key, onLost) in Self.keys {
            try cluster.apply(
                """
                  \(key):
                    shell: '\(TickLog.command(self.path(key)))'
                    schedule: {every: 1s, history_limit: 1000, on_lost: \(onLost)}
                """)
        }
    }

    private func path(_ key: String) -> String { self.cluster.scratch.path + "/\(key).ticks" }

    func resetProgress() {
        for key in Self.keys.keys { self.logSizes[key] = TestFile.size(self.path(key)) }
    }

    /// Reports a schedule that has not started a new run.
    ///
    /// Its log must grow by more than the end line of an earlier run.
    func unmetCondition() throws -> String? {
        let late = Self.keys.keys.sorted().first {
            TestFile.size(self.path($0)) - self.logSizes[$0, default: 0] < 60
        }
        return late.map { "schedule '\($0)' runs no ticks" }
    }

    func verify(isUndisturbed: Bool) throws {
        self.runCount = 0
        for key in Self.keys.keys.sorted() { try self.verifyHistory(key) }
        let audit = try self.withRetries { try $0.send(.auditSchedules) }
        guard audit.findings.isEmpty, audit.schedules == Self.keys.count else {
            throw HarnessError("audit of \(audit.schedules) schedules finds \(audit.findings)")
        }
    }

    /// Retries a request to the first host for up to 30 seconds.
    ///
    /// On an overloaded machine, the quorum can be lost again at any time.
    private func withRetries<Response>(_ request: (HoldfastClient) throws -> Response) throws
        -> Response
    {
        let api = self.cluster.hosts[0].api
        return try MonotonicClock.wait(30, for: "the outcomes of the ticks") { try? request(api) }
    }

    private func verifyHistory(_ key: String) throws {
        // Fetch the history before reading the log, so that the log contains the run of every
        // outcome.
        let history = try self.withRetries { try $0.send(EndpointRequest(.tickHistory, key)) }
        let log = TickLog(TestFile.read(self.path(key)))
        self.runCount += log.runs.count
        guard log.violations.isEmpty else { throw HarnessError("'\(key)': \(log.violations)") }
        let runs = Dictionary(grouping: log.runs, by: \.tick)
        for (index, tick) in history.ticks.enumerated() {
            let tickRuns = runs[tick.tick] ?? []
            switch tick.outcome {
            case .ran where tick.result == "exited 0":
                // A recovery can keep an exit that only the surviving host had accepted. The lost hosts
                // may have retried that tick, and the outcomes after it are then unknown.
                let next = history.ticks[(index + 1)...].first { $0.outcome != .skipped }
                let candidates = next?.outcome == .unknown ? tickRuns : Array(tickRuns.suffix(1))
                guard candidates.contains(where: { $0.hasEnded && $0.token == tick.token }) else {
                    throw HarnessError(
                        "'\(key)' is said to have run at \(tick.tick) with token \(tick.token ?? 0), "
                            + "but its runs are \(tickRuns)")
                }
            case .skipped, .missed:
                guard tickRuns.isEmpty else {
                    throw HarnessError("'\(key)' ran at \(tick.tick), which is \(tick.outcome)")
                }
            default: break
            }
            guard key != "tick" || tickRuns.count <= 1 else {
                throw HarnessError("'\(key)' ran \(tickRuns.count) times at \(tick.tick)")
            }
        }
    }

    var summary: String { "\(self.runCount) ticks ran" }
}
