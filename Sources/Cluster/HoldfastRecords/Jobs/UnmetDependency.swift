package import HoldfastCore

/// A job in `depends_on` that keeps its dependent from starting (C17).
package struct UnmetDependency: Hashable, Sendable {
    package enum Reason: Hashable, Sendable {
        /// The dependency is a service that is not ready.
        case notReady
        /// The dependency has yet to succeed.
        case notFinished
        /// The dependency has a schedule, is not running, and has yet to succeed.
        case awaitsTick
        /// A tick waits for the latest tick of a scheduled dependency, which has yet to end.
        case tickInProgress
        /// A tick waits for a scheduled dependency whose latest tick has failed or did not run.
        case tickFailed
        /// A tick must run where the dependency has, and that host is down.
        case hostIsDown(HostName, readsTick: Bool)
        /// The dependency starts on demand, and nothing has started it.
        case notStarted
        case stopped
        /// The dependency has failed and is not restarted.
        case failed
        case missing
        /// A later release has written the dependency (P20).
        case unreadable
        /// The dependency depends on the job in turn. The keys begin and end with the job.
        case cycle([Key])
    }

    package var key: Key
    package var reason: Reason

    /// Whether the dependency stays unmet until a user acts.
    package var needsOperator: Bool {
        switch self.reason {
        case .stopped, .failed, .missing, .unreadable, .cycle, .tickFailed, .hostIsDown: true
        case .notReady, .notFinished, .awaitsTick, .notStarted, .tickInProgress: false
        }
    }

    package init(key: Key, reason: Reason) {
        self.key = key
        self.reason = reason
    }

    /// The description for users, such as "waiting for db".
    package var text: String {
        switch self.reason {
        case .notReady, .notStarted: "waiting for \(self.key)"
        case .notFinished: "waiting for \(self.key) to finish"
        case .awaitsTick: "waiting for a scheduled run of \(self.key) to succeed"
        case .tickInProgress: "waiting for the latest tick of \(self.key) to succeed"
        case .tickFailed: "waiting for \(self.key), whose latest tick did not succeed"
        case .hostIsDown(let host, let readsTick):
            "waiting for host \(host), on which \(self.key) has run; to move both, repeat it with "
                + (readsTick
                    ? "'holdfast run-now \(shell: self.key) --at TIME'"
                    : "'holdfast run-now \(shell: self.key)'")
        case .stopped: "waiting for \(self.key), which is stopped"
        case .failed: "waiting for \(self.key), which has failed"
        case .missing: "waiting for \(self.key), which does not exist"
        case .unreadable: "waiting for \(self.key), which only a newer version of Holdfast can read"
        case .cycle(let keys):
            "waiting for \(self.key) in a dependency cycle: "
                + keys.prefix(20).map(\.text).joined(separator: " -> ")
        }
    }
}

extension KeyRecord {
    /// Whether any run of the job's present definition has succeeded.
    private var hasSucceeded: Bool {
        // mutant c17PresentDefinition: self.totals?.lastSuccessAt != nil
        self.totals?.definitionRuns.hasSucceeded == true
    }

    /// Whether any run of the job has succeeded, under any definition.
    package var hasEverSucceeded: Bool {
        // mutant c17SuccessIsKept: self.lastOutcome?.status == .succeeded
        self.totals?.lastSuccessAt != nil
    }

    /// Whether this is a one-time job that has done its work under its present definition.
    ///
    /// A job that may restart, and was started again, may be a service without a readiness check.
    package var isComplete: Bool {
        self.kind?.isDoneAfterSuccess == true && self.hasSucceeded
            && (self.job?.spec.restart.condition == .never || !self.shouldRun)
    }

    /// Whether the job may have done its work.
    ///
    /// It is held, its one run was interrupted, or a rollback has restored it without the outcome of that run.
    package var hasUnknownOutcome: Bool {
        if self.idleReason == .held { return true }
        guard self.idleReason == .finished, self.kind?.isDoneAfterSuccess == true else {
            return false
        }
        return self.lastOutcome.map { $0.status == .interrupted } ?? !self.hasSucceeded
    }

    /// Whether another run could do the job's work a second time.
    package var mayHaveDoneWork: Bool { self.isComplete || self.hasUnknownOutcome }

    /// Returns whether a job that has done its work, or may have, stays idle under a new definition (C35).
    package func keepsOutcome(changingTo spec: JobSpec) -> Bool {
        guard self.holder == nil, !self.shouldRun, self.job?.spec.hasSameWork(as: spec) == true
        else { return false }
        if self.isComplete, spec.kind.isDoneAfterSuccess { return true }
        // mutant c35UnknownOutcomeLasts: return false
        return self.hasUnknownOutcome
            && (spec.kind.isDoneAfterSuccess || spec.restart.condition == .never)
    }

    /// Whether this is a one-time job that has yet to succeed under its present definition.
    package var awaitsSuccess: Bool { self.kind?.isDoneAfterSuccess == true && !self.hasSucceeded }

    /// Returns whether a new definition of a dependent must wait until this job has succeeded (C17).
    ///
    /// A dependent that is not defined yet waits by itself, unless an earlier definition may satisfy it.
    package func delaysChange(ofDependent dependent: JobDefinition?) -> Bool {
        let hasEarlierRun = self.holder != nil && self.token <= self.definitionToken
        return self.awaitsSuccess && (dependent != nil || self.hasEverSucceeded || hasEarlierRun)
    }

