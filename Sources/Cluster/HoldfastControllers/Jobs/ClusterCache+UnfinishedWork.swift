import HoldfastCalendar
package import HoldfastCore
package import HoldfastRecords

/// Work that cannot move, and that a shutdown of its host would cut off (C9).
package struct UnfinishedWork: Hashable, Sendable {
    package var host: HostName
    /// Identifies a tick through all of its attempts, or else one run.
    package var id: String
    /// The jobs before this one in its chain, nearest first.
    package var predecessors: [Key] = []
}

extension ClusterCache {
    /// The maximum number of predecessors, which also ends the search in a cycle.
    private static let chainLimit = 32

    /// Returns the tick, task or one-time run of a key for which a drain of its host waits.
    package func unfinishedWork(of key: Key, _ record: KeyRecord, at now: EventTime)
        -> UnfinishedWork?
    {
        guard let holder = record.holder else { return self.followingTick(key, record, at: now) }
        guard !self.isClosed(holder.session), let spec = record.job?.spec, !record.isMovable,
            !record.isTemplateKey, spec.kind.runsToEnd || record.runsMigration
        else { return nil }
        guard record.isScheduled, let tick = record.schedule?.run?.tick else {
            return UnfinishedWork(host: holder.session.host, id: "\(record.token)")
        }
        return self.work(tick, of: record, on: holder.session.host)
    }

    /// Returns a due tick that has not started, and must follow its dependency to a host (C17).
    private func followingTick(_ key: Key, _ record: KeyRecord, at now: EventTime)
        -> UnfinishedWork?
    {
        let time = self.clusterTime(at: now)
        guard let followed = record.followedKey(in: self),
            record.job?.isWanted == true, record.canStart(at: time), let state = record.schedule,
            state.held == nil, let calendar = self.calendars[key],
            let tick = state.run?.tick ?? calendar.latestTick(through: calendar.tick(dueAt: time)),
            state.run != nil || tick > max(state.decidedThrough, calendar.tick(dueAt: state.since))
        else { return nil }
        let unmet = self.unmetDependencies(of: key, record, at: time)
        guard !unmet.contains(where: \.needsOperator) else { return nil }
        let host =
            unmet.contains { $0.key == followed }
            ? self.keys[followed]?.record.holder?.session.host
            : record.followedRun(of: key, forTick: state.run == nil ? tick : nil, in: self)?.host
        guard let host, record.mayFollow(to: host, in: self) else { return nil }
        return self.work(tick, of: record, on: host)
    }

    private func work(_ tick: WallTime, of record: KeyRecord, on host: HostName) -> UnfinishedWork {
        var work = UnfinishedWork(host: host, id: "\(tick.milliseconds)")
        var link = record
        while work.predecessors.count < Self.chainLimit,
            let key = link.followedKey(in: self),
            let next = self.keys[key]?.record
        {
            work.predecessors.append(key)
            link = next
        }
        return work
    }
}
