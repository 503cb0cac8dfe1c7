import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Tracks the changes of contended keys that are forwarded to the key's primary voter (P7).
struct ForwardedChanges: Sendable {
    struct Forward: Equatable, Sendable {
        let register: RegisterID
        var change: PendingChange
        /// The exclusive lower bound of the counters that the primary may use for the change.
        ///
        /// `through` is the inclusive upper bound.
        let above: UInt64
        let through: UInt64
        let primary: HostName
        /// The monotonic time at which this host reclaims the change at the latest.
        let deadlineNanoseconds: Int64
    }

    /// How long the primary may take before this host reclaims a forwarded change.
    static let timeout = Duration.milliseconds(150)
    /// The number of ballot counters that a primary may use for a forwarded change (P7 °).
    private static let counterRange: UInt64 = 1000

    private var forwards: [UInt64: Forward] = [:]
    /// The IDs of recent changes that other hosts forwarded to this host, used to ignore duplicate
    /// messages.
    private var received = DedupWindow(limit: 4096)

    /// Forwards a change to the primary, if the primary can safely propose it.
    ///
    /// - Returns: Whether the change was forwarded.
    mutating func forward(
        _ change: PendingChange, of register: RegisterID, to primary: HostName, above: UInt64,
        known: LastRequestMarker, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) -> Bool {
        let attempt = outbox.nextID()
        let through = above + Self.counterRange
        guard !change.wasForwarded, change.through == nil,
            // P9 °: the primary would not know that the change may already be applied.
            change.firstProposed == nil || change.change.isIdempotent,
            let message = Self.message(
                change.change, of: register, attempt, above: above, through: through)
        else { return false }
        var change = change
        if change.firstProposed == nil { change.marker = known }
        self.forwards[attempt] = Forward(
            register: register, change: change, above: above, through: through, primary: primary,
            deadlineNanoseconds: outbox.deadline(after: Self.timeout))
        // mutant p7ForwardTimesOut: ()
        self.scheduleCheck(attempt, detector, &outbox)
        outbox.send(message, to: primary)
        return true
    }

    /// Extends the wait for a primary that is still reachable, up to `timeout` in total (P14).
    ///
    /// - Returns: `false` if this host must reclaim the change.
    func extendWait(
        _ attempt: UInt64, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) -> Bool {
        guard let forward = self.forwards[attempt], !outbox.hasExpired(forward.deadlineNanoseconds),
            // mutant p14SilentPrimaryIsDropped: true
            detector.wasReachable(forward.primary, around: outbox.now.clocks.monotonicNanoseconds)
        else { return false }
        self.scheduleCheck(attempt, detector, &outbox)
        return true
    }

    private func scheduleCheck(
        _ attempt: UInt64, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) {
        guard let deadline = self.forwards[attempt]?.deadlineNanoseconds else { return }
        // The primary may have to finish one ballot and then run both phases of the next.
        let check = outbox.deadline(after: detector.responseTimeout * 2)
        outbox.timers.set(.forwardTimeout(attempt), dueNanoseconds: min(check, deadline))
    }

    private static func message(
        _ change: RegisterChange, of register: RegisterID, _ attempt: UInt64, above: UInt64,
        through: UInt64
    ) -> PeerMessage? {
        switch change {
        case .key(let change):
            guard let key = try? Key(register.key) else { return nil }
            return .forward(attempt: attempt, key, change, above: above, through: through)
        case .entry(let change):
            guard let entry = EntryID(register) else { return nil }
            return .forwardEntry(attempt: attempt, entry, change, above: above, through: through)
        case .session, .host, .nextConfiguration, .identity, .rewrite: return nil
        }
    }

    /// Marks all forwarded changes as possibly affected by a tombstone collection (M7 °).
    mutating func recordCollection() {
        for attempt in self.forwards.keys {
            self.forwards[attempt]?.change.mayBeCollected = true
        }
    }

    /// The IDs of the forwarded changes that await a response, oldest first.
    var attempts: [UInt64] { self.forwards.keys.sorted() }

    /// Returns the forwarded change with the given ID, if it awaits a response.
    subscript(attempt: UInt64) -> Forward? { self.forwards[attempt] }

    /// Removes and returns a forwarded change after the primary has responded or timed out.
    mutating func remove(_ attempt: UInt64, _ outbox: inout Outbox) -> Forward? {
        outbox.timers.cancel(.forwardTimeout(attempt))
        return self.forwards.removeValue(forKey: attempt)
    }

    /// Reclaims a forwarded change, to be proposed locally above every counter that the primary may
    /// still use.
    mutating func reclaim(_ attempt: UInt64, _ outbox: inout Outbox) -> Forward? {
        guard var forward = self.remove(attempt, &outbox) else { return nil }
        let first = Ballot(counter: forward.above + 1, incarnation: 0)
        forward.change.wasForwarded = true
        forward.change.firstProposed = min(forward.change.firstProposed ?? first, first)
        // mutant p7ReclaimAboveLimit: 0
        forward.change.above = forward.through
        return forward
    }

    /// Records the ID of a change that another host forwarded to this host.
    ///
    /// - Returns: `false` if the message is a duplicate.
    mutating func recordReceived(_ attempt: UInt64) -> Bool {
        // mutant p7ForwardIsDeduplicated: true
        self.received.insert(attempt)
    }
}
