import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
package import HoldfastCore
import HoldfastGuardCore
package import HoldfastNode
import HoldfastRecords
import HoldfastSpec
package import HoldfastTransport
package import Logging
package import NIOCore

/// The API loop's interface to the node, which runs on the lease loop.
///
/// The client keeps a copy of the node's records, so that no decoding, sorting or formatting for
/// users happens on the lease loop.
///
/// Confined to the API loop.
package final class APILoopNodeClient {
    package let loop: any EventLoop
    let host: HostName
    package let logs: LogCollector
    let events: EventLog
    let blocking: BlockingWorkPool
    private(set) var cache: ClusterCache
    private(set) var loopLag = LeaseLoopStallMonitor.Statistics()
    private(set) var guardPrivileges: String?
    /// The loop for work that may block on the data directory.
    let dataLoop: any EventLoop
    /// A directory other than the data directory that does not respond (D6).
    var stalledDirectory: String?
    var lostOutputWarning: String?
    /// The channel to the guard, once one has connected.
    private(set) var guardChannel: (any NodeGuardInterface)?
    /// The warnings that components other than the node add to `holdfast status`, by subject.
    private(set) var warnings: [String: [FindingDocument]] = [:]
    /// The ports of jobs on which each host cannot listen.
    var portErrors: [HostName: [StatusDocument.PortError]] = [:]
    /// The most recent slow commit, as of the last refresh that requested warnings.
    private var slowCommit: HostDiagnosis.SlowCommit?
    /// The free space of the data directory.
    ///
    /// Another thread measures it every few seconds, because a disk may hang.
    var diskSpace: HostDiagnosis.DiskSpace?
    /// The configuration file that the agent replaced with its last good copy, if it did.
    var rejectedConfiguration: HostDiagnosis.RejectedConfiguration?
    private var counters = AgentMetrics()
    private let commands: Mailbox<NodeCommand>
    private var batcher = RequestBatcher()
    private var batchTimer: NIOScheduledCallback?
    private var isWakeUpScheduled = false
    let logger: Logger
    /// The driver of all controllers, which lives as long as this client.
    lazy var controllers = ControllerDriver(node: self)
    /// The box in which the port loop has the proxy, once that has started.
    let portListeners: NIOLoopBoundBox<JobPortListeners?>
    var streams: HostStreams { HostStreams(node: self) }
    var members: MemberClient { MemberClient(self) }
    /// The reader of the job logs of all hosts.
    private(set) lazy var logRelay = LogRelay(
        logs: self.logs, host: self.host, members: self.members)

    /// The manager of this host's and its peers' addresses, or `nil` if this host does not listen
    /// for peers.
    private(set) var addresses: AdvertisedAddressManager?
    /// The connections of lock clients, shared with the guard channel.
    let lockClients: LockClientConnections?

    private var rejectedJoinCount = 0
    private var lastRequestID: UInt64 = 0
    private var responseHandlers: [RequestID: (NodeResponse) -> Void] = [:]
    private var lastSubscriberID: UInt64 = 0
    private var subscriptions: [Key: (subscribers: Set<UInt64>, cancel: () -> Void)] = [:]
    private var refreshHandlers: [UInt64: () -> Void] = [:]

    /// Creates a client for the node of this host.
    ///
    /// - Parameters:
    ///   - host: The name of this host.
    ///   - health: The initial health of the node.
    ///   - commands: The mailbox of the lease loop.
    ///   - logs: The collector of job output.
    ///   - dataLoop: The loop that may block on the data directory, by default the log loop.
    ///   - lockClients: The connections that the guard channel shares, or `nil` without a real guard.
    ///   - addresses: The addresses at which this host listens for peers, if it does.
    ///   - portListeners: The box for the proxy, without which no other host can be asked.
    ///   - logger: The logger for cluster events.
    ///   - loop: The API loop.
    package init(
        host: HostName, health: NodeHealth, commands: Mailbox<NodeCommand>, logs: LogCollector,
        dataLoop: (any EventLoop)? = nil, lockClients: LockClientConnections?,
        addresses: PeerListenAddressPlan?, portListeners: NIOLoopBoundBox<JobPortListeners?>? = nil,
        logger: Logger,
        loop: any EventLoop
    ) {
        precondition(commands.loop !== loop, "user requests must not run on the lease loop")
        (self.host, self.lockClients) = (host, lockClients)
        self.cache = ClusterCache(host: host, health: health)
        self.commands = commands
        self.portListeners = portListeners ?? .makeEmptyBox(eventLoop: loop)
        self.logs = logs
        self.dataLoop = dataLoop ?? logs.loop
        self.events = EventLog(
            directory: logs.directory, statistics: logs.statistics, archiveLoop: logs.loop,
            loop: loop)
        self.blocking = BlockingWorkPool(loop: loop)
        self.logger = logger
        self.loop = loop
        self.addresses = addresses.map { AdvertisedAddressManager(node: self, plan: $0) }
    }

    /// Runs work that may block on the data directory, and then `completion` on the API loop (D6).
    func onDataLoop<Value: Sendable>(
        _ work: @escaping @Sendable () throws -> Value,
        completion: @escaping (Result<Value, any Error>) -> Void
    ) {
        self.dataLoop.submit(work).hop(to: self.loop).assumeIsolated().whenComplete(completion)
    }

    /// Sends a request to the node.
    ///
    /// `completion` is called once on the API loop, never before this method returns.
    package func request(_ request: NodeRequest, _ completion: @escaping (NodeResponse) -> Void) {
        var (request, completion) = (request, completion)
        if let entry = request.internalEntry {
            completion = { [completion] in completion($0.checkingValue(of: entry)) }
            // P20: the node would overwrite a value that it does not decode itself.
            if case .changeEntry = request, self.cache.unreadable.contains(entry.register) {
                request = .readEntry(entry, within: nil)
                completion = { [completion] _ in completion(.unreadable(entry.register)) }
            }
        }
        self.lastRequestID += 1
        self.responseHandlers[self.lastRequestID] = completion
        self.send(.requested(self.lastRequestID, request))
    }

    /// Sends an event to the node at the end of this loop iteration.
    package func send(_ event: NodeEvent) { self.submit(.event(event)) }

    /// Sends a command to the lease loop at the end of this loop iteration.
    ///
    /// The node's thread preempts this one as soon as it is woken. Waking it for each request would
    /// cost one frame and one commit per request, however many more requests are waiting.
    func submit(_ command: NodeCommand) {
        self.commands.enqueue(command)
        switch command {
        case .event(.requested(let id, .changeEntry(let entry, _, _))),
            .event(.requested(let id, .readEntry(let entry, _))):
            guard !entry.bucket.text.hasPrefix("."), self.batcher.shouldHold(id, at: self.loop.now)
            else { fallthrough }
        default: return self.scheduleWakeUp()
        }
        guard self.batchTimer == nil else { return }
        let client = NIOLoopBound(self, eventLoop: self.loop)
        self.batchTimer = self.loop.call(after: RequestBatcher.maximumDelay) {
            client.value.batchTimer = nil
            client.value.scheduleWakeUp()
        }
    }

    private func scheduleWakeUp() {
        guard !exchange(&self.isWakeUpScheduled, with: true) else { return }
        self.loop.assumeIsolated().execute {
            self.isWakeUpScheduled = false
            self.batchTimer.take()?.cancel()
            self.batcher.didSend()
            self.commands.wake()
        }
    }

    /// Sends a message to the agent of another host.
    func send(_ message: OpaquePeerMessage, to host: HostName) {
        self.send(.relay(message.bytes, to: host))
    }

    /// Continues a launch with the host number that it was waiting for, or fails it.
    func launch(_ launch: PendingLaunch, _ number: Result<UInt64, LaunchPreparationError>) {
        self.submit(.launch(launch, number))
    }

    /// Continues a launch whose port has been assigned.
    func resume(with launch: PendingLaunch) { self.submit(.resumeLaunch(launch)) }

    /// Advertises a new address in peer hellos and in the session record.
    func advertise(_ address: PeerAddress) { self.submit(.advertise(address)) }

    /// The cluster's members, each with the address at which this host reaches it.
    var reachableMembers: [Member] {
        self.cache.members.map { self.addresses?.withReachableAddress($0) ?? $0 }
    }

    /// Dials a member at an address where it has presented its key, unless it is already connected.
    func suggestAddress(_ host: HostName, at address: PeerAddress) {
        self.submit(.suggestAddress(host, at: address))
    }

    /// Asks the guard to perform an action on a run of this host.
    func control(_ run: RunID, request: UInt64, _ control: RunControl) {
        self.submit(.control(run, request: request, control))
    }

    /// Fetches the node's current health, and calls `body` once `cache` reflects the node's current
    /// state.
    func refresh(_ detail: NodeHealthDetailOptions = .basic, _ body: @escaping () -> Void) {
        self.lastRequestID += 1
        self.refreshHandlers[self.lastRequestID] = body
        self.submit(.refresh(self.lastRequestID, detail))
    }

    /// Whether the cache has every key and entry.
    ///
    /// A non-voter learns only the records that concern it.
    var isCacheComplete: Bool { self.cache.isComplete }

    /// Brings every change that was chosen under a prefix before this call into the cache (P8).
    func catchUp(on prefix: RegisterID, _ completion: @escaping (_ hasQuorum: Bool) -> Void) {
        self.request(.listUnlearned(prefix)) { response in
            guard case .keys(let found) = response else { return completion(false) }
            let keys = Array(found)
            var hasQuorum = true
            AdaptiveBatch(concurrency: 64).run(Array(keys.indices)) { index, done in
                guard hasQuorum else { return done(.completed) }
                let entry = EntryID(RegisterID(bucket: prefix.bucket, key: keys[index].text))
                self.request(entry.map { .readEntry($0, within: nil) } ?? .read(keys[index])) {
                    if $0 == .noQuorum || $0 == .unknown { hasQuorum = false }
                    done(.completed)
                }
            } then: { _ in
                self.refresh { completion(hasQuorum) }
            }
        }
    }

    /// Keeps the whole cache up to date, even on a non-voter, until the returned function is
    /// called.
    func subscribeToAll() -> () -> Void {
        // A voter also sends the request, so that it stays subscribed if it loses its vote.
        self.repeating(every: .seconds(20)) { $0.request(.syncAll) { _ in } }
    }

    /// Keeps one key up to date in the cache, even on a non-voter, until the returned function is
    /// called.
    func subscribe(to key: Key) -> () -> Void {
        // Thousands of clients may wait for one key, so they share a timer.
        let id = self.lastSubscriberID + 1
        self.lastSubscriberID = id
        if self.subscriptions[key] == nil {
            // Check each time, because this host can gain or lose its vote.
            let cancel = self.repeating(every: .milliseconds(500)) {
                if !$0.isCacheComplete { $0.request(.read(key)) { _ in } }
            }
            self.subscriptions[key] = ([], cancel)
        }
        self.subscriptions[key]?.subscribers.insert(id)
        return {
            self.subscriptions[key]?.subscribers.remove(id)
            guard self.subscriptions[key]?.subscribers.isEmpty == true else { return }
            self.subscriptions.removeValue(forKey: key)?.cancel()
        }
    }

    private func repeating(
        every interval: TimeAmount, _ body: @escaping @Sendable (APILoopNodeClient) -> Void
    ) -> () -> Void {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let task = self.loop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) { _ in
            body(bound.value)
        }
        return { task.cancel() }
    }

    /// This host's counters and queue lengths.
    ///
    /// The disk metrics date from the last refresh that requested warnings.
    var metrics: AgentMetrics {
        var metrics = self.counters
        let records = self.cache.keys.values.lazy.map(\.record)
        metrics.queueLengths["requests"] = self.responseHandlers.count
        metrics.queueLengths["locks"] = records.reduce(0) { $0 + ($1.lock?.waiters.count ?? 0) }
        metrics.queueLengths["tasks"] = self.cache.tasks.values.reduce(0) { $0 + $1.pendingCount }
        metrics.queueLengths["ticks"] = records.reduce(0) { $0 + ($1.schedule?.queue.count ?? 0) }
        return metrics
    }

    /// The diagnosis of membership and disk problems, as of the last refresh.
    var diagnosis: HostDiagnosis {
        let health = self.cache.health
        var diagnosis = HostDiagnosis(host: self.host, status: health.status)
        diagnosis.isRemoved = health.isRemoved
        diagnosis.hasLostAllServers = self.cache.hasLostAllServers
        diagnosis.rolledBackHosts = health.amnesicHosts
        diagnosis.foreignHosts = health.foreignHosts
        diagnosis.separateHosts = health.separateHosts
        diagnosis.refusingHosts = health.refusingHosts
        diagnosis.hostsSeeingClone = health.hostsSeeingClone
        diagnosis.clonedHosts = health.clonedHosts
        diagnosis.isOnHold = health.isOnHold
        diagnosis.wasDeclaredLost = health.wasDeclaredLost
        diagnosis.returnedHosts = (self.cache.configuration?.origin?.lost ?? []).filter { lost in
            health.retiredHosts.contains(lost.host)
                || self.cache.members.contains {
                    $0.host == lost.host && $0.acceptor == lost.acceptor
                }
                    && self.addresses?.isConnected(lost.host) == true
        }.map(\.host)
        diagnosis.hostsRefusingKey = health.hostsRefusingKey.filter(self.cache.hosts.contains)
        diagnosis.unreadableRecords = self.cache.unreadable
        diagnosis.stuckKeys = health.stuckKeys
        diagnosis.rejectedConfiguration = self.rejectedConfiguration
        diagnosis.stalledDirectory = self.stalledDirectory
        diagnosis.lostOutputWarning = self.lostOutputWarning
        diagnosis.diskSpace = self.diskSpace
        diagnosis.slowCommit = self.slowCommit
        return diagnosis
    }

    /// Returns a warning if one more host failure would stop the cluster.
    ///
    /// - Parameter isLeaving: Whether to describe the cluster that this host has just left.
    /// - Returns: `nil` if a failure is tolerated.
    func faultToleranceWarning(isLeaving: Bool = false) -> String? {
        guard isLeaving || !self.cache.health.isRemoved else { return nil }
        if let advice = EngineAdvice(self.cache.health.status) {
            return advice.faultToleranceWarning(without: isLeaving ? self.host : nil)
        }
        let hosts = self.cache.hosts.filter { !isLeaving || $0 != self.host }
        let (cache, now) = (self.cache, NodeDriver.now())
        let voters = cache.configuration?.voters.map(\.host) ?? []
        let nonVoter = hosts.first { host in
            !voters.contains(host) && cache.hostRecords[host]?.isMember != false
                && cache.sessions[host]?.record.isOpen == true
                && !cache.health.amnesicHosts.contains(host)
                && (host == self.host || cache.isReachable(host, at: now))
        }
        return FaultToleranceCheck.warning(
            hostCount: hosts.count, voters: voters, unavailable: self.diagnosis.unavailableVoters,
            nonVoter: nonVoter, delay: cache.configuration?.replacementDelay,
            servers: hosts.contains(where: cache.isWitness)
                ? hosts.filter { !cache.isWitness($0) } : nil,
            cutOff: cache.health.status.peers.filter { $0.reachedBy != nil }.map(\.host))
    }

    /// Returns all cached keys in sorted order.
    func sortedKeys() -> [Key] { self.cache.sortedKeys() }

    /// Applies a notification from the lease loop to this client's own state.
    ///
    /// `APILoopState.receive` calls it, and then notifies the services.
    package func receive(_ notification: NodeNotification) {
        switch notification {
        case .learned(let notification):
            self.cache.learn(notification)
            self.controllers.observe(notification)
            switch notification {
            case .entry(let entry, let before, let now):
                self.recordTaskFailure(entry, before: before, now.record)
            case .key(let key, let before, let now):
                // A record that is learned for the first time, as at startup, is not treated as a
                // change.
                let before = before ?? now.record
                self.counters.recordRun(
                    of: key, before: before, now.record, self.cache.calendars[key])
            case .unreadable, .session, .host, .nextConfiguration: break
            }
        case .collected(let registers): self.cache.remove(registers)
        case .scheduled(let key, let calendar): self.cache.setCalendar(key, calendar)
        case .health(let health): self.cache.health = health
        case .response(let id, let response):
            self.batcher.didAnswer(id)
            self.responseHandlers.removeValue(forKey: id)?(response)
        case .loopLag(let lag): self.loopLag = lag
        case .disk(let commits, let waiting, let slowCommit):
            self.slowCommit = slowCommit
            (self.counters.commits, self.counters.queueLengths["disk"]) = (commits, waiting)
        case .guardPrivileges(let privileges): self.guardPrivileges = privileges
        case .guardProcess(let channel): self.guardChannel = channel
        case .refreshed(let id): self.refreshHandlers.removeValue(forKey: id)?()
        case .event(let event, let time): self.recordEvent(event, at: time)
        case .disconnected(let host, let now): self.cache.disconnections[host] = now
        case .members(let members): self.cache.members = members
        case .readZone(let name): self.readZone(name)
        default: break
        }
    }

    /// Loads the rules of a time zone for the node, which requests each zone in use once.
    private func readZone(_ name: String) {
        self.blocking.run(in: .timeZones, timeout: nil) {
            Result { () throws(UnknownTimeZone) in try TimeZoneDatabase.system.load(name) }
        } then: { result in
            switch result {
            case .success(let rules): self.send(.timeZoneLoaded(name, rules, failure: nil))
            case .failure(let error):
                self.send(.timeZoneLoaded(name, nil, failure: "it " + error.reason))
            case nil: break
            }
        }
    }

    // MARK: Events

    /// Records a warning event for a rejected join request.
    ///
    /// Unauthenticated peers can cause any number of rejections, so only the 1st, 2nd, 4th, 8th and
    /// so on are recorded.
    func recordRejectedJoin(at address: PeerAddress?, because reason: String) {
        self.rejectedJoinCount += 1
        guard self.rejectedJoinCount & (self.rejectedJoinCount - 1) == 0 else { return }
        let source = address.map { "\($0.host)" } ?? "an unknown address"
        let event = ClusterEventLogEntry(
            kind: .warning, host: self.host,
            text:
                "rejected a join request from \(source) (\(self.rejectedJoinCount) so far): \(reason)"
        )
        self.recordEvent(event, at: WallClock.read())
    }

    /// Records an event if a change shows that a task has just failed or been put on hold.
    private func recordTaskFailure(_ entry: EntryID, before: EntryRecord?, _ now: EntryRecord) {
        guard let name = QueuedTaskID(entry), before?.task?.assignment != nil,
            let alert = now.task?.alert(nil)?.withListHint(for: name.queue)
        else { return }
        let event = ClusterEventLogEntry(
            kind: alert.kind == .held ? .held : .taskFailed, key: name.queue,
            host: alert.host, token: alert.token, text: alert.text)
        self.recordEvent(event, at: WallClock.read())
    }

    /// Replaces the `holdfast status` warnings about `subject`, and records an event for each new
    /// warning.
    func setWarnings(_ kind: FindingDocument.Kind, _ texts: [String?], about subject: String) {
        let warnings = FindingDocument.warnings(kind, texts)
        for warning in warnings where self.warnings[subject]?.contains(warning) != true {
            self.recordEvent(
                ClusterEventLogEntry(kind: .warning, text: warning.text), at: WallClock.read())
        }
        self.warnings[subject] = warnings.isEmpty ? nil : warnings
    }

    func recordEvent(_ event: ClusterEventLogEntry, at time: WallTime) {
        self.events.append(event, at: time)
        self.counters.events[event.kind.rawValue, default: 0] += 1
        var level = Self.level(of: event.kind)
        // Every host observes the runs of all others, and `holdfast events` shows them.
        if level == .info, event.key != nil, event.host != self.host { level = .debug }
        guard level >= self.logger.logLevel else { return }
        var metadata: Logger.Metadata = ["kind": "\(event.kind.rawValue)"]
        if let key = event.key { metadata["key"] = "\(key)" }
        if let host = event.host { metadata["host"] = "\(host)" }
        if let token = event.token { metadata["token"] = "\(token)" }
        metadata["text"] = "\(event.text)"
        self.logger.log(level: level, "observed", metadata: metadata)
    }

    private static func level(of kind: ClusterEventLogEntry.Kind) -> Logger.Level {
        switch kind {
        case .amnesic: .error
        case .warning, .frozen, .quorumLost, .hostDown, .hostSuspected, .restartLimitReached, .lost,
            .missed, .late, .held, .taskFailed:
            .warning
        case .audit: .notice
        // Users can cause any number of these events, and `holdfast events` shows them.
        case .locked, .unlocked, .queued: .debug
        default: .info
        }
    }
}
