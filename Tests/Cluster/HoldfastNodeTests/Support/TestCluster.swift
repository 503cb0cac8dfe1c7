import HoldfastCalendar
import HoldfastCore
import HoldfastEngine
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import MemoryGuard
import MemoryStore
import Testing

@testable import HoldfastNode

/// A deterministic in-memory cluster that a test advances in simulated time.
///
/// Messages, disk writes and guard requests each have a delay. Their order depends only on the
/// calls that the test makes.
///
/// The cluster checks that no key runs twice and that the fencing tokens of each key increase.
struct TestCluster {
    /// The agent, disk and guard of one simulated host.
    struct Host {
        var disk: DurableAcceptorState
        var guardProcess: MemoryGuard? = MemoryGuard()
        /// The agent's incarnation number.
        ///
        /// Pending events for an earlier incarnation are dropped.
        var incarnation: UInt64 = 1
        var node: NodeBox?
    }

    /// Changes the reports that a guard sends to an agent that connects.
    var editGreeting: (inout [GuardReport]) -> Void = { _ in }

    private enum Action {
        case event(NodeEvent, incarnation: UInt64)
        case completeWrite([DurableAcceptorWrite], number: UInt64, incarnation: UInt64)
        case guardRequest(GuardRequest, incarnation: UInt64)
    }

    private struct ScheduledAction {
        var dueNanoseconds: Int64
        var sequence: UInt64
        var host: HostName
        var action: Action
    }

    static let names = ["a", "b", "c"].map { name("\($0)") }

    private(set) var nowNanoseconds: Int64 = 1_000_000_000_000
    var hosts: [HostName: Host] = [:]
    private var queue: [ScheduledAction] = []
    private var lastSequence: UInt64 = 0
    private(set) var watchedProcesses: [(host: HostName, process: ProcessIdentity)] = []
    private(set) var responses: [RequestID: NodeResponse] = [:]
    private(set) var events: [(host: HostName, event: ClusterEventLogEntry)] = []
    /// The deletions that each host has reported to its watchers.
    private(set) var deletions: [(host: HostName, entry: EntryID)] = []
    private(set) var lockUpdates: [(host: HostName, id: LockID, update: LockUpdate)] = []
    /// The names of the time zones that hosts have requested, in order.
    var zoneReads: [String] = []
    private(set) var failures: [FatalNodeError] = []
    private(set) var releasedHosts: Set<HostName> = []
    /// The zones of the hosts that are not named after their host.
    var zones: [HostName: String] = [:]
    private(set) var environments: [RunID: [String]] = [:]
    private(set) var launches: [(host: HostName, name: RunID)] = []
    /// The largest number of records that one node step has examined.
    private(set) var maxExaminedPerStep = 0
    /// The largest number of effects that one node step has returned.
    private(set) var maxEffectsPerStep = 0
    /// The largest number of rows that one write has dropped.
    private(set) var maxDroppedPerWrite = 0
    /// The largest number of records that one effect has evicted from the cache.
    private(set) var maxEvictedPerEffect = 0
    private var lastRequest: RequestID = 0
    private var diskCount: UInt64 = 0
    private var newestToken: [String: Token] = [:]
    /// The hosts that form a cluster on the next call to `start()`.
    private var initialHosts: [HostName] = []

