package import HoldfastCore

/// An agent's request about an attachment, which is a lock-holding process that the guard
/// supervises but did not start.
///
/// Each attachment has a unique nonce and is attached only once. No deadline applies while it waits
/// for its lock. After the grant, the lease deadline applies to it as to any run. A detached
/// attachment can never be granted again, which revokes its token (C8).
package enum ProcessAttachmentRequest: Hashable, Sendable {
    /// Attaches a process.
    ///
    /// The response is `attached` or `refused`. An `inside` report may precede it.
    case attach(ProcessAttachmentSpec)
    /// Records that the attachment now holds its lock with the given token.
    ///
    /// The response is `granted`, or `denied` under the conditions that would reject a launch (G5).
    case grant(Nonce, epoch: Epoch, Token)
    /// Detaches a process, so that it can never be granted its lock again.
    ///
    /// The response is `detached`, even if the attachment is unknown.
    ///
    /// If the attachment holds its lock and `kills` is `true`, its processes are killed first.
    /// Otherwise they keep running. Pass `false` if the process releases the lock itself or was
    /// never notified of the grant. If a `processOnly` holder may have been warned,
    /// only the process itself keeps running (G26).
    case detach(Nonce, kills: Bool)
    /// Kills a lock holder, after a warning if it can release the lock itself (G28).
    ///
    /// The response is `detached`, which a `warned` report may precede.
    case evict(Nonce)
    /// Records that a holder has abandoned its work, so that its release kills its children (G26).
    ///
    /// There is no response.
    case abandonWork(Nonce)
}

/// The guard's report to the agent about an attachment.
package enum ProcessAttachmentReport: Hashable, Sendable {
    /// One entry in the list of attachments that follows a hello.
    ///
    /// The guard also sends it when the first process of a lock holder has exited and others
    /// survive. It then carries the PID of a surviving process.
    case live(LiveProcessAttachment)
    /// Marks the end of the list of attachments that follows a hello.
    case endOfList
    case attached(Nonce, Containment)
    /// The process that is being attached runs inside a holder of the same lock (C29).
    ///
    /// The token is that holder's.
    case inside(Nonce, Token)
    /// The process was not attached.
    case refused(Nonce, ProcessAttachmentRefusal)
    case granted(Nonce, Containment)
    /// The grant was rejected, and the attachment keeps waiting.
    case denied(Nonce, GuardRefusalReason)
    /// The guard is about to end the holding, unless the holder releases it first (G28).
    case warned(Nonce, ProcessDetachReason)
    /// The attachment is gone.
    ///
    /// None of its processes holds the lock under this guard, now or later (C8).
    case detached(Nonce, ProcessDetachReason)
}

/// Which processes an attachment covers, and when they are moved into a cgroup.
package enum ProcessAttachmentMode: UInt8, Hashable, Sendable, CaseIterable {
    /// Covers the process and its descendants, which get their own cgroup immediately.
    ///
    /// The process runs no user code before the grant.
    case treeImmediately = 1
    /// Covers the process and its descendants from the grant on.
    ///
    /// While it waits, the process stays in its original cgroup.
    case treeAfterGrant = 2
    /// Covers the process and the descendants that it starts from now on, but only the process
    /// keeps the lock (G26).
    ///
    /// If the process exits while it holds the lock, those descendants are killed.
    case processOnly = 3
    /// Covers no process. The guard only watches for the exit of the holder, and never stops it (G29).
    case uncontained = 4

    /// Whether only the process itself holds the lock, and can release it while it keeps running.
    package var isSingleProcess: Bool { self == .processOnly || self == .uncontained }
}

/// Identifies the process to attach for a lock, and specifies how to stop it at a deadline.
package struct ProcessAttachmentSpec: Hashable, Sendable {
    package var attachment: Nonce
    package var key: String
    package var processID: Int32
    /// The start time of the process in clock ticks since boot (proc(5), field 22).
    ///
    /// Together with the PID, it identifies the process uniquely.
    package var startTicks: UInt64
    package var mode: ProcessAttachmentMode
    package var stopSignal: Int32
    package var stopGrace: Duration
    package var onDeadline: LeaseDeadlinePolicy

    package init(
        attachment: Nonce, key: String, processID: Int32, startTicks: UInt64,
        mode: ProcessAttachmentMode,
        stopSignal: Int32 = 15, stopGrace: Duration = .seconds(10), onDeadline: LeaseDeadlinePolicy
    ) {
        self.attachment = attachment
        self.key = key
        self.processID = processID
        self.startTicks = startTicks
        self.mode = mode
        self.stopSignal = stopSignal
        self.stopGrace = stopGrace
        self.onDeadline = onDeadline
    }
}

/// An attachment that the guard currently supervises, as reported to the agent.
package struct LiveProcessAttachment: Hashable, Sendable {
    package var attachment: Nonce
    package var key: String
    /// The fencing token, or `nil` while the attachment waits for its lock.
    package var token: Token?
    package var processID: Int32
    package var mode: ProcessAttachmentMode
    package var containment: Containment

    package init(
        attachment: Nonce, key: String, token: Token?, processID: Int32,
        mode: ProcessAttachmentMode,
        containment: Containment
    ) {
        self.attachment = attachment
        self.key = key
        self.token = token
        self.processID = processID
        self.mode = mode
        self.containment = containment
    }
}

/// The reason that the guard refused to attach a process.
package enum ProcessAttachmentRefusal: UInt8, Hashable, Sendable, CaseIterable {
    /// The process no longer exists.
    case processGone = 1
    /// The guard is not permitted to supervise the process.
    case notPermitted = 2
    case tooMany = 3
    /// The guard is shutting down.
    case shuttingDown = 4
}

/// The reason that an attachment was detached.
package enum ProcessDetachReason: UInt8, Hashable, Sendable, CaseIterable {
    /// All processes of the attachment exited on their own.
    case exited = 1
    /// The agent requested the detach.
    case requested = 2
    /// The guard stopped the attachment because the lease deadline passed.
    case fenced = 3
    case guardShutdown = 4
    /// The guard has no attachment with this nonce.
    case unknown = 5
}

/// An event that the guard's event loop reports to the state machine about the attachment in a
/// slot.
package enum ProcessAttachmentEvent: Hashable, Sendable {
    /// The result of a successful `ProcessAttachmentEffect.attach`.
    case attached(slot: Int, Containment)
    case attachFailed(slot: Int, ProcessAttachmentRefusal)
    /// The process that is being attached runs inside the holder with the given token.
    case insideHolder(slot: Int, Token)
    /// The result of a successful `ProcessAttachmentEffect.grant`.
    case granted(slot: Int, Containment)
    case grantFailed(slot: Int, GuardRefusalReason)
    /// The attached process has exited.
    ///
    /// `isEmpty` is `true` if no other process of its tree remains.
    case mainExited(slot: Int, isEmpty: Bool)
    /// The given process of the attachment's tree is still running after `mainExited`.
    case survivorFound(slot: Int, processID: Int32)
    /// The result of `ProcessAttachmentEffect.killChildren`.
    case childrenEnded(slot: Int)
}

/// An action on an attachment that the guard's event loop must perform.
///
/// The loop reports the result before any other event, except for `killChildren`.
package enum ProcessAttachmentEffect: Hashable, Sendable {
    case attach(ProcessAttachmentSpec, slot: Int)
    /// Contains the attachment according to its mode, and registers it with the sentinel (G10).
    ///
    /// The grant must fail at or after `before`.
    case grant(slot: Int, before: ClockReading)
    /// Kills all processes of the attachment except the attached one, until none is left.
    case killChildren(slot: Int)
}
