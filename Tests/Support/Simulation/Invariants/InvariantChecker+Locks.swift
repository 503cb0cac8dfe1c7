import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// Checks of locks (C4, C8).
extension InvariantChecker {
    /// Returns the maximum number of processes of `key` that may execute at once.
    func permits(of key: String) -> Int {
        Simulation.lockKeys.firstIndex { $0.text == key }.map { Int(Simulation.permits[$0]) } ?? 1
    }

    /// Checks the change of a lock's state between two consecutive chosen records.
    mutating func checkChosen(lock key: String, _ record: KeyRecord, after before: KeyRecord) {
        let (old, new) = (before.lock, record.lock)
        guard old != new else { return }
        if let new, new.holders.count > self.permits(of: key) {
            self.fail(.mutualExclusion, "\(key) has \(new.holders.count) holders")
        }
        let numbers = new?.holders.map { Int($0.number) } ?? []
        if Set(numbers).count < numbers.count || (numbers.max() ?? 0) > self.permits(of: key) {
            self.fail(.mutualExclusion, "the holders of \(key) have the numbers \(numbers)")
        }
        for holder in new?.holders ?? [] where old?.holder(holder.queueEntry.nonce) != holder {
            if holder.token <= before.token || holder.token > record.token {
                self.fail(.tokensIncrease, "\(key) was granted under token \(holder.token)")
            }
            self.recordClaim(RunID(key: key, token: holder.token), holder.queueEntry.session)
            self.checkFIFOOrder(of: holder, key, old, new)
        }
        for holder in old?.holders ?? [] where new?.holder(holder.queueEntry.nonce) != holder {
            self.endHolding(RunID(key: key, token: holder.token))
        }
    }

    /// Checks that a lock is not granted while an earlier request is still waiting (C4).
    private mutating func checkFIFOOrder(
        of holder: LockHolder, _ key: String, _ old: LockState?, _ new: LockState?
    ) {
        for waiter in old?.waiters ?? [] {
            if waiter == holder.queueEntry { return }
            // A waiter that was removed because its session closed rejoins at the end of the queue.
            guard new?.waiters.contains(waiter) == true else { continue }
            self.fail(
                .linearizable,
                "process \(holder.queueEntry.processID) has \(key) before process "
                    + "\(waiter.processID), which came earlier")
        }
    }
}
