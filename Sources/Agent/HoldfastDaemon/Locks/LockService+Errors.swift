import HoldfastAPI
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The API errors for lock requests.
extension LockService {
    static func lockLostError(_ key: Key, _ end: ProcessDetachReason) -> APIFailure {
        let why =
            switch end {
            case .fenced: "this host lost quorum and its lease expired"
            case .guardShutdown: "this host is shutting down"
            case .unknown: "the guard on this host exited, which ends all of its lock holders"
            case .exited, .requested: "the lock was revoked"
            }
        return APIFailure(
            status: 503, summary: "the lock '\(key)' was lost", why: why,
            next: "the work under the lock may be incomplete; check it before you try again",
            exit: .inputOutput)
    }

    static func resignationError(_ key: Key) -> APIFailure {
        APIFailure(
            status: 503, summary: "the lock '\(key)' must be released",
            why: "this host is draining",
            next: "stop the work, so that a candidate on another host can lead", exit: .inputOutput)
    }

    static func notOwner(_ verb: String, _ key: Key, _ owner: LockOwner) -> APIFailure {
        APIFailure(
            status: 403, summary: "cannot \(verb) the lock '\(key)'",
            why: "the lock belongs to user \(owner.name)",
            next: "run the command as that user; \(LockBreakHints.breakLock(key.text))",
            exit: .notPermitted)
    }

    static func unreadableProcess(_ key: Key, _ processID: Int32) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot lock '\(key)' for process \(processID)",
            why: "reading /proc/\(processID) or the user database timed out",
            next: "check whether a process of this user hangs in a file system, then try again",
            exit: .temporary)
    }

    static func tooManyNewNames(_ key: Key) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot lock '\(key)'",
            why:
                "more than \(LockNameThrottle.tombstoneLimit) released locks and deleted "
                + "jobs are awaiting cleanup, so each user may lock only one new name a "
                + "second",
            next: "try again in a second, and reuse lock names where possible", exit: .temporary)
    }

    static func removedFromQueue(_ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot lock '\(key)'",
            why: "an operator canceled all requests that were waiting for the lock",
            next: "see 'holdfast events' for the operator's name", exit: .temporary)
    }

    func failure(_ key: Key, _ refusal: LockRefusal) -> APIFailure {
        let summary = "cannot lock '\(key)'"
        func fail(
            _ status: Int, _ why: String, _ next: String, _ exit: ExitStatusCode
        ) -> APIFailure {
            APIFailure(status: status, summary: summary, why: why, next: next, exit: exit)
        }
        switch refusal {
        case .busy(let lock):
            return fail(
                409, LockStateDocument.text(lock),
                "try again later, or use --timeout; \(LockBreakHints.breakLock(key.text))",
                .temporary)
        case .usedByJob:
            return fail(
                409, "the name is in use by a job", "choose another name for the lock",
                .badData)
        case .userQuota(let limit):
            return fail(
                503,
                "the user already holds or waits for \(limit) locks on this host, "
                    + "which is the quota for each user",
                "release some locks and try again; 'holdfast ps' lists them", .temporary)
        case .sharedQuota(let limit):
            return fail(
                503,
                "users other than root already hold or wait for \(limit) locks on this host, "
                    + "which is their shared quota",
                "try again later; 'holdfast ps' lists the locks and their users", .temporary)
        case .permitMismatch(let lock):
            let permits = lock?.permits ?? 1
            return fail(
                409,
                "the lock is already in use with -n \(permits): "
                    + LockStateDocument.text(lock),
                "use -n \(permits), or wait until the lock is free; "
                    + LockBreakHints.breakLock(key.text, all: true), .badData)
        case .queueFull(let lock):
            return fail(
                409,
                "too many requests are waiting, and a lock's queue has only "
                    + "\(Limits.lockWaiterCount) places: \(LockStateDocument.text(lock))",
                "try again later; \(LockBreakHints.breakLock(key.text, all: true))", .temporary)
        case .deadlock(let keys):
            let steps = zip(keys, keys.dropFirst()).map {
                "the holder of '\($0)' waits for '\($1)'"
            }
            var failure = fail(
                409,
                "deadlock detected: \(steps.joined(separator: ", ")), and this request "
                    + "comes from the holder of '\(keys.last ?? key)'",
                "release '\(keys.last ?? key)' first, and always acquire locks in the "
                    + "same order", .temporary)
            failure.restrictedDocument =
                fail(
                    409, "deadlock detected: its holder waits for a lock that this client holds",
                    "always acquire locks in the same order", .temporary
                ).document
            return failure
        case .noQuorum:
            return .noQuorum(summary, self.node.cache.health.status)
        case .guardUnavailable:
            return fail(
                503, "the guard on this host is unreachable",
                "check that holdfast-guard is running, then try again", .unavailable)
        case .processGone:
            return fail(404, "the process has exited", "specify a running process", .badData)
        case .notPermitted:
            return fail(
                403, "the guard on this host is not permitted to supervise the process",
                "specify the client, its child or a process in its session, or use "
                    + "'holdfast lock --pid'; the guard must run as root or as the same user",
                .notPermitted)
        case .notContained:
            return fail(
                409, "the guard on this host cannot move the process into a cgroup",
                "omit --contain, or give the guard a writable cgroup v2", .unavailable)
        case .childrenNotCovered:
            return fail(
                409,
                "the guard on this host cannot move the process into a cgroup, so its children "
                    + "could work on after a crash, beside the next holder",
                "run the work with 'holdfast lock NAME -- COMMAND', give the guard a writable "
                    + "cgroup v2, or accept that with 'allow: {without_cgroups: [locks]}' in the "
                    + "host configuration", .configuration)
        case .tooMany:
            return fail(
                503,
                "the guard on this host has reached its limit of \(Limits.runCount) jobs and lock "
                    + "holders, or lacks processes or file descriptors",
                "try again later or on another host; see the log of holdfast-guard",
                .temporary)
        case .shuttingDown:
            return fail(503, "this host is shutting down", "use another host", .unavailable)
        case .drained where self.node.cache.isWitness(self.node.host):
            return fail(
                409, "this host is a witness, which holds no locks", "use another host",
                .configuration)
        case .drained:
            return fail(
                503, "this host is draining and accepts no new locks",
                "use another host, or run 'holdfast undrain \(shell: self.node.host)'", .temporary)
        case .notHeld:
            return fail(
                404, "no lock is held with this id", "request the lock again without an id",
                .inputOutput)
        case .unsupportedFormat:
            let failure = APIFailure.unreadable("", record: "the lock's record")
            return fail(failure.status, failure.why, failure.next, failure.exitStatus)
        }
    }
}