    // Settings that a test can change.
    var latency: (HostName, HostName) -> Duration = { _, _ in .milliseconds(1) }
    var diskDelay = Duration.milliseconds(1)
    /// Hosts whose writes never complete.
    var hangingDisks: Set<HostName> = []
    /// The error of each host's wall clock, in milliseconds.
    var clockSkewMilliseconds: [HostName: Int64] = [:]
    /// The delay before the guard receives a launch request.
    ///
    /// It models the agent's lookup of the job's user.
    var launchDelay = Duration.milliseconds(1)
    /// The keys whose launches have a delay other than `launchDelay`.
    var launchDelays: [String: Duration] = [:]
    /// The delay between loading a node's disk and delivering its first event.
    var startDelay = Duration.zero
    var lease = LeaseSettings.defaults()
    /// The maximum number of idle registers for which a host keeps proposer state.
    var idleRegisterLimit = 4096
    var stepLimit = 64
    /// The number of tombstones that a host keeps before it collects them (X1).
    var tombstoneThreshold = 1000
    var tombstoneGCInterval = Duration.seconds(2)
    /// The virtual machine generation that starting agents see, or `nil` if clones cannot be
    /// detected.
    var vmGeneration: VMGeneration?
    /// Returns whether to deliver a message, given in an envelope of its own, its sender and
    /// its receiver.
    var shouldDeliver: (Envelope, HostName, HostName) -> Bool = { _, _, _ in true }
    /// The number of envelopes that all hosts have sent.
    private(set) var envelopeCount = 0
    var lockQuota = LockQuota()
    /// The hosts whose configuration names the external store.
    var storeHosts: Set<HostName> = []
    var store = MemoryStore()
    var isStoreDown = false
    /// The time until the response to a commit arrives.
    var commitTime = Duration.milliseconds(2)
    /// The hosts that cannot reach the store.
    var cutFromStore: Set<HostName> = []
    /// Whether the test forges messages, so that the guarantees of the protocol do not hold.
    var hasLyingPeers = false

    init(size: Int = 3) {
        self.initialHosts = Array(Self.names.prefix(size))
        for host in self.initialHosts { self.add(host) }
    }

    /// Creates hosts that do not belong to any cluster yet.
    init(standalone names: [HostName]) {
        for host in names { self.add(host) }
    }

    /// Adds a host with an empty disk, or replaces the disk of a stopped host with an empty one.
    mutating func add(_ host: HostName) {
        self.diskCount += 1
        self.hosts[host] = Host(
            disk: DurableAcceptorState(acceptor: Identifier128(high: 7, low: self.diskCount)),
            incarnation: self.hosts[host]?.incarnation ?? 1)
    }

    private var hostNames: [HostName] { self.hosts.keys.sorted() }

    /// The origin of the wall clocks: 2023-11-15 00:00 UTC, in milliseconds since the Unix epoch.
    ///
    /// A recovery would reject a clock in the year 1970.
    private static let wallClockOriginMilliseconds: Int64 = 1_700_006_400_000

    var currentTime: EventTime {
        EventTime(
            clocks: ClockReading(
                boot: self.nowNanoseconds, monotonic: self.nowNanoseconds, raw: self.nowNanoseconds),
            wall: WallTime(
                milliseconds: Self.wallClockOriginMilliseconds + self.nowNanoseconds / 1_000_000))
    }

    /// Returns the current time on the clocks of `host`, including its wall clock skew.
    func currentTime(of host: HostName) -> EventTime {
        var time = self.currentTime
        time.wall.milliseconds += self.clockSkewMilliseconds[host] ?? 0
        return time
    }

    // MARK: Starting and stopping hosts

    /// Starts all agents.
    ///
    /// The first call also forms a cluster of the hosts that `init(size:)` created.
    mutating func start() {
        for host in self.hostNames { self.start(host) }
        let joining = self.initialHosts
        self.initialHosts = []
        guard let first = joining.first else { return }
        _ = self.perform(.createCluster(name: "test"), at: first)
        for host in joining.dropFirst() { self.join(host, through: first) }
        let isFormed = self.run(
            until: { cluster in
                joining.allSatisfy { cluster.hosts[$0]?.node?.value.mayVote == true }
            }, within: .seconds(30))
        #expect(isFormed, "the hosts did not form a cluster")
    }

