import HoldfastCore
import HoldfastJSON
import HoldfastRecords

/// Stores the previous definitions of each job in an internal entry, for `holdfast undo`.
struct JobRevisionController: EntryCompareAndSwapController {
    static let bucket = BucketName.jobRevisions
    private static let maxDeletionsPerMinute = 500
    /// How long the revisions of a deleted job are kept.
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
        guard case .saveRevision(_, _, successor: nil) = work else { return nil }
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
        var retention: Duration?
        for case .saveRevision(_, var revision, let successor) in batch {
            // A definition that can never fit must not displace the others.
            if JobRevision.bytes(of: [revision]).count > Limits.entryBytes { revision.job = nil }
            revisions = revisions.merging(revision)
            revisions.trim(successor: successor)
            let isLost = revisions.contains { $0.number == revision.number && $0.job == nil }
            results.append(isLost ? .revisionTooLarge : .done)
            retention = successor == nil ? Self.retention : nil
        }
        // mutant c14RevisionCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        let put = EntryPut(
            value: JobRevision.bytes(of: revisions),
            bindings: EntryLifetimeBindings(timeToLive: retention),
            condition: condition, at: now)
        return PendingCASOperation.Plan(put: put, results: results)
    }
}