extension LockStateDocument {
    /// Creates the API document for a lock's state.
    ///
    /// - Parameters:
    ///   - lock: The state of the lock.
    ///   - withWaiters: Whether to list the waiters. Updates to a waiter omit the list, because
    ///     sending it to every waiter would take quadratic space.
    init(_ lock: LockState, withWaiters: Bool = true) {
        self.init(
            permits: Int(lock.permits),
            holders: lock.holders.map {
                Participant($0.queueEntry, token: $0.token, number: Int($0.number), since: $0.since)
            },
            waiters: withWaiters
                ? lock.waiters.map { Participant($0, token: nil, number: nil, since: $0.since) }
                : [])
    }

    /// Returns a one-sentence description of a lock's holders and waiters.
    static func text(_ lock: LockState?) -> String {
        guard let lock, let first = lock.holders.first else {
            return "held or awaited by another process"
        }
        let more = lock.holders.count > 1 ? " and \(lock.holders.count - 1) more" : ""
        let count = lock.waiters.count
        let waiting = count == 0 ? "" : " (\(count) waiting)"
        return
            "held by process \(first.queueEntry.processID) of user \(first.queueEntry.owner.name) "
            + "on \(first.queueEntry.session.host)\(more)\(waiting)"
    }
}

extension LockStateDocument.Participant {
    init(_ entry: LockQueueEntry, token: Token?, number: Int?, since: WallTime) {
        self.init(
            host: entry.session.host.text, pid: entry.processID, token: token, number: number,
            since: Timestamp.format(since), user: entry.owner.name, uid: entry.owner.userID)
    }
}
