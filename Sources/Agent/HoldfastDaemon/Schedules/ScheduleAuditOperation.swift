import HoldfastCalendar
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec
import NIOCore

/// Reads the record of every key from a quorum, with bounded concurrency, and audits its ticks.
///
/// Confined to the API loop, which serves other requests between keys.
final class ScheduleAuditOperation {
    /// The maximum number of reads in flight.
    private static let readConcurrency = 64
    /// The maximum number of attempts to read a key.
    ///
    /// One slow response among thousands should not fail the audit.
    private static let maxAttempts = 2

    /// The error for a key that could not be read from a quorum.
    struct ReadFailure: Error {
        var response: NodeResponse
    }

    private let keys: [Key]
    private let node: APILoopNodeClient
    private let finish: (Result<TickAudit, ReadFailure>) -> Void
    private var audit: TickAudit
    private var nextIndex = 0
    private var remainingCount: Int
    private var isFinished = false

    init(
        _ keys: [Key], since: WallTime?, node: APILoopNodeClient,
        finish: @escaping (Result<TickAudit, ReadFailure>) -> Void
    ) {
        self.keys = keys
        self.node = node
        self.finish = finish
        self.audit = TickAudit(since: since)
        self.remainingCount = keys.count
    }

    func start() {
        guard !self.keys.isEmpty else { return self.finish(.success(self.audit)) }
        for _ in 0..<min(Self.readConcurrency, self.keys.count) { self.readNext() }
    }

    /// Stops the audit without a result, because the client has disconnected.
    func cancel() { self.isFinished = true }

    private func readNext() {
        guard !self.isFinished, self.nextIndex < self.keys.count else { return }
        let key = self.keys[self.nextIndex]
        self.nextIndex += 1
        self.read(key, attempt: 1)
    }

    private func read(_ key: Key, attempt: Int) {
        self.node.request(.read(key)) { self.handle($0, of: key, attempt) }
    }

    private func handle(_ response: NodeResponse, of key: Key, _ attempt: Int) {
        guard !self.isFinished else { return }
        guard case .chosen(let record) = response else {
            guard attempt >= Self.maxAttempts else { return self.read(key, attempt: attempt + 1) }
            self.isFinished = true
            return self.finish(.failure(ReadFailure(response: response)))
        }
        if let record {
            let cache = self.node.cache
            self.audit.check(key, record, cache.calendar(of: key, record))
            self.audit.checkBlock(of: key, record, at: cache.clusterTime(at: NodeDriver.now()))
        }
        self.remainingCount -= 1
        guard self.remainingCount > 0 else {
            self.isFinished = true
            self.audit.sort()
            return self.finish(.success(self.audit))
        }
        // Read the next key in a later loop iteration, so that other requests can run in between.
        let bound = NIOLoopBound(self, eventLoop: self.node.loop)
        self.node.loop.scheduleTask(in: TimeAmount(Duration.nextLoopIteration)) {
            bound.value.readNext()
        }
    }
}
