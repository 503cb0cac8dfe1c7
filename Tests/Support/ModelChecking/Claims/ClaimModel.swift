import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords

/// A finite model of two hosts that claim, launch, fence and free one key.
///
/// *Production code:* `Runs`, `LeaseholderState`, `KeyRecordChange`, `KeyRecord`, `GuardStateMachine` and
/// `LeaseSettings`.
///
/// *Covered:* Claims that take effect after their agent abandoned them or died. Responses that are
/// late or lost. Delayed messages between agent and guard. Agent restarts, process exits and late
/// lease renewals. Sessions that are released, or expired as early as the voters' clocks allow. New
/// epochs, and ballots with equal counters (P12).
///
/// *Invariants:* At most one host executes the key (I1). The tokens of launches increase (I2). A
/// launch requires a chosen claim and a valid lease (I8). No process executes after the close of
/// its session is chosen (I6).
///
/// *Omitted:* Paxos and the voting on sessions, which have their own models. A change takes effect
/// atomically, and a session may be closed when its last heartbeat is T old. `LocalSession` is
/// omitted because its renewal numbers and timestamps would distinguish equivalent states.
package struct ClaimModel: FiniteModel {
    /// The limits that keep the claims model finite.
    package struct Bounds: Sendable {
        /// The lease duration T, in ticks.
        package var leaseTicks = 2
        /// The tick at which time stops.
        package var ticks: Int
        /// The maximum total number of claims by both hosts.
        package var claims: UInt64
        /// The maximum number of heartbeats per host, excluding the first, which is acknowledged in
        /// the initial state.
        package var heartbeats: Int
        /// The maximum number of restarts per agent.
        package var restarts: Int
        /// The maximum number of spontaneous process exits per host.
        package var exits: Int
        /// Whether a host may release its session.
        package var releasesSessions: Bool
        package var lastEpoch: UInt64
        /// Whether the guard kills processes at the deadline instead of freezing them.
        package var killsAtDeadline: Bool

        package init(
            ticks: Int, claims: UInt64, heartbeats: Int = 0, restarts: Int = 0, exits: Int = 0,
            releasesSessions: Bool = false, lastEpoch: UInt64 = 1, killsAtDeadline: Bool = false
        ) {
            self.ticks = ticks
            self.claims = claims
            self.heartbeats = heartbeats
            self.restarts = restarts
            self.exits = exits
            self.releasesSessions = releasesSessions
            self.lastEpoch = lastEpoch
            self.killsAtDeadline = killsAtDeadline
        }
    }

    package enum Step {
        case tick
        case close(host: Int)
        case apply(UInt64, ClaimStepDescription)
        case host(Int, ClaimStepDescription)
    }

    /// The indices of the components in a `ModelState`.
    static let hosts = 0..<2
    static let cluster = 2
    static let clock = 3

    let bounds: Bounds
    let time: ModelClock
    var hostStates = Interner<ClaimModelHost>()
    var clusterStates = Interner<ClaimModelCluster>()
    var hostEvents = Interner<HostEvent>()
    var clusterEvents = Interner<ClaimModelCluster.Event>()
    var records = Interner<KeyRecord>()
    /// The interned ID of the key's record, indexed by cluster state.
    var clusterRecords: [UInt32] = []
    var hostSteps = TransitionCache<HostTransition>()
    var clusterSteps = TransitionCache<UInt32>()
    package private(set) var initialState = ModelState()

    /// An event at one host, including the cluster state that the host needs to handle it.
    enum HostEvent: Hashable {
        case heartbeat
        case acknowledged
        case claim(Nonce)
        case abandonClaim
        /// The claim was chosen.
        ///
        /// This case and the next two carry the interned ID of the chosen record.
        case claimChosen(UInt32)
        case reconcile(UInt32)
        case read(UInt32)
        case freed
        case deliverRequest
        case deliverStaleLaunch
        case deliverReport
        case finishLaunch
        case enforce
        case completeFreezeOrKill
        case childExits
        case restartAgent
        case retire
        case open
    }

    /// The result of an event at a host: its next state, and the holding that it requests to free.
    struct HostTransition {
        let next: UInt32
        let holdingToFree: Nonce?
    }

    package init(_ bounds: Bounds) {
        self.bounds = bounds
        self.time = ModelClock(leaseTicks: bounds.leaseTicks)
        let host = self.hostStates.intern(ClaimModelHost(self.time)).number
        for index in Self.hosts { self.initialState[index] = host }
        self.initialState[Self.cluster] = self.intern(
            ClaimModelCluster(bounds.killsAtDeadline ? .kill : .freeze))
    }

    package func representative(of state: ModelState) -> ModelState { state }

    private mutating func intern(_ cluster: ClaimModelCluster) -> UInt32 {
        let (number, isNew) = self.clusterStates.intern(cluster)
        if isNew { self.clusterRecords.append(self.records.intern(cluster.record).number) }
        return number
    }

    mutating func step(cluster: UInt32, _ event: ClaimModelCluster.Event) -> UInt32 {
        let code = self.clusterEvents.intern(event).number
        if let cached = self.clusterSteps[cluster, code] { return cached }
        var state = self.clusterStates[cluster]
        state.receive(event)
        let next = self.intern(state)
        self.clusterSteps[cluster, code] = next
        return next
    }

    mutating func step(host: UInt32, _ event: HostEvent, at tick: Int) -> HostTransition {
        let code = self.hostEvents.intern(event).number << 8 | UInt32(tick)
        if let cached = self.hostSteps[host, code] { return cached }
        var state = self.hostStates[host]
        self.apply(event, to: &state, at: tick)
        let holdingToFree = state.holdingToFree
        state.holdingToFree = nil
        let step = HostTransition(
            next: self.hostStates.intern(state).number, holdingToFree: holdingToFree)
        self.hostSteps[host, code] = step
        return step
    }

    private func apply(_ event: HostEvent, to host: inout ClaimModelHost, at tick: Int) {
        let now = self.time.holderReading(at: tick)
        switch event {
        case .heartbeat:
            host.heartbeats += 1
            host.lastHeartbeatTick = tick
            host.sendHeartbeat(at: now)
        case .acknowledged: host.acknowledgeHeartbeat()
        case .claim(let nonce): host.runs.startClaim(ClaimModelHost.key, nonce)
        case .abandonClaim: host.finishClaim(nil, at: now)
        case .claimChosen(let record): host.finishClaim(self.records[record], at: now)
        case .reconcile(let record): host.reconcile(self.records[record])
        case .read(let record):
            let accepted = Accepted(
                ballot: Ballot(counter: 1, incarnation: 1), value: self.records[record].bytes)
            host.finishFreeing(.chosen(accepted))
        case .freed: host.finishFreeing(.refused(.key(.already), nil))
        case .deliverRequest: host.handleNextRequest(at: now)
        case .deliverStaleLaunch: host.handleNextStaleLaunch(at: now)
        case .deliverReport: host.handleNextReport()
        case .finishLaunch: _ = host.finishLaunch(at: now)
        case .enforce: host.enforce(at: now)
        case .completeFreezeOrKill: host.completeFreezeOrKill(at: now)
        case .childExits: host.exitChild(at: now)
        case .restartAgent: host.restartAgent(at: now, self.time)
        case .retire: host.retire()
        case .open:
            host.lastHeartbeatTick = tick
            host.openNextEpoch(at: now, self.time)
        }
    }
}

/// The descriptions of the claims model's steps, as printed in a counterexample.
package enum ClaimStepDescription: String {
    case heartbeat = "its heartbeat arms the voters' timers"
    case acknowledged = "receives the acknowledgments and renews the guard's deadlines"
    case claim = "claims the key"
    case abandonClaim = "abandons its claim"
    case claimChosen = "learns that its claim is chosen"
    case reconcile = "reconciles a record that names it as the holder"
    case read = "reads the record of its ended run"
    case freed = "learns that the key is freed"
    case deliverRequest = "the guard receives a request"
    case deliverStaleLaunch = "the guard receives a launch from an earlier agent"
    case deliverReport = "the agent receives a report"
    case finishLaunch = "the launch completes"
    case enforce = "the guard acts on its deadlines"
    case completeFreezeOrKill = "the freeze or kill takes effect"
    case childExits = "the process exits"
    case restartAgent = "the agent is killed and restarted"
    case learnClosed = "learns that its epoch is chosen closed"
    case drain = "starts to release its session"
    case release = "its session is closed as released"
    case open = "opens its next epoch"
    case claimApplied = "the claim is chosen or rejected"
    case freeApplied = "the key is freed, or was already free"
}
