import HoldfastAPI

@testable import ClusterHarness

/// A chaos workload that runs one job for each `on_quorum_loss` action (G3), with their preferred
/// hosts spread over the cluster.
///
/// It checks that runs of a job never overlap, that tokens increase, and that harmless faults
/// restart no job.
final class ChaosJobWorkload: ChaosWorkload {
    private static let actions = ["freeze", "kill", "stop", ChaosJobWorkload.tree]
    /// The key of a job whose recorder is a child of the main process and runs in its own session.
    private static let tree = "tree"

    private let cluster: Cluster
    private var logs: [String: RecorderLog] = [:]
    private var recoveryStartTime = 0.0
    /// The token of each job's newest run at the previous verification.
    private var lastTokens: [String: UInt64] = [:]

    init(_ cluster: Cluster) throws {
        self.cluster = cluster
        for (index, action) in Self.actions.enumerated() {
            let (command, log) = cluster.recorder(action, "--every 20")
            self.logs[action] = log
            let preferredHost = cluster.hosts[index % cluster.hosts.count].name
            let isTree = action == Self.tree
            let script = "setsid \(TestPrograms.recorder) \(log.path) --every 20 & wait"
            try cluster.apply(
                """
                  \(action):
                    command: \(isTree ? "[sh, -c, '\(script)']" : command)
                    hosts: {prefer: {host: \(preferredHost)}}
                    on_quorum_loss: \(isTree ? "kill" : action)
                    restart: {delay: 20ms, max_delay: 100ms}
                    stop: {grace: 300ms}
                """)
        }
    }

    func resetProgress() { self.recoveryStartTime = MonotonicClock.now() }

    func unmetCondition() throws -> String? {
        try self.pollLogs()
        for action in Self.actions {
            guard let newest = self.logs[action]?.newest,
                newest.lastSeconds > self.recoveryStartTime,
                MonotonicClock.now() - newest.lastSeconds < 1
            else { return "job '\(action)' makes no progress" }
            guard let document = try? self.cluster.whereis(action, at: self.cluster.hosts[0]),
                document.phase == .running, document.token == newest.token
            else { return "job '\(action)' executes, but is not reported as running" }
            guard action == Self.tree || document.pid == newest.processID else {
                throw HarnessError(
                    "'\(action)' runs as \(document.pid ?? 0), which is not \(newest)")
            }
        }
        return nil
    }

    /// Throws if any job is still executing.
    ///
    /// Without a majority, no job may execute after the lease deadline (S6).
    func requireAllFenced() throws {
        try self.pollLogs()
        let before = self.logs.mapValues(\.newest)
        MonotonicClock.sleep(0.25)
        try self.pollLogs()
        for (action, log) in self.logs where log.newest != before[action] {
            throw HarnessError("job '\(action)' executes without a quorum")
        }
    }

    func verify(isUndisturbed: Bool) throws {
        try self.pollLogs()
        for action in Self.actions {
            guard let newest = self.logs[action]?.newest else { continue }
            if isUndisturbed, let old = self.lastTokens[action], old != newest.token {
                throw HarnessError("job '\(action)' restarted after a harmless fault")
            }
            self.lastTokens[action] = newest.token
        }
    }

    private func pollLogs() throws {
        for action in Self.actions {
            self.logs[action]?.readNewLines()
            guard let log = self.logs[action] else { continue }
            guard log.violations.isEmpty else {
                throw HarnessError(
                    "overlapping runs of job '\(action)': \(log.violations.prefix(5))")
            }
            // Only a frozen run may still exist when the next run starts.
            let overlaps = log.runs.suffix(50).filter { $0.unlockedCount > 0 }
            guard action == "freeze" || overlaps.isEmpty else {
                throw HarnessError(
                    "job '\(action)' started while an earlier run existed: \(overlaps)")
            }
        }
    }

    var summary: String {
        "jobs ran \(Self.actions.map { "\(self.logs[$0]?.runs.count ?? 0)" }.joined(separator: ", "))"
            + " times"
    }
}
