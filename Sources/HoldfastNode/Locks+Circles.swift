import HoldfastCore
import HoldfastRecords

/// Finds locks that are taken in opposite orders: the waiter that closes the circle is refused.
///
/// Only trees of this host count, where a circle is certain at once; agents find longer ones
/// by probes. A tree holds as long as anything of it
/// lives, so a waiter inside of it keeps it from giving back. What a connection holds, another
/// thread may give back.
extension Locks {
    /// The keys of the circle that a waiter closes.
    ///
    /// The first is what the waiter waits for. Inside of the tree that holds each key, somebody
    /// waits for the next key; the waiter is inside of the tree that holds the last.
    func circle(closedBy nonce: Nonce, _ view: View) -> [Key]? {
        guard let waiter = self.attempts[nonce], waiter.wish == .lock,
            !waiter.request.around.isEmpty
        else { return nil }
        var paths = [[waiter.request.key]]
        var seen: Set<Key> = [waiter.request.key]
        while !paths.isEmpty {
            let path = paths.removeFirst()
            guard let key = path.last, let holder = self.treeHolding(key, view) else { continue }
            // A waiter inside of what holds its own key is another matter, which its guard or
            // client reports.
            guard !waiter.request.around.contains(holder) else {
                return path.count > 1 ? path : nil
            }
            for key in self.keysAwaited(inside: holder) where seen.insert(key).inserted {
                paths.append(path + [key])
            }
        }
        return nil
    }

    /// The process whose tree is the only one that holds a key, if it is of this host.
    private func treeHolding(_ key: Key, _ view: View) -> Int32? {
        guard let lock = view.lock(key), lock.permits == 1,
            let nonce = lock.holders.first?.place.nonce, let holder = self.attempts[nonce],
            holder.token != nil, holder.request.hold != .processAlone
        else { return nil }
        return holder.heir ?? holder.request.processID
    }

    private func keysAwaited(inside process: Int32) -> [Key] {
        self.attempts.inside(process).compactMap { nonce in
            guard let attempt = self.attempts[nonce], attempt.isWaiting else { return nil }
            return attempt.request.key
        }
    }
}
