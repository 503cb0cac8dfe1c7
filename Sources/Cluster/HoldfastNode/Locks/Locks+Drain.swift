import HoldfastCore

/// Handles lock requests on a drained host (C9).
extension Locks {
    /// Returns whether a lock attempt must be rejected because this host is drained.
    ///
    /// A request from inside a running job or a lock holder is exempt, because that job or holder
    /// could not finish otherwise.
    func isBlockedByDrain(_ attempt: LockAttempt, _ view: View) -> Bool {
        guard let jobs = view.drainedJobs, attempt.token == nil else { return false }
        return !attempt.request.ancestors.contains { process in
            jobs.contains(process)
                || self.attempts.contains { other in
                    other.token != nil && process == other.survivor ?? other.request.processID
                }
        }
    }

    /// Rejects the local waiters of a key if this host is drained.
    mutating func rejectWaitersIfDrained(_ key: Key, _ view: View, _ outbox: inout Outbox)
        -> [Output]
    {
        guard view.drainedJobs != nil else { return [] }
        var outputs: [Output] = []
        for nonce in self.attempts.nonces(for: key) {
            guard let attempt = self.attempts[nonce], attempt.isWaiting,
                self.isBlockedByDrain(attempt, view)
            else { continue }
            outputs += self.refuse(nonce, .drained, view, &outbox)
        }
        return outputs
    }
}
