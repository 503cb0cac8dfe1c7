import HoldfastCore
import HoldfastPaxos

/// How hosts come into the cluster, and how this one comes and goes.
struct Entrance: Sendable {
    /// Hosts that are being let in, by the question.
    private var admissions: [RequestID: Admission] = [:]
    /// Who asked this host to enter a cluster, or to form one.
    private var entering: [RequestID] = []
    /// Since when this process has belonged to a cluster.
    private var listensSince: Moment?
    /// Set once this host has taken all rows of a backup (R4).
    private var restoreOptions: RestoreOptions?
    /// When this host was removed from the cluster, by the cluster's time.
    private(set) var removed: WallTime?

    // MARK: This host

    mutating func didRestore(_ options: RestoreOptions?) { self.restoreOptions = options }

    mutating func takeRestoreOptions() -> RestoreOptions? { self.restoreOptions.take() }

    /// Has a user answered once this host belongs to a cluster.
    mutating func answerOnceFormed(_ id: RequestID) { self.entering.append(id) }

    mutating func didForm(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        self.listensSince = outbox.now.moment
        for id in self.entering { outbox.add(.respond(id, .membership(.done(configuration)))) }
        self.entering = []
    }

    func hasListened(for span: Duration, at now: Moment) -> Bool {
        self.listensSince.map { now.voterElapsed(since: $0) >= span } ?? false
    }

    /// The others say that this host was removed.
    mutating func wasRemoved(_ host: HostName, since: WallTime, _ outbox: inout Outbox) {
        guard self.removed == nil else { return }
        self.removed = since
        outbox.observe(.hostRemoved, host: host, "this host was removed from the cluster")
    }

    // MARK: Others

    /// Keeps an admission until its record is changed.
    mutating func keep(_ admission: Admission, for id: RequestID) {
        self.admissions[id] = admission
    }

    mutating func takeAdmission(for id: RequestID) -> Admission? {
        self.admissions.removeValue(forKey: id)
    }
}