    /// Marks a definition that has just been restored as complete, so that it satisfies its dependents.
    mutating func restoreSuccess(at time: WallTime) {
        var totals = self.totals ?? RunTotals()
        totals.definitionRuns.hasSucceeded = true
        totals.lastSuccessAt = totals.lastSuccessAt ?? time
        self.totals = totals
    }

    /// Returns the dependencies that keep this job from starting, in the order of their keys.
    ///
    /// - Parameters:
    ///   - key: The key of this job.
    ///   - due: The undecided tick that would start, or `nil` for the job's present run.
    ///   - jobs: The other jobs.
    /// - Returns: An empty list if the job may start.
    package func unmetDependencies(
        of key: Key, forTick due: WallTime? = nil, in jobs: borrowing some JobLookup & ~Copyable
    )
        -> [UnmetDependency]
    {
        let tick = self.dependentTick(of: key, due: due, in: jobs)
        let isBackfill = tick == nil && self.schedule?.run?.isBackfill == true
        return (self.job?.spec.dependencies ?? []).compactMap { key in
            let dependency = jobs.knownRecord(of: key) ?? KeyRecord()
            // The first runs of a chain can be backfills.
            if isBackfill, dependency.isScheduled, dependency.schedule?.lastSuccess != nil {
                return nil
            }
            return dependency.reasonToWait(for: tick, jobs.calendar(of: key), { jobs.hasEnded($0) })
                .map {
                    UnmetDependency(key: key, reason: $0)
                }
        }
    }

    /// Returns the tick whose start the dependencies decide: `due`, or else the one that is decided.
    ///
    /// It is `nil` for a run that a user has requested, which does not wait for the latest ticks.
    package func dependentTick(
        of key: Key, due: WallTime?, in jobs: borrowing some JobLookup & ~Copyable
    )
        -> DependentTick?
    {
        guard self.isScheduled,
            let time = due ?? self.schedule?.run.flatMap({ $0.isManual ? nil : $0.tick })
        else { return nil }
        return DependentTick(time, of: jobs.calendar(of: key), isDecided: due == nil)
    }

    /// Returns why a tick of another job must wait for this scheduled job, or `nil` if it may start.
    private func reasonToDelay(_ tick: DependentTick, _ calendar: TickCalendar?) -> UnmetDependency
        .Reason?
    {
        switch self.dependencyRun(for: tick, calendar).state {
        case .succeeded: nil
        case _ where self.job?.isWanted != true && !self.isStoppedByWindow: .stopped
        case .unfinished: .tickInProgress
        case .failed: .tickFailed
        }
    }

    /// Returns why a dependent of this job must wait, or `nil` if it may start.
    ///
    /// `tick` is the dependent's tick, if it has a schedule. `calendar` belongs to this job.
    package func reasonToWait(
        for tick: DependentTick?, _ calendar: TickCalendar?, _ isClosed: (SessionID) -> Bool
    ) -> UnmetDependency.Reason? {
        if let tick, self.isScheduled { return self.reasonToDelay(tick, calendar) }
        guard let job = self.job else { return .missing }
        // The old ticks of a job whose schedule was removed release no tick.
        let wasChained = tick != nil && self.schedule != nil
        if !job.kind.isAwaitedUntilReady, wasChained ? self.hasSucceeded : self.hasEverSucceeded {
            return nil
        }
        // A service satisfies its dependents without running only if it has finished its work.
        if self.hasSucceeded, self.idleReason == .finished, self.lastOutcome?.status == .succeeded {
            return nil
        }
        guard job.isWanted else { return job.canStartOnDemand ? .notStarted : .stopped }
        guard self.idleReason == .none else { return .failed }
        guard job.kind.hasOwnProcess else { return nil }
        guard job.kind.isAwaitedUntilReady else {
            return self.isScheduled && self.holder == nil ? .awaitsTick : .notFinished
        }
        guard let holder = self.holder, holder.generation == job.generation,
            !isClosed(holder.session)
        else { return .notReady }
        // Without a check, the former scheduled job is ready as soon as the edit has started it.
        if let tick, wasChained, job.spec.plan.ready == nil, job.spec.port == nil,
            holder.since >= tick.time
        {
            return .notReady
        }
        // mutant c16StoppingIsNotReady: false
        let isStopping = holder.isStopping
        return holder.isReady && !isStopping ? nil : .notReady
    }
}

extension [(key: Key, dependencies: [Key])] {
    /// Groups the indices of the jobs so that each job comes after its dependencies in the list.
    ///
    /// The jobs of a cycle, and their dependents, form the last group.
    package var dependencyLevels: [[Int]] {
        var dependents = Dictionary(self.map { ($0.key, [Int]()) }) { first, _ in first }
        var waiting = [Int](repeating: 0, count: self.count)
        for (index, job) in self.enumerated() {
            for dependency in job.dependencies where dependents[dependency] != nil {
                dependents[dependency]?.append(index)
                waiting[index] += 1
            }
        }
        var levels = [[Int]]()
        var level = self.indices.filter { waiting[$0] == 0 }
        while !level.isEmpty {
            levels.append(level)
            level = level.flatMap { dependents.removeValue(forKey: self[$0].key) ?? [] }.filter {
                waiting[$0] -= 1
                return waiting[$0] == 0
            }
        }
        let cyclic = self.indices.filter { waiting[$0] > 0 }
        return cyclic.isEmpty ? levels : levels + [cyclic]
    }
}
