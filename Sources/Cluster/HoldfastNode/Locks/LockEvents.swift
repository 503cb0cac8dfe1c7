package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastRecords

/// The agent's local identifier for a lock request.
///
/// It is valid while the client's connection is open.
package typealias LockID = UInt64

/// An action of a lock client that the node must handle.
package enum LockEvent: Equatable, Sendable {
    case requested(LockID, LockRequest)
    /// The client has disconnected.
    ///
    /// A waiter stops waiting, a single-process lock is released, and a process tree keeps its
    /// lock.
    case abandoned(LockID)
    /// The client has confirmed the grant.
    ///
    /// The lock is now held until the process tree exits.
    case confirmed(LockID)
    /// The client releases the lock.
    ///
    /// Unlike with `abandoned`, the client receives `released` once the release is chosen.
    case releaseRequested(LockID)
    /// A client releases a single-process lock whose connection ended with an earlier agent.
    ///
    /// It receives `released` or `refused`.
    case releaseRequestedByID(LockID, Key, Nonce)
    /// The holder has abandoned its work, so its release must end its children (G26).
    case workAbandoned(Key, Nonce)
    /// The lock must be released when its first process exits.
    ///
    /// Surviving descendants continue without the lock.
    case endsWithProcess(Key, Nonce)
    /// An operator breaks the lock.
    ///
    /// The holder with this token is killed, on whichever host it runs.
    case breakRequested(Key, Token)
}

/// A client's request to acquire a lock for a local process.
package struct LockRequest: Hashable, Sendable {
    package var key: Key
    /// The process that will hold the lock.
    ///
    /// The ID is unique in combination with the process's start time.
    package var processID: Int32
    package var startTime: UInt64
    package var hold: ProcessAttachmentMode
    package var onDeadline: LeaseDeadlinePolicy
    package var stopSignal: Int32
    package var permits: UInt32
    /// Whether the request waits in the queue if the lock is busy.
    package var waits: Bool
    /// Whether the lock may be granted only if the process is contained in a cgroup.
    package var requiresCgroup: Bool
    /// The nonce of a holding that the process claims to have acquired through an earlier agent.
    package var resumes: Nonce?
    /// The nonce that the client chose for the holding.
    ///
    /// It is ignored if it is in use.
    ///
    /// `earlierNonces` contains the nonces that the client sent to earlier agents for the same
    /// request.
    package var nonce: Nonce?
    package var earlierNonces: [Nonce] = []
    /// The nonce to use if `nonce` is missing or in use.
    ///
    /// The agent draws it from the system's random source. The node's own generator is predictable
    /// from its output, so clients must never see that output (C13).
    package var fallbackNonce: Nonce?
    package var owner = LockOwner.root
    /// The IDs of the requesting process and its ancestors.
    ///
    /// The request originates inside each of their process trees.
    package var ancestors: [Int32] = []
    /// Whether the process tree keeps the lock after a disconnect only if the client has confirmed
    /// the grant.
    package var requiresConfirmation = false

    package init(
        key: Key, processID: Int32, startTime: UInt64, hold: ProcessAttachmentMode,
        onDeadline: LeaseDeadlinePolicy = .kill, stopSignal: Int32 = 15, permits: UInt32 = 1,
        waits: Bool = true, requiresCgroup: Bool = false, resumes: Nonce? = nil
    ) {
        self.key = key
        self.processID = processID
        self.startTime = startTime
        self.hold = hold
        self.onDeadline = onDeadline
        self.stopSignal = stopSignal
        self.permits = permits
        self.waits = waits
        self.requiresCgroup = requiresCgroup
        self.resumes = resumes
    }
}

/// A status update for a lock request.
///
/// `inside`, `refused`, `lost` and `released` are final.
package enum LockUpdate: Equatable, Sendable {
    /// The request is in the lock's queue, behind `ahead` other waiters.
    case queued(ahead: Int, LockState)
    case held(Nonce, Token, Containment)
    /// The first process of the tree has exited, and the given surviving process now holds the
    /// lock.
    case heldBySurvivor(Nonce, processID: Int32)
    /// The guard is about to end the holding, unless the holder releases it first (G28).
    case warned(ProcessDetachReason)
    /// The process runs inside a holder of the same lock, and shares that holding until its own
    /// process tree has exited (C29).
    case inside(Nonce, Token, Containment)
    case refused(LockRefusal)
    /// The process held the lock and has lost it.
    case lost(ProcessDetachReason)
    /// The holding has ended, and the record that releases the lock is chosen.
    case released
}

/// The reason why a lock request was rejected.
package enum LockRefusal: Hashable, Sendable {
    case busy(LockState?)
    /// The key is used by a job.
    case usedByJob
    /// The lock is in use with a different number of permits.
    case permitMismatch(LockState?)
    case queueFull(LockState?)
    /// The request would deadlock.
    ///
    /// The holder of each listed key waits for the next key, and the requester runs inside the
    /// holder of the last key.
    case deadlock([Key])
    case noQuorum
    /// The local guard could not be reached in time.
    case guardUnavailable
    case processGone
    /// The guard lacks permission to supervise the process, or to move it into a cgroup.
    case notPermitted
    case notContained
    /// The process got no cgroup, and the host does not accept that (G33).
    case childrenNotCovered
    case tooMany
    /// The user already holds or waits for the given maximum number of locks on this host (C13).
    case userQuota(Int)
    /// All unprivileged users together already hold or wait for the given maximum number of locks
    /// on this host.
    case sharedQuota(Int)
    case shuttingDown
    /// This host is drained and grants no new locks (C9).
    case drained
    /// The process does not hold the lock that it tried to resume.
    case notHeld
    /// The lock's record has a format that this release cannot decode.
    case unsupportedFormat
}