    /// Asks `member` to admit `host`, and then makes `host` join the cluster.
    mutating func join(
        _ host: HostName, through member: HostName, replacing replaced: HostName? = nil,
        asWitness: Bool = false
    ) {
        let acceptor = self.hosts[host]?.disk.acceptor ?? Identifier128(high: 0, low: 0)
        let admission = AdmissionRequest(
            host: host, acceptor: acceptor, address: "\(host):1", replaces: replaced,
            isWitness: asWitness)
        let response = self.perform(.admit(admission), at: member)
        guard case .membership(.admitted(let grant)) = response else {
            Issue.record("\(host) was not admitted: \(String(describing: response))")
            return
        }
        let entered = self.perform(.join(grant), at: host)
        guard case .membership(.done) = entered else {
            Issue.record("\(host) did not enter: \(String(describing: entered))")
            return
        }
    }

    /// Starts a new incarnation of the agent on `host` from the contents of its disk.
    mutating func start(_ host: HostName) {
        guard var state = self.hosts[host] else { return }
        state.incarnation += 1
        var settings = NodeSettings(
            host: host, incarnation: StableHash.of(host.text, "\(state.incarnation)"),
            labels: [Label(name: "zone", value: self.zones[host] ?? host.text)],
            address: "\(host):1",
            lease: self.lease)
        if self.storeHosts.contains(host) { settings.engine = .etcd }
        settings.vmGeneration = self.vmGeneration
        settings.idleRegisterLimit = self.idleRegisterLimit
        settings.stepLimit = self.stepLimit
        settings.lockQuota = self.lockQuota
        settings.tombstoneGCThreshold = self.tombstoneThreshold
        settings.tombstoneGCInterval = self.tombstoneGCInterval
        state.node = NodeBox(
            Node(
                settings: settings, durable: state.disk,
                randomness: SeededRandom(seed: state.incarnation &* 31 &+ StableHash.of(host.text)),
                now: self.currentTime(of: host)))
        var reports = state.guardProcess?.receive(.agentConnected) ?? []
        self.editGreeting(&reports)
        self.hosts[host] = state
        self.deliver(.started, to: host, after: self.startDelay)
        for report in reports {
            self.deliver(
                .guardReported(report), to: host, after: self.startDelay + .milliseconds(1))
        }
    }

    /// Crashes only the agent.
    ///
    /// The guard and its processes keep running.
    mutating func crashAgent(_ host: HostName) {
        self.hosts[host]?.node = nil
        self.hosts[host]?.incarnation += 1
    }

    /// Crashes the agent, the guard and all processes of `host`.
    ///
    /// Only the disk survives.
    mutating func crashMachine(_ host: HostName) {
        self.crashAgent(host)
        self.hosts[host]?.guardProcess = nil
    }

    /// Kills the guard and starts a new one.
    ///
    /// The running agent observes both events.
    mutating func replaceGuard(_ host: HostName) {
        var fresh = MemoryGuard(incarnation: (self.hosts[host]?.guardProcess?.incarnation ?? 0) + 1)
        let reports = fresh.receive(.agentConnected)
        self.hosts[host]?.guardProcess = fresh
        self.deliver(.guardLost(isDead: true), to: host, after: .milliseconds(1))
        self.deliver(.deadGuardProcessesExited, to: host, after: .milliseconds(2))
        for report in reports {
            self.deliver(.guardReported(report), to: host, after: .milliseconds(20))
        }
    }

    /// Kills the guard without starting a new one.
    mutating func killGuard(_ host: HostName) {
        self.hosts[host]?.guardProcess = nil
        self.deliver(.guardLost(isDead: true), to: host, after: .milliseconds(1))
        self.deliver(.deadGuardProcessesExited, to: host, after: .milliseconds(2))
    }

    /// Closes the agent's connection to the guard, and reconnects after `delay`.
    mutating func reconnectGuard(_ host: HostName, after delay: Duration) {
        self.deliver(.guardLost(isDead: false), to: host, after: .zero)
        self.run(for: delay)
        var reports = self.hosts[host]?.guardProcess?.receive(.agentConnected) ?? []
        self.editGreeting(&reports)
        for report in reports {
            self.deliver(.guardReported(report), to: host, after: .milliseconds(1))
        }
    }

