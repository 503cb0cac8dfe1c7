/// Hints for error messages that tell an operator how to break a lock.
package enum LockBreakHints {
    /// Returns the hint for a lock whose holders must be killed.
    ///
    /// - Parameters:
    ///   - key: The name of the lock.
    ///   - all: Whether the waiters must also be removed, so that the key becomes free.
    /// - Returns: A sentence fragment that contains the command to run.
    package static func breakLock(_ key: String, all: Bool = false) -> String {
        "if the holder is stuck, an operator can kill it with: holdfast lock \(shell: key) --break"
            + (all ? " --all" : "")
    }
}
