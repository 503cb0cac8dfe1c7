internal import Glibc
internal import HoldfastAPI
internal import Synchronization

/// A task-local record of a held lock, used to detect nested requests that would deadlock.
final class HeldLock: Sendable {
    /// The locks that the current task and its ancestors have acquired, outermost first.
    @TaskLocal static var enclosing: [HeldLock] = []

    private let key: String
    private let socket: String
    /// Whether the lock has been released.
    ///
    /// After that, a task that was started under the lock may wait for it like any other task.
    private let isReleased = Mutex(false)

    init(_ key: String, at socket: String) {
        self.key = key
        self.socket = socket
    }

    func markReleased() { self.isReleased.withLock { $0 = true } }

    static func isHeldByCurrentTask(_ key: String, at socket: String) -> Bool {
        Self.enclosing.contains { held in
            held.key.utf8.elementsEqual(key.utf8)
                && held.socket.utf8.elementsEqual(socket.utf8) && !held.isReleased.withLock { $0 }
        }
    }

    /// Returns whether this process runs under a `holdfast lock` command that is one of `holders`.
    ///
    /// The check relies on the environment variables `HOLDFAST_KEY` and `HOLDFAST_TOKEN`.
    static func isHeldByAncestorProcess(_ key: String, _ holders: [LockStateDocument.Participant])
        -> Bool
    {
        func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
        guard let held = variable("HOLDFAST_KEY"), held.utf8.elementsEqual(key.utf8),
            let text = variable("HOLDFAST_TOKEN")
        else { return false }
        return holders.contains { $0.token?.description == text }
    }
}
