import HoldfastCore
import HoldfastPaxos

/// Tracks the admission of new hosts, and this host's own joining and removal.
struct AdmissionTracker: Sendable {
    struct Pending: Sendable {
        let admission: AdmissionRequest
        /// Whether the new host is a member, so that only the host that it replaces is left to remove.
        var isRecorded = false
    }

    /// The admissions that are in progress, by request ID.
    private var pending: [RequestID: Pending] = [:]
    /// The requests to create or join a cluster that are waiting for a response.
    private var joinRequests: [RequestID] = []
    /// The time at which this agent started to operate as a cluster member.
    private var memberSince: ClockReading?
    /// The options of a restore.
    ///
    /// They are set once this host has received all rows of the backup (R4).
    private var restoreOptions: RestoreOptions?
    /// The cluster time at which this host was removed from the cluster.
    private(set) var removedAt: WallTime?

    // MARK: This host

    mutating func didRestore(_ options: RestoreOptions?) { self.restoreOptions = options }

    mutating func popRestoreOptions() -> RestoreOptions? { self.restoreOptions.take() }

    /// Defers the response to a request until this host is a cluster member.
    mutating func respondWhenJoined(_ id: RequestID) { self.joinRequests.append(id) }

    mutating func didJoin(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        self.memberSince = outbox.now.clocks
        for id in self.joinRequests { outbox.add(.respond(id, .membership(.done(configuration)))) }
        self.joinRequests = []
    }

    func hasBeenMember(for duration: Duration, at now: ClockReading) -> Bool {
        self.memberSince.map { now.voterElapsed(since: $0) >= duration } ?? false
    }

    /// Records a peer's notification that this host was removed from the cluster.
    mutating func recordRemoval(_ host: HostName, since: WallTime, _ outbox: inout Outbox) {
        guard self.removedAt == nil else { return }
        self.removedAt = since
        outbox.logEvent(.hostRemoved, host: host, "this host was removed from the cluster")
    }

    // MARK: Other hosts

    /// Stores an admission until the change of the host record completes.
    mutating func store(_ admission: Pending, for id: RequestID) {
        self.pending[id] = admission
    }

    mutating func popAdmission(for id: RequestID) -> Pending? {
        self.pending.removeValue(forKey: id)
    }
}
