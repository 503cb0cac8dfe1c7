import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// One simulated machine, with its agent, guard, disk, processes and clocks.
struct SimulatedHost: Sendable {
    var index: Int
    let name: HostName
    var clock: SimulatedClock
    var disk: SimulatedDisk
    var diskFaults = DiskFaultState()
    var interface = SimulatedInterface()
    /// The data directory to which a peer has last sent a notice of its removal.
    var notifiedDirectory: AcceptorID?
    /// The guard that was stopped when this host left its cluster.
    var absentGuard: UInt64?

    /// The agent's state machine, or `nil` if the agent is not running.
    var node: NodeBox?
    /// A counter that changes with every start and exit of the agent.
    var agentIncarnation: UInt64 = 0
    var hungUntil: VirtualTime?
    /// The events that arrived while the agent was hung.
    var inbox: [NodeEvent] = []
    /// Whether the simulator is executing the effects of one of the node's steps.
    var isExecutingEffects = false
    /// The events that those effects caused, which are delivered after the step.
    var deferredEvents: [NodeEvent] = []
    var wakeTimerID: UInt64 = 0
    var wakesAt: VirtualTime?
    var isStallReported = false
    var watcher = SimulatedWatcher()
    var voterObserver = VoterObserver()
    var proposerObserver = ProposerObserver()
    var guardObserver = GuardObserver()

    /// The guard's state machine, or `nil` if the guard is not running.
    var guardProcess: GuardStateMachine?
    var guardIncarnation: UInt64 = 0
    var guardStoppedUntil: VirtualTime?
    var guardInbox: [GuardInput] = []
    var guardTimerID: UInt64 = 0
    var guardWakesAt: VirtualTime?
    var kernelTimerID: UInt64 = 0
    /// The expiry time of the guard's watchdog timer, or `nil` if it is disarmed.
    var kernelDeadline: HoldfastCore.ClockReading?
    /// The soft deadline that the agent last sent to the guard.
    var launchDeadline: LaunchDeadline?
    /// The launch that is currently blocking the guard, if any.
    var slowLaunch: SlowLaunch?
    /// The children between their fork and their exec, by slot.
    var preparing: [Int: SlowLaunch] = [:]

    /// The number of connections that agents have made to the guard, which is also the latest
    /// connection's ID.
    var connectionCount: UInt64 = 0
    /// The ID of the agent's connection to the guard, or `nil` if it is not connected.
    var connection: UInt64?
    /// The connection on which the agent last asked for the end of a session, and its epoch.
    var lastRetirement: (connection: UInt64, epoch: Epoch)?
    /// The ID of the connection from which the guard accepts requests.
    var guardConnection: UInt64?
    /// The incarnation of the agent that saw its guard die, until it has verified that no process
    /// of that guard is left.
    var agentCheckingDeadGuard: UInt64?
    /// The arrival time of the latest request to the guard, which keeps requests in order as a
    /// socket does.
    var lastRequestArrival = VirtualTime.zero
    var lastReportArrival = VirtualTime.zero

    var children: [RunID: SimulatedProcess] = [:]
    /// The run in each of the guard's slots.
    var slots: [Int: RunID] = [:]
    /// The process IDs of attached lock holders, by slot.
    var attachedPIDs: [Int: Int32] = [:]
    /// The lock request nonces of attached lock holders, by slot.
    var attachedNonces: [Int: Nonce] = [:]
    var attachedContainments: [Int: Containment] = [:]
    var attachedModes: [Int: ProcessAttachmentMode] = [:]
    /// The token of the holder inside which each slot's attached process runs.
    var enclosingTokens: [Int: Token] = [:]
    /// The newest record of each session that this host's acceptor has accepted, even if it is not
    /// durable yet.
    var acceptedSessions: [RegisterID: Accepted] = [:]
    /// Those records before the latest state transfer, whose copies count only once it is durable (M5).
    var sessionsBeforeTransfer: (version: UInt64, records: [RegisterID: Accepted])?

    /// The records by which this host must judge heartbeats.
    var effectiveSessions: [RegisterID: Accepted] {
        guard let (version, records) = self.sessionsBeforeTransfer,
            self.disk.durable.activeConfiguration?.version ?? 1 < version
        else { return self.acceptedSessions }
        return records
    }

    /// The first arrival of each heartbeat that this host may acknowledge, on an external store.
    var heartbeatArrivals: [InvariantChecker.HeartbeatID: (time: VirtualTime, epoch: Epoch)] = [:]

    var slewTimerID: UInt64 = 0
    var resumeTimerID: UInt64 = 0
    /// The amount by which the RTC will overstate the current suspension.
    var rtcError = Duration.zero
    /// The events that are deferred until the suspended or paused host resumes, in order.
    var parkedEvents: [SimulationEvent] = []
    /// The disruption marker of the machine's `vmclock` device, which changes with each pause.
    var disruptionMarker: UInt64 = 0
    /// The disruption marker that the guard last read.
    var guardDisruptionMarker: UInt64 = 0
    /// The hypervisor's generation counter, which changes when the machine is cloned.
    var generation: UInt64 = 0
    /// The generation counter that the guard last read.
    var guardGeneration: UInt64 = 0
    /// The generation counter that the agent last read.
    var agentGeneration: UInt64 = 0
    /// Whether this machine is a clone of another host, with the same name.
    var isClone = false
    /// Identifies the guard's scheduled poll of the `vmclock` device.
    ///
    /// Incrementing it cancels the poll.
    var clockPollTimerID: UInt64 = 0

    /// Returns whether this host satisfies a job's placement constraints.
    ///
    /// A simulated host's only label is its name.
    func satisfies(_ placement: Placement?) -> Bool {
        let hostLabel = Label(name: "host", value: self.name.text)
        return placement?.require.allSatisfy { $0 == hostLabel } ?? true
    }

    var isStopped: Bool { self.clock.stopReason != .none }
    var isHung: Bool { self.hungUntil != nil }
    var isGuardStopped: Bool { self.guardStoppedUntil != nil }
}

/// A launch that the guard has started and that has not reached its exec yet.
struct SlowLaunch: Sendable {
    var spec: LaunchSpec
    var slot: Int
    var deadline: HoldfastCore.ClockReading
    /// Whether the final deadline check before the exec has already passed.
    var isAllowed = false
    /// Whether the guard has signaled or killed the child before its exec.
    var isEnded = false
}

/// The soft deadline of a session, on the leaseholder's clocks (G5, S8).
struct LaunchDeadline: Sendable {
    var epoch: Epoch
    var soft: HoldfastCore.ClockReading
}

/// An input to a guard, which is queued while the guard is stopped.
enum GuardInput: Sendable {
    case connect(agentIncarnation: UInt64)
    case request(GuardRequest, connection: UInt64)
    case event(GuardEvent)
}
