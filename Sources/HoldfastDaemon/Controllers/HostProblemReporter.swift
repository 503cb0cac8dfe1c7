import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Reports the problems that only this host can detect, so that the voters can send alerts.
///
/// A report is written only when a problem begins or ends. Confined to the API loop.
final class HostProblemReporter {
    private static let interval = TimeAmount.seconds(5)
    /// The free space that a report needs, because the agent exits if a write fails.
    private static let minFreeBytes: UInt64 = 1 << 20

    private let cluster: ClusterService
    /// The problems that are known to be stored, or `nil` before the first report.
    private var reported: [ClusterAlerts.Problem]?
    private var isReporting = false

    init(_ cluster: ClusterService) { self.cluster = cluster }

    /// Checks this host periodically for the life of the process.
    func start() {
        let loop = self.cluster.node.loop
        let bound = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { _ in
            bound.value.cluster.node.refresh(.warnings) { bound.value.report() }
        }
    }

    private func report() {
        let (node, problems) = (self.cluster.node, self.cluster.hostDiagnosis.alertProblems)
        guard !self.isReporting, problems.map(\.kind) != self.reported,
            node.cache.health.status.quorum.isAvailable,
            node.diskSpace?.freeBytes ?? .max >= Self.minFreeBytes,
            // An incomplete cache cannot tell whether anyone reads the report.
            node.cache.keys[ClusterAlerts.key]?.record.job != nil || !node.isCacheComplete
        else { return }
        self.isReporting = true
        node.controllers.submit(.reportProblems(node.host, problems)) {
            self.isReporting = false
            self.reported = $0 == .done ? problems.map(\.kind) : nil
        }
    }
}
