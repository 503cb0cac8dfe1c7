import HoldfastCalendar
package import HoldfastCore
package import HoldfastNode
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// The API loop's copy of the chosen records that this host knows (P10), with the node's last
/// reported health.
///
/// The copy lets the API build long lists without involving the node. The records share their
/// storage with the node's.
package struct ClusterCache: Sendable {
    /// The name of this host.
    package let host: HostName
    package private(set) var keys: [Key: Learner.Chosen<KeyRecord>] = [:]
    package private(set) var entries = BucketedMap<EntryID, Learner.Chosen<EntryRecord>>()
    /// The records that this release cannot decode, which `keys` and `entries` lack (P20).
    package private(set) var unreadable = SortedKeySet<RegisterID>()
    package private(set) var sessions: [HostName: Learner.Chosen<SessionRecord>] = [:]
    /// The chosen host records, including those of removed hosts.
    package private(set) var hostRecords: [HostName: HostRecord] = [:]
    /// The cluster's members, sorted by name.
    ///
    /// Empty if this host is not in a cluster.
    package var members: [Member] = [] {
        didSet { self.hosts = self.members.filter { !$0.isLeaving }.map(\.host) }
    }
    package private(set) var calendars = SortedMap<Key, TickCalendar>()
    /// The rules of each time zone that a calendar has had.
    private var zones: [String: TimeZoneRules] = ["UTC": .utc]
    /// The keys of the jobs that receive a host number from a sequence.
    package private(set) var numberedKeys: Set<Key> = []
    /// The keys whose present or staged definition has a number or a runtime directory.
    package private(set) var hostResourceKeys: Set<Key> = []
    /// The published port of each job that has a listener.
    package private(set) var ports: [Key: PublishedPort] = [:]
    /// The jobs that reserve each port number and socket name, of which a race can leave several.
    package private(set) var portOwners: [ByteEqualString: [Key]] = [:]
    /// The encoded size of `ports`.
    package private(set) var portListBytes = 0
    /// The keys of each stored template that has any, even if the template was deleted.
    package private(set) var templateKeys: [Key: TemplateKeyIndex] = [:]
    /// The floating addresses of each job that has any.
    package private(set) var addresses: [Key: [IPPrefix]] = [:]
    /// The keys that are declared as queues.
    package private(set) var queueKeys: Set<Key> = []
    /// The task index of each queue that has tasks, even if the queue is no longer declared.
    package private(set) var tasks: [Key: TaskIndex] = [:]
    package private(set) var alerts = AlertRecords()
    package private(set) var deployments = DeploymentLedger(in: nil) {
        didSet { self.index.update(self.deployments) }
    }
    package private(set) var index = DeploymentIndex()
    package var health: NodeHealth
    /// When the connection to each peer last closed.
    package var disconnections: [HostName: EventTime] = [:]
    /// The number of records in `keys` that are tombstones awaiting collection (X2).
    package private(set) var keyTombstoneCount = 0
    private var keyOrder = SortedKeyCache<Key>()
    /// An upper bound on the number of removed keys that `keyOrder` still contains.
    private var collectedCount = 0

    package init(host: HostName, health: NodeHealth) {
        self.host = host
        self.health = health
    }

    /// Whether the cache has every key and entry.
    ///
    /// A non-voter learns only the records that concern it.
    package var isComplete: Bool {
        self.configuration.map { $0.voter(self.host) != nil } ?? true && self.health.isCacheComplete
    }

    package var isVoter: Bool { self.configuration?.voter(self.host) != nil }

    /// Returns whether this host is the first live voter, which does the cluster-wide work.
    ///
    /// This is a best-effort leader election. Two hosts can both get `true` for a while.
    package func isFirstVoter(at now: EventTime) -> Bool {
        self.health.isFirstVoter(self.host) {
            self.sessions[$0]?.record.isOpen == true && self.isReachable($0, at: now)
        }
    }

    package mutating func learn(_ update: Learner.Update) {
        switch update {
        case .unreadable(let register): self.markUnreadable(register)
        case .entry(let entry, _, let now) where now.record.hasUnreadableValue(entry):
            self.markUnreadable(entry.register)
        case .key(let key, _, let now):
            if !self.unreadable.isEmpty { self.unreadable.remove(.key(key)) }
            let cached = self.keys.updateValue(now, forKey: key)
            if cached == nil { self.keyOrder.add(key) }
            self.index.update(key, from: cached?.record, to: now.record)
            if cached?.record.fence != now.record.fence,
                let row = self.deployments[now.record.fence]
            {
                self.index.update(row)
            }
            self.updateTemplateKeys(key, from: cached?.record, to: now.record)
            // A new status text must not restart the time for which a run has been ready.
            if let cached, cached.record.hasSameRunState(as: now.record) {
                self.keys[key] = Learner.Chosen(
                    record: now.record, ballot: now.ballot, learnedAt: cached.learnedAt)
            }
            if cached?.record.isEmpty == true { self.keyTombstoneCount -= 1 }
            if now.record.isEmpty { self.keyTombstoneCount += 1 }
            if now.record.upcomingSpec?.usesHostResource == true {
                self.hostResourceKeys.insert(key)
            } else if !self.hostResourceKeys.isEmpty {
                self.hostResourceKeys.remove(key)
            }
            // Most changes leave the specification alone, and then share it with the cached record.
            guard cached?.record.job != now.record.job else { return }
            let spec = now.record.job?.spec
            self.publish(spec.flatMap { PublishedPort(of: $0) }, of: key)
            self.addresses[key] =
                spec?.placement.addresses.isEmpty == false ? spec?.placement.addresses : nil
            if spec?.number == nil {
                self.numberedKeys.remove(key)
            } else {
                self.numberedKeys.insert(key)
            }
            if spec?.kind == .queue {
                self.queueKeys.insert(key)
            } else {
                self.queueKeys.remove(key)
            }
        case .session(let host, _, let now): self.sessions[host] = now
        case .host(let host, _, let now): self.hostRecords[host] = now.record
        case .nextConfiguration: break
        case .entry(let entry, let before, let now):
            if !self.unreadable.isEmpty { self.unreadable.remove(entry.register) }
            let cached = self.entries.updateValue(now, for: entry)
            self.updateTaskIndex(entry, before: cached?.record, now.record)
            self.alerts.update(entry, now.record)
            if entry.bucket == .deployments { self.deployments = DeploymentLedger(in: now.record) }
            guard let cached, before?.token == now.record.token else { return }
            // A value that was rewritten unchanged keeps the time at which it was first learned,
            // because its time to live keeps running (C5).
            self.entries[entry] = Learner.Chosen(
                record: now.record, ballot: now.ballot, learnedAt: cached.learnedAt)
        }
    }

    private mutating func updateTemplateKeys(_ key: Key, from old: KeyRecord?, to new: KeyRecord?) {
        guard old?.isTemplateKey == true || new?.isTemplateKey == true, let name = key.template
        else { return }
        for case (let record?, let change) in [(old, -1), (new, 1)] where record.isTemplateKey {
            self.templateKeys[name, default: TemplateKeyIndex()].add(key, record, change)
        }
        if self.templateKeys[name] == TemplateKeyIndex() { self.templateKeys[name] = nil }
    }

    private mutating func publish(_ new: PublishedPort?, of key: Key) {
        let old = self.ports[key]
        guard old != new else { return }
        self.ports[key] = new
        self.portListBytes += (new?.listBytes(for: key) ?? 0) - (old?.listBytes(for: key) ?? 0)
        for name in (old?.port.reservedNames ?? []).map({ ByteEqualString($0) }) {
            self.portOwners[name]?.removeAll { $0 == key }
            if self.portOwners[name]?.isEmpty == true { self.portOwners[name] = nil }
        }
        for name in new?.port.reservedNames ?? [] {
            self.portOwners[ByteEqualString(name), default: []].append(key)
        }
    }

    /// Returns another member whose last known version precedes `release`.
    package func host(earlierThan release: String) -> HostName? {
        self.hosts.first { host in
            host != self.host
                && self.sessions[host].map { !Version.isAtLeast($0.record.release, release) }
                    == true
        }
    }

    private mutating func markUnreadable(_ register: RegisterID) {
        self.remove([register])
        self.unreadable.insert(register)
        if let key = register.jobKey { self.keyOrder.add(key) }
    }

    /// Returns the first unreadable record in the bucket of `prefix` whose key starts with its key.
    package func firstUnreadable(under prefix: RegisterID) -> RegisterID? {
        if self.unreadable.contains(prefix) { return prefix }
        return self.unreadable.keys(after: prefix, limit: 1).first {
            ByteEqualString($0.bucket) == ByteEqualString(prefix.bucket)
                && $0.key.utf8.starts(with: prefix.key.utf8)
        }
    }

    /// Returns an unreadable task, slot or log of permits of a queue.
    package func firstUnreadable(inQueue queue: Key) -> RegisterID? {
        guard !self.unreadable.isEmpty else { return nil }
        let permits = PermitLog.entry(of: queue).register
        return self.firstUnreadable(
            under: .init(bucket: BucketName.tasks.text, key: "\(queue.text)/"))
            ?? self.firstUnreadable(
                under: .init(
                    bucket: RegisterID.keyBucket, key: "\(Key.queueSlotPrefix)\(queue.text)/"))
            ?? (self.unreadable.contains(permits) ? permits : nil)
    }

    private mutating func updateTaskIndex(
        _ entry: EntryID, before: EntryRecord?, _ record: EntryRecord?
    ) {
        guard let name = QueuedTaskID(entry) else { return }
        self.tasks[name.queue, default: TaskIndex()].update(
            name.id, before: before?.task, record?.task
        ) { [entries] in QueuedTaskID($0, in: name.queue).flatMap { entries[$0.entry]?.record } }
        if self.tasks[name.queue]?.isEmpty == true { self.tasks[name.queue] = nil }
    }

    /// Removes the records whose tombstones were garbage-collected.
    package mutating func remove(_ registers: [RegisterID]) {
        for register in registers {
            self.unreadable.remove(register)
            if let entry = EntryID(register) {
                let removed = self.entries.updateValue(nil, for: entry)
                self.updateTaskIndex(entry, before: removed?.record, nil)
                self.alerts.update(entry, nil)
                if entry.bucket == .deployments { self.deployments = DeploymentLedger(in: nil) }
            } else if let key = register.jobKey {
                if self.keys[key]?.record.isEmpty == true { self.keyTombstoneCount -= 1 }
                self.index.update(key, from: self.keys[key]?.record, to: nil)
                self.updateTemplateKeys(key, from: self.keys[key]?.record, to: nil)
                self.publish(nil, of: key)
                self.keys[key] = nil
                self.addresses[key] = nil
                self.queueKeys.remove(key)
                self.numberedKeys.remove(key)
                self.hostResourceKeys.remove(key)
                self.collectedCount += 1
            }
        }
        self.keys.shrink()
        if self.collectedCount > self.keys.count { self.compactSortedKeys() }
    }

    /// Removes collected keys from the sorted list.
    ///
    /// It runs before the next listing, or once they outnumber the live keys.
    private mutating func compactSortedKeys() {
        guard self.collectedCount > 0 else { return }
        self.collectedCount = 0
        self.keyOrder.remove { self.keys[$0] == nil && !self.unreadable.contains(.key($0)) }
    }

    /// Returns all cached keys in sorted order, including the unreadable ones.
    package mutating func sortedKeys() -> [Key] {
        self.compactSortedKeys()
        return self.keyOrder.all()
    }

    package mutating func setCalendar(_ key: Key, _ calendar: TickCalendar?) {
        self.calendars[key] = calendar
        if let calendar { self.zones[calendar.definition.zone] = calendar.schedule.zone }
    }

    /// Returns the calendar that a job has under `schedule`, or `nil` if no cached job has had its time zone.
    package func calendar(of key: Key, with schedule: JobSchedule) -> TickCalendar? {
        if let cached = self.calendars[key], cached.definition == schedule { return cached }
        return self.zones[schedule.zone].flatMap { try? TickCalendar(schedule, key: key, zone: $0) }
    }

    /// Returns whether a chosen record proves that a session is closed (C1).
    package func isClosed(_ session: SessionID) -> Bool {
        self.sessions[session.host]?.record.proves(closed: session.epoch) ?? false
    }

    /// The names of the members, excluding removed hosts that are still connected as peers.
    package private(set) var hosts: [HostName] = []

    package var configuration: ClusterConfiguration? { self.health.status.configuration }

    /// Whether every host that could run jobs has been removed.
    package var hasLostAllServers: Bool {
        !self.members.isEmpty && self.members.allSatisfy { $0.isLeaving || $0.isWitness }
    }

    /// Returns whether a member only votes, and never runs a job (M18).
    package func isWitness(_ host: HostName) -> Bool {
        self.hostRecords[host]?.isWitness
            ?? self.members.contains { $0.host == host && $0.isWitness }
    }

    /// Returns the members that have an open session and accept jobs.
    package func candidates(at now: EventTime) -> [PlacementOrder.Candidate] {
        let time = self.clusterTime(at: now)
        return self.servers { $0.isOpen && $1?.isDrained(at: time) != true }
    }

    /// Returns the hosts among which work is placed, given those that accept jobs.
    ///
    /// They include the drained hosts if the others that could do the work are down (C9).
    package func candidates(
        for placement: Placement, among accepting: [PlacementOrder.Candidate]
    ) -> [PlacementOrder.Candidate] {
        guard !accepting.contains(where: { PlacementOrder.isEligible($0, placement) }) else {
            return accepting
        }
        let down = self.servers { !$0.isOpen && $1?.isDrained(at: self.health.clusterTime) != true }
        return PlacementOrder.needsDrainedHosts(placement, undrained: down) { _ in false }
            ? self.servers { session, _ in session.isOpen } : accepting
    }

    /// Returns the members that run jobs and whose records satisfy a condition.
    package func servers(where isIncluded: (SessionRecord, HostRecord?) -> Bool) -> [PlacementOrder
        .Candidate]
    {
        self.hosts.compactMap { host in
            guard let session = self.sessions[host]?.record, !self.isWitness(host),
                isIncluded(session, self.hostRecords[host])
            else { return nil }
            return session.candidate(host)
        }
    }

    package func clusterTime(at now: EventTime) -> WallTime {
        let since = now.clocks.monotonicNanoseconds - self.health.at.clocks.monotonicNanoseconds
        return WallTime(
            milliseconds: self.health.clusterTime.milliseconds + max(0, since) / 1_000_000)
    }

    /// Returns the time since this voter received a heartbeat from a host, or else any other
    /// message.
    ///
    /// Returns `nil` if it received neither.
    package func silence(of host: HostName, at now: EventTime) -> Duration? {
        let peer = self.health.status.peers.first { $0.host == host }
        return (peer?.sinceLastHeartbeat ?? peer?.sinceLastMessage).map {
            $0 + now.clocks.voterElapsed(since: self.health.at.clocks)
        }
    }

    /// Returns whether the connection to a host closed recently, with no heartbeat since.
    ///
    /// The host may have just failed.
    package func wasRecentlyDisconnected(_ host: HostName, at now: EventTime) -> Bool {
        guard let end = self.disconnections[host], let silence = self.silence(of: host, at: now)
        else { return false }
        let since = now.clocks.voterElapsed(since: end.clocks)
        return since < silence && since < self.health.status.livenessTimeout
    }

    /// Returns whether a request to a peer is not expected to get a response (P14).
    package func isUnreachable(_ host: HostName, at now: EventTime) -> Bool {
        let status = self.health.status
        guard !self.health.down.contains(host) else { return true }
        guard
            let sinceLastMessage = status.peers.first(where: { $0.host == host })?.sinceLastMessage
        else {
            // An agent that has just started has not heard from any host yet.
            return self.sessions[host]?.record.isOpen == false
        }
        let silence = sinceLastMessage + now.clocks.voterElapsed(since: self.health.at.clocks)
        let disconnected = self.disconnections[host].map {
            now.clocks.voterElapsed(since: $0.clocks)
        }
        return silence >= min(status.livenessTimeout, disconnected ?? status.livenessTimeout)
    }

    /// Returns whether messages from a host have arrived recently, even if it has no session.
    package func isReachable(_ host: HostName, at now: EventTime) -> Bool {
        let status = self.health.status
        guard
            let sinceLastMessage = status.peers.first(where: { $0.host == host })?.sinceLastMessage
        else {
            return false
        }
        return sinceLastMessage + now.clocks.voterElapsed(since: self.health.at.clocks)
            < status.livenessTimeout
    }

    /// Returns the approximate remaining time to live of an entry, or `nil` if the entry does not
    /// expire.
    package func remainingTTL(of entry: EntryID, at now: EventTime) -> Duration? {
        guard let cached = self.entries[entry], let until = cached.record.bindings.timeToLive else {
            return nil
        }
        return max(.zero, until - now.clocks.voterElapsed(since: cached.learnedAt))
    }
}
