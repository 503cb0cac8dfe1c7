import HoldfastCore
import HoldfastPaxos

/// Tracks pre-votes, which ask all voters whether they would accept the expiry of a session or
/// value (S3, C5).
///
/// A pre-vote succeeds when a majority agrees. It is repeated until then, and each of the last few
/// rounds is counted separately, because a round trip may take longer than the retry interval.
///
/// The idea is that of PreVote in Ongaro, "Consensus: Bridging Theory and Practice" (2014), applied
/// to expiries instead of elections.
struct SessionExpiryPreVotes<Subject: Hashable & Sendable, Proposal: Sendable>: Sendable {
    private struct Round: Sendable {
        let subject: Subject
        let proposal: Proposal
        var granted: Set<HostName> = []
    }

    /// The maximum number of concurrent rounds for one subject.
    static var roundLimit: Int { 16 }

    private var rounds: [UInt64: Round] = [:]
    /// The IDs of the open rounds for each subject, oldest first.
    private var roundsBySubject: [Subject: [UInt64]] = [:]

    mutating func start(_ id: UInt64, for subject: Subject, _ proposal: Proposal) {
        self.rounds[id] = Round(subject: subject, proposal: proposal)
        var ids = self.roundsBySubject[subject] ?? []
        ids.append(id)
        if ids.count > Self.roundLimit { self.rounds[ids.removeFirst()] = nil }
        self.roundsBySubject[subject] = ids
    }

    func isInProgress(for subject: Subject) -> Bool { self.roundsBySubject[subject] != nil }

    mutating func cancel(for subject: Subject) {
        for id in self.roundsBySubject.removeValue(forKey: subject) ?? [] { self.rounds[id] = nil }
    }

    /// Records a voter's agreement in round `id`.
    ///
    /// - Returns: The subject and the proposal, once `needed` voters have agreed. All rounds for
    ///   that subject then end.
    mutating func recordGrant(
        _ id: UInt64, from host: HostName, needed: Int, of configuration: ClusterConfiguration
    ) -> (subject: Subject, proposal: Proposal)? {
        guard let subject = self.rounds[id]?.subject else { return nil }
        self.rounds[id]?.granted.insert(host)
        guard let round = self.rounds[id], round.granted.count >= needed else { return nil }
        let voterCount = configuration.voters.count { round.granted.contains($0.host) }
        invariant(
            voterCount >= configuration.majority,
            "S3, C5: a majority of the current voters has agreed to the expiry")
        self.cancel(for: subject)
        return (subject, round.proposal)
    }
}
