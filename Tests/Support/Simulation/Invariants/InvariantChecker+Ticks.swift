import HoldfastCalendar
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// Checks across consecutive chosen records that every tick is decided exactly once (C7).
extension InvariantChecker {
    /// The invariant checker's record of the ticks of one scheduled job.
    struct TickState: Sendable {
        struct RetryLimits: Hashable, Sendable {
            var retries: UInt32 = 0
            var losses: UInt32 = 0
        }

        /// The scheduled ticks that have an individual outcome, as opposed to one for a range.
        var decided: Set<WallTime> = []
        /// The tick for which each fencing token was granted.
        var claims: [Token: TickClaim] = [:]
        /// The latest launch of each tick.
        var launched: [TickClaim.TickID: TickClaim] = [:]
        /// The maximum number of attempts for each tick.
        ///
        /// It is the highest limit that the job has had, plus one for each manual retry.
        var maximumAttempts: [TickClaim.TickID: UInt32] = [:]
        var retryLimits: [TickClaim.TickID: RetryLimits] = [:]
        var acknowledged: [TickClaim.TickID: UInt32] = [:]
        /// The ticks that have an outcome and must not run again.
        var finished: Set<TickClaim.TickID> = []
    }

    /// A claim of a key for one attempt of a tick.
    struct TickClaim: Hashable, Sendable {
        struct TickID: Hashable, Sendable {
            var tick: WallTime
            var isManual: Bool
        }

        var id: TickID
        var attempt: UInt32
        var generation: UInt64
    }

    mutating func checkTicks(_ key: String, _ record: KeyRecord, before: KeyRecord) {
        guard let now = record.schedule else {
            if before.schedule != nil { self.fail(.oneOutcomePerTick, "\(key) lost its schedule") }
            return
        }
        let old = before.schedule ?? ScheduleState(since: now.since)
        if now.decidedThrough < old.decidedThrough {
            // Only a user who resumes a blocked schedule may repeat its ticks (C7).
            let isResumed =
                now.outcomes.last {
                    $0.kind == .redefined
                }.map { $0.first == $0.last && $0.last == now.since } ?? false
            guard before.schedule == nil || before.isScheduled && isResumed else {
                self.fail(
                    .oneOutcomePerTick,
                    "\(key) goes back from \(old.decidedThrough) to \(now.decidedThrough)")
                return
            }
            self.ticks[key] = nil
        }
        let added = Self.addedOutcomes(old.outcomes, now.outcomes)
        // An inherited record contains its whole history, and a new schedule may repeat earlier
        // ticks.
        let start = before.schedule == nil ? added.lastIndex { $0.kind == .redefined } : nil
        self.recordOutcomes(key, Array(added[(start ?? 0)...]))
        self.checkUndecided(key, old, now, added)
        if let held = old.held?.run, let run = now.run, run.tick == held.tick,
            now.held == nil
        {
            let name = TickClaim.TickID(tick: run.tick, isManual: run.isManual)
            self.ticks[key, default: TickState()].acknowledged[name, default: 0] += 1
            self.recovery.oldTicks[key]?.remove(name)
        }
        self.updateAttemptLimit(key, now.run, before.job?.spec.schedule, record.job?.spec.schedule)
        if let run = now.run, run.token == record.token, let holder = record.holder {
            self.ticks[key, default: TickState()].claims[record.token] = TickClaim(
                id: TickClaim.TickID(tick: run.tick, isManual: run.isManual), attempt: run.attempt,
                generation: holder.generation)
        }
        self.checkAllDecided(key, record, before, added)
        self.checkReported(key, record, added)
        self.checkBackfills(key, record, added)
        self.checkTickAfterBackfill(key, old, now, added)
        if record.job?.spec.schedule?.hasDefaultMissedPolicy == true, record.job == before.job,
            let last = added.last, last.last == now.decidedThrough,
            [.missed(.noHost), .missed(.dependency), .missed(.drained)].contains(last.kind)
        {
            self.missedTicks.append((key, last.last))
        }
    }

    /// Checks that a due tick runs, or its job reports a problem, or its file has asked for the skip.
    private mutating func checkReported(_ key: String, _ record: KeyRecord, _ added: [TickOutcome])
    {
        guard let state = record.schedule, let job = record.job, let schedule = job.spec.schedule,
            job.isWanted, state.pause == nil, record.window == nil,
            job.spec.alertHooks.expectedEvery == nil,
            let outcome = added.last(where: { $0.last == state.decidedThrough && $0.count > 0 }),
            outcome.last > state.since,
            !state.outcomes.contains(where: {
                $0.isManual && !$0.isBackfill && $0.last >= outcome.last
            })
        else { return }
        let isIntended =
            switch outcome.kind {
            case .ended, .redefined, .skipped(.stopped), .missed(.stopped), .missed(.paused): true
            // A held tick was reported until it was acknowledged.
            case .skipped(.held), .skipped(.replaced), .skipped(.tooOld): true
            case .skipped: schedule.overlap != .skip || schedule.acceptsSkips
            case .missed: schedule.missed.run != .none || schedule.acceptsMisses
            }
        guard !isIntended, record.unrunTickAlert(at: outcome.last) == nil else { return }
        self.fail(
            .oneOutcomePerTick, "tick \(outcome.last) of \(key) has not run, and nothing says so")
    }

