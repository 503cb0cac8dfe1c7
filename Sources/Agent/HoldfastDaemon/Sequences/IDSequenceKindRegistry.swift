import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSequences

/// Decides and records whether a sequence name is free or agreed (N12).
///
/// The first value of the name's entry decides the kind: an `AgreedSequenceRecord`, or a marker for
/// a free sequence. A host without a quorum issues free numbers first and writes the marker later.
///
/// Confined to the API loop.
final class IDSequenceKindRegistry {
    typealias Kind = IDSequenceDocument.Kind

    /// How long the first use of a name waits for a quorum.
    ///
    /// A host that was just partitioned must still respond (N9).
    private static let quorumTimeout = Duration.seconds(1)
    /// The maximum number of entries that one call to `reconcile` writes.
    private static let maxWritesPerRound = 32

    private let node: APILoopNodeClient
    /// The callers that are waiting for a marker write in flight, by sequence name.
    private var waiters: [IDSequenceName: [(Kind?) -> Void]] = [:]
    /// The names whose marker write failed since the last round.
    ///
    /// Requests for them do not wait for a quorum.
    private var deferred: Set<IDSequenceName> = []

    init(_ node: APILoopNodeClient) { self.node = node }

    /// Returns the chosen kind of a sequence, or `nil` if this host has not learned one.
    func kind(of name: IDSequenceName) -> Kind? {
        self.node.cache.kind(ofSequence: name)
    }

    /// Registers a name as a free sequence, unless its kind is already chosen.
    ///
    /// `completion` receives the chosen kind, or `nil` if no quorum responded in time.
    func registerFree(_ name: IDSequenceName, _ completion: @escaping (Kind?) -> Void) {
        guard let entry = EntryID(sequence: name), !self.deferred.contains(name) else {
            return completion(nil)
        }
        self.waiters[name, default: []].append(completion)
        guard self.waiters[name]?.count == 1 else { return }
        let start = NodeDriver.now().clocks
        func finish(_ kind: Kind?) {
            if kind == nil { self.deferred.insert(name) }
            for waiter in self.waiters.removeValue(forKey: name) ?? [] { waiter(kind) }
        }
        func write() {
            let remaining = Self.quorumTimeout - NodeDriver.now().clocks.voterElapsed(since: start)
            guard remaining > .zero else { return finish(nil) }
            let put = EntryPut(
                value: EntryRecord.freeSequenceMarker, condition: .absent, at: WallClock.read())
            self.node.request(.changeEntry(entry, .put(put), within: remaining)) { response in
                switch response {
                case .entry(let record, _): finish(record?.sequenceKind)
                case .unreadable: finish(.agreed)
                case .unknown: write()
                default: finish(nil)
                }
            }
        }
        self.node.refresh {
            self.node.cache.health.status.quorum.isAvailable ? write() : finish(nil)
        }
    }

    /// Records the free sequences that were started without a quorum.
    ///
    /// A name without a kind becomes free. If the name has become agreed in the meantime, its entry
    /// records that the free numbers are void.
    ///
    /// - Parameter summaries: All free sequences that this host knows.
    func reconcile(_ summaries: [IDSequenceSummary]) {
        self.deferred = []
        let unrecorded = summaries.filter { summary in
            guard self.kind(of: summary.name) != .free else { return false }
            return self.agreed(summary.name)?.numbers.conflict?.through ?? 0 < summary.last
        }
        guard !unrecorded.isEmpty else { return }
        self.node.refresh {
            guard self.node.cache.health.status.quorum.isAvailable else { return }
            let now = NodeDriver.now()
            // The first voter acts on behalf of owners that never return.
            let isFirst = self.node.cache.isFirstVoter(at: now)
            let owned = unrecorded.filter {
                isFirst || $0.owners.contains { $0.host == self.node.host }
            }
            for summary in owned.prefix(Self.maxWritesPerRound) {
                self.record(summary, at: self.node.cache.clusterTime(at: now))
            }
        }
    }

    /// Makes one attempt to record a free sequence or its conflict.
    ///
    /// The next round retries a failure.
    private func record(_ summary: IDSequenceSummary, at time: WallTime) {
        guard self.kind(of: summary.name) != nil else {
            return self.registerFree(summary.name) { _ in }
        }
        guard var agreed = self.agreed(summary.name), let entry = EntryID(sequence: summary.name)
        else { return }
        agreed.numbers.voidFreeNumbers(through: summary.last, at: time)
        let value = EntryRecord.encode(
            agreed.numbers, replacing: self.node.cache.entries[entry]?.record)
        let put = EntryPut(
            value: value ?? agreed.numbers.value, condition: .token(agreed.token),
            at: WallClock.read())
        self.node.request(.changeEntry(entry, .put(put), within: nil)) { _ in }
    }

    private func agreed(_ name: IDSequenceName) -> (numbers: AgreedSequenceRecord, token: Token)? {
        guard let record = EntryID(sequence: name).flatMap({ self.node.cache.entries[$0]?.record })
        else { return nil }
        return AgreedSequenceRecord(record).map { ($0, record.token) }
    }
}

extension ClusterCache {
    /// A test of whether a sequence is free or a job uses it so, which also works on another thread.
    var isFreeSequence: @Sendable (IDSequenceName) -> Bool {
        let numbers = self.numberedKeys.compactMap { self.keys[$0]?.record.job?.spec.number }
        return { [entries, used = Set(numbers.filter { !$0.isAgreed }.map(\.sequence))] name in
            let record = EntryID(sequence: name).flatMap { entries[$0]?.record }
            return used.contains(name) || record?.sequenceKind == .free
        }
    }

    /// Returns the chosen kind of a sequence, or `nil` if the cache has no entry for it.
    func kind(ofSequence name: IDSequenceName) -> IDSequenceDocument.Kind? {
        // No free number may be issued under a name that may be agreed.
        EntryID(sequence: name).flatMap {
            self.unreadable.contains($0.register) ? .agreed : self.entries[$0]?.record.sequenceKind
        }
    }
}

extension EntryRecord {
    /// The sequence kind that this entry records, or `nil` if the entry has no value.
    var sequenceKind: IDSequenceDocument.Kind? {
        self.value.map { $0 == Self.freeSequenceMarker ? .free : .agreed }
    }
}
