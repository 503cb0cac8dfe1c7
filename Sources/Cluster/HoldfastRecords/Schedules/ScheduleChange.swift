package import HoldfastCore

/// A change function for the record of a scheduled job.
///
/// In every case, `at` is the cluster time on the host that requested the change.
package enum ScheduleChange: Hashable, Sendable {
    /// Defines a scheduled job or updates its definition.
    ///
    /// The first tick is later than `at`.
    case declare(JobSpec, request: Nonce, at: WallTime)
    /// Decides the ticks that are due, and claims the key for the first tick that should run (C1,
    /// C7).
    case decideTicks(DueTickDecisionPlan, session: SessionID, nonce: Nonce, at: WallTime)
    /// Runs the job once immediately, independently of its schedule.
    case runNow(request: Nonce, at: WallTime, ManualRun? = nil)
    case pause(until: WallTime?, note: String, request: Nonce, at: WallTime)
    /// Ends a pause, or else releases a schedule that is blocked because the clocks were set back.
    ///
    /// A release requires that a majority of the clocks confirms `at`, because ticks after it run again.
    case resume(request: Nonce, at: WallTime, isTimeConfirmed: Bool = true)
    /// Acknowledges a held tick, which then runs again or is recorded as lost.
    case acknowledge(again: Bool, request: Nonce, at: WallTime)

    var request: Nonce? {
        switch self {
        case .declare(_, let request, _), .runNow(let request, _, _),
            .pause(_, _, let request, _), .resume(let request, _, _),
            .acknowledge(_, let request, _):
            request
        case .decideTicks: nil
        }
    }

    /// Returns whether `record` shows that this change was already applied (P9).
    func isApplied(in record: KeyRecord) -> Bool {
        switch self {
        case .decideTicks(_, _, let nonce, _): record.holder?.nonce == nonce
        case .declare, .runNow, .pause, .resume, .acknowledge:
            record.lastRequest == self.request
        }
    }

    func apply(
        to record: KeyRecord, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        var next = record
        switch self {
        case .declare(let spec, let request, let now):
            guard next.removeAbandonedLock(isClosed) else { return .keep(.locked) }
            return Self.declare(spec, request, now, counter: counter, &next)
        case .decideTicks(let plan, let session, let nonce, let now):
            return Self.decideTicks(plan, session, nonce, now, &next, counter, isClosed)
        case .runNow(let request, let now, var manual):
            guard next.isScheduled, var state = next.schedule else {
                return .keep(Self.refusal(of: next))
            }
            guard next.job?.isWanted == true else { return .keep(.notWanted) }
            guard !next.isScheduleEnding else { return .keep(.deploying) }
            if let tick = manual?.tick, state.hasDecidedTick(after: tick) {
                manual?.isBackfill = true
            }
            if next.holder == nil, !next.canStart(at: now) { state.yield(to: manual) }
            // mutant c7ManualRunWaits: true
            guard !state.isBusy, next.holder == nil else { return .keep(.running) }
            state.run = UnfinishedTick(tick: now, isManual: true)
            state.run?.request = manual
            next.schedule = state
            next.delay = .zero
            next.lastRequest = request
            return .write(next)
        case .pause(let until, let note, let request, let now):
            guard next.isScheduled, next.schedule != nil else {
                return .keep(Self.refusal(of: next))
            }
            // A pause that replaces another keeps the original start time, because ticks were due
            // during it. An ended pause remains in the record until those ticks are decided.
            let since = next.schedule?.pause?.since ?? now
            next.schedule?.pause = SchedulePause(since: since, until: until, note: note)
            next.lastRequest = request
            return .write(next)
        case .resume(let request, let now, let isTimeConfirmed):
            guard next.isScheduled, next.schedule != nil else {
                return .keep(Self.refusal(of: next))
            }
            guard next.pause(at: now) != nil else {
                return Self.release(next, request, at: now, isConfirmed: isTimeConfirmed)
            }
            // Keep the pause until the ticks that were due during it are decided.
            if next.ownPause?.lasts(beyond: now) == true { next.schedule?.pause?.until = now }
            next.changeWindow(at: now) { $0.pause = nil }
            next.lastRequest = request
            return .write(next)
        case .acknowledge(let again, let request, let now):
            guard next.isScheduled, let held = next.schedule?.held else {
                return .keep(next.isScheduled ? .already : Self.refusal(of: next))
            }
            let schedule = next.job?.spec.schedule
            next.schedule?.acknowledge(held, again: again, at: now, schedule)
            next.delay = .zero
            next.lastRequest = request
            return .write(next)
        }
    }

    /// Restarts a schedule at `now` if a clock that was ahead has decided its ticks into the future (C7).
    private static func release(
        _ record: KeyRecord, _ request: Nonce, at now: WallTime, isConfirmed: Bool
    )
        -> KeyRecordChange.Result
    {
        guard record.scheduleBlockedUntil(at: now) != nil, var state = record.schedule else {
            return .keep(.already)
        }
        guard isConfirmed else { return .keep(.conflict) }
        guard state.pendingTicks.isEmpty else { return .keep(.running) }
        state.record(TickOutcome(first: now, last: now, count: 0, kind: .redefined))
        (state.decidedThrough, state.since, state.unknownThrough, state.pause) = (
            now, now, nil, nil
        )
        state.nextTick = now
        if let limit = record.job?.spec.schedule?.historyLimit { state.trimHistory(to: limit) }
        var next = record
        (next.schedule, next.lastRequest) = (state, request)
        return .write(next)
    }

    private static func refusal(of record: KeyRecord) -> KeyRecordChange.Refusal {
        record.job == nil ? .unknownKey : .notScheduled
    }

    private static func declare(
        _ spec: JobSpec, _ request: Nonce, _ now: WallTime, counter: UInt64,
        _ next: inout KeyRecord
    ) -> KeyRecordChange.Result {
        guard let schedule = spec.schedule else { return .keep(.notScheduled) }
        if let job = next.job, job.spec == spec, !job.isTransient { return .keep(.already) }
        next.clearOutcomeOfDeletedJob()
        next.prepare(for: spec)
        let previous = next.job?.spec.schedule
        let isSame = previous.map { $0.hasSameTicks(as: schedule) } ?? false
        var state = next.schedule ?? ScheduleState(since: now)
        if !isSame { state.nextTick = now }
        if previous == nil {
            // C7: the last decided tick stays, because a slow request or clock must not repeat a tick.
            if next.schedule != nil {
                state.record(TickOutcome(first: now, last: now, count: 0, kind: .redefined))
            }
            state.decidedThrough = max(state.decidedThrough, now)
            state.since = state.decidedThrough
            state.unknownThrough = nil
        } else if !isSame {
            // C7: editing a schedule never runs a past tick, and never runs a tick twice.
            let decided = state.decidedThrough
            state.decidedThrough = max(decided, now)
            state.since = state.decidedThrough
            state.record(
                TickOutcome(first: decided, last: state.decidedThrough, count: 0, kind: .redefined))
        }
        // mutant c7TicksStartAtApply:
        //   if !isSame { state.decidedThrough = WallTime(milliseconds: now.milliseconds - 60_000) }
        // The note about an edit must not displace the last outcome, on which dependents rely.
        state.trimHistory(to: max(schedule.historyLimit, 2))
        let generation = next.job?.generation ?? next.holder?.generation ?? 0
        // The current run continues with the definition that applied when its tick was decided.
        if next.holder != nil, next.holder?.generation == next.job?.generation,
            state.run?.token == next.token
        {
            next.holder?.generation = generation + 1
        }
        next.job = JobDefinition(
            spec: spec, generation: generation + 1,
            isWanted: next.job?.isTransient != false || next.job?.isStoppedByUser == false,
            isTransient: false,
            visibleRunFloor: next.visibleRunFloor(for: spec, counter: counter))
        next.idleReason = .none
        next.recentExitTimes = []
        if state.run == nil {
            next.delay = .zero
            next.restarts = 0
        }
        next.schedule = state
        next.lastRequest = request
        return .write(next)
    }

    private static func decideTicks(
        _ plan: DueTickDecisionPlan, _ session: SessionID, _ nonce: Nonce, _ now: WallTime,
        _ next: inout KeyRecord, _ counter: UInt64, _ isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        guard let job = next.job, let schedule = job.spec.schedule, job.isWanted,
            let state = next.schedule, job.generation == plan.generation
        else { return .keep(.notWanted) }
        // C7: the plan must start at the last decided tick.
        // mutant c7TickAfterLast: true
        guard state.decidedThrough == plan.after, plan.isValid else { return .keep(.already) }
        // R8: the plan may be based on the record from before a recovery.
        // mutant r8OldPlanIsRefused: true
        guard state.unknownThrough.map(plan.marksUnknown) ?? true else { return .keep(.already) }
        // C7: a pause may have been chosen while the plan was in flight.
        // mutant c7PauseHolds: true
        guard next.pause(at: now) == nil else { return .keep(.already) }
        guard !next.isScheduleEnding else { return .keep(.deploying) }
        if isClosed(session) { return .keep(.held) }
        if next.window?.pause?.lasts(beyond: now) == false { next.dropWindowPause() }
        if let holder = next.holder, isClosed(holder.session) { next.loseHolding(holder, at: now) }
        let previousTick = next.schedule?.run?.tick
        let isKeyHeld = next.holder != nil
        next.schedule?.decide(plan, schedule, at: now, isKeyHeld: isKeyHeld)
        // The retry delay ends when another tick replaces the pending attempt.
        if next.schedule?.run?.tick != previousTick { next.delay = .zero }
        if next.holder == nil { _ = next.skipExpiredTick(at: now) }
        // Claim the key only if it is free and the tick can start now. Other changes handle the
        // remaining cases.
        guard next.holder == nil, next.shouldRun, next.schedule?.run?.token == nil,
            next.delay == .zero,
            // C9, C17: a host that may not start the job decides only missed ticks.
            !plan.due.isEmpty
        else { return .write(next) }
        // mutant p12TokenRises: true
        guard counter > next.token else { return .needsCounter(above: next.token) }
        next.token = counter
        next.holder = Holder(
            session: session, nonce: nonce, phase: .starting, generation: job.generation,
            since: now)
        next.schedule?.run?.token = counter
        return .write(next)
    }
}
