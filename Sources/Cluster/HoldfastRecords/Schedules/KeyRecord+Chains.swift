package import HoldfastCore

/// The run of a scheduled dependency, whose files the dependent's tick may need.
package struct FollowedRun: Hashable, Sendable {
    package var key: Key
    package var host: HostName
}

/// Keeps a chain of scheduled jobs on one host (C17).
extension KeyRecord {
    /// Returns the scheduled dependency on whose host this job's ticks run, if there is one.
    package func followedKey(in jobs: borrowing some JobLookup & ~Copyable) -> Key? {
        guard let spec = self.job?.spec, spec.mayFollowDependency else { return nil }
        let scheduled = spec.dependencies.filter { jobs.knownRecord(of: $0)?.isScheduled == true }
        if case .job(let key) = spec.placement.companion {
            return scheduled.contains(key) ? key : nil
        }
        // Only an earlier release has stored several without `with`.
        return scheduled.count == 1 ? scheduled[0] : nil
    }

    /// Returns the run on whose host alone a run of this job may start, or `nil` if any host will do.
    ///
    /// - Parameters:
    ///   - key: The key of this job.
    ///   - due: The undecided tick that would start, or `nil` for the job's present attempt.
    ///   - jobs: The other jobs.
    /// - Returns: The run that releases the tick, unless `hosts.require` excludes its host. Without one, a
    ///   manual run follows the last success.
    package func followedRun(
        of key: Key, forTick due: WallTime? = nil, in jobs: borrowing some JobLookup & ~Copyable
    )
        -> FollowedRun?
    {
        guard let followed = self.followedKey(in: jobs),
            let dependency = jobs.knownRecord(of: followed)
        else { return nil }
        let manual = due == nil ? self.schedule?.run.flatMap { $0.isManual ? $0 : nil } : nil
        let time = due ?? manual.map { $0.request?.tick ?? $0.tick }
        guard let tick = self.dependentTick(of: key, due: time, in: jobs) else { return nil }
        var host = manual == nil ? nil : dependency.schedule?.lastSuccess?.host
        let run = dependency.dependencyRun(for: tick, jobs.calendar(of: followed))
        if case .succeeded(let other) = run.state { host = other }
        // mutant c17StepFollowsItsTick: if host != nil { host = dependency.schedule?.lastSuccess?.host }
        guard let host, self.mayFollow(to: host, in: jobs) else { return nil }
        return FollowedRun(key: followed, host: host)
    }

    /// Returns whether `hosts.require` permits a host, or that host's labels are unknown.
    package func mayFollow(to host: HostName, in jobs: borrowing some JobLookup & ~Copyable) -> Bool
    {
        guard let placement = self.job?.spec.placement else { return false }
        if let known = jobs.candidate(host) { return PlacementOrder.isEligible(known, placement) }
        return placement.requiredHosts.isEmpty || placement.requiredHosts.contains(host.text)
    }
}

extension JobSpec {
    /// Whether the job's ticks follow a dependency, if that has a schedule.
    package var mayFollowDependency: Bool {
        !self.dependencies.isEmpty && self.kind == .scheduled && self.placement.companion != .nobody
    }
}
