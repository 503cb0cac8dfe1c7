import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSessions

/// The state of one local lock request, from the client's request until the lock is released.
///
///     at the guard:   absent ─▶ attaching ─▶ waiting ─▶ granting ─▶ held ─▶ detaching ─▶ detached
///     in the record:  none ─▶ proposed ─▶ recorded ──────────────────────────────────▶ releasing
///
/// An attempt attaches its process to the guard while it joins the lock's queue, or first if it may be
/// inside a local holder. The queue entry is released only after the guard has detached the
/// process (C8). A nested attempt has no queue entry, and shares the token of its holder (C29).
struct LockAttempt: Equatable, Sendable {
    /// The state of a lock attempt's process at the guard.
    enum AttachmentState: Equatable, Sendable {
        case absent
        case attaching
        case waiting
        case granting(Token)
        /// The process holds the lock, and the client was notified.
        case held(Token)
        /// The guard was asked to detach the process.
        case detaching
        /// The process is detached.
        ///
        /// `isAuthentic` is false if the guard died before it could confirm that the process has
        /// exited.
        case detached(isProven: Bool)
    }

    /// The state of a lock attempt's entry in the replicated lock record.
    enum QueueState: Equatable, Sendable {
        case none
        /// The entry was proposed.
        ///
        /// `isRecorded` is true if a record with the entry was learned before the proposal's
        /// outcome.
        case proposed(isRecorded: Bool)
        /// The lock record may contain the entry.
        case recorded
        case releasing
    }

    enum Intent: Equatable, Sendable {
        case acquire
        /// Releases the lock, or stops waiting for it.
        case release
    }

    /// The next step after a proposal to join the lock's queue has completed.
    enum EnqueueResult: Equatable, Sendable {
        case enqueued
        case retry(after: Duration)
        case refused(LockRefusal)
    }

    /// The delay before a failed step of a lock attempt is retried.
    static let retryDelay = Duration.milliseconds(300)

    let request: LockRequest
    /// The user that requested the lock.
    ///
    /// It is `nil` for an adopted lock until the lock's record has been read.
    var owner: LockOwner?
    /// The client request that receives updates, or `nil` if no client is connected.
    var client: LockID?
    var intent = Intent.acquire
    var attachment = AttachmentState.absent {
        didSet {
            if self.attachment == .waiting { self.grantedToken = nil }
            if let token = self.tokenAtGuard { self.grantedToken = token }
        }
    }
    /// The token under which the process may have run, which is kept after it is detached.
    var grantedToken: Token?
    /// The token of the holder of the same lock inside which the guard found the process (C29).
    var enclosingToken: Token?
    /// Whether the attempt was adopted from an earlier agent, and may therefore be nested.
    var isAdopted = false
    var queueState = QueueState.none
    var containment = Containment.group
    /// The session under which the attempt is queued or being queued.
    var session: SessionID?
    /// The incarnation of the guard that the process was attached to.
    var guardIncarnation: UInt64?
    /// The monotonic time at which the attempt is rejected if no quorum or no guard has accepted
    /// it.
    var deadlineNanoseconds: Int64
    /// Whether the client has confirmed that its process tree holds the lock.
    var isConfirmed = false
    /// Whether the lock is released when its first process exits, even if descendants are still
    /// running.
    var endsWithProcess = false
    /// The ID of a surviving process of the tree, once the first process has exited.
    var survivor: Int32?
    /// Whether a proposal to record the surviving process is in flight.
    var isRecordingSurvivor = false
    /// The number of earlier waiters that was last reported to the client.
    var reportedPosition: Int?

    /// The fencing token, or `nil` if the attempt does not hold the lock.
    var token: Token? {
        if case .held(let token) = self.attachment { token } else { nil }
    }

    var isDetached: Bool {
        if case .detached = self.attachment { true } else { false }
    }

    var isProposed: Bool {
        if case .proposed = self.queueState { true } else { false }
    }

    /// Whether the process is attached to the guard and still waiting for the lock.
    var isWaiting: Bool { self.attachment == .waiting && self.intent == .acquire }

    /// Whether the attempt needs a response from the guard to make progress.
    var awaitsGuard: Bool {
        switch self.attachment {
        case .attaching, .waiting, .granting: self.intent == .acquire
        case .absent, .held, .detaching, .detached: false
        }
    }

    /// The fencing token under which the process holds the lock, or will hold it once the guard
    /// confirms the grant.
    var tokenAtGuard: Token? {
        if case .granting(let token) = self.attachment { token } else { self.token }
    }

    /// Whether the lock stays held after the client disconnects.
    ///
    /// A process tree holds its lock until it exits.
    var outlivesClient: Bool {
        self.token != nil && !self.request.hold.isSingleProcess
            && (self.isConfirmed || !self.request.requiresConfirmation)
    }

    /// Whether the holder should have a cgroup of its own, and has none.
    ///
    /// Only a cgroup can be verified to be empty. An uncontained holder need not be gone (G29).
    var lacksCgroup: Bool { self.containment != .cgroup && self.request.hold != .uncontained }

