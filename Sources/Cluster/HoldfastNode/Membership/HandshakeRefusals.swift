import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// The refusals of this host, and the evidence from refused handshakes that a second cluster runs (M20, M21).
///
/// A refusal of this host lasts until its member accepts it. The evidence about other hosts stops nothing.
/// It passes unless it is repeated, because a refused host dials again twice a second.
struct HandshakeRefusals: Sendable {
    enum Evidence: Hashable, Sendable {
        /// Two processes use the host's data directory.
        case clone
        /// The host runs with a data directory that was removed.
        case retiredHost
        case secondCluster
    }

    private struct Subject: Hashable, Sendable {
        let evidence: Evidence
        let host: HostName
    }

    /// The maximum number of hosts with each kind of evidence, because a stranger can claim any name.
    private static let hostLimit = 16

    /// The first and the latest of the refusals that have followed each other without a gap.
    private var streaks: [Subject: (since: ClockReading, latest: ClockReading)] = [:]
    /// The members that have refused this host, until each accepts it.
    private(set) var reasons: [HostName: StoredRefusals.Reason] = [:]
    /// The refusals that the data directory has.
    private var stored: StoredRefusals?
    /// The heartbeat interval, in which the other durations are measured.
    private var interval = Duration.seconds(1)

    /// The time without a refusal after which evidence has passed.
    private var gap: Duration { max(.seconds(3), self.interval * 3) }

    // MARK: The refusals of this host

    mutating func restore(_ stored: StoredRefusals) {
        (self.stored, self.reasons) = (stored, stored.reasons)
    }

    mutating func recordRefusal(_ reason: StoredRefusals.Reason, by host: HostName) {
        guard self.reasons[host] != nil || self.reasons.count < StoredRefusals.memberLimit else {
            return
        }
        self.reasons[host] = max(reason, self.reasons[host] ?? reason)
    }

    mutating func recordAcceptance(by host: HostName) { self.reasons[host] = nil }

    func members(where predicate: (StoredRefusals.Reason) -> Bool) -> [HostName] {
        self.reasons.filter { predicate($0.value) }.keys.sorted()
    }

    /// Drops the refusals that an operator has voided, and returns the write that is due.
    ///
    /// A recovery voids all of them. The removal of a member voids its word that the name is in use.
    mutating func update(in cluster: ClusterID, isMember: (HostName) -> Bool)
        -> DurableAcceptorWrite?
    {
        let isRecovered = self.stored.map { $0.cluster != cluster } ?? false
        // mutant m20RefuserCanBeRemoved: self.reasons
        let valid = self.reasons.filter { !isRecovered && ($1.isRemoval || isMember($0)) }
        self.reasons = valid
        let next = StoredRefusals(cluster: cluster, self.reasons)
        return exchange(&self.stored, with: next) == next ? nil : .refusals(next)
    }

    // MARK: The evidence about other hosts

    mutating func record(
        _ evidence: Evidence, of host: HostName, _ lease: LeaseSettings, at now: ClockReading
    ) {
        self.interval = lease.heartbeatInterval
        let (subject, gap) = (Subject(evidence: evidence, host: host), self.gap)
        self.streaks = self.streaks.filter { now.voterElapsed(since: $1.latest) < gap }
        let since = self.streaks[subject]?.since
        guard
            since != nil
                || self.streaks.keys.count(where: { $0.evidence == evidence }) < Self.hostLimit
        else { return }
        self.streaks[subject] = (since ?? now, now)
    }

    /// Returns the hosts whose evidence is recent, and has lasted for too long to have a harmless cause.
    func hosts(with evidence: Evidence, at now: ClockReading) -> [HostName] {
        // A member refuses a new host until it has learned of the admission.
        let minimum = evidence == .secondCluster ? self.interval * 3 : .zero
        return self.streaks.filter { subject, streak in
            subject.evidence == evidence && now.voterElapsed(since: streak.latest) < self.gap
                && streak.latest.voterElapsed(since: streak.since) >= minimum
        }.keys.map(\.host).sorted()
    }
}
