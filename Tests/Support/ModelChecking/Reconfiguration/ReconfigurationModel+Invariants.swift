import HoldfastCore
import HoldfastPaxos

/// The invariants of the reconfiguration model, and descriptions of its steps.
///
/// Each invariant is checked by the step that can violate it.
extension ReconfigurationModel {
    package mutating func violation(in state: ModelState) -> String? { nil }

    /// Records an acknowledged write, and checks that it is consistent with the earlier ones (I3,
    /// I4).
    mutating func acknowledge(_ accepted: Accepted, in state: inout ModelState) -> String? {
        if let newest = self.records[state[part: Self.newest]] {
            if newest.ballot == accepted.ballot, newest.value != accepted.value {
                return "I3: \(Self.text(newest)) and \(Self.text(accepted)) are both chosen"
            }
            let (earlier, later) =
                newest.ballot < accepted.ballot ? (newest, accepted) : (accepted, newest)
            guard later.value.starts(with: earlier.value) else {
                return "I4: \(Self.text(later)) is chosen and loses \(Self.text(earlier))"
            }
            guard newest.ballot < accepted.ballot else { return nil }
        }
        state[part: Self.newest] = self.records.intern(accepted).number
        return nil
    }

    /// Checks that a read returns a chosen record that is not older than `lowerBound` (P8, I4).
    func readViolation(_ result: Accepted?, lowerBound: UInt32, in state: ModelState) -> String? {
        let newest = self.records[state[part: Self.newest]]
        // An empty register means the same as the tombstone.
        let result = result ?? self.configurations.tombstone
        if let result {
            guard let newest, result.ballot <= newest.ballot,
                newest.value.starts(with: result.value)
            else { return "I4: a read returned \(Self.text(result)), which is not chosen" }
        }
        guard let minimum = self.records[lowerBound] else { return nil }
        guard let result, result.ballot >= minimum.ballot else {
            let text = result.map { Self.text($0) } ?? "nothing"
            return "I4: a read returned \(text), older than \(Self.text(minimum))"
        }
        return nil
    }

    // MARK: - Descriptions

    private static func text(_ accepted: Accepted) -> String {
        "\(accepted.value)@\(accepted.ballot)"
    }

    package func describe(_ step: Step, in state: ModelState) -> String {
        switch step {
        case .prepare(let ballot, let voter):
            "\(self.text(voter, state)) receives prepare \(self.bounds.ballots[ballot])"
        case .accept(let ballot, let voter):
            "\(self.text(voter, state)) receives accept \(self.proposal(ballot, state))"
        case .read(let voter): "\(self.text(voter, state)) responds to a read"
        case .learn(let version, let voter):
            "\(self.text(voter, state)) learns of version \(version)"
        case .learnTombstone(let voter): "\(self.text(voter, state)) learns the tombstone"
        case .prefetch(let voter): "\(self.text(voter, state)) starts to prefetch"
        case .fetch(let source, let voter):
            "\(self.text(voter, state)) receives the rows of \(self.text(source, state))"
        case .abandonSource(let voter): "\(self.text(voter, state)) abandons its source"
        case .sync(let voter): "the disk of \(self.text(voter, state)) syncs"
        case .restart(let voter):
            "\(self.text(voter, state)) restarts and loses unsynced writes"
        }
    }

    private func proposal(_ number: Int, _ state: ModelState) -> String {
        let ballot = self.ballotStates[state[part: Self.firstBallot + number]]
        return ballot.proposal.map { Self.text($0) } ?? ""
    }

    /// Returns a host's name, the version under which it votes, and whether it is sealed.
    private func text(_ index: Int, _ state: ModelState) -> String {
        let summary = self.summary(of: index, in: state)
        let name = ModelHosts.names[index].text
        guard summary.serving > 0 else { return name }
        return "\(name)(v\(summary.serving)\(summary.isServing ? "" : ", sealed"))"
    }
}
