package import HoldfastCore
import HoldfastGuardCore
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// A simulated cluster: several hosts in virtual time, and everything outside of the cores.
///
///     settings ──▶ init, join ──▶ faults and users ──▶ quiet ──▶ liveness is required
///
/// A world is a value. Equal worlds run alike, event by event, so a failure can be repeated:
/// nothing in it reads a clock, draws from the system or iterates over a set.
package struct World: Sendable {
    package let settings: WorldSettings
    package internal(set) var now = VirtualTime.zero
    package internal(set) var figures = Figures()
    package internal(set) var transcript: Transcript
    package var plan: FaultPlan
    /// Whether the faults are over, so that everything must come to order.
    package internal(set) var isQuiet = false
    /// What a scenario does with each message before the network does anything.
    package var intercept: (@Sendable (Envelope, _ from: Int, _ to: Int) -> Verdict)?

    /// Where a scenario cuts the power of a host.
    package var diskTrap: DiskTrap?

    /// What happens to a message.
    package enum Verdict: Equatable, Sendable {
        case pass
        case drop
        case hold(Duration)
    }

    /// The name of every host; a clone has that of its original.
    package internal(set) var names: [HostName] {
        didSet { self.places = Self.places(of: self.names) }
    }
    private var places: [HostName: [Int]]
    let keys: [Key]
    let entries: [EntryID]
    var random: Randomness
    var queue = EventQueue<WorldEvent>()
    var hosts: [SimulatedHost] = []
    var checker: Checker
    var history = History()
    package internal(set) var userHistory = UserHistory()
    package internal(set) var entryHistory = EntryHistory()
    package internal(set) var lockHistory = LockHistory()
    /// The values of puts that are not answered yet.
    var openPuts: [RequestID: [UInt8]] = [:]
    /// When the cut of each ordered pair of hosts ends.
    var cutUntil: [VirtualTime]
    /// Whether cuts of each ordered pair hold messages back instead of losing them.
    var buffers: [Bool]
    var workload: QueueWorkload
    var resource: SimulatedResource
    var steward = Steward()
    var recovery = RecoveryOperator()
    var replicas = ReplicaWatch()
    var hasJudgedHistories = false
    var specCount = 0
    /// How many reads were asked for at the very end; a host may still join then.
    var lastReadCount = 0
    var lockers: [LockID: SimulatedLocker] = [:]
    var lastLocker: LockID = 0
    var lastEnd: [String: (host: Int, time: VirtualTime)] = [:]
    var quietSince = VirtualTime.zero
    var lastDisorder = VirtualTime.zero
    /// Answers to requests, by number.
    package internal(set) var answers: [RequestID: NodeResponse] = [:]
    package internal(set) var observed: [(host: Int, event: ObservedEvent)] = []

    /// Creates the hosts, and runs without faults until the initial ones are a cluster.
    package init(_ settings: WorldSettings) {
        self.settings = settings
        self.plan = .calm
        self.transcript = Transcript(keepsLines: settings.keepsTranscript)
        self.random = Randomness(seed: settings.seed)
        let names = (0..<settings.hostCount).map(Self.name(of:))
        self.names = names
        self.places = Self.places(of: names)
        self.keys = (0..<settings.keyCount).map(Self.key(_:))
        self.entries = (0..<settings.entryCount).map(Self.entry(_:))
        self.checker = Checker(names: self.names)
        self.checker.recovery.isEnabled = settings.plan.majorityLosses > 0
        self.cutUntil = Array(repeating: .zero, count: settings.hostCount * settings.hostCount)
        self.buffers = self.cutUntil.map { _ in false }
        self.workload = QueueWorkload(settings)
        self.resource = SimulatedResource(checksTokens: settings.checksTokens)
        for index in 0..<settings.hostCount { self.addHost(index) }
        self.queue.add(.tick, at: .zero + Self.tickLength)
        if settings.founderCount != 1 { self.formCluster() }
        self.plan = settings.plan
    }

    static let tickLength = Duration.milliseconds(250)
    /// So many messages no host has sent within one tick, however much it had to do.
    static let stormLimit = 20_000
    /// How many messages there were before this tick.
    var messagesBefore = 0

    private static func name(of index: Int) -> HostName {
        guard let name = try? HostName("h\(index)") else { preconditionFailure("a host's name") }
        return name
    }

    private static func key(_ index: Int) -> Key {
        guard let key = try? Key("job-\(index)") else { preconditionFailure("a key's name") }
        return key
    }

    /// Adds a machine, with an empty disk unless it is given one.
    mutating func addHost(_ index: Int, _ disk: SimulatedDisk? = nil) {
        let start = Moment(
            boot: Int64(self.random.below(1 << 40)), monotonic: Int64(self.random.below(1 << 40)),
            raw: Int64(self.random.below(1 << 40)))
        let spread = self.settings.hasSynchronizedClocks ? 1000 : 7_200_000
        let wall = 1_700_000_000_000 + Int64(self.random.below(spread))
        let clock = SimulatedClock(
            start: start, wall: WallTime(milliseconds: wall), drift: self.drawDrift())
        self.hosts.append(
            SimulatedHost(
                index: index, name: self.names[index], clock: clock,
                disk: disk ?? SimulatedDisk(acceptor: self.random.nextIdentifier())))
        self.queue.add(.guardStarts(index), at: self.now + self.random.upTo(.milliseconds(50)))
        self.queue.add(.agentStarts(index), at: self.now + self.random.upTo(.milliseconds(200)))
    }

    package var violation: Violation? { self.checker.violation }

    package func key(_ index: Int) -> Key { self.keys[index] }

    /// What a trial requires of its world beside its promises has not come about.
    package mutating func fail(_ text: String) { self.checker.fail(.liveness, text) }

    /// Runs the whole life of this world: faults, then the quiet phase, then the last questions.
    package mutating func runToEnd() {
        self.run(for: self.settings.faultPhase)
        if self.violation == nil {
            self.endFaults()
            self.run(for: self.settings.quietPhase)
            self.requireOrder()
            self.requireEndings()
            self.requireFinishedTasks()
        }
        self.noteEpilogue()
        if self.violation == nil {
            self.askEveryone()
            self.run(for: .seconds(11))
            self.requireAnswers()
            self.judgeAllHistories()
            self.requireDeletionsSeen()
            self.requireLatency()
        }
        self.finish()
    }

    /// Runs until `span` more virtual time has passed, or until a violation.
    package mutating func run(for span: Duration) {
        let end = self.now + span
        while self.violation == nil, let next = self.queue.nextTime, next <= end {
            self.step()
        }
        if self.violation == nil { self.now = max(self.now, end) }
        self.figures.virtualTime = self.now - .zero
        self.figures.voteChanges = self.checker.votes.successors.count
    }

    /// Takes the next event.
    package mutating func step() {
        guard let (time, event) = self.queue.popFirst() else { return }
        self.now = time
        self.checker.now = time
        self.figures.events += 1
        self.transcript.mix(UInt64(bitPattern: time.nanoseconds))
        self.take(event)
        self.noteEndings()
        self.noteSessions()
    }

    mutating func take(_ event: WorldEvent) {
        if let host = event.host, self.hosts[host].isAsleep { return self.park(event, on: host) }
        switch event {
        case .delivered(let envelope, let from, let to): self.deliver(envelope, from, to)
        case .agentStarts(let host): self.startAgent(host)
        case .agentWakes(let host, let stamp): self.wakeAgent(host, stamp)
        case .agentResumes(let host, let life): self.resumeAgent(host, life)
        case .agentHears(let host, let life, let event):
            if self.hosts[host].agentLife == life { self.tell(host, event) }
        case .diskSynced(let host, let life): self.didSync(host, life)
        case .connects(let host, let agentLife, let guardLife):
            self.connect(host, agentLife, guardLife)
        case .deadGuardChecked(let host, let life): self.checkDeadGuard(host, life)
        case .connectionEnds(let host, let connection, let isDead):
            self.endConnection(host, connection, isDead: isDead)
        case .requestArrives(let host, let request, let connection, let life):
            if self.hosts[host].guardLife == life {
                self.tellGuard(host, .request(request, connection: connection))
            }
        case .reportArrives(let host, let report, let connection):
            if self.hosts[host].connection == connection {
                self.tell(host, .guardReported(report))
            }
        case .guardStarts(let host): self.startGuard(host)
        case .guardWakes(let host, let stamp): self.wakeGuard(host, stamp)
        case .guardContinues(let host, let life): self.continueGuard(host, life)
        case .guardKilledByTimer(let host, let life, let stamp):
            self.fireKernelTimer(host, life, stamp)
        case .childEnds(let host, let name, let stamp): self.endChild(host, name, stamp)
        case .childFreezes(let host, let name, let stamp): self.freezeChild(host, name, stamp)
        case .childDies(let host, let name): self.buryChild(host, name)
        case .hostResumes(let host, let stamp): self.resumeHost(host, stamp)
        case .slewEnds(let host, let stamp): self.endSlew(host, stamp)
        case .linkStops(let from, let to, let end): self.stopLink(from, to, until: end)
        case .lockerActs(let host, let id): self.actAsLocker(host, id)
        case .lockerReturns(let host, let id): self.returnLocker(host, id)
        case .queueEvent(let host, let life, let event): self.take(event, host, life)
        case .poisonStrikes(let host, let name): self.strike(host, name)
        case .guardLooks(let host, let stamp): self.lookAtClock(host, stamp)
        case .tick: self.tick()
        case .requested: self.requestSomething()
        }
    }

    /// The hosts of this name: one, unless it was cloned.
    func indices(of host: HostName) -> [Int] {
        self.places[host] ?? []
    }

    private static func places(of names: [HostName]) -> [HostName: [Int]] {
        Dictionary(grouping: names.indices) { names[$0] }
    }

    mutating func note(
        _ host: Int?, _ subject: StaticString, _ text: @autoclosure () -> String
    ) {
        self.transcript.note(self.now, host.map { self.names[$0] }, subject, text())
    }

    /// Adds what is durable to the hash of the transcript.
    private mutating func finish() {
        for host in self.hosts {
            let durable = host.disk.durable
            for register in durable.registers.keys.sorted() {
                self.transcript.mix(durable.registers[register]?.ballot.counter ?? 0)
                self.transcript.mix(durable.registers[register]?.ballot.incarnation ?? 0)
            }
        }
    }
}
