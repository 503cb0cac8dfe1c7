import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastServer
import NIOCore

/// Counts the bytes that users keep in the cluster (D5).
///
/// A voter counts in its cache, and any other host asks the voters. Between two counts, the writes
/// through this host are added. Confined to the API loop.
final class StoredBytesMeter {
    typealias Scope = SpaceMessage.Scope

    private struct Count {
        var bytes: Int?
        var takenAt = NIODeadline.distantPast
        /// The ID of the count that is in progress.
        var query: UInt64?
        var waiting: [() -> Void] = []
    }

    /// The bytes that each record takes in addition to its name and value.
    static let recordOverhead = 256
    private static let lifetime = TimeAmount.seconds(5)
    /// The minimum time between two counts of a scope, and the time to wait for an answer.
    private static let interval = TimeAmount.milliseconds(250)

    private let node: APILoopNodeClient
    /// The count of each scope.
    ///
    /// The host configuration and the accounts bound their number.
    private var counts: [Scope: Count] = [:]
    private var lastQuery = UInt64.random(in: 0...Limits.counter)

    init(_ node: APILoopNodeClient) { self.node = node }

    /// Adds `growth` to the bytes in a scope if the sum is within the scope's limit.
    ///
    /// `completion` receives whether it is, or `nil` if no voter has answered. It may be called
    /// before this method returns.
    func reserve(_ growth: Int, in scope: Scope, _ completion: @escaping (Bool?) -> Void) {
        func add() -> Bool? {
            guard let bytes = self.counts[scope]?.bytes else { return nil }
            guard bytes + growth <= scope.limit else { return false }
            self.counts[scope]?.bytes = bytes + growth
            return true
        }
        let count = self.counts[scope] ?? Count()
        if add() == true {
            if count.takenAt + Self.lifetime < self.node.loop.now { self.startCount(of: scope) }
            return completion(true)
        }
        // The user may have deleted something since.
        self.counts[scope, default: count].waiting.append { completion(add()) }
        self.startCount(of: scope)
    }

    private func startCount(of scope: Scope) {
        guard let count = self.counts[scope], count.query == nil else { return }
        self.lastQuery += 1
        let id = self.lastQuery
        self.counts[scope]?.query = id
        func attempt(triesLeft: Int) {
            guard self.counts[scope]?.query == id else { return }
            guard triesLeft > 0 else { return self.receive(nil, for: id) }
            if let bytes = self.count(scope) { return self.receive(bytes, for: id) }
            let voters = (self.node.cache.configuration?.voters ?? []).map(\.host)
            if let voter = voters.dropFirst(triesLeft % max(1, voters.count)).first {
                self.node.send(.space(.query(id: id, scope)), to: voter)
            }
            self.node.loop.assumeIsolated().scheduleTask(in: Self.interval) {
                self.node.refresh { attempt(triesLeft: triesLeft - 1) }
            }
        }
        self.node.loop.assumeIsolated().scheduleTask(deadline: count.takenAt + Self.interval) {
            attempt(triesLeft: Limits.voterCount)
        }
    }

    func receive(_ bytes: Int?, for id: UInt64) {
        guard let (scope, count) = self.counts.first(where: { $0.value.query == id }) else {
            return
        }
        self.counts[scope] = Count(bytes: bytes ?? count.bytes, takenAt: self.node.loop.now)
        for resume in count.waiting { resume() }
    }

    /// Returns the bytes in a scope, or `nil` if this host does not have all entries.
    func count(_ scope: Scope) -> Int? {
        guard self.node.isCacheComplete else { return nil }
        let taskPrefixes = self.node.cache.tasks.keys.map {
            let isShared = APIAuthorizationPolicy.matches(scope.sharedQueues, "\($0)")
            return "\(BucketName.tasks)/\($0)/\(isShared ? "@" : scope.taskPrefix)"
        }
        var (bytes, covered) = (0, String?.none)
        for prefix in (scope.prefixes + taskPrefixes).sorted(by: { ByteEqualString($0) < .init($1) }
        ) {
            if let covered, prefix.utf8.starts(with: covered.utf8) { continue }
            covered = prefix
            let parts = prefix.utf8.split(
                separator: 0x2F, maxSplits: 1, omittingEmptySubsequences: false
            )
            .map { String(decoding: $0, as: UTF8.self) }
            let (start, isOneBucket) = (ByteEqualString(parts[0]), parts.count == 2)
            let entries = self.node.cache.entries.dropSortedPrefix {
                let bucket = ByteEqualString($0.bucket.text)
                return bucket < start
                    || bucket == start && isOneBucket
                        && ByteEqualString($0.key.text) < .init(parts[1])
            }
            for (entry, cached) in entries {
                guard bytes <= scope.limit,
                    isOneBucket
                        ? ByteEqualString(entry.bucket.text) == start
                            && entry.key.text.utf8.starts(with: parts[1].utf8)
                        : entry.bucket.text.utf8.starts(with: parts[0].utf8)
                else { break }
                // The cluster collects empty tombstones, and no pattern matches an internal bucket.
                guard !cached.record.isEmpty, isOneBucket || !entry.bucket.isInternal else {
                    continue
                }
                bytes += Self.recordOverhead + entry.key.text.utf8.count + cached.record.valueSize
            }
        }
        return bytes
    }
}
