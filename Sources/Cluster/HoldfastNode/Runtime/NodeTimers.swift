/// The timers of a node.
///
/// Timers that leases depend on fire before all others.
///
/// The priority matters because thousands of keys with the same schedule can be due at once.
struct NodeTimers: Sendable {
    private var urgent = TimerQueue<Node.TimerName>()
    private var others = TimerQueue<Node.TimerName>()

    mutating func set(_ name: Node.TimerName, dueNanoseconds: Int64) {
        if name.isUrgent {
            self.urgent.set(name, dueNanoseconds: dueNanoseconds)
        } else {
            self.others.set(name, dueNanoseconds: dueNanoseconds)
        }
    }

    mutating func cancel(_ name: Node.TimerName) {
        if name.isUrgent { self.urgent.cancel(name) } else { self.others.cancel(name) }
    }

    func isSet(_ name: Node.TimerName) -> Bool { self.dueNanoseconds(name) != nil }

    /// Returns the monotonic time at which a timer is due, or `nil` if it is not set.
    func dueNanoseconds(_ name: Node.TimerName) -> Int64? {
        name.isUrgent ? self.urgent.dueNanoseconds(name) : self.others.dueNanoseconds(name)
    }

    /// Removes and returns the earliest urgent timer that is due.
    mutating func popUrgent(at now: Int64) -> Node.TimerName? { self.urgent.pop(at: now) }

    /// Removes and returns the earliest non-urgent timer that is due.
    mutating func popOther(at now: Int64) -> Node.TimerName? { self.others.pop(at: now) }

    /// The monotonic time at which the earliest timer is due.
    var earliestNanoseconds: Int64? {
        let other = self.others.earliestNanoseconds
        return self.urgent.earliestNanoseconds.map { min($0, other ?? $0) } ?? other
    }
}

extension Node.TimerName {
    /// Whether a host's session depends on this timer.
    ///
    /// The number of urgent timers does not grow with the number of keys.
    fileprivate var isUrgent: Bool {
        switch self {
        case .heartbeat, .sessionExpiryCheck, .closePreVote, .readSession, .watermarkRetry,
            .livenessCheck,
            .stateTransfer, .snapshot, .externalStore, .isolationCheck, .promiseRequest:
            true
        case .ballotTimeout, .hedge, .retryProposal, .readTimeout, .forwardTimeout, .claim,
            .reconcile,
            .lockAttempt, .advanceLock,
            .tick, .deferredWrite, .taskEnds,
            .runTimeout, .clockBroadcast, .clockTimeout, .reloadTimeZones, .digest, .readUnlearned,
            .reconcileAll, .entryExpiry,
            .reconcileVoters, .voterChange, .prefetchPage, .drainExpiry, .drainStep, .diskCheck,
            .rebalance,
            .deleteTombstones, .recovery, .backup,
            .keyScanRetry, .replicaPoll, .replicaUpdate, .dropStaleRows, .copyLoadedRows,
            .evictTombstones,
            .localKeyScanPage, .cacheAudit, .incrementalScan, .repair, .syncRetry, .waitingReaders,
            .ballotScan, .departure:
            false
        }
    }
}
