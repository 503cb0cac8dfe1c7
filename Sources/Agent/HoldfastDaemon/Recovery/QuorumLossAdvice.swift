import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// Builds the instructions that tell an operator how to recover from a permanent loss of quorum.
enum QuorumLossAdvice {
    /// Returns the quoted `holdfast recover` command that excludes the voters in `lost` and all
    /// unreachable members (R12).
    static func command(without lost: [HostName], _ status: NodeStatus) -> String {
        let names = Set(lost + status.unreachableMembers).sorted().map(\.text)
        return "'holdfast recover --lost \(shell: names.joined(separator: ","))'"
    }

    /// Returns the instruction to recover without the voters in `lost`, including the host on which
    /// to run the command.
    static func steps(
        without lost: [HostName], _ status: NodeStatus, _ advice: DataDirectoryAdvice? = nil
    ) -> String {
        if let source = status.recoverySources.first(where: \.canRecover) {
            return "run \(Self.command(without: lost, status)) on \(source.host)"
        }
        guard let newest = status.recoverySources.first?.host.text else {
            return DataDirectoryAdvice.restoreSteps(for: status.configuration?.name ?? "")
        }
        guard let advice, case .amnesic(let amnesia) = status.votingState else {
            return DataDirectoryAdvice.adoptionReferral(to: newest)
        }
        return advice.adoptionSteps(
            without: status.peers.map(\.host.text),
            lostWrites: amnesia.peerWatermark
                - min(amnesia.peerWatermark, amnesia.storedCommitNumber))
    }

    /// Returns the hint for a command that needs a quorum, or `nil` if there is a quorum or no
    /// voter is missing.
    static func hint(_ status: NodeStatus) -> String? {
        guard status.configuration != nil, !status.quorum.isAvailable else { return nil }
        if let advice = EngineAdvice(status) {
            let cause = advice.lostStore ?? advice.unavailableStore
            return (cause.map { "\($0.text); " } ?? "") + advice.lostQuorum.hint
                + " Nothing was changed"
        }
        let lost = status.silentVoters
        guard !lost.isEmpty else { return nil }
        let names = Set(lost + status.unreachableMembers).sorted().map(\.text)
        return "start or reconnect \(names.joined(separator: ", ")); nothing was "
            + "changed. Only if the loss is permanent, \(Self.steps(without: lost, status))"
    }
}

extension APIFailure {
    /// Returns the error for a request that had no effect because this host has no quorum.
    static func noQuorum(_ summary: String, _ status: NodeStatus, next: String? = nil) -> Self {
        guard status.session != .forming else {
            return APIFailure(
                status: 503, summary: summary, why: MembershipFormatter.outsideCluster,
                next: MembershipFormatter.waitOrJoinHint, exit: .unavailable)
        }
        if let cause = EngineAdvice.cause(ofOutage: status) {
            return APIFailure(
                status: 503, summary: summary, why: cause,
                next:
                    "try again when the store is available, and see 'holdfast status'. Nothing was changed",
                exit: .unavailable)
        }
        // The default hint is to bring voters back, which does not help with an external store.
        let hint = status.store == nil ? next : QuorumLossAdvice.hint(status) ?? next
        return .noQuorum(
            summary, reachable: status.quorum.reachable, of: status.quorum.total, next: hint)
    }
}
