import HoldfastCore
import HoldfastGuardCore

/// A simulated process, which lives from its exec until its control group is empty.
struct SimulatedChild: Sendable {
    let name: RunName
    let slot: Int
    /// The guard whose child it is.
    let guardLife: UInt64
    let epoch: Epoch
    let ignoresStop: Bool
    let exitCode: UInt8
    /// Whether a process of its tree outlives the main process, until it is signalled (G6).
    let lingers: Bool
    /// Whether it is an attached process, which holds a lock.
    var isAttachment = false
    var place: Nonce?
    var hasMainEnded = false
    /// How much longer it will live, while it does not execute; `nil`: it never ends by itself.
    var lifeLeft: Duration?
    var endsAt: VirtualTime?
    var status: RunEnd.Status
    var isFrozen = false
    var isStopping = false
    /// Rises to cancel the events that are planned for it.
    var stamp: UInt64 = 0
    /// Whether its guard is dead and no other can see it.
    var isBeyondReach = false
    /// Whether it was sent SIGKILL.
    var isDoomed = false
}
