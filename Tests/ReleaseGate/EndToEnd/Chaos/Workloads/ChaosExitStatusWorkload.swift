import HoldfastAPI

@testable import ClusterHarness

/// A chaos workload that checks that the cluster reports the correct exit status for each run (C3,
/// G7).
///
/// Its job exits repeatedly, each time with a status derived from its token.
final class ChaosExitStatusWorkload: ChaosWorkload {
    private static let key = "exits"

    private let cluster: Cluster
    private var baselineToken: UInt64?
    private var exitCount = 0
    private var newestToken: UInt64 = 0

    init(_ cluster: Cluster) throws {
        self.cluster = cluster
        try cluster.apply(
            """
              \(Self.key):
                shell: "sleep 0.3; exit $((HOLDFAST_TOKEN % 90 + 1))"
                restart: {policy: always, delay: 200ms, max_delay: 300ms, limit: never}
            """)
    }

    func resetProgress() { self.baselineToken = nil }

    func unmetCondition() throws -> String? {
        guard let last = try self.checkedLastOutcome()?.token else {
            return "no host reports how '\(Self.key)' ended"
        }
        guard let first = self.baselineToken else {
            self.baselineToken = last
            return "'\(Self.key)' has not ended again"
        }
        return last > first ? nil : "'\(Self.key)' has not ended again since \(first)"
    }

    func verify(isUndisturbed: Bool) throws {
        // The job has exited again since the recovery, and no fault can have killed it.
        guard isUndisturbed, let last = try self.checkedLastOutcome(), last.exitReason != .exited
        else { return }
        throw HarnessError("'\(Self.key)' should have exited normally, but reports \(last)")
    }

    private func checkedLastOutcome() throws -> RunDocument? {
        let host = self.cluster.hosts[self.exitCount % self.cluster.hosts.count]
        guard let last = try? self.cluster.whereis(Self.key, at: host).last else { return nil }
        let expected = Int32(last.token % 90 + 1)
        let isValid: Bool
        switch last.exitReason {
        case .exited: isValid = last.code == expected
        case .signaled, .stopped, .lost, .neverStarted: isValid = true
        case .coreDumped, .failedToStart, .unknown: isValid = false
        }
        guard isValid else {
            throw HarnessError("'\(Self.key)' exits with \(expected), but reports \(last)")
        }
        if last.token > self.newestToken {
            self.newestToken = last.token
            self.exitCount += 1
        }
        return last
    }

    var summary: String { "\(self.exitCount) exit statuses seen" }
}