    /// Shuts the guard down gracefully.
    mutating func terminateGuard(_ host: HostName) {
        for report in self.hosts[host]?.guardProcess?.receive(.terminated) ?? [] {
            self.deliver(.guardReported(report), to: host, after: .milliseconds(1))
        }
    }

    /// Makes the process of `key` on `host` exit with `code`.
    mutating func exit(_ key: Key, on host: HostName, code: UInt8) {
        for report in self.hosts[host]?.guardProcess?.exit(key.text, code: code) ?? [] {
            self.deliver(.guardReported(report), to: host, after: .milliseconds(1))
        }
    }

    // MARK: Client requests

    /// Sends a request to `host`, and returns the ID under which its response appears in
    /// `responses`.
    mutating func submit(_ request: NodeRequest, at host: HostName) -> RequestID {
        self.lastRequest += 1
        self.deliver(.requested(self.lastRequest, request), to: host, after: .zero)
        return self.lastRequest
    }

    /// Sends a request to `host` and runs the cluster until it responds.
    ///
    /// Returns `nil` if there is no response within 12 seconds.
    mutating func perform(_ request: NodeRequest, at host: HostName) -> NodeResponse? {
        let id = self.submit(request, at: host)
        _ = self.run(until: { $0.responses[id] != nil }, within: .seconds(12))
        return self.responses[id]
    }

    // MARK: Message injection

    /// Delivers a message to `host` as if `other` had sent it.
    ///
    /// - Parameters:
    ///   - message: The message to deliver.
    ///   - other: The apparent sender.
    ///   - host: The receiver.
    ///   - seen: The sender's watermark for the receiver's disk (D4). Defaults to its actual
    ///     watermark.
    ///   - cluster: The cluster ID in the envelope. Defaults to the receiver's cluster.
    mutating func inject(
        _ message: PeerMessage, from other: HostName, to host: HostName, seen: UInt64? = nil,
        cluster: ClusterID? = nil
    ) {
        guard let configuration = self.hosts[host]?.node?.value.configuration,
            let acceptor = self.hosts[other]?.disk.acceptor
        else { return }
        let envelope = Envelope(
            cluster: cluster ?? configuration.cluster, version: configuration.version,
            acceptor: acceptor,
            receiverWatermark: seen ?? self.watermark(of: host, by: other), messages: [message])
        self.deliver(.received(envelope, from: other), to: host, after: .milliseconds(1))
    }

    /// Returns the highest commit number that `other` has seen from the disk of `host` (D4).
    func watermark(of host: HostName, by other: HostName) -> UInt64 {
        guard let node = self.hosts[other]?.node else { return 0 }
        return node.value.directory(of: host).map { node.value.rollbackDetector.watermark(of: $0) }
            ?? 0
    }

    /// Returns a three-host cluster in which every host has an open session.
    static func serving(lease: LeaseSettings = .defaults()) throws -> TestCluster {
        var cluster = TestCluster()
        cluster.lease = lease
        cluster.start()
        let isUp = cluster.run(
            until: { cluster in TestCluster.names.allSatisfy(cluster.isServing) },
            within: .seconds(5))
        try #require(isUp)
        cluster.run(for: .seconds(1))
        return cluster
    }

    // MARK: Inspecting state

    /// The ballot counter at which the voters activated their configuration.
    ///
    /// The voters reject all ballots up to this counter (M6).
    var baseCounter: UInt64 {
        self.hosts.values.compactMap(\.disk.activeConfiguration?.base).max() ?? 0
    }

    func liveRun(of key: Key, on host: HostName) -> RunID? {
        self.hosts[host]?.guardProcess?.liveRuns.keys.sorted().first { $0.key == key.text }
    }

    /// Returns the hosts on which `key` is running.
    func runners(of key: Key) -> [HostName] {
        self.hostNames.filter { self.liveRun(of: key, on: $0) != nil }
    }

    func isServing(_ host: HostName) -> Bool {
        self.hosts[host]?.node?.value.mayLaunch ?? false
    }

