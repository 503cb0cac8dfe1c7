import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Submits requests to `AgreedSequenceController`, and reads agreed sequences from the cache.
///
/// Confined to the API loop.
struct AgreedSequenceAllocator {
    private let context: APIServiceContext
    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) { self.context = context }

    /// Returns this host's cached state of a sequence (P10), or `nil` if no number has been issued.
    func cachedRecord(_ name: IDSequenceName) -> AgreedSequenceRecord? {
        guard let entry = EntryID(sequence: name) else { return nil }
        return self.node.cache.entries[entry].flatMap { AgreedSequenceRecord($0.record) }
    }

    /// Returns whether the cached entry shows that a recovery has put the sequence on hold (R8).
    func isHeld(_ name: IDSequenceName) -> Bool {
        EntryID(sequence: name).flatMap { self.node.cache.entries[$0]?.record.fence } ?? 0 > 0
    }

    /// All agreed sequences in this host's cache, sorted by name.
    var all: [(IDSequenceName, AgreedSequenceRecord)] {
        self.node.cache.entries.dropSortedPrefix { $0.bucket < .sequences }
            .prefix { $0.key.bucket == .sequences }.compactMap { entry, _ in
                guard let name = try? IDSequenceName(entry.key.text) else { return nil }
                return self.cachedRecord(name).map { (name, $0) }
            }
    }

    /// Fetches a sequence from the voters if the cache is incomplete.
    ///
    /// Calls `body` even if the fetch fails.
    func refresh(_ name: IDSequenceName, _ body: @escaping () -> Void) {
        guard !self.node.isCacheComplete, let entry = EntryID(sequence: name) else { return body() }
        self.node.request(.readEntry(entry, within: nil)) { _ in body() }
    }

    /// Performs `work` on the sequence `name`, and calls `completion` with the numbers or an error.
    func submit(
        _ work: ControllerOperation, of name: IDSequenceName,
        _ completion: @escaping (Result<ClosedRange<UInt64>, APIFailure>) -> Void
    ) {
        self.node.controllers.submit(work) { result in
            let failure: APIFailure
            switch result {
            case .numbers(let numbers): return completion(.success(numbers))
            case .sequenceIsFree:
                failure = IDSequenceService.kindMismatchError(name, isAgreed: true)
            case .sequenceHeld(let last): failure = Self.heldError(name, last: last)
            case .sequenceExhausted(let last, let maximum):
                let remaining = maximum - min(last, maximum)
                failure = APIFailure(
                    status: 409, summary: "cannot get a number from sequence '\(name)'",
                    why: "the sequence ends at \(maximum) and has \(remaining) left",
                    next: (remaining > 0 ? "request fewer numbers" : "use another sequence")
                        + "; no number was issued", exit: .badData)
            case .failed(let response):
                failure = self.context.failure(
                    "cannot get a number from sequence '\(name)'", response,
                    next: "restore the quorum and try again; no number was issued",
                    checkWith: "holdfast seq list \(shell: name)")
            default: failure = Self.contentionError(name)
            }
            completion(.failure(failure))
        }
    }

    private static func heldError(_ name: IDSequenceName, last: UInt64) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot get a number from sequence '\(name)'",
            why: "the sequence is held after a recovery, because the lost hosts may have "
                + "issued numbers above \(last)",
            next: "find the highest number in use, then run "
                + "'holdfast seq resume \(shell: name) --above NUMBER'", exit: .temporary)
    }

    private static func contentionError(_ name: IDSequenceName) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot get a number from sequence '\(name)'",
            why: "every attempt conflicted with a request from another host",
            next: "try again; no number was issued", exit: .temporary)
    }

}
