import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// The evidence from refused handshakes that this host is no member, or that a second cluster runs (M20, M21).
///
/// A refused host dials again twice a second, so evidence that is not repeated has passed.
struct HandshakeRefusals: Sendable {
    enum Evidence: Hashable, Sendable {
        /// The host refuses this one, because a copy of this one is connected.
        case ownClone
        /// Two processes use the host's data directory.
        case clone
        /// The host runs with a data directory that was removed.
        case retiredHost
        case secondCluster
    }

    struct Removal: Sendable {
        /// Whether the member has the removal on record, which an earlier release does not tell.
        let isProven: Bool
        /// Whether the member is in a recovered cluster, which may lack this host's writes.
        let isByRecovery: Bool
    }

    private struct Subject: Hashable, Sendable {
        let evidence: Evidence
        let host: HostName
    }

    /// The maximum number of hosts with each kind of evidence, because a stranger can claim any name.
    private static let hostLimit = 16

    /// The first and the latest of the refusals that have followed each other without a gap.
    private var streaks: [Subject: (since: ClockReading, latest: ClockReading)] = [:]
    /// The members that refuse this host as removed, until each accepts it.
    private(set) var removals: [HostName: Removal] = [:]
    /// The proof that the data directory has.
    var stored: ProvenRemoval?
    /// The heartbeat interval, in which the other durations are measured.
    private var interval = Duration.seconds(1)

    /// The time without a refusal after which evidence has passed.
    var gap: Duration { max(.seconds(3), self.interval * 3) }

    mutating func recordRemoval(_ removal: Removal, by host: HostName) {
        self.removals[host] = removal
    }

    mutating func restore(_ removal: ProvenRemoval) {
        self.stored = removal
        self.removals[removal.member] = Removal(isProven: true, isByRecovery: removal.isByRecovery)
    }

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

    mutating func recordAcceptance(by host: HostName) {
        // An unproven removal may be the error of a host that is out of date.
        self.removals = self.removals.filter { $0 != host && $1.isProven }
        self.streaks[Subject(evidence: .ownClone, host: host)] = nil
    }

    /// Returns the hosts whose evidence is recent, and has lasted for too long to have a harmless cause.
    func hosts(with evidence: Evidence, at now: ClockReading) -> [HostName] {
        let minimum: Duration =
            switch evidence {
            // The connection of a dead agent keeps its name for three intervals (S12).
            case .ownClone, .clone: self.interval * 3 + .milliseconds(100)
            // A member refuses a new host until it has learned of the admission.
            case .secondCluster: self.interval * 3
            case .retiredHost: .zero
            }
        return self.streaks.filter { subject, streak in
            subject.evidence == evidence && now.voterElapsed(since: streak.latest) < self.gap
                && streak.latest.voterElapsed(since: streak.since) >= minimum
        }.keys.map(\.host).sorted()
    }

    /// Returns whether a member has recently refused this host's name, if only once.
    func isNameInUse(at now: ClockReading) -> Bool {
        self.streaks.contains {
            $0.evidence == .ownClone && now.voterElapsed(since: $1.latest) < self.gap
        }
    }
}
