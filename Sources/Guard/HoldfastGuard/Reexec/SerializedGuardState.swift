package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastLinux

/// The state that the guard passes to its next process image when it re-executes itself (G7).
///
/// File descriptors stay open across the exec with the same numbers. This type records the purpose
/// of each one.
package struct SerializedGuardState: Equatable, Sendable {
    /// The kind of `ContainmentStrategy` in use, with the descriptors that it keeps open.
    package enum Strategy: Equatable, Sendable {
        case cgroup(parent: Int32, lock: Int32, runs: Int32, usesSelfMove: Bool)
        case procScan
    }

    /// The event loop's state for a live run or attachment, which supplements that of the state
    /// machine.
    package struct Child: Equatable, Sendable {
        package var slot: Int
        package var generation: UInt32
        package var cgroup: String
        package var cgroupNumber: Int32
        /// The directory descriptor of the child's cgroup.
        package var group: Int32?
        /// The directory of an attachment's cgroup.
        package var cgroupPath: String?
        package var pidfd: Int32
        package var stopSignal: Int32
        package var hasExited: Bool
        package var isKilled: Bool
        package var isFreezePending: Bool
        package var isFreezeRequested: Bool
        package var isGroupLeader: Bool
        /// Whether the guard has sent the stop signal.
        package var wasSignaled: Bool
        /// The mode of an attachment, or `nil` for a run.
        package var mode: ProcessAttachmentMode?
        /// The descriptors of a run's `ProcessGroupKillSwitch`.
        ///
        /// Empty for an attachment.
        package var killSwitch: [Int32]
        /// The launch in progress, or `nil` once its result is known.
        package var launch: PendingExec?
        /// The connection to the run's runner, if it is open.
        package var channel: Int32?
        /// The resource use of the run's processes that the guard has reaped.
        package var cpuMicroseconds: UInt64 = 0
        package var peakMemoryBytes: UInt64 = 0

        package init(
            slot: Int, generation: UInt32, cgroup: String, cgroupNumber: Int32, group: Int32?,
            cgroupPath: String? = nil, pidfd: Int32, stopSignal: Int32, hasExited: Bool,
            isKilled: Bool, isFreezePending: Bool, isFreezeRequested: Bool = false,
            isGroupLeader: Bool = false, mode: ProcessAttachmentMode? = nil,
            killSwitch: [Int32] = [],
            launch: PendingExec? = nil, wasSignaled: Bool = false, channel: Int32? = nil
        ) {
            self.channel = channel
            self.wasSignaled = wasSignaled
            self.launch = launch
            self.killSwitch = killSwitch
            self.cgroupPath = cgroupPath
            self.isFreezeRequested = isFreezeRequested
            self.isGroupLeader = isGroupLeader
            self.mode = mode
            self.slot = slot
            self.generation = generation
            self.cgroup = cgroup
            self.cgroupNumber = cgroupNumber
            self.group = group
            self.pidfd = pidfd
            self.stopSignal = stopSignal
            self.hasExited = hasExited
            self.isKilled = isKilled
            self.isFreezePending = isFreezePending
        }
    }

    /// A launch whose child has not reported its result.
    package struct PendingExec: Equatable, Sendable {
        /// The socket on which the child reports its progress.
        package var reportSocket: Int32
        package var deadline: ClockReading

        package init(reportSocket: Int32, deadline: ClockReading) {
            self.reportSocket = reportSocket
            self.deadline = deadline
        }
    }

    /// The socket and PID of the sentinel, which kills all jobs and lock holders if the guard dies.
    package struct Sentinel: Equatable, Sendable {
        package var socket: Int32
        package var processID: Int32

        package init(socket: Int32, processID: Int32) {
            self.socket = socket
            self.processID = processID
        }
    }

    /// The socket and PID of an `hf-exec`, and the slots of the runs whose programs it judges.
    package struct ExecHelper: Equatable, Sendable {
        package var socket: Int32
        package var processID: Int32
        package var slots: [Int]

        package init(socket: Int32, processID: Int32, slots: [Int]) {
            self.socket = socket
            self.processID = processID
            self.slots = slots
        }
    }

    /// The read end of the log pipe of a run that is alive or whose exit is unacknowledged.
    package struct Pipe: Equatable, Sendable {
        package var name: RunID
        package var descriptor: Int32

        package init(name: RunID, descriptor: Int32) {
            self.name = name
            self.descriptor = descriptor
        }
    }

    package var options: GuardOptions
    /// The PID of the process that started the guard.
    package var parentID: Int32
    /// The open-file limits to apply to children.
    package var openFileLimits: CurrentProcess.OpenFileLimits
    package var latencies: ContainmentProbe.Latencies
    package var listener: Int32
    package var lock: Int32
    package var strategy: Strategy
    package var launchCount: UInt32
    package var badFrameCount: UInt64
    package var vmReading: VMPauseAndCloneDetector.Reading?
    /// When the kernel timer kills the guard (G4).
    ///
    /// `reexecTimer` enforces this deadline until the new process image has armed its own timer.
    package var kernelDeadline: ClockReading?
    package var reexecTimer: ReexecKillTimer?
    package var sentinel: Sentinel?
    package var execHelpers: [ExecHelper] = []
    /// The children that are live in `machine`, in ascending order of slot.
    package var children: [Child]
    /// The log pipe of each live run and each unacknowledged exit, in ascending order of run name.
    package var pipes: [Pipe]
    package var machine: GuardStateMachine

    package init(
        options: GuardOptions, parentID: Int32, openFileLimits: CurrentProcess.OpenFileLimits,
        latencies: ContainmentProbe.Latencies, listener: Int32, lock: Int32, strategy: Strategy,
        launchCount: UInt32, badFrameCount: UInt64, vmReading: VMPauseAndCloneDetector.Reading?,
        kernelDeadline: ClockReading?, reexecTimer: ReexecKillTimer?, sentinel: Sentinel? = nil,
        children: [Child], pipes: [Pipe], machine: GuardStateMachine
    ) {
        self.options = options
        self.parentID = parentID
        self.openFileLimits = openFileLimits
        self.latencies = latencies
        self.listener = listener
        self.lock = lock
        self.strategy = strategy
        self.launchCount = launchCount
        self.badFrameCount = badFrameCount
        self.vmReading = vmReading
        self.kernelDeadline = kernelDeadline
        self.reexecTimer = reexecTimer
        self.sentinel = sentinel
        self.children = children
        self.pipes = pipes
        self.machine = machine
    }

    /// The descriptors that must stay open across the exec.
    package var descriptors: [Int32] {
        var result = [self.listener, self.lock]
        if case .cgroup(let parent, let lock, let runs, _) = self.strategy {
            result += [parent, lock, runs]
        }
        for child in self.children {
            result += [child.pidfd] + child.killSwitch
            if let group = child.group { result.append(group) }
            if let channel = child.channel { result.append(channel) }
            if let launch = child.launch { result.append(launch.reportSocket) }
        }
        if let sentinel = self.sentinel { result.append(sentinel.socket) }
        return result + self.execHelpers.map(\.socket) + self.pipes.map { pipe in pipe.descriptor }
    }
}

/// The reason that bytes could not be decoded as a `SerializedGuardState`.
package enum GuardStateDecodingError: Error, Equatable, CustomStringConvertible {
    case notGuardState
    case unsupportedVersion(UInt32)
    case malformed(WireFormatError)
    case machine(GuardFrameError)
    /// Two parts of the state contradict each other.
    case inconsistent(InconsistentGuardStatePart)

    package var description: String {
        switch self {
        case .notGuardState: "the data is not a guard's state"
        case .unsupportedVersion(let version): "unsupported version \(version)"
        case .malformed(.truncated): "the data is truncated"
        case .malformed(.trailing): "unexpected trailing data"
        case .malformed: "a field is invalid"
        case .machine(let error): "invalid state machine: \(error)"
        case .inconsistent(let part): "inconsistent \(part.rawValue)"
        }
    }
}

/// The part of the guard's serialized state that contradicts the rest.
package enum InconsistentGuardStatePart: String, Sendable {
    case children, pipes, descriptors
    case containment = "containment class"
    case kernelTimer = "kernel timer"
}