    /// Returns whether the client should be notified that `ahead` waiters precede it.
    ///
    /// Each of the last few positions is reported. Before that, a position is reported when it has
    /// improved by a third.
    func shouldReport(ahead: Int) -> Bool {
        guard let reported = self.reportedPosition else { return true }
        return ahead != reported
            && (ahead < 4 || ahead > reported || ahead <= reported - reported / 3)
    }

    /// Infers why a holding ended if the guard could not report it, because it had no agent or was
    /// re-executing.
    ///
    /// If the same guard is still running and is neither fenced nor shutting down, the process
    /// exited by itself.
    func inferredEnd(from hello: GuardHello?) -> ProcessDetachReason {
        guard let hello, hello.incarnation == self.guardIncarnation else { return .unknown }
        if hello.isShuttingDown { return .guardShutdown }
        let isSameSession = hello.session?.epoch == self.session?.epoch
        return hello.isFenced || !isSameSession ? .fenced : .exited
    }

    /// Returns whether the process may have outlived its guard, undetected by the next guard (S10).
    ///
    /// A process that released the lock itself has declared that it is finished.
    func mayOutliveGuard(_ next: GuardHello?) -> Bool {
        self.intent == .acquire && self.token != nil && self.lacksCgroup
            && self.guardIncarnation != next?.incarnation
    }

    /// Records that a chosen lock record contains this attempt.
    mutating func markRecorded() {
        switch self.queueState {
        case .none: self.queueState = .recorded
        case .proposed: self.queueState = .proposed(isRecorded: true)
        case .recorded, .releasing: break
        }
    }
}

extension LockAttempt {
    /// Creates an attempt for a lock that an earlier agent acquired and that the guard still
    /// enforces (G7).
    init(
        adopting attachment: LiveProcessAttachment, of key: Key, under token: Token,
        at hello: GuardHello?,
        host: HostName
    ) {
        self.init(
            request: LockRequest(
                key: key, processID: attachment.processID, startTime: 0, hold: attachment.mode),
            deadlineNanoseconds: 0)
        self.attachment = .held(token)
        self.grantedToken = token
        self.isAdopted = true
        self.queueState = .recorded
        self.containment = attachment.containment
        self.guardIncarnation = hello?.incarnation
        self.session = hello?.session.map { SessionID(host: host, epoch: $0.epoch) }
    }

    /// Applies the outcome of the proposal to join the lock's queue.
    ///
    /// `isRecorded` is whether the cached record already contains the attempt.
    mutating func handleEnqueueOutcome(
        _ outcome: RegisterChangeOutcome, isRecorded: Bool, hasQuorum: Bool, isLate: Bool
    ) -> EnqueueResult {
        let isHeld =
            switch self.attachment {
            case .granting, .held: true
            case .absent, .attaching, .waiting, .detaching, .detached: false
            }
        let wasRecorded = self.queueState == .proposed(isRecorded: true)
        self.queueState = wasRecorded ? .recorded : .none
        switch outcome {
        case .chosen, .refused(.key(.already), _):
            self.queueState = .recorded
            return .enqueued
        case .unknown where isRecorded || isHeld, .notProposed where isRecorded || isHeld:
            // C2: the entry was learned before the outcome arrived. A grant that has started
            // continues.
            self.queueState = .recorded
            return .enqueued
        case .refused(.key(.notWanted), _):
            // The attempt's session has ended, so the attempt is retried under the next session.
            return .retry(after: Self.retryDelay)
        case .refused(.key(let reason), let accepted):
            switch Stored<KeyRecord>(accepted?.value) {
            case .present(let record): return .refused(LockRefusal(reason, record))
            case .absent: return .refused(LockRefusal(reason, nil))
            case .unreadable: return .refused(.unsupportedFormat)
            }
        case .refused: return .refused(.unsupportedFormat)
        case .unknown:
            // C2: the entry may still appear in the record, and must then be used or released.
            self.queueState = .recorded
            return isLate ? .refused(.noQuorum) : .retry(after: .zero)
        case .notProposed:
            return isLate || !hasQuorum ? .refused(.noQuorum) : .retry(after: Self.retryDelay)
        }
    }
}

extension LockRequest {
    /// Returns whether a guard's attachment has the same key and process as this request.
    func matches(_ attachment: LiveProcessAttachment) -> Bool {
        self.key.text == attachment.key && self.processID == attachment.processID
    }

    /// Returns the specification with which the guard attaches the requesting process.
    func attachSpec(as nonce: Nonce) -> ProcessAttachmentSpec {
        ProcessAttachmentSpec(
            attachment: nonce, key: self.key.text, processID: self.processID,
            startTicks: self.startTime,
            mode: self.hold, stopSignal: self.stopSignal, onDeadline: self.onDeadline)
    }
}

/// The kind of change that was proposed to a lock's record.
enum LockProposalKind: Equatable, Sendable {
    case acquire
    case release
    case advance
    case recordSurvivor
}