    /// Returns the chosen record of `key` in the cache of `host`.
    func cachedRecord(_ key: Key, on host: HostName) -> KeyRecord? {
        self.hosts[host]?.node?.value.cache.keys[key]?.record
    }

    // MARK: Time

    /// Runs the cluster until `condition` holds, and returns `false` if `limit` elapses first.
    mutating func run(until condition: (TestCluster) -> Bool, within limit: Duration) -> Bool {
        let end = self.nowNanoseconds + limit.wholeNanoseconds
        while !condition(self) {
            guard self.step(notAfter: end) else { return condition(self) }
        }
        return true
    }

    mutating func run(for duration: Duration) {
        _ = self.run(until: { _ in false }, within: duration)
    }

    /// Advances to the next due time and executes the actions that are due.
    ///
    /// Returns `false` if no action is due by `end`, which is in nanoseconds.
    private mutating func step(notAfter end: Int64) -> Bool {
        let time = self.currentTime
        var due = self.queue.map(\.dueNanoseconds).min() ?? .max
        for host in self.hostNames {
            guard let wait = self.hosts[host]?.node?.value.nextWakeUp(after: time) else { continue }
            due = min(due, self.nowNanoseconds + wait.wholeNanoseconds)
        }
        guard due <= end else {
            self.nowNanoseconds = end
            self.checkGuards()
            return false
        }
        self.nowNanoseconds = max(self.nowNanoseconds, due)
        self.checkGuards()
        let ready = self.queue.filter { $0.dueNanoseconds <= self.nowNanoseconds }.sorted {
            ($0.dueNanoseconds, $0.sequence) < ($1.dueNanoseconds, $1.sequence)
        }
        self.queue.removeAll { $0.dueNanoseconds <= self.nowNanoseconds }
        for entry in ready { self.execute(entry) }
        for host in self.hostNames { self.step(host, .timerFired) }
        self.checkMutualExclusion()
        return true
    }

    private mutating func checkGuards() {
        let time = self.currentTime.clocks
        for host in self.hostNames {
            let reports = self.hosts[host]?.guardProcess?.enforceDeadlines(at: time) ?? []
            for report in reports {
                self.deliver(.guardReported(report), to: host, after: .milliseconds(1))
            }
        }
    }

    private mutating func execute(_ entry: ScheduledAction) {
        // Read only the incarnation. A live copy of the whole host would make every step copy its
        // tables.
        guard let current = self.hosts[entry.host]?.incarnation else { return }
        switch entry.action {
        case .event(let event, let incarnation):
            if incarnation == current { self.step(entry.host, event) }
        case .completeWrite(let writes, let number, let incarnation):
            guard incarnation == current else { return }
            self.hosts[entry.host]?.disk.apply(writes, commitNumber: number)
            self.step(entry.host, .persisted(through: number))
        case .guardRequest(let request, let incarnation):
            guard incarnation == current else { return }
            let reports = self.hosts[entry.host]?.guardProcess?.receive(.request(request)) ?? []
            for report in reports {
                if case .launched(let name, _) = report { self.recordLaunch(name, on: entry.host) }
                self.deliver(.guardReported(report), to: entry.host, after: .milliseconds(1))
            }
        }
    }

    private mutating func recordLaunch(_ name: RunID, on host: HostName) {
        guard !self.hasLyingPeers else { return }
        #expect(name.token > self.newestToken[name.key] ?? 0, "P12: the token did not increase")
        self.newestToken[name.key] = name.token
        self.launches.append((host, name))
    }

