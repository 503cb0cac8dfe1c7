import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Tracks the changes of contended keys that are forwarded to the key's primary voter (P7).
struct ForwardedChanges: Sendable {
    struct Forward: Equatable, Sendable {
        let register: RegisterID
        var change: PendingChange
        /// Whether the primary was asked only for the current record, and does not know the change.
        let isRead: Bool
        /// The exclusive lower bound of the counters that the primary may use for the change.
        let above: UInt64
        let primary: HostName
        /// The last request of the record that was cached when the change was forwarded.
        fileprivate let known: LastRequestMarker
        /// The number of times that the primary was asked whether it still has the change.
        fileprivate var inquiryCount = 0
    }

    /// The number of ballot counters that a primary may use for a forwarded change (P7 °).
    private static let counterRange: UInt64 = 1000
    /// The time in which the primary's last ballot completes, in addition to the round trips.
    private static let ballotDuration = Duration.milliseconds(400)

    private var forwards: [UInt64: Forward] = [:]
    /// The origins of the forwarded changes of each register.
    private var origins: [RegisterID: [ProposalOrigin]] = [:]
    /// The IDs of recent changes that other hosts forwarded to this host, used to ignore duplicate
    /// messages.
    private var received = DedupWindow(limit: 4096)

    /// Forwards a change to the primary, or asks it for a record that shows whether the change was applied.
    ///
    /// - Returns: Whether the change now waits for the primary.
    mutating func forward(
        _ change: PendingChange, of register: RegisterID, to primary: HostName, above: UInt64,
        known: LastRequestMarker, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) -> Bool {
        guard !change.wasForwarded, change.through == nil else { return false }
        // P9 °: the primary would not know that the change may already be applied.
        let isUnresolved = change.firstProposed != nil && !change.change.isIdempotent
        guard !isUnresolved || (!change.mayBeCollected && !change.proposals.isEmpty) else {
            return false
        }
        // The primary gives up early enough for its response to arrive before the deadline.
        let remaining = Duration.nanoseconds(
            change.deadlineNanoseconds - outbox.deadline(after: .zero))
        // A change that has no time for that can still fail here, with a definite outcome.
        guard remaining > detector.turnDuration(of: primary) else { return false }
        let margin =
            Self.ballotDuration + detector.turnDuration(of: primary) + outbox.roundTrip.backlog * 2
        let attempt = outbox.nextID()
        let isRead = isUnresolved || change.change == .identity
        let limits = ForwardLimits(
            above: above, through: above + Self.counterRange,
            timeout: max(remaining - margin, remaining / 2))
        guard
            let message = isRead
                ? .forwardRead(attempt: attempt, register, limits)
                : Self.message(change.change, of: register, attempt, limits)
        else { return false }
        self.forwards[attempt] = Forward(
            register: register, change: change, isRead: isRead, above: above, primary: primary,
            known: known)
        self.origins[register, default: []].append(change.origin)
        // mutant p7ForwardTimesOut: ()
        self.scheduleCheck(attempt, detector, &outbox)
        outbox.send(message, to: primary)
        return true
    }

    /// Asks a primary that still responds whether it has the change, and extends the wait (P14).
    ///
    /// - Returns: `false` if this host must reclaim the change.
    mutating func extendWait(
        _ attempt: UInt64, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) -> Bool {
        guard let forward = self.forwards[attempt],
            !outbox.hasExpired(Self.endOfWait(forward, detector, outbox))
        else { return false }
        // Reclaiming a change that is not idempotent may leave its outcome unknown.
        let patience =
            forward.isRead || forward.change.change.isIdempotent
            ? detector.responseTimeout(of: forward.primary) * 3 / 4
            : detector.suspicionTimeout(of: forward.primary) + VoterFailureDetector.downDelay
        // mutant p14SilentPrimaryIsDropped: true
        guard detector.overdue(forward.primary, at: outbox.now.clocks) < patience else {
            return false
        }
        self.forwards[attempt]?.inquiryCount += 1
        outbox.send(.forwardInquiry(attempt: attempt, forward.register), to: forward.primary)
        self.scheduleCheck(attempt, detector, &outbox)
        return true
    }

