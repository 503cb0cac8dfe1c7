import Synchronization

/// The progress and the losses of the writers in a log directory, for other threads to watch (D6).
package final class LogWriteStatistics: Sendable {
    struct Loss {
        var byteCount = 0
        var cause = ""
    }

    static let stalledCause = "the log directory did not respond"

    /// The number of file operations that have returned.
    let progress = Atomic(0)
    /// Whether the directory has been stalled for ten seconds, so that new data is dropped.
    let isDropping = Atomic(false)
    private let loss = Mutex<Loss?>(nil)

    package init() {}

    func recordProgress() { self.progress.wrappingAdd(1, ordering: .relaxed) }

    func recordLoss(of count: Int, cause: String) {
        self.loss.withLock { $0 = Loss(byteCount: ($0?.byteCount ?? 0) + count, cause: cause) }
    }

    /// Returns the losses since the last call.
    func takeLoss() -> Loss? { self.loss.withLock { $0.take() } }
}
