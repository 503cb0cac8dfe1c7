package import HoldfastCore
package import HoldfastRecords

/// Work that cannot move, and that a shutdown of its host would cut off (C9).
package struct UnfinishedWork: Hashable, Sendable {
    package var host: HostName
    /// Identifies a tick through all of its attempts, or else one run.
    package var id: String
}

extension ClusterCache {
    /// Returns the tick, task or one-time run of a key for which a drain of its host waits.
    package func unfinishedWork(of key: Key, _ record: KeyRecord, at now: EventTime)
        -> UnfinishedWork?
    {
        guard let holder = record.holder, !self.isClosed(holder.session),
            let spec = record.job?.spec, !record.isMovable, !record.isTemplateKey,
            spec.runsToEnd || record.runsMigration()
        else { return nil }
        let tick = record.isScheduled ? record.schedule?.run?.tick : nil
        return UnfinishedWork(
            host: holder.session.host, id: tick.map { "\($0.milliseconds)" } ?? "\(record.token)")
    }
}
