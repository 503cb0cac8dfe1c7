package import HoldfastCore

/// The lease of a host, as its holder counts it: from the time before it asked.
///
///     serving ──fencing deadline passed──▶ probing ──majority answers a probe──▶ serving
///
/// While serving it sends heartbeats. Past the deadline it sends only probes, which arm nothing,
/// and one heartbeat for each probe that a majority answered (S9), so that a host that hears
/// nobody keeps no key blocked.
package struct HolderLease: Hashable, Sendable {
    package let epoch: Epoch
    package let nonce: Nonce
    /// Only acknowledgements with this number count (S11).
    package let agentNumber: UInt64
    private let settings: LeaseSettings
    private var voterCount: Int
    /// Where the lease started that the voters of an earlier version gave (M9).
    private var inherited: Moment?
    private var sequence: UInt64
    /// When the heartbeats were sent that can still bring a lease, by their numbers.
    private var sent: [UInt64: Moment] = [:]
    private var newestAcknowledged: [HostName: Moment] = [:]
    private var probeSequence: UInt64 = 0
    /// The probes to which an answer counts, by their numbers: an answer may take as long as one to
    /// a heartbeat.
    private var probes: [UInt64: Probe] = [:]
    private let began: Moment

    private struct Probe: Hashable {
        let sent: Moment
        var answers: Set<HostName> = []
        /// Whether a heartbeat was sent for it.
        var isUsed = false
    }

    /// Begins a lease whose heartbeats are numbered from `earlier` on.
    ///
    /// That is the number of the agent's last heartbeat of any session. Acknowledgements name no
    /// session, so this keeps those of an earlier one from counting for this one.
    package init(
        epoch: Epoch, nonce: Nonce, agentNumber: UInt64, after earlier: UInt64 = 0,
        settings: LeaseSettings, voterCount: Int, now: Moment
    ) {
        self.sequence = earlier
        self.epoch = epoch
        self.nonce = nonce
        self.agentNumber = agentNumber
        self.settings = settings
        self.voterCount = voterCount
        self.began = now
    }

    private var majority: Int { self.voterCount / 2 + 1 }

    /// Goes on with the voters of the next version (M9).
    ///
    /// The lease runs on to its deadline; answers count afresh.
    package mutating func goOn(voterCount: Int) {
        self.inherited = self.start
        self.voterCount = voterCount
        // mutant m7BeatsCountAfresh: self.newestAcknowledged
        self.newestAcknowledged = [:]
        self.sent = [:]
        self.probes = [:]
    }

    /// What to send to every voter when the heartbeat timer fires.
    package enum Beat: Equatable, Sendable {
        case heartbeat(SessionVoter.Heartbeat)
        case probe(sequence: UInt64)
    }

    /// - Parameter now: Read before the messages are handed to the network (S5).
    /// - Returns: What to send to every voter.
    package mutating func beat(at now: Moment) -> Beat {
        // mutant s9PastDeadlineProbes: false
        guard self.isPastDeadline(at: now) else { return .heartbeat(self.heartbeat(at: now)) }
        self.probeSequence += 1
        self.probes = self.probes.filter {
            !$0.value.isUsed && !self.isOver($0.value.sent, at: now)
        }
        self.probes[self.probeSequence] = Probe(sent: now)
        return .probe(sequence: self.probeSequence)
    }

    /// Whether a lease that began then would be over.
    private func isOver(_ start: Moment, at now: Moment) -> Bool {
        self.elapsed(since: start, at: now) >= self.settings.fence
    }

    /// - Returns: The one heartbeat that a majority of answers to a probe entitles to.
    package mutating func probeAnswered(
        by voter: HostName, sequence: UInt64, at now: Moment
    ) -> SessionVoter.Heartbeat? {
        guard let probe = self.probes[sequence], !self.isOver(probe.sent, at: now) else {
            return nil
        }
        self.probes[sequence]?.answers.insert(voter)
        let count = probe.answers.union([voter]).count
        // mutant s9MajorityOfProbes: true
        guard count >= self.majority else { return nil }
        guard !probe.isUsed else { return nil }
        self.probes[sequence]?.isUsed = true
        self.probes = self.probes.filter { $0.key >= sequence }
        return self.heartbeat(at: now)
    }

    private mutating func heartbeat(at now: Moment) -> SessionVoter.Heartbeat {
        self.sequence += 1
        self.sent = self.sent.filter { !self.isOver($0.value, at: now) }
        self.sent[self.sequence] = now
        return SessionVoter.Heartbeat(
            epoch: self.epoch, nonce: self.nonce, agentNumber: self.agentNumber,
            sequence: self.sequence, term: self.settings.term)
    }

    /// A voter acknowledged a heartbeat; the send time is looked up, never echoed (S5).
    ///
    /// - Returns: Whether the lease now starts later than before.
    package mutating func acknowledged(by voter: HostName, sequence: UInt64) -> Bool {
        // mutant s5SentBySequence: self.sent[self.sequence]
        guard let sent = self.sent[sequence] else { return false }
        let before = self.start
        if let newest = self.newestAcknowledged[voter], newest.boot >= sent.boot { return false }
        self.newestAcknowledged[voter] = sent
        return self.start != before
    }

    /// Where the lease starts: the m-th newest acknowledged send time, m a majority (S5).
    package var start: Moment? {
        [self.renewed, self.inherited].compactMap(\.self).max { $0.boot < $1.boot }
    }

    /// Where the lease starts that the voters of the present version gave.
    package var renewed: Moment? {
        let sorted = self.newestAcknowledged.values.sorted { $0.boot > $1.boot }
        // mutant s5MajorityAcknowledged: sorted.first
        return sorted.count >= self.majority ? sorted[self.majority - 1] : nil
    }

    /// The deadlines that the lease allows (S6); `nil` before the first majority.
    package var deadlines: (soft: Moment, hard: Moment)? {
        self.start.map {
            ($0.advanced(by: self.settings.soft), $0.advanced(by: self.settings.fence))
        }
    }

    /// Whether new launches are still allowed.
    package func mayLaunch(at now: Moment) -> Bool {
        guard let start = self.start else { return false }
        return self.elapsed(since: start, at: now) < self.settings.soft
    }

    /// Whether the fencing deadline has passed; without a lease it counts from when the session
    /// began.
    package func isPastDeadline(at now: Moment) -> Bool {
        self.isOver(self.start ?? self.began, at: now)
    }

    /// The time since `start`: no less than may have passed (S8).
    private func elapsed(since start: Moment, at now: Moment) -> Duration {
        // mutant s8HolderTakesGreater: now.voterElapsed(since: start)
        now.holderElapsed(since: start)
    }

    /// What is left until the fencing deadline, for people; `nil` where there is no lease.
    package func left(at now: Moment) -> Duration? {
        guard let start = self.start else { return nil }
        let left = self.settings.fence - now.holderElapsed(since: start)
        return left > .zero ? left : nil
    }

    /// When the newest heartbeat that a voter acknowledged was sent, for people.
    package func lastAcknowledged(by voter: HostName) -> Moment? { self.newestAcknowledged[voter] }

    /// How many voters answered a heartbeat, or past the deadline one and the same probe, that was
    /// sent within `span`.
    package func heardVoters(within span: Duration, at now: Moment) -> Int {
        func isLate(_ sent: Moment) -> Bool { now.holderElapsed(since: sent) >= span }
        let heard = self.newestAcknowledged.values.filter { !isLate($0) }.count
        // Right after a change of the voters the answers of a majority of the earlier ones count.
        if let inherited = self.inherited, !isLate(inherited) { return max(heard, self.majority) }
        guard self.isPastDeadline(at: now) else { return heard }
        let probed = self.probes.values.filter { !isLate($0.sent) }.map(\.answers.count).max()
        return max(heard, probed ?? 0)
    }
}
