import HoldfastCore
import HoldfastGuardCore

/// The simulated process tree of a run or lock holder, which exists from its exec until its cgroup
/// is empty.
struct SimulatedProcess: Sendable {
    let name: RunID
    let slot: Int
    /// The incarnation of the guard that supervises the process.
    let guardIncarnation: UInt64
    let epoch: Epoch
    let ignoresStop: Bool
    var exitCode: UInt8
    /// Whether a descendant outlives the main process until it is signaled (G6).
    let hasSurvivor: Bool
    /// Whether the process is a lock holder that the guard attached, instead of a run that it
    /// launched.
    var isAttachment = false
    /// The run's `holdfast-run` process, until it exits or executes the job's command.
    var runner: SimulatedRunner?
    var lockNonce: Nonce?
    var hasMainEnded = false
    /// The execution time that remains until the process exits, or `nil` if it never exits
    /// spontaneously.
    var remainingLifetime: Duration?
    var endsAt: VirtualTime?
    var status: RunExit.Status
    var isFrozen = false
    var isStopping = false
    /// Identifies the process's scheduled events.
    ///
    /// Incrementing it cancels them.
    var timerID: UInt64 = 0
    /// Whether the process's guard is dead and no later guard can find the process.
    var isUntracked = false
    /// Whether the process was sent SIGKILL.
    var isKilled = false
}
