import HoldfastCore
import HoldfastJSON
import HoldfastRecords

/// Stores the previous definitions of each job in an internal entry, for `holdfast undo`.
struct JobRevisionController: EntryCompareAndSwapController {
    static let bucket = BucketName.jobRevisions
    private static let maxRevisions = 5
    private static let maxDeletionsPerMinute = 500
    private static let retention = Duration.seconds(30 * 86_400)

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
        guard case .saveRevision(_, _, isDeleted: true) = work else { return nil }
        var window = self.deletions ?? (now.clocks, 0)
        if now.clocks.voterElapsed(since: window.since) > .seconds(60) { window = (now.clocks, 0) }
        window.count += 1
        self.deletions = window
        let hasRevisions = work.entry.flatMap { cache.entries[$0]?.record.value } != nil
        return window.count <= Self.maxDeletionsPerMinute || hasRevisions ? nil : .rateLimited
    }

    func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan {
        var (revisions, results) = (JobRevision.list(in: record), [ControllerOperationResult]())
        for case .saveRevision(_, let newest, _) in batch {
            // A deleted job that was restored has the same definition as its newest revision.
            let job = newest.job.serialized()
            let older = revisions.drop { $0.job.serialized() == job }
            revisions = [newest] + older.prefix(Self.maxRevisions - 1)
            // If the newest does not fit, none remains. Otherwise `undo` would restore an older one.
            while JobRevision.bytes(of: revisions).count > Limits.entryBytes {
                revisions.removeLast()
            }
            results.append(revisions.isEmpty ? .revisionTooLarge : .done)
        }
        // mutant c14RevisionCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        let put = EntryPut(
            value: JobRevision.bytes(of: revisions),
            bindings: EntryLifetimeBindings(timeToLive: Self.retention),
            condition: condition, at: now)
        return PendingCASOperation.Plan(put: put, results: results)
    }
}
