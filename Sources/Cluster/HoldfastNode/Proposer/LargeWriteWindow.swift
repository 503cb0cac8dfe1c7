import HoldfastCore
import HoldfastPaxos

/// Limits the bytes of the large values that this host's ballots have in flight (P18).
///
/// The other large writes wait here in order, where they delay nothing else and can still fail with a
/// definite outcome. The limit grows while the links keep up, and shrinks while they do not, as in Brakmo
/// and Peterson, "TCP Vegas" (1995).
struct LargeWriteWindow: Sendable {
    private static let limits = 256 * 1024...2 * 1024 * 1024

    private var limit = Self.limits.lowerBound
    private var sizes: [RegisterID: Int] = [:]
    private var total = 0
    private var waiting: [RegisterID] = []

    /// Returns whether a ballot with a value of `size` bytes may start, and otherwise queues its register.
    mutating func admit(_ register: RegisterID, size: Int, _ outbox: inout Outbox) -> Bool {
        guard size > Accepted.largeBytes else {
            self.stopWaiting(register, &outbox)
            return true
        }
        guard self.waiting.first ?? register == register,
            self.total == 0 || self.total + size <= self.limit
        else {
            if !self.waiting.contains(register) { self.waiting.append(register) }
            return false
        }
        self.sizes[register] = size
        self.total += size
        self.stopWaiting(register, &outbox)
        return true
    }

    /// Frees the bytes of a ballot that has ended.
    mutating func release(_ register: RegisterID, _ outbox: inout Outbox) {
        guard self.total > 0, let size = self.sizes.removeValue(forKey: register) else { return }
        self.total -= size
        let limit = self.limit + (outbox.roundTrip.isCongested ? -size : size)
        self.limit = min(max(limit, Self.limits.lowerBound), Self.limits.upperBound)
        self.wakeFirst(&outbox)
    }

    /// Removes a register that no longer has a large value to write from the queue.
    mutating func stopWaiting(_ register: RegisterID, _ outbox: inout Outbox) {
        guard !self.waiting.isEmpty, let index = self.waiting.firstIndex(of: register) else {
            return
        }
        self.waiting.remove(at: index)
        if index == 0 { self.wakeFirst(&outbox) }
    }

    private func wakeFirst(_ outbox: inout Outbox) {
        if let first = self.waiting.first { outbox.setTimer(.retryProposal(first), after: .zero) }
    }
}
