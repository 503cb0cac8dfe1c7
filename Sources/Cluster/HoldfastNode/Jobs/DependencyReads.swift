import HoldfastCore

/// The quorum reads with which a non-voter learns the state of a job's dependencies (C17).
///
/// A non-voter is not notified when a dependency changes, so its cached record may be very old.
struct DependencyReads: Sendable {
    private enum State: Sendable {
        case reading(remaining: Int, hasFailed: Bool, then: Node.TimerName)
        case read(validUntilNanoseconds: Int64)
    }

    /// How long the result of the reads may be used.
    private static let validity = Duration.seconds(1)

    /// The state for each dependent.
    private var states: [Key: State] = [:]

    /// Returns whether the dependencies of `key` were just read, and discards that fact.
    mutating func consume(_ key: Key, _ outbox: Outbox) -> Bool {
        guard case .read(let deadline) = self.states[key] else { return false }
        self.states[key] = nil
        return !outbox.hasExpired(deadline)
    }

    /// Records that `count` reads start, after which `timer` fires.
    ///
    /// - Returns: `false` if reads for `key` are already in flight.
    mutating func start(_ key: Key, count: Int, then timer: Node.TimerName) -> Bool {
        if case .reading = self.states[key] { return false }
        self.states[key] = .reading(remaining: count, hasFailed: false, then: timer)
        return true
    }

    mutating func finishRead(for key: Key, isSuccess: Bool, _ outbox: inout Outbox) {
        guard case .reading(let remaining, let hasFailed, let timer) = self.states[key] else {
            return
        }
        if remaining > 1 {
            self.states[key] = .reading(
                remaining: remaining - 1, hasFailed: hasFailed || !isSuccess, then: timer)
        } else if hasFailed || !isSuccess {
            self.states[key] = nil
            outbox.setTimer(.reconcile(key), within: Runs.retryDelay)
        } else {
            self.states[key] = .read(validUntilNanoseconds: outbox.deadline(after: Self.validity))
            outbox.setTimer(timer, after: .zero)
        }
    }
}
