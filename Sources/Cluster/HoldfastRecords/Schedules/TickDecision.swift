import HoldfastCalendar
package import HoldfastCore

/// The plan for a job's due ticks, with what its dependencies have to say about them (C7, C17).
package struct TickDecision: Sendable {
    /// The plan, whose due ticks may start only if `unmet` is empty.
    package var plan: DueTickDecisionPlan
    package var unmet: [UnmetDependency] = []
    /// The time from which the lateness of the latest tick counts, if it has had to wait.
    package var waitedUntil: WallTime?
}

extension KeyRecord {
    /// Returns the decision about the ticks that are due at `now`, or `nil` if none is.
    package func tickDecision(
        of key: Key, at now: WallTime, in jobs: borrowing some JobLookup & ~Copyable
    )
        -> TickDecision?
    {
        guard let job = self.job, let state = self.schedule, let calendar = jobs.calendar(of: key),
            let plan = calendar.plan(for: state, generation: job.generation, at: now)
        else { return nil }
        var decision = TickDecision(plan: plan)
        guard !job.spec.dependencies.isEmpty else { return decision }
        let latest = DependentTick(plan.through, of: calendar)
        decision.unmet = self.unmetDependencies(of: key, forTick: latest.time, in: jobs)
        decision.waitedUntil = job.spec.dependencies.compactMap { other in
            guard let record = jobs.knownRecord(of: other), record.isScheduled else { return nil }
            return record.dependencyRun(for: latest, jobs.calendar(of: other)).waitEnd
        }.max().map { min($0, now) }
        if let end = decision.waitedUntil {
            decision.plan =
                calendar.plan(for: state, generation: job.generation, at: now, waitedUntil: end)
                ?? plan
        }
        if decision.plan.due.count > 1 {
            decision.catchUp { self.unmetDependencies(of: key, forTick: $0, in: jobs) }
        }
        decision.plan.replacedAttempt = self.attemptThatGivesWay(of: key, in: jobs)
        return decision
    }

    /// Returns the tick of an attempt that has no process, and must not hold up the next tick of its chain.
    ///
    /// That is a retry, whose files the next run of the dependency replaces, or an attempt that cannot start.
    private func attemptThatGivesWay(of key: Key, in jobs: borrowing some JobLookup & ~Copyable)
        -> WallTime?
    {
        guard let run = self.schedule?.run, !run.isManual,
            self.holder.map({ jobs.hasEnded($0.session) }) ?? true
        else { return nil }
        let isRetry = self.holder != nil || run.lastResult != nil
        if isRetry, self.followedKey(in: jobs) != nil { return run.tick }
        if let followed = self.followedRun(of: key, in: jobs), !jobs.hasOpenSession(followed.host) {
            return run.tick
        }
        let unmet = self.unmetDependencies(of: key, in: jobs)
        return unmet.contains { $0.reason == .tickFailed } ? run.tick : nil
    }
}

extension TickDecision {
    /// Limits a plan with several due ticks to the first ones that their dependencies have released.
    ///
    /// Earlier ticks whose dependencies have failed are missed. The plan waits while any is unfinished.
    fileprivate mutating func catchUp(_ unmet: (WallTime) -> [UnmetDependency]) {
        let due = self.plan.due
        let reasons = due.map(unmet)
        if let waiting = reasons.last(where: { $0.contains { $0.reason != .tickFailed } }) {
            self.unmet = waiting
            return
        }
        guard let first = reasons.firstIndex(where: \.isEmpty) else { return }
        // A plan has room for few ranges, so those that are too old come in a plan of their own.
        guard first == 0 || self.plan.missed.isEmpty else {
            self.unmet = reasons[0]
            return
        }
        let end = reasons[first...].firstIndex { !$0.isEmpty } ?? due.count
        if first > 0 {
            self.plan.missed = [
                .init(
                    first: due[0], last: due[first - 1], count: UInt32(first), reason: .dependency)
            ]
        }
        if end < due.count { self.plan.next = due[end] }
        self.plan.due = Array(due[first..<end])
        self.unmet = []
    }
}

extension KeyRecord {
    /// Returns the record as it will be once a host has decided its due ticks.
    ///
    /// `blocked` has the ticks that stay undecided until a user repeats a dependency that has failed.
    package func afterDueTicks(of key: Key, at now: WallTime, in jobs: some JobLookup)
        -> (record: KeyRecord, blocked: BlockedTicks?)
    {
        guard let schedule = self.job?.spec.schedule, self.job?.isWanted == true,
            self.pause(at: now) == nil, !self.isScheduleEnding
        else { return (self, nil) }
        var next = self
        var blocked = BlockedTicks?.none
        if let decision = self.tickDecision(of: key, at: now, in: jobs) {
            let due = decision.plan.due
            if let first = due.first, let last = due.last,
                let failed = decision.unmet.first(where: { $0.reason == .tickFailed })
            {
                let ticks = TickSpan(first: first, last: last, count: UInt32(due.count))
                blocked = BlockedTicks(ticks: ticks, dependency: failed.key)
            }
            let plan =
                decision.unmet.isEmpty ? decision.plan : decision.plan.waiting(for: .dependency)
            if plan.isValid {
                next.schedule?.decide(plan, schedule, at: now, isKeyHeld: self.holder != nil)
            }
        }
        if next.holder == nil { _ = next.skipExpiredTick(at: now) }
        return (next, blocked)
    }
}

/// Due ticks that run only if a user repairs their dependency in time.
package struct BlockedTicks: Hashable, Sendable {
    package let ticks: TickSpan
    package let dependency: Key
}
