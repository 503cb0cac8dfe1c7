import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Reports the problems that only this host can detect, so that the voters can send alerts.
///
/// A report is written only when a problem begins or ends. A host whose disk is full or stalled
/// sends its report to the other voters, which write it. Confined to the API loop.
final class HostProblemReporter {
    private static let interval = TimeAmount.seconds(5)
    /// The free space that a report needs, because the host stops if a write fails.
    private static let minFreeBytes: UInt64 = 1 << 20

    private let cluster: ClusterService
    /// The problems that this host has stored last, or `nil` if the stored ones are unknown.
    private var reported: [HostProblem]?
    private var isReporting = false

    private var node: APILoopNodeClient { self.cluster.node }
    private var hasSpace: Bool { self.node.diskSpace?.freeBytes ?? .max >= Self.minFreeBytes }
    private var voters: [HostName] { self.node.cache.configuration?.voters.map(\.host) ?? [] }

    /// Whether cluster alerts may be defined, which an incomplete cache cannot rule out.
    private var isEnabled: Bool {
        self.node.cache.keys[ClusterAlerts.key]?.record.job != nil || !self.node.isCacheComplete
    }

    /// This host's stored problems, or `nil` if they are unknown.
    private var stored: [HostProblem]? {
        guard self.node.isCacheComplete, let key = try? Key(self.node.host.text) else {
            return self.reported
        }
        let record = self.node.cache.entries[EntryID(bucket: .hostProblems, key: key)]?.record
        return record?.decodeValue([HostProblem].self) ?? []
    }

    init(_ cluster: ClusterService) { self.cluster = cluster }

    /// Checks this host periodically for the life of the process.
    func start() {
        let loop = self.node.loop
        let bound = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { _ in
            bound.value.node.refresh(.warnings) { bound.value.report() }
        }
    }

    func reportFullDisk() {
        // The last measurement may be older than the failure, and does not show a quota.
        var diagnosis = self.cluster.hostDiagnosis
        diagnosis.diskSpace?.freeBytes = 0
        self.forward(diagnosis.alertProblems)
    }

    /// Stores the problems of a host that cannot write them itself.
    func receive(_ problems: [HostProblem], from host: HostName) {
        guard self.isEnabled, self.hasSpace else { return }
        self.node.controllers.submit(.reportProblems(host, problems)) { _ in }
    }

    private func report() {
        let status = self.node.cache.health.status
        let problems = self.cluster.hostDiagnosis.alertProblems
        guard self.isEnabled, problems.map(\.kind) != self.stored?.map(\.kind) else { return }
        guard !status.isDiskStalled else { return self.forward(problems) }
        guard status.quorum.isAvailable else { return }
        guard self.hasSpace else {
            // A voter stores the report too, and may fail. That must not end the quorum.
            let isNeeded =
                self.voters.contains(self.node.host)
                && status.quorum.reachable <= status.quorum.required
            if !isNeeded { self.forward(problems) }
            return
        }
        guard !exchange(&self.isReporting, with: true) else { return }
        self.node.controllers.submit(.reportProblems(self.node.host, problems)) {
            self.isReporting = false
            self.reported = $0 == .done ? problems : nil
        }
    }

    private func forward(_ problems: [HostProblem]) {
        self.reported = nil
        for voter in self.voters where voter != self.node.host {
            self.node.send(.hostProblems(problems), to: voter)
        }
    }
}
