import HoldfastCore
import HoldfastRecords

/// Detects local deadlocks between nested locks, so that the waiter that completes a cycle is
/// rejected.
///
/// Only local process trees are considered, because a cycle among them is certain. Agents detect
/// cycles across hosts with probes. A tree holds its lock until all of its processes exit, so a
/// waiter inside the tree blocks the release. Single-process locks are ignored, because another
/// thread may release them.
extension Locks {
    /// Returns the keys of the wait-for cycle that a waiter completes, or `nil` if there is no
    /// cycle.
    ///
    /// The waiter waits for the first key. A process inside the holder of each key waits for the
    /// next key. The waiter runs inside the holder of the last key.
    func deadlockCycle(completedBy nonce: Nonce, _ view: View) -> [Key]? {
        guard let waiter = self.attempts[nonce], waiter.intent == .acquire,
            !waiter.request.ancestors.isEmpty
        else { return nil }
        var paths = [[waiter.request.key]]
        var seen: Set<Key> = [waiter.request.key]
        while !paths.isEmpty {
            let path = paths.removeFirst()
            guard let key = path.last, let holder = self.holdingProcess(of: key, view) else {
                continue
            }
            // A waiter inside the holder of its own key is reentrant, which the guard or the client
            // reports.
            guard !waiter.request.ancestors.contains(holder) else {
                return path.count > 1 ? path : nil
            }
            for key in self.keysAwaited(inside: holder) where seen.insert(key).inserted {
                paths.append(path + [key])
            }
        }
        return nil
    }

    /// Returns the local process whose tree is the exclusive holder of a key.
    private func holdingProcess(of key: Key, _ view: View) -> Int32? {
        guard let lock = view.lock(key), lock.permits == 1,
            let nonce = lock.holders.first?.queueEntry.nonce, let holder = self.attempts[nonce],
            holder.token != nil, !holder.request.hold.isSingleProcess
        else { return nil }
        return holder.survivor ?? holder.request.processID
    }

    private func keysAwaited(inside process: Int32) -> [Key] {
        self.attempts.nonces(inside: process).compactMap { nonce in
            guard let attempt = self.attempts[nonce], attempt.isWaiting else { return nil }
            return attempt.request.key
        }
    }
}
