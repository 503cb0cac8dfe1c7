package import HoldfastCore

extension KeyRecord {
    /// The uptime after which a service has run well, however that run or any other ended.
    private static let conclusiveUptime = Duration.seconds(600)

    /// Returns how the job's present definition has run.
    ///
    /// - Parameters:
    ///   - tasks: The index of the tasks, if the job is a queue.
    ///   - now: The cluster time.
    /// - Returns: `good` if any run or task went well, even if others have failed.
    package func revisionStatus(tasks: TaskIndex?, at now: WallTime) -> JobRevision.Status {
        guard let job = self.job else { return .untested }
        switch job.kind {
        case .clusterAlerts:
            // They have no run that could fail.
            return .good
        case .queue:
            guard let since = job.revision?.appliedAt else { return .untested }
            if let start = tasks?.lastSuccessStart, start >= since { return .good }
            if let start = tasks?.lastFailureStart, start >= since { return .failed }
            return .untested
        case .oneTime, .scheduled, .task, .attached:
            return self.statusOfRuns(of: job.spec, mustExit: true, at: now)
        case .service, .untilSuccess, .template, .templateKey, .hook:
            return self.statusOfRuns(of: job.spec, mustExit: false, at: now)
        }
    }

    private func statusOfRuns(of spec: JobSpec, mustExit: Bool, at now: WallTime)
        -> JobRevision.Status
    {
        let runs = self.totals?.definitionRuns ?? DefinitionRuns()
        if runs.hasSucceeded { return .good }
        if self.holder?.failure != nil, self.token > self.definitionToken { return .failed }
        if !mustExit, self.hasStayedUp(spec, runs, at: now) { return .good }
        return runs.hasFailed ? .failed : .untested
    }

    /// Returns whether a run has worked, and has outlasted the failures that could still be expected.
    private func hasStayedUp(_ spec: JobSpec, _ runs: DefinitionRuns, at now: WallTime) -> Bool {
        let longestCrash = Duration.milliseconds(runs.longestCrashMilliseconds)
        var readyTime = max(
            .milliseconds(runs.longestOtherRunMilliseconds),
            spec.kind.isAwaitedUntilReady ? longestCrash : .zero)
        if let holder = self.holder, holder.isReady, self.token > self.definitionToken {
            let readyAt = holder.since.milliseconds + Int64(holder.startupMilliseconds)
            readyTime = max(readyTime, .milliseconds(now.milliseconds - readyAt))
        }
        // A definition that crashes after 20 s must not count as good 10 s into its next run.
        let afterCrashes = min(longestCrash * 2, Self.conclusiveUptime)
        // A watchdog must have had the time to fail.
        return readyTime
            >= max(
                ServiceCondition.minimumHealthyTime, afterCrashes,
                spec.plan.health?.watchdog ?? .zero)
    }
}
