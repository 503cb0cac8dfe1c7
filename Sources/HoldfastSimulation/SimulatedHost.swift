import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// One machine: an agent, a guard, a disk, its children and its clocks.
struct SimulatedHost: Sendable {
    var index: Int
    let name: HostName
    var clock: SimulatedClock
    var disk: SimulatedDisk
    var diskTrouble = DiskTrouble()

    /// `nil`: the agent's process is not running.
    var node: Node?
    /// Counts processes of the agent.
    var agentLife: UInt64 = 0
    var hungUntil: VirtualTime?
    /// Events that arrived while the agent hung.
    var inbox: [NodeEvent] = []
    /// Whether the effects of a step are being carried out.
    var isCarryingOut = false
    /// Events that follow from them.
    var consequences: [NodeEvent] = []
    var wakeStamp: UInt64 = 0
    var wakesAt: VirtualTime?
    var isStallReported = false
    var watcher = SimulatedWatcher()

    /// `nil`: the guard's process is not running.
    var guardProcess: GuardMachine?
    var guardLife: UInt64 = 0
    var guardStoppedUntil: VirtualTime?
    var guardInbox: [GuardInput] = []
    var guardStamp: UInt64 = 0
    var guardWakesAt: VirtualTime?
    var timerStamp: UInt64 = 0
    /// When the timer behind the guard expires; `nil`: it is not armed.
    var kernelDeadline: HoldfastCore.Moment?
    /// The soft deadline that its agent last sent to the guard.
    var launchLimit: LaunchLimit?
    /// The launch that keeps the guard from doing anything else.
    var slowLaunch: SlowLaunch?

    /// Counts connections of agents to the guard.
    var connectionCount: UInt64 = 0
    /// The agent's own connection; `nil`: none.
    var connection: UInt64?
    /// The connection that the guard obeys.
    var guardConnection: UInt64?
    /// The life of the agent that saw its guard die, until it finds no process of that guard.
    var deadGuardWitness: UInt64?
    /// When the last request or report arrives: none may overtake another on a socket.
    var lastRequestArrival = VirtualTime.zero
    var lastReportArrival = VirtualTime.zero

    var children: [RunName: SimulatedChild] = [:]
    /// The run in each slot of the guard.
    var slots: [Int: RunName] = [:]
    /// The process numbers of attached processes, by slot.
    var attachmentSlots: [Int: Int32] = [:]
    /// The places in lock queues of attached processes, by slot.
    var attachmentPlaces: [Int: Nonce] = [:]
    /// The newest record of each session that its acceptor has taken in, durable or not.
    var sessionsTakenIn: [RegisterID: Accepted] = [:]

    var slewStamp: UInt64 = 0
    var sleepStamp: UInt64 = 0
    /// By how much the RTC will overestimate the present suspension.
    var clockError = Duration.zero
    /// Events that wait until the host runs again, in order.
    var parked: [WorldEvent] = []
    /// The disruption marker of the machine's clock device, and the one that the guard has read.
    var vmMarker: UInt64 = 0
    var seenMarker: UInt64 = 0
    /// The copy counter of the machine, and what the guard and the agent have read of it.
    var generation: UInt64 = 0
    var seenGeneration: UInt64 = 0
    var agentGeneration: UInt64 = 0
    /// Whether this machine is a copy of another, with the same name.
    var isClone = false
    /// Counts planned looks at the machine's clock device.
    var lookStamp: UInt64 = 0

    /// Whether a job may run here; hosts of a world have no label but their name.
    func fits(_ placement: Placement?) -> Bool {
        let own = Label(name: "host", value: self.name.text)
        return placement?.require.allSatisfy { $0 == own } ?? true
    }

    var isAsleep: Bool { self.clock.rest != .none }
    var isHung: Bool { self.hungUntil != nil }
    var isGuardStopped: Bool { self.guardStoppedUntil != nil }
}

/// A launch between its order and its exec.
struct SlowLaunch: Sendable {
    var order: LaunchOrder
    var slot: Int
    var before: HoldfastCore.Moment
    /// Whether the last check before the exec has passed.
    var isAllowed = false
}

/// The soft deadline of a session, by the clocks of its holder (G5, S8).
struct LaunchLimit: Sendable {
    var epoch: Epoch
    var soft: HoldfastCore.Moment
}

/// An input that waits for a stopped guard.
enum GuardInput: Sendable {
    case connect(agentLife: UInt64)
    case request(GuardRequest, connection: UInt64)
    case happened(GuardEvent)
}
