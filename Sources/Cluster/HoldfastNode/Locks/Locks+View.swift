import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

extension Locks {
    /// A result of a lock operation that other components must handle, in the order returned.
    enum Output: Equatable, Sendable {
        /// The change must be proposed, and its outcome passed to `handleOutcome`.
        case propose(LockChange, Key, Nonce, LockProposalKind)
        /// The key must be reconciled with its record.
        case reconcile(Key)
        /// A lock on this key was adopted from an earlier agent, so the key's record must be read.
        case adopted(Key)
    }

    func notify(_ id: LockID?, _ update: LockUpdate, _ outbox: inout Outbox) {
        guard let id else { return }
        outbox.add(.lock(id, update))
    }

    func newDeadline(_ outbox: Outbox) -> Int64 {
        outbox.deadline(after: self.settings.requestTimeout + outbox.roundTrip.shortest * 8)
    }

    /// Returns whether a local process is acquiring, holding or releasing the lock `key`.
    func hasAttempts(for key: Key) -> Bool { !self.attempts.nonces(for: key).isEmpty }

    /// Returns whether a lock is held under `nonce`, for callers that identify a holding without a
    /// connection.
    func holds(_ nonce: Nonce) -> Bool {
        self.attempts[nonce].map { $0.token != nil && $0.intent == .acquire } ?? false
    }

    /// Returns the local attempts whose processes run, or may have run, under a token (C29).
    func attempts(under token: Token?, of key: Key) -> [(nonce: Nonce, attempt: LockAttempt)] {
        guard let token else { return [] }
        return self.attempts.nonces(for: key).compactMap { nonce in
            guard self.attempts[nonce]?.grantedToken == token else { return nil }
            return self.attempts[nonce].map { (nonce, $0) }
        }
    }

    /// Whether a local process holds a lock without a cgroup of its own.
    var hasHoldersWithoutCgroup: Bool {
        self.attempts.contains { attempt in
            switch attempt.attachment {
            case .granting, .held, .detaching: attempt.lacksCgroup
            case .absent, .attaching, .waiting, .detached: false
            }
        }
    }

    /// Returns the token of the holding `nonce` if it belongs to the request's process and no
    /// client has reconnected to it yet.
    func token(of nonce: Nonce, for request: LockRequest) -> Token? {
        guard let attempt = self.attempts[nonce], attempt.client == nil,
            attempt.request.key == request.key, attempt.intent == .acquire,
            // Once the first process has ended, its ID may belong to another user's process.
            attempt.request.processID == request.processID, attempt.survivor == nil
        else { return nil }
        return attempt.token
    }

    /// Asks the guard to kill the local holders of `key` whose token and nonce satisfy the predicate.
    ///
    /// The lock is released once the guard has verified their exit (C8).
    ///
    /// This also ends holders that the record no longer contains, because the lock may already
    /// belong to another process (C1).
    func killHolders(
        _ key: Key, afterWarning: Bool = false, _ outbox: inout Outbox,
        where shouldKill: (Token, Nonce) -> Bool
    ) {
        for nonce in self.attempts.nonces(for: key) {
            // The guard processes requests in order, so the kill follows a pending grant.
            guard let token = self.attempts[nonce]?.tokenAtGuard, shouldKill(token, nonce) else {
                continue
            }
            outbox.add(
                .sendToGuard(
                    .attachment(afterWarning ? .evict(nonce) : .detach(nonce, kills: true))))
        }
    }

    /// The node state that lock operations depend on.
    struct View {
        /// The local session, or `nil` if this host has none.
        let session: SessionID?
        /// The hello message of the connected guard, or `nil` if no guard is connected.
        let guardHello: GuardHello?
        /// Whether the lease permits a newly granted process to run.
        let mayLaunch: Bool
        /// The main process IDs of the local jobs if this host is drained, and `nil` otherwise.
        let drainedJobs: Set<Int32>?
        let local: NodeStateView

        func lock(_ key: Key) -> LockState? { self.local.learner.keys[key]?.record.lock }

        /// Returns whether the cached lock record contains the attempt under the attempt's session.
        func isRecorded(_ nonce: Nonce, _ attempt: LockAttempt) -> Bool {
            guard let lock = self.lock(attempt.request.key), let session = attempt.session else {
                return false
            }
            return lock.contains(nonce, of: session)
        }
    }
}

extension LockRefusal {
    /// Converts the reason why a lock's record rejected a new queue entry.
    init(_ refusal: KeyRecordChange.Refusal, _ record: KeyRecord?) {
        self =
            switch refusal {
            case .declared, .running, .locked, .deploying, .migrating: .usedByJob
            case .otherPermits: .permitMismatch(record?.lock)
            case .queueFull, .tooLarge: .queueFull(record?.lock)
            case .held, .already, .unknownKey, .notWanted, .notScheduled, .conflict:
                .busy(record?.lock)
            }
    }

    /// Converts the reason why the guard refused to attach a process.
    init(_ refusal: ProcessAttachmentRefusal) {
        self =
            switch refusal {
            case .processGone: .processGone
            case .notPermitted: .notPermitted
            case .tooMany: .tooMany
            case .shuttingDown: .shuttingDown
            }
    }
}

extension ProcessDetachReason {
    /// Why a lock holder ended, as a clause for an event.
    var reason: String {
        switch self {
        case .exited: "it exited"
        case .requested: "the lock was broken or has passed on"
        case .fenced: "the lease of its host expired"
        case .guardShutdown: "the guard shut down"
        case .unknown: "the guard died"
        }
    }
}
