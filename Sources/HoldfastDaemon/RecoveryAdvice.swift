import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// Tells an operator how to continue if the quorum is lost permanently.
enum RecoveryAdvice {
    /// The quoted command that recovers without the voters `lost` and all silent members (R12).
    static func command(without lost: [HostName], _ status: NodeStatus) -> String {
        let names = Set(lost + status.silentMembers).sorted().map(\.text)
        return "'holdfast recover --lost \(names.joined(separator: ","))'"
    }

    /// The command that recovers without the voters `lost`, and the host to run it on.
    static func steps(without lost: [HostName], _ status: NodeStatus) -> String {
        let command = Self.command(without: lost, status)
        guard !status.dataHolders.isEmpty else {
            return Self.restoreSteps(for: status.configuration?.name ?? "")
        }
        let host = status.dataHolders.first(where: \.canRecover)?.host
        return
            "run \(command) on \(host?.text ?? "a member whose data directory was not rolled back")"
    }

    /// The steps that remain if no surviving host has data.
    static func restoreSteps(for cluster: String) -> String {
        "restore a backup, because no reachable host has usable data: run "
            + "'holdfast leave --destroy \(cluster)' on each remaining host, then "
            + "'holdfast init \(cluster) --from BACKUP' on one of them"
    }

    /// The hint for a command that needs a quorum; `nil` if there is one, or no voter is missing.
    static func hint(_ status: NodeStatus) -> String? {
        guard let configuration = status.configuration, !status.quorum.isThere else { return nil }
        // Until a new voter has the rows, the previous voters are needed too.
        let isChanging =
            !status.dataHolders.isEmpty && !status.dataHolders.contains(where: \.isVoter)
        let silent = status.peers.filter { $0.heard.map { $0 >= status.silence } ?? true }.map(
            \.host)
        var lost = configuration.voters.map(\.host).filter(silent.contains)
        if lost.isEmpty, isChanging {
            lost = configuration.before.map(\.host).filter(silent.contains)
        }
        guard !lost.isEmpty else { return nil }
        let names = Set(lost + status.silentMembers).sorted().map(\.text)
        return "start or reconnect \(names.joined(separator: ", ")); nothing was "
            + "changed. Only if the loss is permanent, \(Self.steps(without: lost, status))"
    }
}
