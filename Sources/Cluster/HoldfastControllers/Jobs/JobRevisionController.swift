import HoldfastCore
import HoldfastRecords

/// Saves the last revision of each job that a client deletes, for `holdfast undo` (C25).
struct JobRevisionController: EntryCompareAndSwapController {
    static let bucket = BucketName.jobRevisions

    var pending = PendingCASOperation()
    /// The start of the current one-minute window, and the number of jobs deleted in it.
    private var deletions: (since: ClockReading, count: Int)?

    /// Limits the rate at which the definitions of deleted jobs are saved.
    ///
    /// A job that has older revisions is always saved, because `undo` would otherwise restore one
    /// of those.
    mutating func localResult(
        of work: ControllerOperation, _ cache: ClusterCache, at now: EventTime
    )
        -> ControllerOperationResult?
    {
        var window = self.deletions ?? (now.clocks, 0)
        if now.clocks.voterElapsed(since: window.since) > .seconds(60) { window = (now.clocks, 0) }
        window.count += 1
        self.deletions = window
        let hasRevisions = work.entry.flatMap { cache.entries[$0]?.record.value } != nil
        return window.count <= RevisionHistory.maxSavedDeletions || hasRevisions
            ? nil : .rateLimited
    }

    func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan {
        var history = RevisionHistory(in: record)
        for case .saveRevision(_, let revision) in batch {
            history.save(revision, keeping: revision.deletion?.base ?? 0)
        }
        // mutant c14RevisionCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        let put = EntryPut(
            value: history.bytes,
            bindings: EntryLifetimeBindings(timeToLive: RevisionHistory.retention),
            condition: condition, at: now)
        return PendingCASOperation.Plan(put: put, results: batch.map { _ in .done })
    }
}
