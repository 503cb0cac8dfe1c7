import HoldfastControllers
import HoldfastCore
import HoldfastRecords

extension KeyRecord {
    /// The uptime after which a service has run well, unless it has failed before.
    private static let minimumUptime = Duration.seconds(5)
    /// The uptime after which a service has run well, however that run or any other ended.
    private static let conclusiveUptime = Duration.seconds(600)

    /// Returns how the job's present definition has run.
    ///
    /// - Parameters:
    ///   - tasks: The index of the tasks, if the job is a queue.
    ///   - now: The cluster time.
    /// - Returns: `good` if any run or task went well, even if others have failed.
    func revisionStatus(tasks: TaskIndex?, at now: WallTime) -> JobRevision.Status {
        guard let job = self.job else { return .untested }
        // The cluster alerts have no run that could fail.
        if job.spec.isClusterAlerts { return .good }
        if job.spec.queue != nil {
            guard let since = job.revision?.appliedAt else { return .untested }
            if let start = tasks?.lastSuccessStart, start >= since { return .good }
            if let start = tasks?.lastFailureStart, start >= since { return .failed }
            return .untested
        }
        let runs = self.totals?.definitionRuns ?? DefinitionRuns()
        if runs.hasSucceeded { return .good }
        let mustExit =
            job.spec.schedule != nil || job.spec.restart.condition == .never && !job.spec.isService
        if !mustExit, self.hasStayedUp(job.spec, runs, at: now) { return .good }
        return runs.hasFailed ? .failed : .untested
    }

    /// Returns whether a run has stayed up for long enough to show that the definition works.
    private func hasStayedUp(_ spec: JobSpec, _ runs: DefinitionRuns, at now: WallTime) -> Bool {
        let longestCrash = Duration.milliseconds(runs.longestCrashMilliseconds)
        let longestRun = max(
            .milliseconds(runs.longestOtherRunMilliseconds), spec.isService ? longestCrash : .zero)
        // The time at which a run became ready is unknown, so the latest possible one is assumed.
        var uptimes = [longestRun - (spec.readinessLimit ?? .zero)]
        if let holder = self.holder, holder.isReady, self.token > self.definitionToken {
            uptimes.append(.milliseconds(now.milliseconds - holder.since.milliseconds))
        }
        // A definition that crashes after 20 s must not count as good 10 s into its next run.
        let afterCrashes = min(longestCrash * 2, Self.conclusiveUptime)
        let required = max(Self.minimumUptime, afterCrashes, spec.plan.health?.verdictTime ?? .zero)
        return uptimes.contains { $0 >= required }
    }
}

extension HealthCheck {
    /// The longest time that the check takes to stop a run that was never healthy.
    fileprivate var verdictTime: Duration {
        let probing = self.probe == nil ? .zero : (self.interval + self.timeout) * Int(self.retries)
        return max(probing, self.watchdog ?? .zero)
    }
}
