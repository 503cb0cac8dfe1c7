import HoldfastAPI
import HoldfastCore
import HoldfastServer
import NIOCore

/// Deletes a list of jobs with bounded concurrency.
///
/// The operation stops early if there is no quorum or the client disconnects.
final class BulkJobDeletionOperation {
    /// The maximum number of deletions in flight.
    private static let concurrency = 32

    private let request: APIRequest<BulkJobDeletionRequest, BulkJobDeletionResult>
    private let loop: any EventLoop
    private let deleteJob: (Key, @escaping ReplyHandler<KeyDocument>) -> Void
    private let keys: [Key]
    private var hasLostQuorum = false
    private var result = BulkJobDeletionResult()

    init(
        _ keys: [Key], for request: APIRequest<BulkJobDeletionRequest, BulkJobDeletionResult>,
        on loop: any EventLoop,
        deleteJob: @escaping (Key, @escaping ReplyHandler<KeyDocument>) -> Void
    ) {
        self.keys = keys
        self.request = request
        self.loop = loop
        self.deleteJob = deleteJob
    }

    func start() {
        AdaptiveBatch(concurrency: Self.concurrency).run(Array(self.keys.indices)) { index, done in
            guard !self.hasLostQuorum, self.request.isActive else {
                self.result.notAttempted += 1
                return done(.completed)
            }
            self.deleteJob(self.keys[index]) { result in
                self.record(result, of: self.keys[index])
                // Replies may be synchronous, and other requests must get their turn.
                self.loop.assumeIsolated().execute { done(.completed) }
            }
        } then: { _ in
            self.finish()
        }
    }

    private func record(_ result: Result<KeyDocument, APIFailure>, of key: Key) {
        switch result {
        case .success(let document):
            self.result.deleted += 1
            if document.host != nil { self.result.stopping += 1 }
        case .failure(let failure) where failure.exitStatus == .unknownKey:
            self.result.add(BulkJobDeletionResult(unknownKeys: [key.text]))
        case .failure(let failure):
            self.result.failures.append(.init(key: key.text, error: failure.document))
            if failure.isOutage { self.hasLostQuorum = true }
        }
    }

    private func finish() {
        self.result.failures.sort { $0.key < $1.key }
        self.result.unknownKeys.sort()
        self.request.reply(.success(self.result))
    }
}
