import HoldfastAPI

/// A reply handler that discards the result if the client has disconnected.
///
/// Confined to the API loop.
final class CancellableReply<Document> {
    private let completion: ReplyHandler<Document>
    private(set) var isCancelled = false
    /// Called once when the client disconnects.
    var onCancel: () -> Void = {}

    init(_ completion: @escaping ReplyHandler<Document>) {
        self.completion = completion
    }

    func callAsFunction(_ result: Result<Document, APIFailure>) {
        if !self.isCancelled { self.completion(result) }
    }

    func cancel() {
        self.isCancelled = true
        self.onCancel()
        self.onCancel = {}
    }
}
