import HoldfastCore
import HoldfastRunCore

/// The `holdfast-run` process of a run: its real state machine, and its simulated children.
///
/// A job without a defect stays well within all of its time limits while it executes.
struct SimulatedRunner: Sendable {
    /// Something that happens inside the run unless the run is frozen.
    enum Action: Sendable {
        case deliver(RunEvent)
        /// The job finishes its initialization.
        case becomeReady
        case sendWatchdog
        case finish(RunTask)
    }

    static let readyTimeout = Duration.seconds(2)
    static let watchdog = Duration.milliseconds(900)
    /// The longest execution time of a hook or probe that does not hang.
    static let taskDuration = Duration.milliseconds(200)
    /// The longest time that a job needs to initialize.
    static let startupDuration = Duration.milliseconds(800)

    var machine: RunStateMachine
    let plan: RunPlan
    let behavior: SimulatedJobBehavior?
    let defect: SimulatedJobBehavior.Defect?
    /// The pending actions, in the order in which they were scheduled.
    var agenda: [(due: VirtualTime, action: Action)] = []
    /// The hooks and probes that have a process.
    var tasks: Set<RunTask> = []
    var hasMain = false
    var isJobReady = false
    var frozenAt: VirtualTime?
    /// Identifies the scheduled wake-up.
    var timerID: UInt64 = 0

    mutating func cancel(_ task: RunTask) {
        self.agenda.removeAll { if case .finish(task) = $0.action { true } else { false } }
    }
}
