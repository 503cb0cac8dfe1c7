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

    /// The error for a key that could not be read from a quorum.
    struct ReadFailure: Error {
        var response: NodeResponse
    }

    private let keys: [Key]
    private let node: APILoopNodeClient
    private let finish: (Result<TickAudit, ReadFailure>) -> Void
    private var audit: TickAudit
    /// The response to the last read that failed.
    private var failure = NodeResponse.noQuorum
    /// The positions of the keys whose read has failed once.
    private var retried: Set<Int> = []
    private var isCancelled = false

    init(
        _ keys: [Key], since: WallTime?, node: APILoopNodeClient,
        finish: @escaping (Result<TickAudit, ReadFailure>) -> Void
    ) {
        self.keys = keys
        self.node = node
        self.finish = finish
        self.audit = TickAudit(since: since)
    }

    func start() {
        AdaptiveBatch(concurrency: Self.readConcurrency).run(Array(self.keys.indices), self.check) {
            unread in
            guard !self.isCancelled else { return }
            self.audit.sort()
            self.finish(
                unread.isEmpty
                    ? .success(self.audit) : .failure(ReadFailure(response: self.failure)))
        }
    }

    /// Stops the audit without a result, because the client has disconnected.
    func cancel() { self.isCancelled = true }

    private func check(_ index: Int, then done: @escaping (AdaptiveBatch.StepResult) -> Void) {
        guard !self.isCancelled else { return done(.completed) }
        let key = self.keys[index]
        func fail(_ response: NodeResponse) {
            self.failure = response
            self.retried.insert(index).inserted ? self.check(index, then: done) : done(.timedOut)
        }
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response else { return fail(response) }
            self.node.earlierTicks(of: key, record) { failure, earlier in
                if let failure { return fail(failure) }
                if let record {
                    let cache = self.node.cache
                    self.audit.count(earlier)
                    self.audit.check(key, record, cache.calendar(of: key, record))
                    self.audit.checkBlock(
                        of: key, record, at: cache.clusterTime(at: NodeDriver.now()))
                }
                // Read the next key in a later loop iteration, so that other requests can run in between.
                self.node.loop.assumeIsolated().scheduleTask(
                    in: TimeAmount(Duration.nextLoopIteration)
                ) {
                    done(.completed)
                }
            }
        }
    }
}