    private mutating func updateAttemptLimit(
        _ key: String, _ run: UnfinishedTick?, _ schedules: JobSchedule?...
    ) {
        guard let run else { return }
        let name = TickClaim.TickID(tick: run.tick, isManual: run.isManual)
        // Attempts keep counting after an edit, so the higher limit of the two schedules applies.
        var limits = self.ticks[key]?.retryLimits[name] ?? TickState.RetryLimits()
        for schedule in schedules.compactMap(\.self) {
            limits.retries = max(limits.retries, schedule.retries.count)
            if case .retry(let count) = schedule.onLost {
                limits.losses = max(limits.losses, count)
            }
        }
        let acknowledged = self.ticks[key]?.acknowledged[name] ?? 0
        self.ticks[key, default: TickState()].retryLimits[name] = limits
        self.ticks[key, default: TickState()].maximumAttempts[name] =
            1 + limits.retries + limits.losses + acknowledged
    }

    /// Returns the outcomes that were added to the list, including the growth of its last range.
    private static func addedOutcomes(_ old: [TickOutcome], _ now: [TickOutcome]) -> [TickOutcome] {
        var start = 0
        while start < old.count, start < now.count, old[start] == now[start] { start += 1 }
        var added = Array(now[start...])
        if start < old.count, var grown = added.first, grown.first == old[start].first,
            grown.kind == old[start].kind, grown.count > old[start].count
        {
            grown.count -= old[start].count
            grown.first = WallTime(milliseconds: old[start].last.milliseconds + 1)
            added[0] = grown
        }
        return added
    }

    private mutating func recordOutcomes(_ key: String, _ added: [TickOutcome]) {
        for outcome in added where outcome.count == 1 {
            let name = TickClaim.TickID(tick: outcome.last, isManual: outcome.isManual)
            self.ticks[key, default: TickState()].finished.insert(name)
            guard !outcome.isManual else { continue }
            if !self.ticks[key, default: TickState()].decided.insert(outcome.last).inserted {
                self.fail(
                    .oneOutcomePerTick,
                    "tick \(outcome.last) of \(key) has two outcomes: \(outcome)")
            }
        }
    }

    /// Checks that a running, queued or held tick does not disappear without an outcome.
    private mutating func checkUndecided(
        _ key: String, _ old: ScheduleState, _ now: ScheduleState, _ added: [TickOutcome]
    ) {
        let undecided = Set(now.pendingTicks)
        for tick in old.pendingTicks where !undecided.contains(tick) {
            let hasOutcome = added.contains { $0.first <= tick && tick <= $0.last && $0.count > 0 }
            if !hasOutcome {
                self.fail(.oneOutcomePerTick, "tick \(tick) of \(key) has no outcome")
            }
        }
    }

    /// Checks that the record accounts for every scheduled tick since the previous decision.
    private mutating func checkAllDecided(
        _ key: String, _ record: KeyRecord, _ before: KeyRecord, _ added: [TickOutcome]
    ) {
        guard let old = before.schedule, let now = record.schedule, old.since == now.since,
            old.decidedThrough < now.decidedThrough, let schedule = record.job?.spec.schedule,
            let name = try? Key(key),
            let calendar = try? TickCalendar(schedule, key: name, zone: .utc)
        else { return }
        var expected = 0
        var cursor = old.decidedThrough
        while let tick = calendar.next(after: cursor), tick <= now.decidedThrough,
            expected < 100_000
        {
            cursor = tick
            expected += 1
        }
        let recorded = added.filter { !$0.isManual && $0.last > old.decidedThrough }
            .reduce(0) { $0 + Int($1.count) }
        let inProgress = now.pendingTicks.count { $0 > old.decidedThrough }
        guard recorded + inProgress == expected else {
            self.fail(
                .oneOutcomePerTick,
                "\(key) went from \(old.decidedThrough) to \(now.decidedThrough), \(expected) ticks, but records "
                    + "\(recorded + inProgress): \(added), undecided \(now.pendingTicks)")
            return
        }
    }

    /// Checks the launch of a tick.
    ///
    /// A tick may be launched again only as a later attempt, or after the job was restarted or
    /// redefined. It is never launched after it has an outcome.
    mutating func checkTickLaunch(_ name: RunID) {
        guard let claim = self.ticks[name.key]?.claims[name.token] else { return }
        if self.ticks[name.key]?.finished.contains(claim.id) == true {
            self.fail(
                .oneOutcomePerTick,
                "\(name) runs tick \(claim.id.tick), which already has an outcome")
        }
        if let maximum = self.ticks[name.key]?.maximumAttempts[claim.id], claim.attempt > maximum {
            self.fail(
                .oneOutcomePerTick,
                "\(name) runs tick \(claim.id.tick) as attempt \(claim.attempt) of \(maximum)")
        }
        if let last = self.ticks[name.key]?.launched[claim.id],
            claim.attempt <= last.attempt, claim.generation == last.generation
        {
            self.fail(.oneOutcomePerTick, "\(name) runs tick \(claim.id.tick) twice as one attempt")
        }
        self.ticks[name.key]?.launched[claim.id] = claim
    }
}
