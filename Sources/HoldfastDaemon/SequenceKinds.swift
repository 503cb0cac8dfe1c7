import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSequences

/// Decides and remembers whether a name is a free or an agreed sequence (N12).
///
/// The first value of the name's entry decides: either `AgreedNumbers` or a marker for a free
/// sequence. A host without a quorum gives free numbers first and writes the marker later.
///
/// Confined to the loop of the API.
final class SequenceKinds {
    typealias Kind = SequenceDocument.Kind

    /// How long a first use waits for a quorum: a host that was just cut off must still answer (N9).
    private static let patience = Duration.seconds(1)
    /// The most entries that one round of `reconcile` writes.
    private static let writeLimit = 32

    private let port: HostPort
    /// The callers that wait for a marker that is being written.
    private var waiters: [SequenceName: [(Kind?) -> Void]] = [:]
    /// Names whose marker could not be written since the last round; requests for them do not wait.
    private var deferred: Set<SequenceName> = []

    init(_ port: HostPort) { self.port = port }

    /// The kind that this host knows to be chosen; `nil` if it knows of none.
    func kind(of name: SequenceName) -> Kind? {
        self.port.view.kind(ofSequence: name)
    }

    /// Makes a name a free sequence, unless its kind is already chosen.
    ///
    /// `answer` gets the chosen kind, or `nil` if no quorum answered in time.
    func registerFree(_ name: SequenceName, _ answer: @escaping (Kind?) -> Void) {
        guard let entry = EntryID(sequence: name), !self.deferred.contains(name) else {
            return answer(nil)
        }
        self.waiters[name, default: []].append(answer)
        guard self.waiters[name]?.count == 1 else { return }
        let start = HostDriver.now().moment
        func finish(_ kind: Kind?) {
            if kind == nil { self.deferred.insert(name) }
            for waiter in self.waiters.removeValue(forKey: name) ?? [] { waiter(kind) }
        }
        func write() {
            let left = Self.patience - HostDriver.now().moment.voterElapsed(since: start)
            guard left > .zero else { return finish(nil) }
            let put = EntryPut(
                value: EntryRecord.freeSequenceMarker, condition: .absent, at: WallClock.read())
            self.port.ask(.changeEntry(entry, .put(put), within: left)) { response in
                switch response {
                case .entry(let record, _): finish(record?.sequenceKind)
                case .unknown: write()
                default: finish(nil)
                }
            }
        }
        self.port.look { self.port.view.vitals.status.quorum.isThere ? write() : finish(nil) }
    }

    /// Records the free sequences that began without a quorum.
    ///
    /// A name without a kind becomes free. If the name has become agreed in the meantime, its entry
    /// records that the free numbers are void.
    ///
    /// - Parameter summaries: All free sequences that this host knows.
    func reconcile(_ summaries: [SequenceSummary]) {
        self.deferred = []
        let open = summaries.filter { summary in
            guard self.kind(of: summary.name) != .free else { return false }
            return self.agreed(summary.name)?.numbers.conflict?.through ?? 0 < summary.last
        }
        guard !open.isEmpty else { return }
        self.port.look {
            guard self.port.view.vitals.status.quorum.isThere else { return }
            let now = HostDriver.now()
            // The first voter acts for owners that never come back.
            let isFirst = self.port.isFirstVoter(at: now)
            let own = open.filter { isFirst || $0.owners.contains { $0.host == self.port.host } }
            for summary in own.prefix(Self.writeLimit) {
                self.record(summary, at: self.port.view.clusterTime(at: now))
            }
        }
    }

    /// Makes one attempt; the next round repeats it if it fails.
    private func record(_ summary: SequenceSummary, at time: WallTime) {
        guard self.kind(of: summary.name) != nil else {
            return self.registerFree(summary.name) { _ in }
        }
        guard var agreed = self.agreed(summary.name), let entry = EntryID(sequence: summary.name)
        else { return }
        agreed.numbers.voidFreeNumbers(through: summary.last, at: time)
        let put = EntryPut(
            value: agreed.numbers.value, condition: .token(agreed.token), at: WallClock.read())
        self.port.ask(.changeEntry(entry, .put(put), within: nil)) { _ in }
    }

    private func agreed(_ name: SequenceName) -> (numbers: AgreedNumbers, token: Token)? {
        guard let record = EntryID(sequence: name).flatMap({ self.port.view.entries[$0]?.record })
        else { return nil }
        return AgreedNumbers(record).map { ($0, record.token) }
    }
}

extension HostView {
    /// The kind of a sequence, if this host knows that one is chosen.
    func kind(ofSequence name: SequenceName) -> SequenceDocument.Kind? {
        EntryID(sequence: name).flatMap { self.entries[$0]?.record.sequenceKind }
    }
}

extension EntryRecord {
    /// The kind that the entry of a sequence records; `nil` if it has no value.
    var sequenceKind: SequenceDocument.Kind? {
        self.value.map { $0 == Self.freeSequenceMarker ? .free : .agreed }
    }
}

extension EntryID {
    /// The entry of a sequence; every valid name is a valid key.
    init?(sequence name: SequenceName) {
        guard let key = try? Key(name.text) else { return nil }
        self.init(bucket: .sequences, key: key)
    }
}
