import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Counts how often each change takes effect, and compares that with the response to its request (I4).
///
/// A request takes effect exactly once after a success, never after a refusal, and at most once otherwise.
/// A change takes effect whenever a proposal that applies it is chosen, or is an ancestor of a chosen one.
struct EffectCounter: Sendable {
    private struct Change: Hashable, Sendable, CustomStringConvertible {
        let register: RegisterID
        let change: RegisterChange

        var description: String { "\(self.register): \("\(self.change)".prefix(300))" }

        /// Whether a nonce distinguishes the change from that of every other request.
        var isUnique: Bool {
            switch self.change {
            case .key(let change): !change.isSafeToRepeat
            case .entry(let change): !change.isSafeToRepeat
            case .host: true
            case .session, .nextConfiguration, .identity, .rewrite: false
            }
        }
    }

    private struct Tally: Sendable {
        var effectCount = 0
        var requestCount = 0
        var refusalCount = 0
    }

    private struct Proposal: Sendable {
        let parent: Ballot?
        let changes: [RegisterChange]
    }

    private struct Request: Hashable, Sendable {
        let host: Int
        let id: RequestID
    }

    /// The proposals whose changes are not counted yet.
    private var proposals: [RegisterID: [Ballot: Proposal]] = [:]
    private var tallies: [Change: Tally] = [:]
    /// The changes of each request that has no response yet.
    private var requests: [Request: [Change]] = [:]

    mutating func record(_ actions: [ConsensusAction], of host: Int) {
        var (parent, applied) = (Ballot?.none, [RegisterID: [RegisterChange]]())
        for action in actions {
            switch action {
            case .submitted(let id, let register, let change):
                let change = Change(register: register, change: change)
                self.requests[Request(host: host, id: id), default: []].append(change)
                self.tallies[change, default: Tally()].requestCount += 1
            case .batched(let register, let changes): applied[register] = changes
            case .selected(let ballot): parent = ballot
            case .requested(.accept(_, let register, let proposal, _)):
                self.proposals[register, default: [:]][proposal.ballot] = Proposal(
                    parent: parent, changes: applied.removeValue(forKey: register) ?? [])
            case .requested, .received, .learned, .sealed: break
            }
        }
    }

    /// Counts the changes that a chosen record includes, and returns the first broken rule.
    mutating func recordChosen(_ register: RegisterID, at ballot: Ballot) -> String? {
        var next: Ballot? = ballot
        while let proposal = next.flatMap({ self.proposals[register]?.removeValue(forKey: $0) }) {
            for change in proposal.changes.map({ Change(register: register, change: $0) })
            where change.isUnique || self.tallies[change] != nil {
                self.tallies[change, default: Tally()].effectCount += 1
                if let problem = self.excess(of: change) { return problem }
            }
            next = proposal.parent
        }
        return nil
    }

    /// Compares a response with the effects of its request, and returns the first broken rule.
    mutating func recordResponse(_ response: NodeResponse, to id: RequestID, of host: Int)
        -> String?
    {
        for change in self.requests.removeValue(forKey: Request(host: host, id: id)) ?? [] {
            switch response {
            case .changed, .entry(_, nil):
                guard change.isUnique, self.tallies[change]?.effectCount == 0 else { continue }
                return "request \(id) succeeds without an effect on \(change)"
            // These responses say that the requested state holds, and not which request has caused it.
            case .refused(.already, _), .membership(.done), .membership(.admitted): continue
            case .unknown, .membership(.unknown): continue
            case .refused, .entry, .noQuorum, .unreadable, .membership:
                self.tallies[change]?.refusalCount += 1
                if let problem = self.excess(of: change) { return problem }
            case .chosen, .keys, .synced, .backup: return "request \(id) is answered like a read"
            }
        }
        return nil
    }

    private func excess(of change: Change) -> String? {
        guard let tally = self.tallies[change], tally.effectCount > 0 else { return nil }
        if tally.refusalCount > 0, tally.refusalCount == tally.requestCount {
            return "a refused request takes effect on \(change)"
        }
        return change.isUnique && tally.effectCount > 1
            ? "one request takes effect twice on \(change)" : nil
    }
}