    private mutating func step(_ host: HostName, _ event: NodeEvent) {
        let time = self.currentTime(of: host)
        guard let (effects, visits) = self.hosts[host]?.node?.value.countVisits(of: event, at: time)
        else { return }
        self.maxExaminedPerStep = max(self.maxExaminedPerStep, visits)
        self.maxEffectsPerStep = max(self.maxEffectsPerStep, effects.count)
        for case .write(let writes, _) in effects {
            let count = writes.count { if case .dropped = $0 { true } else { false } }
            self.maxDroppedPerWrite = max(self.maxDroppedPerWrite, count)
        }
        for case .evicted(let registers) in effects {
            self.maxEvictedPerEffect = max(self.maxEvictedPerEffect, registers.count)
        }
        for effect in effects { self.execute(effect, of: host) }
    }

    private mutating func execute(_ effect: NodeEffect, of host: HostName) {
        let incarnation = self.hosts[host]?.incarnation ?? 0
        switch effect {
        case .write(let writes, let number):
            guard !self.hangingDisks.contains(host) else { return }
            self.enqueue(
                .completeWrite(writes, number: number, incarnation: incarnation), host,
                after: self.diskDelay)
        case .send(var envelope, let other):
            self.envelopeCount += 1
            var single = envelope
            envelope.messages = envelope.messages.filter { message in
                single.messages = [message]
                return self.shouldDeliver(single, host, other)
            }
            guard !envelope.messages.isEmpty else { return }
            self.send(envelope.bytes, from: host, to: other)
        case .callStore(let request):
            let result = Result { () throws(StoreError) in
                guard !self.isStoreDown, !self.cutFromStore.contains(host) else {
                    throw StoreError("it is down", advice: "start it")
                }
                return try self.store.perform(request.call)
            }
            let delay: Duration =
                switch request.call {
                case .commit, .trialWrite: self.commitTime
                case .readHead, .list: .milliseconds(2)
                }
            let outcome =
                delay < request.timeout
                ? result : .failure(StoreError("it is slow", advice: "wait"))
            self.deliver(
                .storeResponded(request.id, outcome), to: host, after: min(delay, request.timeout))
        case .sendToGuard(let request):
            self.enqueue(
                .guardRequest(request, incarnation: incarnation), host, after: .milliseconds(1))
        case .launch(let name, let epoch, let spec):
            self.environments[name] = spec.environment.map { "\($0.name)=\($0.value)" }
            var launch = Self.launchSpec(name, epoch, spec)
            // The guard does not read the plan.
            if spec.needsRunner { launch.plan = [1] }
            self.enqueue(
                .guardRequest(
                    .launch(launch), incarnation: incarnation), host,
                after: self.launchDelays[name.key] ?? self.launchDelay)
        case .respond(let id, let response): self.responses[id] = response
        case .logEvent(let event): self.events.append((host, event))
        case .readyToExit: self.releasedHosts.insert(host)
        case .invariantViolated(let violation): Issue.record("\(host): \(violation)")
        case .halt(let failure):
            self.failures.append(failure)
            self.crashAgent(host)
        case .lock(let id, let update): self.lockUpdates.append((host, id, update))
        case .loadTimeZone(let name):
            self.zoneReads.append(name)
            let rules = name == "UTC" ? TimeZoneRules.utc : nil
            self.deliver(
                .timeZoneLoaded(name, rules, failure: rules == nil ? "no such zone" : nil),
                to: host,
                after: .milliseconds(1))
        case .watchProcess(let identity): self.watchedProcesses.append((host, identity))
        case .learned(.entry(let entry, let before, let now)):
            if now.record.value == nil, before != now.record {
                self.deletions.append((host, entry))
            }
        case .relayed, .learned, .calendarChanged, .membersChanged, .evicted, .missedChanges,
            .lookUpAccount:
            break
        }
    }

    private static func launchSpec(_ name: RunID, _ epoch: Epoch, _ spec: JobSpec) -> LaunchSpec {
        LaunchSpec(
            name: name, epoch: epoch, executable: spec.command[0], arguments: spec.command,
            environment: spec.environment.map { "\($0.name)=\($0.value)" }, directory: "/",
            userID: 0, groupID: 0, supplementaryGroups: [],
            stopSignal: spec.stop.signal, stopGrace: spec.stop.grace, onDeadline: .kill,
            freezeLimit: nil)
    }

