import HoldfastAddresses
package import HoldfastCore
package import HoldfastEngine
package import HoldfastGuardCore
import HoldfastHandshake
package import HoldfastLinux
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
package import HoldfastSessions
package import HoldfastStorage
package import HoldfastTransport
package import Logging
package import NIOCore

/// Executes the effects of a `Node`: disk writes, peer messages and requests to the guard.
///
/// Confined to the lease loop, which runs the node and the peer connections but no work that can
/// block on a user.
///
/// The driver works in turns. A turn consists of the events that are ready in one iteration of the
/// loop. Each event is one step of the node. Effects that wake another thread or process wait for
/// the end of the turn, so that a busy host pays for one wake-up instead of one for each event. A
/// reply never overtakes the write that it depends on, because the node withholds it until the
/// write is durable (P4).
package final class NodeDriver {
    package let loop: any EventLoop
    private let logger: Logger
    package private(set) var node: Node
    private let committer: GroupCommitter
    private let network: PeerNetwork?
    private var guardChannel: (any NodeGuardInterface)?
    /// The VM clock device, first read before the node drew any random number (P2).
    ///
    /// It is `nil` once a clone was detected.
    private var vmClock: VMPauseAndCloneDetector?
    private let launchSpecBuilder: LaunchSpecBuilder

    private let logs: LogCollector
    /// The mailbox for notifications to the API loop.
    private let notifications: Mailbox<NodeNotification>
    /// The client that receives the sequence messages of other hosts.
    private let sequences: IDSequenceAllocatorClient?
    private var members: [Member] = []
    /// The version of the configuration whose standing peers the network has.
    private var standingVersion: UInt64?
    private var acceptorIDs: [HostName: AcceptorID] = [:]
    /// The reply callbacks of pending requests from unauthenticated peers, by request ID.
    private var joinReplies: [UInt64: ([UInt8]) -> Void] = [:]
    private var lastJoinRequestID: UInt64 = 0
    /// The handler that tracks which peers reject this host, and why.
    private let peerEvents: PeerEventHandler?
    /// Starts a call to the external store, whose result must be passed to `step`.
    private let onStoreRequest: (StoreRequest) -> Void
    /// The keys that the guard last reported as stuck (G11).
    private var stuckKeys: [Key] = []
    /// Called with a fatal error, after which the process must exit.
    private let onHalt: (any UserFacingError) -> Void

    private lazy var wakeUp = WakeUpTimer(loop: self.loop) { [weak self] in self?.step(.timerFired)
    }
    private var lagMonitor: LeaseLoopStallMonitor
    /// The CPU time that this thread has used, and the monotonic time of that reading, both in
    /// nanoseconds.
    private var processorTime: (used: Int64, read: Int64) = (0, 0)
    /// An estimate of when the oldest write that is not yet durable was submitted.
    private var writingSince: ClockReading?
    /// The writes of the current turn, or `nil` if it has none.
    private var pendingWrites: [DurableAcceptorWrite]?
    private var newestTicket: UInt64 = 0
    private var durableTicket: UInt64?
    /// The number of commits since the agent started.
    package private(set) var commitCount: UInt64 = 0
    private var slowCommit: (duration: Duration, ended: ClockReading, number: UInt64)?
    private var isDiskStalled = false
    private var isProbeStalled = false
    private var isStallCheckScheduled = false
    private static let stallTimeout = Duration.seconds(1)
    private var isStopped = false
    private var isEndOfTurnScheduled = false
    /// The requests that have not been sent to the guard yet, in order.
    private var pendingGuardRequests: [GuardRequest] = []
    private var malformedFrameCount: UInt64 = 0

    package init(
        node: consuming Node, committer: GroupCommitter, network: PeerNetwork?,
        peerEvents: PeerEventHandler?, sequences: IDSequenceAllocatorClient?,
        launchSpecBuilder: LaunchSpecBuilder, vmClock: VMPauseAndCloneDetector? = nil,
        logs: LogCollector,
        notifications: Mailbox<NodeNotification>, lease: LeaseSettings, logger: Logger,
        loop: any EventLoop, onStoreRequest: @escaping (StoreRequest) -> Void,
        onHalt: @escaping (any UserFacingError) -> Void
    ) {
        self.node = node
        (self.peerEvents, self.sequences) = (peerEvents, sequences)
        (self.onStoreRequest, self.onHalt) = (onStoreRequest, onHalt)
        self.committer = committer
        self.network = network
        self.launchSpecBuilder = launchSpecBuilder
        self.vmClock = vmClock
        self.logs = logs
        self.notifications = notifications
        self.lagMonitor = LeaseLoopStallMonitor(threshold: lease.leaseDuration.scaled(by: 0.05))
        self.logger = logger
        self.loop = loop
    }

    /// Starts the node.
    ///
    /// From now on, the reports of `guardChannel` must be passed to this driver.
    package func start(guardChannel: any NodeGuardInterface) {
        self.guardChannel = guardChannel
        self.step(.started)
    }

    /// Stops the driver and its guard channel.
    ///
    /// Later events are ignored.
    package func stop() {
        self.isStopped = true
        self.wakeUp.cancel()
        self.guardChannel?.stop()
    }

    package static func now() -> EventTime {
        EventTime(clocks: Clocks.read(), wall: WallClock.read())
    }

    /// Passes one event to the node, and executes or queues the resulting effects in order.
    package func step(_ event: NodeEvent) {
        self.loop.preconditionInEventLoop()
        guard !self.isStopped else { return }
        self.scheduleEndOfTurn()
        // Each step reads the clocks, because a lease timer must not start before its heartbeat
        // has arrived (S4).
        let now = Self.now()
        let effects =
            self.detectClone()
            ? self.node.step(.machineCloned, at: now) : self.node.step(event, at: now)
        self.perform(effects, now)
        self.checkLag(event, now)
    }

    /// Ends the turn once the loop has served the sockets and tasks that are ready now.
    private func scheduleEndOfTurn() {
        guard !self.isEndOfTurnScheduled else { return }
        self.isEndOfTurnScheduled = true
        self.loop.assumeIsolated().execute { self.endTurn() }
    }

    /// Executes the effects that were queued during the turn, and sets the timer.
    ///
    /// Frames for peers go first, because a peer's commit takes longer than the local one by a
    /// round trip. The guard goes last, because it has the highest scheduling priority. On a
    /// machine with few CPUs, it preempts this thread as soon as it is woken.
    private func endTurn() {
        self.isEndOfTurnScheduled = false
        guard !self.isStopped else { return }
        let now = Self.now()
        if self.standingVersion != self.node.configurationVersion { self.updatePeers() }
        self.perform(self.node.endTurn(at: now), now)
        if let writes = self.pendingWrites.take() {
            self.committer.submit(writes, ticket: self.newestTicket)
        }
        self.notifications.wake()
        if !self.pendingGuardRequests.isEmpty {
            let requests = self.pendingGuardRequests
            self.pendingGuardRequests = []
            for request in requests { self.guardChannel?.send(request) }
        }
        self.wakeUp.set(after: self.node.nextWakeUp(after: now), from: now)
    }

    // MARK: Members

    /// Passes a new member list to the peer network, the sequence state machine and the API loop.
    private func updateMembers(_ members: [Member]) {
        self.members = members
        self.acceptorIDs = Dictionary(members.map { ($0.host, $0.acceptor) }) { $1 }
        self.updatePeers()
        self.sequences?.update(
            members: members.filter { !$0.isLeaving }.map(\.host), hasJoined: self.node.hasJoined)
        self.notify(.members(members))
    }

    private func updatePeers() {
        self.standingVersion = self.node.configurationVersion
        self.network?.standingPeers = self.node.standingPeers
        self.network?.set(peers: self.members.map(PeerInfo.init))
    }

    /// Forwards the request of an unauthenticated peer to the API loop.
    ///
    /// Must be called on the lease loop.
    package func handle(
        request: UnauthenticatedPeerRequest, _ completion: @escaping ([UInt8]) -> Void
    ) {
        self.lastJoinRequestID += 1
        self.joinReplies[self.lastJoinRequestID] = completion
        self.notify(.unauthenticatedRequest(self.lastJoinRequestID, request))
    }

    /// Logs a warning if a step of the lease loop was late, because that delays lease renewal.
    private func checkLag(_ event: NodeEvent, _ now: EventTime) {
        let ended = Int64(NIODeadline.now().uptimeNanoseconds)
        // Reading the thread's CPU time costs a system call. It only explains a delay that exceeds
        // the threshold, so a small fraction of the threshold is accurate enough.
        if ended - self.processorTime.read > self.lagMonitor.thresholdNanoseconds / 16 {
            self.processorTime = (Clocks.threadCPUNanoseconds(), ended)
        }
        let step = LeaseLoopStallMonitor.Step(
            dueNanoseconds: self.wakeUp.dueNanoseconds,
            startNanoseconds: now.clocks.monotonicNanoseconds, endNanoseconds: ended,
            cpuNanoseconds: self.processorTime.used, wall: now.wall)
        let delay = self.lagMonitor.record(step, isFlooded: HandshakeBudget.isFlooded) {
            LeaseLoopStallMonitor.name(of: event)
        }
        guard let delay else { return }
        self.logger.warning(
            "lease renewal was delayed",
            metadata: ["seconds": "\(delay.duration.inSeconds)", "cause": "\(delay.cause)"])
    }

    /// Returns `true` once if this virtual machine was cloned.
    ///
    /// The step's event is then replaced with `machineCloned`, because a clone must not act (M4).
    /// The check runs after all inputs of the step were read. If the machine is cloned after the
    /// check, both copies do the same, and peers receive one message twice.
    private func detectClone() -> Bool {
        guard self.vmClock?.isCloned == true else { return false }
        self.vmClock = nil
        return true
    }

    /// Executes a command from the API loop.
    ///
    /// Must be called on the lease loop.
    package func handle(_ command: NodeCommand) {
        switch command {
        case .event(let event):
            // M17: a peer confirms a new key only when this host connects to it.
            if case .requested(_, .rekey) = event {
                for member in self.members { self.network?.dial(member.host) }
            }
            self.step(event)
        case .relay(let bytes, let host, let budget):
            budget.release(bytes.count)
            self.step(.relay(bytes, to: host))
        case .launch(let launch, .success(let number)): self.launch(launch, number: number)
        case .launch(let launch, .failure(let failure)):
            self.step(
                .launchPreparationFailed(
                    launch.name, reason: failure.reason, cause: failure.cause,
                    isTransient: failure.isTransient))
        case .addressReserved(let launch): self.assignPorts(to: launch)
        case .resumeLaunch(let launch): self.resume(with: launch)
        case .reply(let number, let bytes):
            self.joinReplies.removeValue(forKey: number)?(bytes)
        case .suggestAddress(let host, let address):
            self.network?.recordVerifiedAddress(of: host, at: address)
        case .advertise(let address):
            self.logger.notice("advertised address changed", metadata: ["address": "\(address)"])
            self.network?.advertisedAddress = address
            self.step(.addressChanged("\(address)"))
        case .control(let run, let request, let control):
            self.guardChannel?.send(.control(run, request: request, control))
        case .dataProbeStalled(let isStalled):
            guard exchange(&self.isProbeStalled, with: isStalled) != isStalled else { return }
            if !self.isDiskStalled { self.step(.diskStalled(isStalled)) }
        case .refresh(let id, let detail):
            self.notify(.health(self.health(detail, Self.now())))
            if detail == .warnings {
                self.network?.dialPeersWithOldKey()
                self.notify(.loopLag(self.lagMonitor.statistics))
                let waiting = self.newestTicket &- (self.durableTicket ?? self.newestTicket)
                let slowCommit = self.slowCommit.map {
                    HostDiagnosis.SlowCommit(
                        duration: $0.duration, age: Clocks.read().holderElapsed(since: $0.ended),
                        isLatest: $0.number == self.commitCount)
                }
                self.notify(
                    .disk(
                        commits: self.commitCount, waiting: Int(clamping: waiting),
                        slowCommit: slowCommit))
                self.notify(.guardPrivileges(self.guardChannel?.privilegeDescription))
            }
            self.notify(.refreshed(id))
        }
    }

    private func health(_ detail: NodeHealthDetailOptions, _ now: EventTime) -> NodeHealth {
        var vitals = self.node.health(detail, at: now)
        vitals.keysKnownToPeers = self.network?.keysKnownToPeers ?? [:]
        vitals.hostsRefusingKey = self.peerEvents?.hostsRejectingKey.sorted() ?? []
        vitals.stuckKeys = self.stuckKeys
        // A peer that rejects this host is alive, although no message arrives from it (R1).
        if case .recovery = detail, let alive = self.peerEvents?.rejectingHosts.first {
            vitals.refusal = .hostIsAlive(alive)
        }
        if case .recovery(let lost) = detail, let network = self.network {
            // R1: a host that was never dialed is not known to be dead.
            for host in lost { network.dial(host) }
            // A host that accepts connections is alive, even if it cannot reach this one.
            if let alive = lost.first(where: {
                network.isOneWay(to: $0) || network.hasJustAccepted($0)
            }) {
                vitals.refusal = .hostIsAlive(alive)
            } else if vitals.refusal == nil, lost.contains(where: network.isDialing) {
                vitals.refusal = .hasJustStarted
            }
        }
        for (host, reason) in self.peerEvents?.rejectionReasons ?? [:] {
            guard let index = vitals.status.peers.firstIndex(where: { $0.host == host }) else {
                continue
            }
            vitals.status.peers[index].rejectionReason = reason
        }
        return vitals
    }

    /// Encodes a peer message, or logs an error and returns `nil` if it does not fit in a frame.
    private func frame(_ envelope: Envelope, for host: HostName) -> [UInt8]? {
        let frame = envelope.bytes
        guard frame.count > Limits.peerFrameBytes else { return frame }
        self.logger.error(
            "dropped a message that exceeds the frame limit",
            metadata: [
                "to": "\(host)", "bytes": "\(frame.count)", "limit": "\(Limits.peerFrameBytes)",
            ])
        return nil
    }

    private func perform(_ effects: [NodeEffect], _ now: EventTime) {
        // One snapshot of the node's health precedes all responses of a step.
        var hasSentHealth = false
        for index in effects.indices {
            if !hasSentHealth, case .respond(_, let response) = effects[index],
                response.needsHealthUpdate
            {
                hasSentHealth = true
                self.notify(.health(self.health(.basic, now)))
            }
            self.perform(effects[index], now)
        }
    }

    private func perform(_ effect: NodeEffect, _ now: EventTime) {
        switch effect {
        case .write(let writes, let number): self.write(writes, number, now)
        case .send(let envelope, let host):
            guard let frame = self.frame(envelope, for: host) else { return }
            switch envelope.priority {
            case .lease: self.network?.sendUrgent(frame, to: host)
            case .bulk where !envelope.messages[0].isSequenceTraffic:
                self.network?.sendBulk(frame, to: host)
            case .normal, .bulk: self.network?.send(frame, to: host)
            }
        case .callStore(let request): self.onStoreRequest(request)
        case .sendToGuard(let request): self.pendingGuardRequests.append(request)
        case .lookUpAccount(let user, let group, let mayReuse):
            self.launchSpecBuilder.prefetchAccount(user: user, group: group, mayReuse: mayReuse)
        case .launch(let name, let epoch, let spec):
            let launch = PendingLaunch(name: name, epoch: epoch, spec: spec)
            guard !spec.placement.addresses.isEmpty else { return self.assignPorts(to: launch) }
            self.notify(.addressNeeded(launch))
        case .respond(let id, let response): self.notify(.response(id, response))
        case .watchProcess(let process): self.notify(.watchProcess(process))
        case .membersChanged(let members): self.updateMembers(members)
        case .learned(let update): self.notify(.learned(update))
        case .evicted(let registers): self.notify(.collected(registers))
        case .missedChanges: self.notify(.missedChanges)
        case .calendarChanged(let key, let calendar): self.notify(.scheduled(key, calendar))
        case .logEvent(let event):
            // Requests are validated against the cached configuration, without a refresh.
            if event.kind == .votersChanged { self.notify(.health(self.health(.basic, now))) }
            self.notify(.event(event, at: now.wall))
        case .loadTimeZone(let name): self.notify(.readZone(name))
        case .relayed(let bytes, let host):
            if OpaquePeerMessage.isSequence(bytes),
                case .sequence(let content)? = try? OpaquePeerMessage(bytes: bytes)
            {
                self.sequences?.receive(content, from: host)
            } else {
                self.notify(.relayed(bytes, from: host))
            }
        case .lock(let id, let update): self.notify(.lock(id, update))
        case .readyToExit: self.logger.notice("released this host's lease")
        case .halt(let failure): self.onHalt(failure)
        case .invariantViolated(let violation):
            self.logger.error("invariant violated", metadata: ["rule": "\(violation.rule)"])
        }
    }

    /// Sends a notification to the API loop at the end of the turn.
    private func notify(_ notification: NodeNotification) {
        self.notifications.enqueue(notification, isUrgent: notification.isUrgent)
        self.scheduleEndOfTurn()
    }

    // MARK: Disk

    private func write(_ writes: [DurableAcceptorWrite], _ number: UInt64, _ now: EventTime) {
        self.newestTicket = number
        if self.writingSince == nil {
            self.writingSince = now.clocks
            if !self.isStallCheckScheduled { self.scheduleStallCheck(after: Self.stallTimeout) }
        }
        if self.pendingWrites == nil {
            self.pendingWrites = writes
        } else {
            self.pendingWrites?.append(contentsOf: writes)
        }
    }

    /// Handles the committer's report that all writes through `number` are durable.
    ///
    /// Must be called on the lease loop.
    package func didCommit(through number: UInt64) {
        self.commitCount += 1
        self.durableTicket = number
        if self.isDiskStalled, let since = self.writingSince {
            let now = Clocks.read()
            self.slowCommit = (now.holderElapsed(since: since), now, self.commitCount)
        }
        self.writingSince = number >= self.newestTicket ? nil : Clocks.read()
        // Any commit proves that the disk responds. Under load, a write may always be in flight.
        if self.isDiskStalled || self.isProbeStalled {
            (self.isDiskStalled, self.isProbeStalled) = (false, false)
            self.step(.diskStalled(false))
        }
        self.step(.persisted(through: number))
    }

    /// Schedules a check that tells the node if a commit takes longer than `stallTimeout` (S11).
    ///
    /// Only one check is scheduled at a time. Under load, most checks find a write in flight and
    /// repeat, so one check per write would accumulate.
    private func scheduleStallCheck(after delay: Duration) {
        self.isStallCheckScheduled = true
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.call(after: .nanoseconds(delay.wholeNanoseconds)) {
            let driver = bound.value
            driver.isStallCheckScheduled = false
            guard let since = driver.writingSince else { return }
            let waited = Clocks.read().holderElapsed(since: since)
            if waited >= Self.stallTimeout, !driver.isDiskStalled {
                driver.isDiskStalled = true
                driver.logger.warning(
                    "disk writes are stalled",
                    metadata: ["waited_seconds": "\(waited.inSeconds)"])
                if !driver.isProbeStalled { driver.step(.diskStalled(true)) }
            }
            let limit = Self.stallTimeout
            driver.scheduleStallCheck(after: waited < limit ? limit - waited : limit)
        }
    }

    // MARK: Peers

    /// Decodes a frame from a peer and passes it to the node.
    ///
    /// Must be called on the lease loop.
    package func receive(_ frame: [UInt8], from host: HostName) {
        do throws(WireFormatError) {
            let envelope = try Envelope(bytes: frame)
            // The peer's key authenticates the acceptor ID in the member list, not the one that the
            // frame claims (M4).
            guard self.acceptorIDs[host].map({ $0 == envelope.acceptor }) ?? true else {
                throw .unknown
            }
            self.step(.received(envelope, from: host))
        } catch {
            self.malformedFrameCount += 1
            self.logger.warning(
                "dropped a malformed frame",
                metadata: [
                    "host": "\(host)", "cause": "\(error)", "count": "\(self.malformedFrameCount)",
                ])
        }
    }

    // MARK: Guard

    /// Handles a report from the guard.
    ///
    /// Must be called on the lease loop, in the order of the reports.
    package func guardReported(_ report: GuardReport, logPipe: OwnedDescriptor?) {
        self.collectLog(of: report, logPipe)
        if case .hello(let hello) = report {
            self.notify(.guardRuns(hello.runs.map(\.name)))
            self.stuckKeys = []
            self.notify(.guardProcess(self.guardChannel))
        }
        if case .exited(let name, let exit) = report { self.notify(.runExited(name, exit)) }
        if case .controlled(_, let request, let result) = report {
            self.notify(.controlled(request: request, result))
        }
        if case .stuck(let names) = report {
            self.stuckKeys = names.compactMap { try? Key($0.key) }
        }
        self.step(.guardReported(report))
    }

    private func collectLog(of report: GuardReport, _ pipe: OwnedDescriptor?) {
        guard let pipe else {
            if case .launched(let name, _) = report {
                // The job blocks once its pipe is full. The next agent receives the pipe again.
                self.logger.error(
                    "cannot read a job's output: the agent has too many open files",
                    metadata: ["run": "\(name)", "hint": "restart holdfastd"])
            }
            return
        }
        switch report {
        case .launched(let name, _), .exited(let name, _):
            guard let key = try? Key(name.key) else { return }
            let record = self.node.cache.keys[key]?.record
            self.logs.collect(
                name, policy: record?.job?.spec.logs ?? LogPolicy(),
                tick: record?.schedule?.run?.tick, pipe: pipe)
        default: break
        }
    }

    private func assignPorts(to launch: PendingLaunch) {
        guard launch.spec.port != nil else { return self.resume(with: launch) }
        self.notify(.portNeeded(launch))
    }

    private func resume(with launch: PendingLaunch) {
        guard let number = launch.spec.number else { return self.launch(launch, number: nil) }
        self.notify(.numberNeeded(launch, number))
    }

    private func launch(_ launch: PendingLaunch, number: UInt64?) {
        let name = launch.name
        self.launchSpecBuilder.prepare(name, epoch: launch.epoch, launch.spec, number: number) {
            [weak self] result in
            guard let self else { return }
            switch result.flatMap(self.checkGuardSupport) {
            case .success(let spec):
                self.pendingGuardRequests.append(.launch(spec))
                self.scheduleEndOfTurn()
            case .failure(let failure):
                // The node must not be called from within the step that requested the launch.
                let bound = NIOLoopBound(self, eventLoop: self.loop)
                self.loop.execute {
                    bound.value.step(
                        .launchPreparationFailed(name, reason: failure.reason, cause: failure.cause)
                    )
                }
            }
        }
    }

    /// Rejects a launch spec that the guard cannot decode, because sending it would break the
    /// connection.
    private func checkGuardSupport(_ spec: LaunchSpec) -> Result<LaunchSpec, LaunchPreparationError>
    {
        guard self.guardChannel?.supports(spec) ?? true else {
            return .failure(
                LaunchPreparationError(
                    reason: "the guard on this host is too old for this job. Upgrade "
                        + "holdfast-guard and send it SIGHUP ('systemctl reload holdfast'), "
                        + "which keeps jobs running"))
        }
        return .success(spec)
    }
}

extension PeerInfo {
    init(_ member: Member) {
        self.init(
            host: member.host, directoryID: member.acceptor, key: member.key,
            address: try? PeerAddress(member.address))
    }
}

extension PeerMessage {
    /// Whether the message relays a short message of the sequences, which must not wait for bulk data.
    fileprivate var isSequenceTraffic: Bool {
        if case .relay(let bytes) = self { OpaquePeerMessage.isUrgent(bytes) } else { false }
    }
}

extension NodeResponse {
    /// Whether the API needs the host's current health to present this response.
    ///
    /// Key-value responses do not.
    fileprivate var needsHealthUpdate: Bool {
        if case .entry = self { false } else { true }
    }
}
