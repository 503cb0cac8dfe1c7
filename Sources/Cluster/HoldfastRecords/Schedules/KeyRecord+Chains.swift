package import HoldfastCore

/// The run of a scheduled dependency, whose files the dependent's tick may need.
package struct FollowedRun: Hashable, Sendable {
    package var key: Key
    package var host: HostName
}

/// Keeps a chain of scheduled jobs on one host (C17).
extension KeyRecord {
    /// Returns the scheduled dependency on whose host this job's ticks run, if there is one.
    package func followedKey(record: (Key) -> KeyRecord?) -> Key? {
        guard let spec = self.job?.spec, spec.mayFollowDependency else { return nil }
        let scheduled = spec.dependencies.filter { record($0)?.isScheduled == true }
        if case .job(let key) = spec.placement.companion {
            return scheduled.contains(key) ? key : nil
        }
        // Only an earlier release has stored several without `with`.
        return scheduled.count == 1 ? scheduled[0] : nil
    }

    /// Returns the run on whose host alone the job's next run may start, or `nil` if any host will do.
    ///
    /// - Parameters:
    ///   - record: Returns the known record of a key.
    ///   - candidate: Returns a host with its last known labels.
    /// - Returns: The last successful run of the followed job, unless `hosts.require` excludes its host.
    ///   Only a manual run follows a backfill.
    package func followedRun(
        record: (Key) -> KeyRecord?, candidate: (HostName) -> PlacementOrder.Candidate?
    ) -> FollowedRun? {
        guard let key = self.followedKey(record: record),
            let host = record(key)?.schedule?.lastSuccess(
                countsBackfills: self.schedule?.run?.isManual == true)?.host,
            self.mayFollow(to: host, candidate: candidate)
        else { return nil }
        return FollowedRun(key: key, host: host)
    }

    /// Returns whether `hosts.require` permits a host, or that host's labels are unknown.
    package func mayFollow(
        to host: HostName, candidate: (HostName) -> PlacementOrder.Candidate?
    ) -> Bool {
        guard let placement = self.job?.spec.placement else { return false }
        if let known = candidate(host) { return PlacementOrder.isEligible(known, placement) }
        return placement.requiredHosts.isEmpty || placement.requiredHosts.contains(host.text)
    }
}

extension JobSpec {
    /// Whether the job's ticks follow a dependency, if that has a schedule.
    package var mayFollowDependency: Bool {
        !self.dependencies.isEmpty && self.kind == .scheduled && self.placement.companion != .nobody
    }
}

extension ScheduleState {
    /// Returns the latest successful run that the history has.
    func lastSuccess(countsBackfills: Bool) -> TickRunResult? {
        for outcome in self.outcomes.reversed() where countsBackfills || !outcome.isBackfill {
            if case .ended(let run) = outcome.kind, run.status == .succeeded { return run }
        }
        return nil
    }
}
