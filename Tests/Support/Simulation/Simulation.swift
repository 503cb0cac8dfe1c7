package import HoldfastCore
import HoldfastGuardCore
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// A deterministic simulation of a whole cluster, in the style of FoundationDB's simulator.
///
/// It runs the production state machines, and simulates clocks, networks, disks, processes and
/// clients in virtual time.
///
///     settings ──▶ init, join ──▶ faults and clients ──▶ no faults ──▶ liveness checks
///
/// A simulation is a value, and equal values produce the same events, so every failure can be
/// replayed. It never reads a real clock, uses system randomness, or depends on the iteration order
/// of a set.
package struct Simulation: Sendable {
    package let settings: SimulationSettings
    package internal(set) var now = VirtualTime.zero
    package internal(set) var statistics = SimulationStatistics()
    package internal(set) var trace: SimulationTrace
    package var plan: FaultPlan
    /// Whether the fault phase has ended, after which the cluster must converge.
    package internal(set) var haveFaultsEnded = false
    /// A hook that lets a scenario pass, drop or delay each message before random network faults
    /// apply.
    ///
    /// The hook receives each message in an envelope of its own.
    package var intercept: (@Sendable (Envelope, _ from: Int, _ to: Int) -> MessageAction)?

    /// The step of a disk write at which a scenario cuts a host's power, if any.
    package var powerCutPoint: PowerCutPoint?

    /// The action that a scenario's `intercept` hook takes on a message.
    package enum MessageAction: Equatable, Sendable {
        case pass
        case drop
        case hold(Duration)
    }

    /// The name of each host, by index.
    ///
    /// A clone has the name of its original.
    package internal(set) var names: [HostName] {
        didSet { self.indicesByName = Self.indicesByName(of: self.names) }
    }
    private var indicesByName: [HostName: [Int]]
    let keys: [Key]
    let entries: [EntryID]
    var random: SeededRandom
    var queue = EventQueue<SimulationEvent>()
    var hosts: [SimulatedHost] = []
    var store = SimulatedStore()
    var checker: InvariantChecker
    /// Whether the state is checked after every step, which would take too long in a large cluster.
    let observesState: Bool
    var responseChecker = ResponseChecker()
    package internal(set) var jobHistory = JobRequestHistory()
    package internal(set) var entryHistory = EntryHistory()
    package internal(set) var lockHistory = LockHistory()
    /// For each directed link, the time at which its cut ends.
    var cutUntil: [VirtualTime]
    /// For each directed link, whether a cut buffers messages instead of dropping them.
    var isBuffering: [Bool]
    /// The connections, or `nil` if every message is delivered without a handshake.
    var connections: SimulatedConnections?
    var distance = DistanceState()
    var wrongClock = WrongClockState()
    var drains = DrainState()
    var operators = OperatorWorkload()
    var laterRelease: LaterRelease?
    /// The lease duration of each host whose configuration has changed.
    var leaseDurations: [Int: Duration] = [:]
    var workload: QueueWorkload
    var controllers = ControllerWorkload()
    var templates = TemplateWorkload()
    var deployments = DeploymentWorkload()
    var sets = SetWorkload()
    var business = BusinessWorkload()
    var resource: SimulatedResource
    var membershipOperator = SimulatedOperator()
    var recovery = SimulatedRecoveryOperator()
    var replicas = ReplicaCheckerState()
    var hasCheckedHistories = false
    var uniqueCounter = 0
    /// The number of reads that were sent in the final check.
    ///
    /// It is stored because a host may still join afterward.
    var finalReadCount = 0
    var lockClients: [LockID: SimulatedLockClient] = [:]
    var lastLockID: LockID = 0
    var lastEnd: [String: (host: Int, time: VirtualTime)] = [:]
    var faultsEndedAt = VirtualTime.zero
    var lastUnconvergedAt = VirtualTime.zero
    /// The responses to client requests, by request ID.
    package internal(set) var responses: [RequestID: NodeResponse] = [:]
    package internal(set) var observed: [(host: Int, event: ClusterEventLogEntry)] = []

    /// Creates the hosts, and runs without faults until the initial members have formed a cluster.
    package init(_ settings: SimulationSettings) {
        self.settings = settings
        self.observesState = Self.checksState && settings.hostCount + settings.keyCount <= 50
        self.plan = .faultFree
        self.trace = SimulationTrace(recordsLines: settings.recordsTrace)
        self.random = SeededRandom(seed: settings.seed)
        let names = (0..<settings.hostCount).map(Self.name(of:))
        self.names = names
        self.indicesByName = Self.indicesByName(of: names)
        self.keys = (0..<settings.keyCount).map { Self.key($0, isInstance: settings.hasTemplate) }
        self.entries = (0..<settings.entryCount).map(Self.entry(_:))
        self.checker = InvariantChecker(names: self.names)
        self.checker.recovery.isEnabled =
            settings.plan.majorityLosses + settings.plan.laggingPromotions > 0
        self.checker.supervision.isEnabled = settings.hasSupervision
        self.checker.supervision.dependencyAgeLimit = settings.isCalm ? .seconds(1) : nil
        if settings.hasPools, settings.hasTemplate {
            self.checker.supervision.pool = PoolCheckerState(isCalm: settings.isCalm)
        }
        self.checker.deployments.isEnabled = settings.hasSets || settings.hasBusiness
        if settings.hasDeployments {
            let time: Duration = settings.seed % 4 == 2 ? .seconds(5) : .seconds(1)
            (self.checker.deployments.isEnabled, self.checker.deployments.isCalm) = (
                true, settings.isCalm
            )
            self.checker.deployments.hasInterference = settings.seed % 5 == 0
            self.checker.deployments.minimumHealthyTime = time
            self.checker.deployments.pool.minimumHealthyTime = time
        }
        self.cutUntil = Array(repeating: .zero, count: settings.hostCount * settings.hostCount)
        self.isBuffering = self.cutUntil.map { _ in false }
        self.workload = QueueWorkload(settings)
        self.resource = SimulatedResource(checksTokens: settings.checksTokens)
        if settings.hasAccident { self.connections = SimulatedConnections() }
        if settings.hasTwoReleases { self.laterRelease = LaterRelease(settings) }
        for index in 0..<settings.hostCount { self.addHost(index) }
        self.queue.add(.tick, at: .zero + Self.tickInterval)
        if settings.initialMemberCount != 1 { self.formCluster() }
        self.plan = settings.plan
    }

    static let tickInterval = Duration.milliseconds(250)
    /// The number of messages per host and tick above which the simulation assumes a message loop.
    static let messageLimitPerTick = 20_000
    /// The total number of messages that were sent before the current tick.
    var messagesBeforeTick = 0

    private static func name(of index: Int) -> HostName {
        guard let name = try? HostName("h\(index)") else { preconditionFailure("a host's name") }
        return name
    }

    static func key(_ index: Int, isInstance: Bool = true) -> Key {
        guard let key = try? Key("job\(isInstance ? "@" : "-")\(index)") else {
            preconditionFailure("a key's name")
        }
        return key
    }

    /// Adds a host with the given disk, or with an empty one if `disk` is `nil`.
    mutating func addHost(_ index: Int, _ disk: SimulatedDisk? = nil) {
        let start = ClockReading(
            boot: Int64(self.random.below(1 << 40)), monotonic: Int64(self.random.below(1 << 40)),
            raw: Int64(self.random.below(1 << 40)))
        let spread = self.settings.hasSynchronizedClocks ? 1000 : 7_200_000
        let wall = 1_700_000_000_000 + Int64(self.random.below(spread))
        let clock = SimulatedClock(
            start: start, wall: WallTime(milliseconds: wall), driftPPM: self.drawDrift())
        self.hosts.append(
            SimulatedHost(
                index: index, name: self.names[index], clock: clock,
                disk: disk ?? SimulatedDisk(acceptor: self.random.nextIdentifier())))
        self.queue.add(
            .guardStarts(index), at: self.now + self.random.duration(upTo: .milliseconds(50)))
        self.queue.add(
            .agentStarts(index), at: self.now + self.random.duration(upTo: .milliseconds(200)))
    }

    package var violation: Violation? { self.checker.violation }

    package func key(_ index: Int) -> Key { self.keys[index] }

    /// Records a liveness violation, for a scenario whose own expectation was not met.
    package mutating func fail(_ text: String) { self.checker.fail(.liveness, text) }

    /// Runs the complete simulation: the fault phase, the fault-free phase, and the final checks.
    package mutating func runToEnd() {
        guard !self.settings.hasAccident else {
            self.runAccident()
            return self.logFinalState()
        }
        self.run(for: self.settings.faultPhase)
        if self.violation == nil {
            self.endFaults()
            self.runWithDrains()
            self.run(for: self.settings.convergencePhase)
            self.requireGoodHosts()
            self.requireEndedMoves()
            self.requireClosedWindows()
            self.requireEndedDeployments()
            self.requireExactSet()
            self.requireWorkingBusiness()
            self.requireConvergence()
            self.requireAnnouncedAddresses()
            self.requireEndedBindingsDeleted()
            self.requireFinishedTasks()
            self.requireReconciled()
            self.requireForgottenKeys()
            self.requireSettledProposals()
        }
        self.logFinalState()
        if self.violation == nil {
            self.sendFinalReads()
            self.run(for: .seconds(11))
            self.requireResponses()
            self.checkAllHistories()
            self.requireDeletionsSeen()
            self.requireLatency()
        }
        self.hashDurableState()
    }

    /// Runs for `duration` of virtual time, or until a violation occurs.
    package mutating func run(for duration: Duration) {
        let end = self.now + duration
        while self.violation == nil, let next = self.queue.nextTime, next <= end {
            self.step()
        }
        if self.violation == nil { self.now = max(self.now, end) }
        self.statistics.virtualTime = self.now - .zero
        self.statistics.reconfigurations = self.checker.membership.successors.count
    }

    /// Advances virtual time to the next event and handles it.
    package mutating func step() {
        guard let (time, event) = self.queue.popFirst() else { return }
        self.now = time
        self.checker.now = time
        self.statistics.events += 1
        self.trace.mix(UInt64(bitPattern: time.nanoseconds))
        self.handle(event)
        self.recordBindingEnds()
        self.recordSessionChanges()
    }

    mutating func handle(_ event: SimulationEvent) {
        if let host = event.host, self.hosts[host].isStopped { return self.park(event, on: host) }
        switch event {
        case .delivered(let envelope, let from, let to): self.deliver(envelope, from, to)
        case .agentStarts(let host) where host == self.drains.lostHost: break
        case .guardStarts(let host) where host == self.drains.lostHost: break
        case .agentStarts(let host): self.startAgent(host)
        case .agentWakes(let host, let timerID): self.wakeAgent(host, timerID)
        case .agentResumes(let host, let incarnation): self.resumeAgent(host, incarnation)
        case .agentReceives(let host, let incarnation, let event):
            if self.hosts[host].agentIncarnation == incarnation { self.deliverToAgent(host, event) }
        case .diskSynced(let host, let incarnation): self.didSync(host, incarnation)
        case .storeCallArrives(let call): self.performStoreCall(call)
        case .connects(let host, let agentIncarnation, let guardIncarnation):
            self.connect(host, agentIncarnation, guardIncarnation)
        case .deadGuardChecked(let host, let incarnation): self.checkDeadGuard(host, incarnation)
        case .connectionEnds(let host, let connection, let isDead):
            self.endConnection(host, connection, isDead: isDead)
        case .requestArrives(let host, let request, let connection, let incarnation):
            if self.hosts[host].guardIncarnation == incarnation {
                self.deliverToGuard(host, .request(request, connection: connection))
            }
        case .reportArrives(let host, let report, let connection):
            if self.hosts[host].connection == connection {
                self.notifyRouter(of: report, on: host)
                self.deliverToAgent(host, .guardReported(report))
            }
        case .guardStarts(let host): self.startGuard(host)
        case .guardWakes(let host, let timerID): self.wakeGuard(host, timerID)
        case .guardContinues(let host, let incarnation): self.continueGuard(host, incarnation)
        case .guardKilledByTimer(let host, let incarnation, let timerID):
            self.fireKernelTimer(host, incarnation, timerID)
        case .childEnds(let host, let name, let timerID): self.endChild(host, name, timerID)
        case .childFreezes(let host, let name, let timerID):
            self.completeFreeze(host, name, timerID)
        case .childDies(let host, let name): self.completeKill(host, name)
        case .runnerWakes(let host, let name, let timerID): self.wakeRunner(host, name, timerID)
        case .keeperWakes(let host, let timerID): self.wakeKeeper(host, timerID)
        case .hostResumes(let host, let timerID): self.resumeHost(host, timerID)
        case .slewEnds(let host, let timerID): self.endSlew(host, timerID)
        case .linkStops(let from, let to, let end): self.stopLink(from, to, until: end)
        case .lockClientActs(let host, let id): self.stepLockClient(host, id)
        case .lockClientReconnects(let host, let id): self.reconnectLockClient(host, id)
        case .queueEvent(let host, let incarnation, let event):
            self.handle(event, host, incarnation)
        case .controllerEvent(let host, let incarnation, let event):
            self.handle(event, host, incarnation)
        case .poisonTaskCrashes(let host, let name): self.crashFromPoisonTask(host, name)
        case .guardPollsClock(let host, let timerID): self.pollVMClock(host, timerID)
        case .tick:
            self.dialMembers()
            self.tick()
        case .clientRequest: self.sendRandomRequest()
        }
    }

    /// Returns the indices of the hosts with the given name.
    ///
    /// There are several after a clone or the return of a lost disk.
    func indices(of host: HostName) -> [Int] {
        self.indicesByName[host] ?? []
    }

    private static func indicesByName(of names: [HostName]) -> [HostName: [Int]] {
        Dictionary(grouping: names.indices) { names[$0] }
    }

    mutating func log(
        _ host: Int?, _ subject: StaticString, _ text: @autoclosure () -> String
    ) {
        self.trace.log(self.now, host.map { self.names[$0] }, subject, text())
    }

    /// Mixes the ballots on all disks into the trace hash.
    private mutating func hashDurableState() {
        for host in self.hosts {
            let durable = host.disk.durable
            for register in durable.registers.keys.sorted() {
                self.trace.mix(durable.registers[register]?.ballot.counter ?? 0)
                self.trace.mix(durable.registers[register]?.ballot.incarnation ?? 0)
            }
        }
    }
}
