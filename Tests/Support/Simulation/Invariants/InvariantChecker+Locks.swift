import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// Checks of locks (C4, C8).
extension InvariantChecker {
    /// Returns the maximum number of processes of `key` that may execute at once.
    func permits(of key: String) -> Int {
        Simulation.lockKeys.firstIndex { $0.text == key }.map { Int(Simulation.permits[$0]) } ?? 1
    }

    /// Returns a name of its own for a nested process, which shares its holder's token (C29).
    static func name(ofProcess processID: Int32, inside holding: RunID) -> RunID {
        RunID(key: "\(holding.key)>\(processID)", token: holding.token)
    }

    /// Returns the holding that a process executes under, which may be nested.
    static func holding(of name: RunID) -> RunID {
        guard let end = name.key.utf8.firstIndex(of: UInt8(ascii: ">")) else { return name }
        return RunID(key: String(name.key[..<end]), token: name.token)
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
        for holder in new?.holders ?? []
        where old?.holder(holder.queueEntry.nonce)?.token != holder.token {
            if holder.token <= before.token || holder.token > record.token {
                self.fail(.tokensIncrease, "\(key) was granted under token \(holder.token)")
            }
            self.recordClaim(RunID(key: key, token: holder.token), holder.queueEntry.session)
            self.checkFIFOOrder(of: holder, key, old, new)
        }
        for holder in old?.holders ?? []
        where new?.holder(holder.queueEntry.nonce)?.token != holder.token {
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
