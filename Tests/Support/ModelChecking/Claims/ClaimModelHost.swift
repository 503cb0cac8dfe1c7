import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords
import HoldfastSessions

/// One host in the claims model: its agent, its guard, the process of the single key, and the
/// message queues between agent and guard.
struct ClaimModelHost: Hashable {
    enum Child: Hashable {
        case none
        /// The launch was requested, and the exec has not happened yet.
        case launching(RunID, slot: Int, before: ClockReading)
        case executing(RunID, slot: Int)
        /// A freeze was requested and has not taken effect yet.
        case freezing(RunID, slot: Int)
        case frozen(RunID, slot: Int)
        /// The process was killed and has not exited yet.
        ///
        /// `executes` is `false` if it was frozen first.
        case dying(RunID, slot: Int, executes: Bool)

        /// The run whose process can currently execute, if any.
        var executing: RunID? {
            switch self {
            case .executing(let name, _), .freezing(let name, _): name
            case .dying(let name, _, let executes): executes ? name : nil
            case .none, .launching, .frozen: nil
            }
        }
    }

    enum Phase: Hashable {
        /// A restarted agent is waiting for the guard's hello (S11).
        case awaitingHello
        case serving
        case retiring
        /// The guard has retired the epoch (S10).
        case retired
    }

    var epoch: Epoch = 1
    var phase = Phase.serving
    /// The tick of the latest heartbeat.
    ///
    /// The voters started their lease timers no later than this tick.
    var lastHeartbeatTick = 0
    var lease: LeaseholderState
    /// The sequence number of the latest heartbeat, until a majority acknowledges it.
    var unacknowledgedSequence: UInt64?
    var heartbeats = 0
    var renewals: UInt64 = 0
    var restarts = 0
    var runs = Runs()
    var guardMachine: GuardStateMachine
    var child = Child.none
    var exits = 0
    var kernelTimer: ClockReading?
    /// The rule that the guard has reported as broken, if any.
    var brokenRule: String?
    /// The nonce of a holding that the agent wants to free, until the model passes the request to
    /// the cluster.
    var holdingToFree: Nonce?
    var toGuard: [GuardRequest] = []
    var toAgent: [GuardReport] = []
    /// Undelivered launch requests from an earlier agent.
    ///
    /// The production driver obeys only the newest connection (S11). The model delivers these
    /// requests anyway, so that safety depends only on the guard's own checks (G5, C8).
    var staleLaunches: [GuardRequest] = []

    static let key = Self.makeKey()

    /// Creates a host with an open session and a lease that was granted at tick 0.
    init(_ time: ModelClock) {
        self.guardMachine = Self.makeGuard()
        let now = time.holderReading(at: 0)
        self.lease = Self.makeLease(epoch: 1, at: now, time)
        _ = self.guardMachine.receive(.agentConnected, at: now)
        _ = self.guardMachine.receive(.request(.adopt(Self.session(1, time))), at: now)
        self.sendHeartbeat(at: now)
        self.acknowledgeHeartbeat()
        while !self.toGuard.isEmpty { self.handleNextRequest(at: now) }
        self.toAgent = []
    }

    private static func makeKey() -> Key {
        guard let key = try? Key("k") else { preconditionFailure("a key's name") }
        return key
    }

    /// Creates the lease of an epoch.
    ///
    /// All leases in this model are created here.
    static func makeLease(epoch: Epoch, at now: ClockReading, _ time: ModelClock)
        -> LeaseholderState
    {
        LeaseholderState(
            epoch: epoch, nonce: Self.nonce(epoch), agentNumber: 1, settings: time.settings,
            voterCount: ModelHosts.voterCount, now: now)
    }

    private static func nonce(_ epoch: Epoch) -> Nonce { Nonce(high: 7, low: epoch) }

    /// Creates a guard.
    ///
    /// All guards in this model are created here.
    private static func makeGuard() -> GuardStateMachine {
        GuardStateMachine(
            GuardStateMachine.Settings(incarnation: 1, containment: .cgroup, allowedUsers: .any))
    }

    static func session(_ epoch: Epoch, _ time: ModelClock) -> GuardSession {
        GuardSession(
            epoch: epoch, nonce: Self.nonce(epoch),
            owner: AcceptorID(high: 0, low: 1), fencingBudget: time.settings.hardDeadline,
            wakeUpDelay: time.settings.wakeUpLatency)
    }

    /// Returns whether the agent's lease still allows a launch at `now`.
    func mayLaunch(at now: ClockReading) -> Bool {
        self.phase == .serving && self.lease.mayLaunch(at: now)
    }

    mutating func sendHeartbeat(at now: ClockReading) {
        self.unacknowledgedSequence = self.lease.heartbeat(at: now)?.sequence
    }

    /// Records acknowledgments from two voters and sends the new deadlines to the guard.
    mutating func acknowledgeHeartbeat() {
        guard let sent = self.unacknowledgedSequence else { return }
        self.unacknowledgedSequence = nil
        for voter in ModelHosts.names.prefix(2) {
            _ = self.lease.acknowledged(by: voter, sequence: sent)
        }
        guard let deadlines = self.lease.deadlines else { return }
        self.renewals += 1
        self.toGuard.append(
            .renew(
                epoch: self.epoch, sequence: self.renewals,
                GuardDeadlines(soft: deadlines.soft, hard: deadlines.hard)))
    }

    static func launchSpec(_ name: RunID, _ epoch: Epoch, _ spec: JobSpec) -> LaunchSpec {
        LaunchSpec(
            name: name, epoch: epoch, executable: "/bin/true", arguments: spec.command,
            environment: [], directory: "/", userID: 0, groupID: 0, supplementaryGroups: [],
            stopSignal: spec.stop.signal, stopGrace: spec.stop.grace,
            onDeadline: spec.onQuorumLoss == .kill ? .kill : .freeze, freezeLimit: nil)
    }
}
