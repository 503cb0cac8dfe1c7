import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Reads what a plan needs, so that it misses no job of a committed deployment (C41).
///
/// Only a mark adds a job to a set. A cache that has seen all marks therefore knows the candidates, and any
/// other first compares all of its keys with a quorum.
struct JobSetSurvey: Sendable {
    private enum Stage { case new, syncing, listing, reading }

    /// The records that a quorum has returned.
    private(set) var records: [Key: KeyRecord] = [:]
    /// The highest number up to which the cache has seen all marks once this survey has ended.
    let horizon: UInt64
    /// The ledger from before the reads, because a later one could call a creation over that a record still awaits.
    let ledger: DeploymentLedger
    private var stage = Stage.new
    private var queue: [NodeRequest] = []
    private var window = RequestWindow()

    /// Creates a survey of the deployments that precede the first staging one in `ledger`.
    init(_ ledger: DeploymentLedger) {
        self.ledger = ledger
        self.horizon =
            ledger.rows.first { $0.state == .staging }.map { $0.number - 1 } ?? ledger.counter
    }

    var isDone: Bool { self.stage == .reading && self.queue.isEmpty && self.window.inFlight == 0 }

    /// Returns the requests that are due.
    ///
    /// `known` is the horizon of this host's last survey, and `keys` returns the jobs to read.
    mutating func nextRequests(
        _ cache: ClusterCache, known: UInt64?, keys: () -> Set<Key>
    ) -> [NodeRequest] {
        while self.queue.isEmpty, self.window.inFlight == 0, self.stage != .reading {
            switch self.stage {
            case .new:
                (self.stage, self.queue) = (.syncing, cache.isComplete ? [] : [.syncAll])
            case .syncing:
                // mutant c41CacheCatchesUp: true
                let isCurrent = cache.isVoter && self.hasSeenAll(after: known, cache)
                (self.stage, self.queue) = (
                    .listing,
                    isCurrent
                        ? [] : [.listUnlearned(RegisterID(bucket: RegisterID.keyBucket, key: ""))]
                )
            case .listing, .reading:
                self.stage = .reading
                self.queue = keys().filter { self.records[$0] == nil && cache.keys[$0] != nil }
                    .sorted().map { .read($0) }
            }
        }
        var requests: [NodeRequest] = []
        while !self.queue.isEmpty, self.window.reserve() {
            requests.append(self.queue.removeLast())
        }
        return requests
    }

    private func hasSeenAll(after known: UInt64?, _ cache: ClusterCache) -> Bool {
        guard let known, known <= self.ledger.counter else { return false }
        let rows = self.ledger.rows.filter { $0.number > known }
        return rows.count == self.ledger.counter - known
            && rows.allSatisfy {
                !$0.isCommitted || cache.index.seenDeployments.contains($0.number)
            }
    }

    /// Handles a response, and repeats the request unless that has succeeded.
    ///
    /// - Returns: Whether it has succeeded.
    mutating func receive(_ response: NodeResponse, to request: NodeRequest) -> Bool {
        self.window.release(after: response)
        switch (request, response) {
        case (.read(let key), .chosen(let record)): self.records[key] = record ?? KeyRecord()
        case (_, .keys(let keys)): self.queue += keys.sorted().map { .read($0) }
        case (_, .synced): break
        // The cache notes an unreadable record, and the plan decides what that means.
        case (.read, _) where !response.isTimeout: break
        default:
            self.queue.append(request)
            return false
        }
        return true
    }
}