    /// Returns the monotonic time until which the response to the primary's last ballot may arrive.
    private static func endOfWait(
        _ forward: Forward, _ detector: VoterFailureDetector, _ outbox: Outbox
    ) -> Int64 {
        let overrun = max(
            outbox.roundTrip.overrun, detector.roundTrip(to: forward.primary)?.overrun ?? .zero)
        return forward.change.deadlineNanoseconds + overrun.wholeNanoseconds
    }

    private func scheduleCheck(
        _ attempt: UInt64, _ detector: VoterFailureDetector, _ outbox: inout Outbox
    ) {
        guard let forward = self.forwards[attempt] else { return }
        let interval =
            detector.responseTimeout(of: forward.primary) * (1 << min(forward.inquiryCount / 2, 3))
        let due = min(outbox.deadline(after: interval), Self.endOfWait(forward, detector, outbox))
        outbox.timers.set(.forwardTimeout(attempt), dueNanoseconds: due)
    }

    private static func message(
        _ change: RegisterChange, of register: RegisterID, _ attempt: UInt64,
        _ limits: ForwardLimits
    ) -> PeerMessage? {
        switch change {
        case .key(let change):
            guard let key = try? Key(register.key), change.isForwardable else { return nil }
            return .forward(attempt: attempt, key, change, limits)
        case .entry(let change):
            guard let entry = EntryID(register) else { return nil }
            return .forwardEntry(attempt: attempt, entry, change, limits)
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

    var changes: [(register: RegisterID, change: PendingChange)] {
        self.forwards.values.map { ($0.register, $0.change) }
    }

    /// Returns the forwarded change with the given ID, if it awaits a response.
    subscript(attempt: UInt64) -> Forward? { self.forwards[attempt] }

    /// Returns whether a change with this origin awaits the response of a register's primary.
    func contains(_ origin: ProposalOrigin, at register: RegisterID) -> Bool {
        !self.origins.isEmpty && self.origins[register]?.contains(origin) == true
    }

    /// Removes and returns a forwarded change after the primary has responded or timed out.
    mutating func remove(_ attempt: UInt64, _ outbox: inout Outbox) -> Forward? {
        outbox.timers.cancel(.forwardTimeout(attempt))
        guard let forward = self.forwards.removeValue(forKey: attempt) else { return nil }
        if let index = self.origins[forward.register]?.firstIndex(of: forward.change.origin) {
            self.origins[forward.register]?.remove(at: index)
        }
        if self.origins[forward.register]?.isEmpty == true { self.origins[forward.register] = nil }
        return forward
    }

    /// Reclaims a forwarded change, to be proposed locally above every counter that the primary may
    /// still use.
    mutating func reclaim(_ attempt: UInt64, _ outbox: inout Outbox) -> Forward? {
        guard var forward = self.remove(attempt, &outbox) else { return nil }
        guard !forward.isRead else { return forward }
        let first = Ballot(counter: forward.above + 1, incarnation: 0)
        if forward.change.firstProposed == nil { forward.change.marker = forward.known }
        forward.change.wasForwarded = true
        forward.change.firstProposed = min(forward.change.firstProposed ?? first, first)
        // mutant p7ReclaimAboveLimit: 0
        forward.change.above = forward.above + Self.counterRange
        return forward
    }

    /// Reclaims the changes of a register that this host has proposed, and that wait for a read.
    mutating func reclaimUnresolved(of register: RegisterID, _ outbox: inout Outbox)
        -> [PendingChange]
    {
        guard !self.origins.isEmpty, self.origins[register] != nil else { return [] }
        return self.forwards
            .filter { $1.register == register && $1.isRead && $1.change.firstProposed != nil }
            .keys.sorted().compactMap { self.remove($0, &outbox)?.change }
    }

    /// Records the ID of a change that another host forwarded to this host.
    ///
    /// - Returns: `false` if the message is a duplicate.
    mutating func recordReceived(_ attempt: UInt64) -> Bool {
        // mutant p7ForwardIsDeduplicated: true
        self.received.insert(attempt)
    }
}
