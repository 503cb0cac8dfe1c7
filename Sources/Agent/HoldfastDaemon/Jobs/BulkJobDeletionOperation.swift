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
    private var remainingKeys: ArraySlice<Key>
    private var pendingCount = 0
    private var result = BulkJobDeletionResult()

    init(
        _ keys: [Key], for request: APIRequest<BulkJobDeletionRequest, BulkJobDeletionResult>,
        on loop: any EventLoop,
        deleteJob: @escaping (Key, @escaping ReplyHandler<KeyDocument>) -> Void
    ) {
        self.remainingKeys = keys[...]
        self.request = request
        self.loop = loop
        self.deleteJob = deleteJob
    }

    func start() {
        // Count the whole first batch before starting it, because a reply may arrive synchronously.
        let first = self.remainingKeys.prefix(Self.concurrency)
        self.remainingKeys = self.remainingKeys.dropFirst(first.count)
        self.pendingCount = first.count
        guard !first.isEmpty else { return self.finish() }
        for key in first { self.delete(key) }
    }

    private func delete(_ key: Key) {
        self.deleteJob(key) { result in
            self.record(result, of: key)
            // Start the next deletion outside this callback, so that synchronous replies do not
            // recurse.
            self.loop.assumeIsolated().execute { self.deleteNext() }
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
            guard failure.status == 503 else { return }
            self.result.notAttempted += self.remainingKeys.count
            self.remainingKeys = []
        }
    }

    private func deleteNext() {
        if !self.request.isActive { self.remainingKeys = [] }
        guard let key = self.remainingKeys.popFirst() else {
            self.pendingCount -= 1
            return self.pendingCount == 0 ? self.finish() : ()
        }
        self.delete(key)
    }

    private func finish() {
        self.result.failures.sort { $0.key < $1.key }
        self.result.unknownKeys.sort()
        self.request.reply(.success(self.result))
    }
}
