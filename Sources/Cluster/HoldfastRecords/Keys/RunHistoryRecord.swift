package import HoldfastCore

/// The outcomes of a job's recent runs.
///
/// It keeps the last 20 runs and all runs of the last two days, up to 300 in total. It also keeps
/// the tick outcomes of that period which the job's record has dropped.
package struct RunHistoryRecord: StoredRecord, Hashable, Sendable {
    private static let minimumRunCount = 20
    private static let retentionMilliseconds: Int64 = 2 * 86_400_000
    /// The maximum number of runs to keep.
    ///
    /// This covers two days of a job that runs every ten minutes, in 15 KB.
    private static let maximumRunCount = 300
    /// Each run can be followed by a range of ticks that did not run.
    private static let maximumTickCount = 2 * maximumRunCount
    private static let version: UInt8 = 2
    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128,
            ByteCodec<[TickOutcome]> {
                $0.write(packed: $1)
            } read: { (r) throws(WireFormatError) in
                try r.packedOutcomes(limit: Self.maximumTickCount)
            }, default: [], get: { $0.ticks }, set: { $0.ticks = $1 })
    ]
    private static let noteFields = TickNotes.fields(from: 129)

    /// The outcomes of the runs, sorted by fencing token.
    package private(set) var runs: [RunOutcome] = []
    /// The outcomes that were trimmed from the job's record, in the order in which they were recorded.
    package private(set) var ticks: [TickOutcome] = []
    /// The fields of a later release, which a rewrite keeps.
    private var unknownFields = UnknownFields()

    package init() {}

    /// Adds runs to the history, ignoring duplicates, and discards the runs that are too old.
    package mutating func add(_ new: [RunOutcome]) {
        for run in new {
            let before = self.runs.lastIndex { $0.token <= run.token }
            guard before.map({ self.runs[$0].token }) != run.token else { continue }
            self.runs.insert(run, at: before.map { $0 + 1 } ?? 0)
        }
        guard let newest = self.runs.last?.endedAt.milliseconds else { return }
        let old = self.runs.dropLast(Self.minimumRunCount).prefix {
            newest - $0.endedAt.milliseconds > Self.retentionMilliseconds
        }
        self.runs.removeFirst(max(old.count, self.runs.count - Self.maximumRunCount))
    }

    /// Adds tick outcomes, ignoring duplicates.
    ///
    /// The texts of a run are only kept in `runs`.
    package mutating func add(ticks new: some Sequence<TickOutcome>) {
        for var tick in new {
            if case .ended(var result) = tick.kind {
                (result.details.message, result.details.lastLine) = (nil, nil)
                tick.kind = .ended(result)
            }
            guard let index = self.ticks.lastIndex(where: tick.hasSameStart) else {
                self.ticks.append(tick)
                continue
            }
            if tick.count > self.ticks[index].count { self.ticks[index] = tick }
        }
        self.ticks.removeFirst(max(0, self.ticks.count - Self.maximumTickCount))
    }

    /// Removes all runs through `token`, after their job was deleted, and the ticks of all runs that are gone.
    package mutating func removeRuns(through token: Token) {
        self.runs.removeAll { $0.token <= token }
        guard let first = self.runs.first else { return self.ticks = [] }
        // The ticks that a run has displaced are recorded before its own.
        let last = self.ticks.lastIndex {
            if case .ended(let result) = $0.kind { result.token < first.token } else { false }
        }
        self.ticks.removeFirst(last.map { $0 + 1 } ?? 0)
    }

    /// Returns the tick outcomes that precede those of `state`, with the texts of their runs.
    package func ticks(before state: ScheduleState) -> [TickOutcome] {
        let details = Dictionary(self.runs.map { ($0.token, $0.details) }) { $1 }
        return self.ticks.filter { !state.outcomes.contains(where: $0.hasSameStart) }.map { tick in
            guard case .ended(var result) = tick.kind else { return tick }
            var tick = tick
            result.details = details[result.token] ?? result.details
            tick.kind = .ended(result)
            return tick
        }
    }

    /// Removes the runs and ticks that `other` also contains.
    package mutating func subtract(_ other: RunHistoryRecord) {
        let tokens = Set(other.runs.map(\.token))
        self.runs.removeAll { tokens.contains($0.token) }
        self.ticks.removeAll(where: Set(other.ticks).contains)
    }

    /// The encoded history, limited to the newest runs that fit in one key-value entry.
    package var bytes: [UInt8] {
        var kept = self
        while true {
            var out = ByteWriter()
            out.write(Self.version)
            out.write(list: kept.runs) { $0.write($1) }
            out.write(trailing: Self.trailingFields, of: kept)
            out.write(trailing: Self.noteFields, of: TickNotes(of: kept.ticks))
            out.write(self.unknownFields)
            if out.count <= Limits.entryBytes || kept.runs.isEmpty { return out.bytes }
            kept.removeRuns(through: kept.runs[max(1, kept.runs.count / 8) - 1].token)
        }
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.version else { throw .unknown }
        self.runs = try input.list(limit: Self.maximumRunCount) { (r) throws(WireFormatError) in
            try r.runOutcome()
        }
        self = try input.read(trailing: Self.trailingFields, into: self)
        self.ticks = try input.read(trailing: Self.noteFields, into: TickNotes()).added(
            to: self.ticks)
        self.unknownFields = try input.finishWithUnknownFields()
    }
}
