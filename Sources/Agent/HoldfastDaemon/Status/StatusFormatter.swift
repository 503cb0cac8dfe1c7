package import HoldfastAPI
import HoldfastCore
package import HoldfastNode
import HoldfastPaxos

/// Formats the summary lines of `holdfast status`.
package enum StatusFormatter {
    /// Returns the first line of `holdfast status`, such as "no quorum: 1 of 3; 2 jobs frozen".
    ///
    /// - Parameters:
    ///   - status: The status of this host.
    ///   - jobs: The number of jobs in each state.
    ///   - problems: The problems that `HostDiagnosis` found.
    ///   - isLocalOnly: Whether only the jobs of this host were counted.
    /// - Returns: One line, which starts with "quorum:" or "STORE is available" only if there is no problem.
    package static func summary(
        _ status: NodeStatus, _ jobs: StatusDocument.JobCounts,
        problems: [FindingDocument] = [],
        isLocalOnly: Bool = false
    ) -> String {
        let store = status.configuration.flatMap { $0.engine == .builtin ? nil : $0.engine }
        let voters = "\(status.quorum.reachable) of \(status.quorum.total)"
        if let first = problems.first, [.splitBrain, .removed, .noHosts].contains(first.kind) {
            return first.text
        }
        if let reason = Self.rejectionReason(status) {
            return "this host cannot run jobs: \(reason)"
        }
        switch status.session {
        case .forming:
            return "\(MembershipFormatter.outsideCluster): \(MembershipFormatter.waitOrJoinHint)"
        case .noGuard: return "no guard: this host cannot run jobs until holdfast-guard is started"
        case .opening, .ending, .serving: break
        }
        guard !status.isDiskStalled else {
            return "disk writes are stalled; \(Self.localJobsSummary(status))"
        }
        if status.quorum.awaitsStore, let engine = status.configuration?.engine {
            return
                "\(engine) is unavailable: \(MembershipFormatter.count(status.runCount, "job")) still running here; "
                + "nothing can start or change"
        }
        guard status.quorum.isAvailable else {
            return
                "no quorum: \(store == nil ? voters : "the voter is unavailable"); \(Self.localJobsSummary(status))"
        }
        var parts = [
            store.map { "\($0) is available" } ?? "quorum: \(voters)",
            "\(MembershipFormatter.count(jobs.running, "job")) running"
                + (isLocalOnly ? " here" : ""),
        ]
        if !problems.isEmpty {
            parts.insert(
                "degraded: " + problems.map(\.kind.rawValue).joined(separator: ", "), at: 0)
        }
        if jobs.frozen > 0 { parts.append("\(jobs.frozen) frozen") }
        if let count = jobs.starting { parts.append("\(count) starting") }
        if jobs.pending > 0 { parts.append("\(jobs.pending) pending") }
        if jobs.backoff > 0 { parts.append("\(jobs.backoff) in backoff") }
        if jobs.scheduled > 0 { parts.append("\(jobs.scheduled) scheduled") }
        if jobs.failed > 0 { parts.append("\(jobs.failed) failed") }
        if jobs.locked > 0 {
            parts.append("\(MembershipFormatter.count(jobs.locked, "lock")) held")
        }
        return parts.joined(separator: "; ")
    }

    /// Returns the reason why this host and a voter reject each other, if this host has no valid
    /// lease.
    private static func rejectionReason(_ status: NodeStatus) -> String? {
        switch status.session {
        case .forming, .opening: break
        case .serving(_, let left): if left != nil { return nil }
        case .noGuard, .ending: return nil
        }
        // Only the voters can prevent this host from running jobs.
        return status.peers.lazy.filter { status.configuration?.voter($0.host) != nil }
            .compactMap(\.rejectionReason).first
    }

    /// Describes the state of this host's jobs while it has no quorum or its disk is stalled.
    private static func localJobsSummary(_ status: NodeStatus) -> String {
        guard status.runCount + status.endedCount > 0 else { return "no jobs running here" }
        var parts: [String] = []
        if status.runCount > 0 {
            parts.append(
                MembershipFormatter.count(status.runCount, "job")
                    + (status.isFenced ? " frozen" : " about to freeze"))
        }
        if status.endedCount > 0 {
            parts.append(
                (parts.isEmpty
                    ? MembershipFormatter.count(status.endedCount, "job") : "\(status.endedCount)")
                    + " terminated")
        }
        return parts.joined(separator: ", ")
    }

    /// Describes a missing host, for example "h2 unreachable for 12 s; down for 7 s; 2 jobs failed
    /// over".
    ///
    /// - Parameters:
    ///   - peer: The missing host.
    ///   - goneFor: The time since its session ended, or `nil` while the session is open.
    ///   - isLeaving: Whether it released its session, as a host does when it is stopped.
    ///   - takenOver: The number of its jobs that now run on other hosts.
    ///   - silence: The time without messages after which a host counts as unreachable.
    /// - Returns: The reason why the host is missing, and the consequences.
    package static func missing(
        _ peer: NodeStatus.Peer, goneFor: Duration?, isLeaving: Bool, takenOver: Int,
        silence: Duration
    ) -> String {
        var parts: [String] = []
        switch (peer.sinceLastMessage, peer.sinceLastResponse) {
        case (let sinceLastMessage?, _) where sinceLastMessage >= silence:
            parts.append("unreachable for \(Self.formatDuration(sinceLastMessage))")
        case (_?, let answered?) where answered >= silence:
            parts.append("reachable, but has not responded for \(Self.formatDuration(answered))")
        case (_?, _):
            if let renewed = peer.sinceLastHeartbeat, renewed >= silence {
                parts.append(
                    "reachable, but has not renewed its lease for \(Self.formatDuration(renewed))")
            }
        case (nil, _): parts.append("unreachable since this agent started")
        }
        if let voter = peer.reachedBy, goneFor == nil {
            parts.append("the link is broken, but \(voter) reaches it")
        }
        if let goneFor {
            parts.append("\(isLeaving ? "stopped" : "down") for \(Self.formatDuration(goneFor))")
        }
        if takenOver > 0 {
            parts.append("\(MembershipFormatter.count(takenOver, "job")) failed over")
        }
        if let objection = peer.rejectionReason { parts.append(objection) }
        return "\(peer.host) \(parts.joined(separator: "; "))"
    }

    /// Formats a duration in whole seconds, which is precise enough for times longer than a
    /// heartbeat interval.
    private static func formatDuration(_ duration: Duration) -> String {
        let seconds = max(1, duration.components.seconds)
        return seconds < 120 ? "\(seconds) s" : DurationFormat.format(.seconds(seconds))
    }
}
