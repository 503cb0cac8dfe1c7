package import HoldfastCore

/// A host's lease as the leaseholder measures it, starting from the send time of a heartbeat.
///
///     serving ──hard deadline passed──▶ probing ──majority responds to a probe──▶ serving
///
/// A serving host sends heartbeats. After the hard deadline it sends probes, which restart no lease
/// timer, and one heartbeat for each probe that a majority responds to (S9). A host that receives
/// no responses therefore does not block the failover of its keys.
///
/// Source: Gray and Cheriton, "Leases" (1989). Here a majority of voters grants the lease instead
/// of one server, and one lease covers all keys of the host.
package struct LeaseholderState: Hashable, Sendable {
    package let epoch: Epoch
    package let nonce: Nonce
    /// The number that the guard assigned to this agent.
    ///
    /// Only acknowledgments with this number count (S11).
    package let agentNumber: UInt64
    /// The settings of the heartbeats under the current configuration version.
    private var settings: LeaseSettings
    private var voterCount: Int
    /// The lease that the voters of an earlier configuration version granted, until it is renewed (M9).
    private var inherited: InheritedLease?
    private var sequence: UInt64
    /// The send times of the heartbeats that can still renew the lease, by sequence number.
    private var sendTimes: [UInt64: ClockReading] = [:]
    private var newestAcknowledged: [HostName: ClockReading] = [:] {
        didSet {
            self.renewedStart = self.majorityAcknowledged
            if self.renewedStart != nil { self.inherited = nil }
        }
    }
    /// The start of the lease that the voters of the current configuration version granted.
    ///
    /// It is stored, because every step of a lock or a launch checks the lease.
    package private(set) var renewedStart: ClockReading?
    private var probeSequence: UInt64 = 0
    /// The outstanding probes, by sequence number.
    ///
    /// A response to a probe may take as long as a response to a heartbeat.
    private var probes: [UInt64: Probe] = [:]
    private let createdAt: ClockReading

    private struct InheritedLease: Hashable {
        let start: ClockReading
        let settings: LeaseSettings
    }

    private struct Probe: Hashable {
        let sentAt: ClockReading
        var responders: Set<HostName> = []
        /// Whether this probe has already triggered a heartbeat.
        var isUsed = false
    }

    /// Creates a lease whose heartbeat sequence numbers continue after `lastSequence`.
    ///
    /// `lastSequence` is the number of the agent's last heartbeat in any session. Acknowledgments
    /// do not identify a session, so continuing the numbers keeps old acknowledgments from renewing
    /// this lease.
    package init(
        epoch: Epoch, nonce: Nonce, agentNumber: UInt64, after lastSequence: UInt64 = 0,
        settings: LeaseSettings, voterCount: Int, now: ClockReading
    ) {
        self.sequence = lastSequence
        self.epoch = epoch
        self.nonce = nonce
        self.agentNumber = agentNumber
        self.settings = settings
        self.voterCount = voterCount
        self.createdAt = now
    }

    private var majority: Int { self.voterCount / 2 + 1 }

    /// The settings with which the current lease was granted, which determine its deadlines (M19).
    package var grantedSettings: LeaseSettings {
        // mutant m19LeaseKeepsItsDuration: self.settings
        self.inherited?.settings ?? self.settings
    }

    /// Switches to the voters and the lease settings of the next configuration version (M9, M19).
    ///
    /// The current lease stays valid until its deadline. Acknowledgments are counted from zero.
    package mutating func reconfigure(voterCount: Int, settings: LeaseSettings) {
        let start = self.start
        self.inherited = start.map { InheritedLease(start: $0, settings: self.grantedSettings) }
        self.settings = settings
        self.voterCount = voterCount
        // mutant m7HeartbeatAcksReset: self.newestAcknowledged
        self.newestAcknowledged = [:]
        self.sendTimes = [:]
        self.probes = [:]
        invariant(self.start == start, "M9: a reconfiguration does not move the lease")
    }

    /// The message to send to every voter when the heartbeat timer fires.
    package enum KeepAlive: Equatable, Sendable {
        case heartbeat(VoterLeaseTracker.Heartbeat)
        case probe(sequence: UInt64)
    }

    /// Returns the next heartbeat to send to every voter, or a probe if the hard deadline has
    /// passed.
    ///
    /// The caller must read `now` before it sends the message (S5).
    package mutating func nextKeepAlive(at now: ClockReading) -> KeepAlive {
        // mutant s9PastDeadlineProbes: false
        guard self.isPastDeadline(at: now) else { return .heartbeat(self.makeHeartbeat(at: now)) }
        self.probeSequence += 1
        self.probes = self.probes.filter {
            !$0.value.isUsed && !self.hasExpired($0.value.sentAt, at: now)
        }
        self.probes[self.probeSequence] = Probe(sentAt: now)
        return .probe(sequence: self.probeSequence)
    }

    /// Returns whether a heartbeat or probe that was sent at `start` is too old to give a lease.
    private func hasExpired(_ start: ClockReading, at now: ClockReading) -> Bool {
        self.elapsed(since: start, at: now) >= self.settings.hardDeadline
    }

    /// Records a voter's response to a probe.
    ///
    /// Returns one heartbeat to send when a majority has responded to that probe (S9).
    package mutating func recordProbeResponse(
        from voter: HostName, sequence: UInt64, at now: ClockReading
    ) -> VoterLeaseTracker.Heartbeat? {
        guard let probe = self.probes[sequence], !self.hasExpired(probe.sentAt, at: now) else {
            return nil
        }
        self.probes[sequence]?.responders.insert(voter)
        let count = probe.responders.union([voter]).count
        // mutant s9MajorityOfProbes: true
        guard count >= self.majority else { return nil }
        guard !probe.isUsed else { return nil }
        self.probes[sequence]?.isUsed = true
        self.probes = self.probes.filter { $0.key >= sequence }
        return self.makeHeartbeat(at: now)
    }

    private mutating func makeHeartbeat(at now: ClockReading) -> VoterLeaseTracker.Heartbeat {
        self.sequence += 1
        self.sendTimes = self.sendTimes.filter { !self.hasExpired($0.value, at: now) }
        self.sendTimes[self.sequence] = now
        return VoterLeaseTracker.Heartbeat(
            epoch: self.epoch, nonce: self.nonce, agentNumber: self.agentNumber,
            sequence: self.sequence, leaseDuration: self.settings.leaseDuration)
    }

    /// Records a voter's acknowledgment of a heartbeat.
    ///
    /// The send time is looked up locally and never taken from the response (S5).
    ///
    /// - Returns: Whether the lease was extended.
    package mutating func acknowledged(by voter: HostName, sequence: UInt64) -> Bool {
        // mutant s5SendTimeBySequence: self.sendTimes[self.sequence]
        guard let sent = self.sendTimes[sequence] else { return false }
        let before = self.start
        if let newest = self.newestAcknowledged[voter],
            newest.bootNanoseconds >= sent.bootNanoseconds
        {
            return false
        }
        self.newestAcknowledged[voter] = sent
        invariant(
            self.newestAcknowledged.count <= self.voterCount,
            "M7: only the voters of one version renew a lease")
        guard let start = self.start, start != before else { return false }
        let earliest = before?.bootNanoseconds ?? .min
        invariant(
            (earliest...max(earliest, sent.bootNanoseconds)).contains(start.bootNanoseconds),
            "S5: an acknowledgment moves the lease forward, at most to its heartbeat's send time")
        return true
    }

    /// The start of the lease: the latest heartbeat send time that a majority has acknowledged
    /// (S5).
    package var start: ClockReading? { self.renewedStart ?? self.inherited?.start }

    /// The latest send time that a majority of the current voters has acknowledged.
    private var majorityAcknowledged: ClockReading? {
        let sorted = self.newestAcknowledged.values.sorted {
            $0.bootNanoseconds > $1.bootNanoseconds
        }
        // mutant s5MajorityAcknowledged: sorted.first
        return sorted.count >= self.majority ? sorted[self.majority - 1] : nil
    }

    /// The soft and hard deadlines of the lease (S6), or `nil` until a majority has acknowledged a
    /// heartbeat.
    package var deadlines: (soft: ClockReading, hard: ClockReading)? {
        self.start.map {
            (
                $0.advanced(by: self.grantedSettings.softDeadline),
                $0.advanced(by: self.grantedSettings.hardDeadline)
            )
        }
    }

    /// Returns whether the soft deadline still allows new launches.
    package func mayLaunch(at now: ClockReading) -> Bool {
        guard let start = self.start else { return false }
        return self.elapsed(since: start, at: now) < self.grantedSettings.softDeadline
    }

    /// Returns whether the hard deadline has passed.
    ///
    /// Without a lease, the deadline is measured from the start of the session.
    package func isPastDeadline(at now: ClockReading) -> Bool {
        self.elapsed(since: self.start ?? self.createdAt, at: now)
            >= self.grantedSettings.hardDeadline
    }

    /// Returns an upper bound on the time that has elapsed since `start` (S8).
    private func elapsed(since start: ClockReading, at now: ClockReading) -> Duration {
        // mutant s8HolderUsesFasterClock: now.voterElapsed(since: start)
        now.holderElapsed(since: start)
    }

    /// Returns the time until the hard deadline, for display, or `nil` if the host has no valid
    /// lease.
    package func remaining(at now: ClockReading) -> Duration? {
        guard let start = self.start else { return nil }
        let left = self.grantedSettings.hardDeadline - now.holderElapsed(since: start)
        return left > .zero ? left : nil
    }

    /// Returns the send time of the latest heartbeat that `voter` acknowledged, for display.
    package func lastAcknowledged(by voter: HostName) -> ClockReading? {
        self.newestAcknowledged[voter]
    }

    /// Returns the number of voters that acknowledged a heartbeat sent within `duration`.
    ///
    /// After the hard deadline, the responses to a single probe also count.
    package func responsiveVoterCount(within duration: Duration, at now: ClockReading) -> Int {
        func isLate(_ sent: ClockReading) -> Bool { now.holderElapsed(since: sent) >= duration }
        let acknowledgedCount = self.newestAcknowledged.values.filter { !isLate($0) }.count
        // Just after a reconfiguration, the majority of the previous voters still counts.
        if let inherited = self.inherited,
            now.holderElapsed(since: inherited.start)
                < max(duration, inherited.settings.heartbeatInterval * 3)
        {
            return max(acknowledgedCount, self.majority)
        }
        guard self.isPastDeadline(at: now) else { return acknowledgedCount }
        let probeResponseCount = self.probes.values.filter { !isLate($0.sentAt) }.map(
            \.responders.count
        ).max()
        return max(acknowledgedCount, probeResponseCount ?? 0)
    }
}
