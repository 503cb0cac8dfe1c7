import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Stores the outcomes of each job's runs in a replicated entry until the job is deleted.
///
/// Every voter learns each outcome and keeps it until the first live voter has written it. An
/// outcome therefore survives the failure of that voter.
struct RunHistoryController: Controller {
    private struct PendingUpdate {
        var history = RunHistoryRecord()
        /// The highest token of the runs that belonged to a deleted job with this key.
        var deletedThroughToken: Token = 0
        /// The round in which this update was created or last written.
        var round: Int
        /// The token of the stored entry that this update was last compared with.
        var comparedToken: Token?

        func merged(into stored: RunHistoryRecord) -> RunHistoryRecord {
            var all = stored
            all.add(self.history.runs)
            all.add(ticks: self.history.ticks)
            all.removeRuns(through: self.deletedThroughToken)
            return all
        }
    }

    /// The maximum number of keys that are written per round, longest waiting first.
    ///
    /// It bounds the load from jobs that fail constantly.
    private static let writesPerRound = 25
    /// The number of rounds that the other voters wait for the first voter before they write a key
    /// themselves.
    private static let fallbackRounds = 8
    /// The size of stored history that delays a key's next write by one more round.
    private static let bytesPerRound = 1000
    private static let warningSubject = "run history"
    /// The time to live of a history entry.
    ///
    /// It removes the history of a job whose deletion no voter observed.
    private static let retention = DurationFormat.maximum

    private var pending: [Key: PendingUpdate] = [:]
    private var round = 0
    /// The maximum number of keys with unwritten outcomes.
    private let maxPendingKeys: Int
    /// The number of outcomes and deletions that were dropped since the backlog became full.
    private var droppedCount = 0
    /// Whether `holdfast status` warns about the backlog.
    private var isWarning = false
    private var isRoundDue = false

    init(maxPendingKeys: Int) { self.maxPendingKeys = maxPendingKeys }

    var interval: Duration? { self.pending.isEmpty && !self.isWarning ? nil : .seconds(1) }

    mutating func observe(_ update: Learner.Update) -> Bool {
        // A record that is learned for the first time, as at startup, is not a change.
        guard case .key(let key, let before?, let chosen) = update else { return false }
        let now = chosen.record
        let outcome = now.lastOutcome?.token == before.lastOutcome?.token ? nil : now.lastOutcome
        let kept = now.schedule?.outcomes ?? []
        let earlier = before.schedule?.outcomes ?? []
        let oldest = earlier.prefix { !kept.contains(where: $0.hasSameStart) }
        let trimmed =
            oldest
            + earlier[oldest.endIndex...].filter {
                $0.isBackfill && !kept.contains(where: $0.hasSameStart)
            }
        guard now.kind?.isCopy != true, !before.isTemplateKey else { return false }
        let isDeleted = before.job != nil && now.job == nil
        guard outcome != nil || !trimmed.isEmpty || isDeleted else { return false }
        guard self.pending[key] != nil || self.pending.count < self.maxPendingKeys else {
            self.droppedCount += 1
            return self.droppedCount == 1
        }
        var update = self.pending.removeValue(forKey: key) ?? PendingUpdate(round: self.round)
        if let outcome { update.history.add([outcome]) }
        update.history.add(ticks: trimmed)
        if now.job == nil {
            update.deletedThroughToken = now.token
            update.comparedToken = nil
        }
        self.pending[key] = update
        return false
    }

    mutating func startRound() { self.isRoundDue = true }

    /// Ignores the response, because the next round finds the result in the cache.
    func receive(_ response: NodeResponse, for tag: Void) -> Bool { false }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Void>] {
        // Only voters write the history.
        let isVoter = cache.configuration?.voter(cache.host) != nil
        if !isVoter, !self.isWarning { self.droppedCount = 0 }
        let warning = self.reportDrops()
        guard exchange(&self.isRoundDue, with: false) else { return warning }
        if !isVoter { self.pending = [:] }
        let writes = self.flush(cache, at: now)
        return warning + writes + self.reportRecovery()
    }

    /// Adds a warning to `holdfast status` and the event log after the first dropped record.
    private mutating func reportDrops() -> [ControllerRequest<Void>] {
        guard self.droppedCount > 0, !exchange(&self.isWarning, with: true) else { return [] }
        let text =
            "the run history of \(self.maxPendingKeys) jobs is waiting to be written; until this "
            + "backlog shrinks, 'holdfast history' may omit runs of other jobs"
        return [.effect(.setWarnings([text], subject: Self.warningSubject))]
    }

    /// Clears the warning once half of the backlog is written, and reports the number of dropped
    /// records.
    private mutating func reportRecovery() -> [ControllerRequest<Void>] {
        guard self.isWarning, self.pending.count <= self.maxPendingKeys / 2 else { return [] }
        let text = "the run history backlog has cleared; records dropped: \(self.droppedCount)"
        self.droppedCount = 0
        self.isWarning = false
        return [
            .effect(.logEvent(ClusterEventLogEntry(kind: .warning, text: text))),
            .effect(.setWarnings([], subject: Self.warningSubject)),
        ]
    }

    private static func entry(_ key: Key) -> EntryID { EntryID(bucket: .runs, key: key) }

    private static func decode(_ entry: EntryRecord?) -> RunHistoryRecord {
        entry?.value(as: RunHistoryRecord.self) ?? RunHistoryRecord()
    }

    private mutating func flush(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<
        Void
    >] {
        self.round += 1
        var due: [(round: Int, key: Key)] = []
        for (key, var update) in self.pending
        where !cache.unreadable.contains(Self.entry(key).register) {
            let entry = cache.entries[Self.entry(key)]?.record
            if update.comparedToken != entry?.token ?? 0 {
                let stored = Self.decode(entry)
                update.history.subtract(stored)
                update.comparedToken = entry?.token ?? 0
                let isWritten = update.merged(into: stored).bytes == stored.bytes
                self.pending[key] = isWritten ? nil : update
                if isWritten { continue }
            }
            let round = update.round + (entry?.valueSize ?? 0) / Self.bytesPerRound
            if round < self.round { due.append((round, key)) }
        }
        self.pending.shrink()
        let isFirst = cache.isFirstVoter(at: now)
        guard isFirst || cache.health.status.quorum.isAvailable else { return [] }
        // The first voter may have restarted and may not know these outcomes.
        if !isFirst { due = due.filter { $0.round + Self.fallbackRounds < self.round } }
        let limit = isFirst ? Self.writesPerRound : Self.writesPerRound / 5
        return due.sorted(by: <).prefix(limit).compactMap { _, key in
            let entry = cache.entries[Self.entry(key)]?.record
            guard let all = self.pending[key]?.merged(into: Self.decode(entry)) else { return nil }
            self.pending[key]?.round = self.round
            // mutant c14HistoryCompareAndSwap: .any
            let condition: EntryCondition = .unchanged(entry)
            let request = NodeRequest.write(
                all.runs.isEmpty ? nil : all.bytes, to: Self.entry(key), if: condition,
                keep: Self.retention, at: now.wall)
            return .node(request, ())
        }
    }

    /// Returns the outcomes in `entry` and those that are not written yet.
    func history(of key: Key, stored entry: EntryRecord?) -> RunHistoryRecord {
        let stored = Self.decode(entry)
        return self.pending[key]?.merged(into: stored) ?? stored
    }
}