    private mutating func send(_ frame: [UInt8], from host: HostName, to other: HostName) {
        do {
            let envelope = try Envelope(bytes: frame)
            self.deliver(
                .received(envelope, from: host), to: other, after: self.latency(host, other))
        } catch {
            guard !self.hasLyingPeers else { return }
            Issue.record("an encoded frame cannot be decoded: \(error)")
        }
    }

    /// Delivers `event` to the current incarnation of the agent on `host` after `delay`.
    mutating func deliver(_ event: NodeEvent, to host: HostName, after delay: Duration) {
        let incarnation = self.hosts[host]?.incarnation ?? 0
        self.enqueue(.event(event, incarnation: incarnation), host, after: delay)
    }

    private mutating func enqueue(_ action: Action, _ host: HostName, after delay: Duration) {
        self.lastSequence += 1
        self.queue.append(
            ScheduledAction(
                dueNanoseconds: self.nowNanoseconds + delay.wholeNanoseconds,
                sequence: self.lastSequence, host: host,
                action: action))
    }

    private func checkMutualExclusion() {
        guard !self.hasLyingPeers else { return }
        var runners: [String: Int] = [:]
        for host in self.hostNames {
            for name in self.hosts[host]?.guardProcess?.liveRuns.keys.sorted() ?? [] {
                runners[name.key, default: 0] += 1
            }
        }
        for (key, count) in runners.sorted(by: { $0.key < $1.key }) {
            #expect(count == 1, "two copies of \(key)")
        }
    }
}

extension Node {
    /// Receives an event, and returns its effects and the number of records that it examined.
    fileprivate mutating func countVisits(
        of event: NodeEvent, at time: EventTime
    ) -> ([NodeEffect], Int) {
        let before = self.visitCount
        let effects = self.receive(event, at: time)
        return (effects, self.visitCount - before)
    }
}

extension Envelope {
    /// The only message of an envelope, such as one that is passed to `shouldDeliver`.
    var message: PeerMessage {
        precondition(self.messages.count == 1, "the envelope has several messages")
        return self.messages[0]
    }
}

/// A Boolean with reference semantics that a test shares with its message filter.
final class SharedFlag {
    var isSet = false
}

/// Records the peer messages of a `TestCluster` by acting as its message filter.
final class MessageRecorder {
    private(set) var messages: [(from: HostName, to: HostName, message: PeerMessage)] = []

    /// A message filter that records and delivers every message.
    var deliveringAll: (Envelope, HostName, HostName) -> Bool {
        { envelope, from, to in
            self.messages.append((from, to, envelope.message))
            return true
        }
    }

    /// Returns a message filter that records every message and drops those to or from `host`.
    func isolating(_ host: HostName) -> (Envelope, HostName, HostName) -> Bool {
        { envelope, from, to in
            self.messages.append((from, to, envelope.message))
            return from != host && to != host
        }
    }
}

func name(_ text: String) -> HostName {
    do { return try HostName(text) } catch { preconditionFailure("\(text): \(error)") }
}

func key(_ text: String) -> Key {
    do { return try Key(text) } catch { preconditionFailure("\(text): \(error)") }
}

extension TestCluster {
    /// Makes `host` take back the first change that it has forwarded, as if the primary had lost it.
    mutating func loseForwardedChange(
        _ recorder: MessageRecorder, of host: HostName, at primary: HostName
    ) {
        for sent in recorder.messages where sent.from == host {
            switch sent.message {
            case .forward(let attempt, _, _, _), .forwardEntry(let attempt, _, _, _):
                return self.inject(
                    .forwardResponse(attempt: attempt, .unknown), from: primary, to: host)
            default: continue
            }
        }
    }
}

/// Acts like `#require`, whose expansion would copy the node of which a property is read.
func unwrap<Value>(_ value: Value?, at location: SourceLocation = #_sourceLocation) throws -> Value
{
    try #require(value, sourceLocation: location)
}
