import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Renews leases while the store does not commit (V12).
///
/// Source: the failsafe mode of Patroni, whose leader stays in charge while all members acknowledge
/// it. Here only the standbys must respond, and they may still take over.
extension ExternalStore {
    /// The state from which a standby decides whether it may promise.
    struct Promiser: Sendable {
        /// Whether this process has seen the head advance, so that its version does not rest on its disk.
        var hasSeenCommit = false
        /// Whether the local disk is known to have been rolled back (D4).
        var isRolledBack = false
        /// Whether the latest head that this host has read shows that the voter has been replaced.
        var isVoterReplaced = false
        /// When this process asked all members for a later version.
        var inquiryStart: ClockReading?
        var lastPromise: ClockReading?
    }

    // MARK: The voter

    /// The hosts that can take over from this voter, whether or not its commit in flight has succeeded.
    var successors: Set<AcceptorID> {
        guard let owned = self.ownership else { return [] }
        if let loss = owned.loss { return Set(loss.head.standbys) }
        let next = self.headCall?.result ?? owned
        // mutant v12AddedStandbyCounts: Set(owned.head.standbys)
        // mutant v12RemovedStandbyCounts: Set(next.head.standbys)
        return Set(owned.head.standbys + next.head.standbys)
    }

    /// The time since which this voter has been waiting for the store.
    private var waitStart: ClockReading? {
        guard let owned = self.ownership, owned.stage == .serving, owned.head.state != .uploading
        else { return nil }
        return owned.loss?.start ?? self.headCall?.created
    }

    /// The monotonic time of the next request for promises, or `nil` if none is needed.
    var nextPromiseRequestNanoseconds: Int64? {
        guard self.ownership?.stage == .serving else { return nil }
        if self.ownership?.loss != nil || self.headCall?.conflict != nil {
            return self.renewals.nextRequestNanoseconds(self.lease)
        }
        // mutant v12PromisesAreRequested: false
        guard !self.renewals.isEmpty,
            let start = self.waitStart
        else { return nil }
        return max(
            start.monotonicNanoseconds + self.lease.heartbeatInterval.wholeNanoseconds / 2,
            self.renewals.nextRequestNanoseconds(self.lease))
    }

    mutating func requestPromisesIfDue(_ context: Context, _ outbox: inout Outbox) {
        guard self.nextPromiseRequestNanoseconds.map(outbox.hasExpired) == true else { return }
        let (id, successors) = (self.renewals.startRequest(&outbox), self.successors)
        for member in context.members where successors.contains(member.acceptor) {
            outbox.send(.standbyPromiseRequest(attempt: id), to: member.host)
        }
        if successors.isEmpty { self.sendPromisedReplies(&outbox) }
    }

    mutating func recordPromise(
        _ id: UInt64, seesLoss: Bool, isTakingOver: Bool, of standby: AcceptorID,
        _ outbox: inout Outbox
    ) {
        if seesLoss, !isTakingOver { self.recordConfirmation(id, of: standby) }
        guard self.ownership?.stage == .serving else { return }
        if !isTakingOver, id > self.headCall?.conflict?.lastID ?? .max {
            self.headCall?.conflict?.rivals.remove(standby)
        }
        self.renewals.recordPromise(id, of: standby)
        self.sendPromisedReplies(&outbox)
    }

    private mutating func sendPromisedReplies(_ outbox: inout Outbox) {
        // M19: a successor takes its quarantine from the head.
        guard let owned = self.ownership,
            (owned.loss?.head ?? owned.head).leaseBound >= self.currentLease.leaseDuration
        else { return }
        for reply in self.renewals.pop(promisedBy: self.successors) {
            outbox.send(reply.message, to: reply.host)
        }
    }

    /// Returns for how long the voter has been unable to commit, or `nil` if it is at most slow.
    func outage(at now: ClockReading) -> Duration? {
        guard self.hasTakenOver else {
            return self.reportedOutage.map(now.voterElapsed(since:))
        }
        let interval = self.lease.heartbeatInterval
        return self.waitStart.map(now.voterElapsed(since:)).flatMap {
            $0 >= max(interval * 2, self.callTimeout + interval / 2) ? $0 : nil
        }
    }

    // MARK: A standby

    /// Promises that this host has not taken over, and that its next quarantine starts no earlier than now.
    ///
    /// The request has the version of this host's newest configuration, which it stores before it serves.
    mutating func promise(
        _ id: UInt64, to voter: HostName, _ context: Context, _ outbox: inout Outbox
    ) {
        guard context.configuration.voters[0].host == voter,
            context.newestVersion == context.configuration.version,
            !self.promiser.isVoterReplaced, !self.distrustsStore,
            self.promiser.hasSeenCommit || self.isVersionVerified(context, &outbox)
        else { return }
        self.promiser.lastPromise = outbox.now.clocks
        if let pending = self.headCall, pending.result?.stage == .loading,
            outbox.now.clocks.voterElapsed(since: pending.created) > self.lease.leaseDuration
        {
            self.giveUpTakeover(because: nil, &outbox)
        }
        outbox.send(
            .standbyPromise(
                attempt: id, seesLoss: self.health(at: outbox.now.clocks)?.problem == .restored,
                isTakingOver: self.ownership != nil || self.headCall?.result != nil), to: voter)
    }

    /// Returns whether nothing suggests that the local disk has lost a takeover (D4).
    private mutating func isVersionVerified(_ context: Context, _ outbox: inout Outbox) -> Bool {
        // mutant v12RolledBackDiskDoesNotPromise: true
        guard !self.promiser.isRolledBack else {
            outbox.warnOnce(
                "the data directory of this standby was rolled back, so jobs stay frozen until the "
                    + "external store is available", host: self.localVoter.host)
            return false
        }
        let start = self.promiser.inquiryStart ?? outbox.now.clocks
        self.promiser.inquiryStart = start
        // mutant v12RestartedStandbyAsksMembers: false
        guard outbox.now.clocks.voterElapsed(since: start) < self.inquiryTimeout else {
            return true
        }
        // A member with a later version responds with its configuration (M3).
        for member in context.members { outbox.send(.storeInquiry(attempt: 0), to: member.host) }
        return false
    }
}
