import HoldfastCore
package import HoldfastPaxos
import HoldfastRecords

/// All values that were ever chosen for one register, as seen by the global invariant checker.
///
/// A value is chosen when a majority of one version's voters has durably accepted it under one
/// ballot, even if no proposer learns that.
package struct RegisterHistory: Sendable {
    package struct Version: Sendable, Equatable {
        package var ballot: Ballot
        package var value: [UInt8]
    }

    private struct Vote: Hashable, Sendable {
        var version: UInt64
        var ballot: Ballot
    }

    /// The bit set of the voters that have accepted each ballot.
    private var acceptors: [Vote: UInt64] = [:]
    /// The chosen values, in ballot order.
    package private(set) var versions: [Version] = []

    /// The values that some voter has accepted, but no majority.
    private var unchosen: [Ballot: [UInt8]] = [:]

    package init() {}

    package var newest: Version? { self.versions.last }

    package enum AcceptanceResult: Equatable {
        case unchanged
        case chosen(before: Version?)
        /// The value is chosen, but a value with a higher ballot was chosen first.
        case chosenLate
    }

    /// Records that a voter has durably accepted a proposal.
    ///
    /// - Parameters:
    ///   - voter: The voter's index, below 64.
    ///   - accepted: The accepted proposal.
    ///   - version: The configuration version under which the voter votes (M7).
    ///   - majority: The quorum size of that configuration.
    /// - Returns: Whether this acceptance made the proposal chosen.
    package mutating func recordAcceptance(
        by voter: Int, _ accepted: Accepted, under version: UInt64 = 1, majority: Int
    ) -> AcceptanceResult {
        let vote = Vote(version: version, ballot: accepted.ballot)
        let before = self.acceptors[vote] ?? 0
        let after = before | (1 << UInt64(voter))
        self.acceptors[vote] = after
        self.unchosen[accepted.ballot] = after.nonzeroBitCount < majority ? accepted.value : nil
        guard before.nonzeroBitCount < majority, after.nonzeroBitCount >= majority,
            !self.isChosen(accepted.ballot)
        else { return .unchanged }
        let version = Version(ballot: accepted.ballot, value: accepted.value)
        let newest = self.versions.last
        if let newest, newest.ballot > accepted.ballot {
            let index = self.versions.firstIndex { $0.ballot > accepted.ballot } ?? 0
            self.versions.insert(version, at: index)
            return .chosenLate
        }
        self.versions.append(version)
        return .chosen(before: newest)
    }

    package func isChosen(_ ballot: Ballot) -> Bool {
        self.versions.last { $0.ballot <= ballot }?.ballot == ballot
    }

    /// Returns whether the newest chosen record was a tombstone at some time since `ballot` was
    /// chosen.
    ///
    /// Voters may collect a tombstone (X1).
    func wasTombstone(_ register: RegisterID, since ballot: Ballot?) -> Bool {
        for version in self.versions.reversed() {
            if Accepted(ballot: version.ballot, value: version.value).isTombstone(of: register) {
                return true
            }
            if let ballot, version.ballot <= ballot { return false }
        }
        return false
    }

    /// Returns whether `value` was the newest chosen record at some time since `ballot` was chosen.
    package func wasNewest(_ value: [UInt8]?, since ballot: Ballot?) -> Bool {
        guard let value else { return ballot == nil }
        for version in self.versions.reversed() {
            if version.value == value { return true }
            if let ballot, version.ballot <= ballot { return false }
        }
        return false
    }

    /// Returns whether `value` was proposed after `ballot`, and the next chosen record may descend from it (P9).
    ///
    /// The linearizability checks decide whether its change took effect.
    func wasOverwritten(_ value: [UInt8], of register: RegisterID, since ballot: Ballot?) -> Bool {
        self.unchosen.contains { proposed, candidate in
            guard candidate == value, ballot.map({ proposed > $0 }) ?? true,
                let next = self.versions.first(where: { $0.ballot > proposed })
            else { return false }
            guard register.isEntry, let old = try? EntryRecord(bytes: value),
                let new = try? EntryRecord(bytes: next.value)
            else { return true }
            guard new.version >= old.version else { return false }
            return new.recentRequest(at: Int(new.version - old.version)).map {
                $0 == old.lastRequest
            } ?? true
        }
    }
}
