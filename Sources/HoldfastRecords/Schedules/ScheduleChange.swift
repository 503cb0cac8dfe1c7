package import HoldfastCore

/// A change of what is scheduled under a key.
///
/// `at` is the time of the cluster's clock, as known to the host that was asked.
package enum ScheduleChange: Hashable, Sendable {
    /// Declares a scheduled job, or a new version of it; its first tick comes after `at`.
    case declare(JobSpec, request: Nonce, at: WallTime)
    /// Decides the ticks that are due, and takes the key for the first that is to run (C1, C7).
    case take(TickPlan, session: SessionID, nonce: Nonce, at: WallTime)
    /// Runs the job once, now, beside its ticks.
    case runNow(request: Nonce, at: WallTime)
    case pause(until: WallTime?, note: String, request: Nonce, at: WallTime)
    case resume(request: Nonce, at: WallTime)
    /// Settles a held tick that somebody has looked at: it runs again, or is written down as lost.
    case acknowledge(again: Bool, request: Nonce, at: WallTime)

    var request: Nonce? {
        switch self {
        case .declare(_, let request, _), .runNow(let request, _),
            .pause(_, _, let request, _), .resume(let request, _),
            .acknowledge(_, let request, _):
            request
        case .take: nil
        }
    }

    /// Whether a record shows that this very change was applied before (P9).
    func isApplied(in record: KeyRecord) -> Bool {
        switch self {
        case .take(_, _, let nonce, _): record.holder?.nonce == nonce
        case .declare, .runNow, .pause, .resume, .acknowledge:
            record.lastRequest == self.request
        }
    }

    func apply(
        to record: KeyRecord, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> KeyChange.Result {
        var next = record
        switch self {
        case .declare(let spec, let request, let now):
            guard next.forgetLock(isClosed) else { return .keep(.locked) }
            return Self.declare(spec, request, now, counter: counter, &next)
        case .take(let plan, let session, let nonce, let now):
            return Self.take(plan, session, nonce, now, &next, counter, isClosed)
        case .runNow(let request, let now):
            guard next.isScheduled, var state = next.schedule else {
                return .keep(Self.refusal(of: next))
            }
            guard next.job?.isWanted == true else { return .keep(.notWanted) }
            if next.holder == nil, !next.mayBegin(at: now) { state.giveWay() }
            guard !state.isBusy, next.holder == nil else { return .keep(.running) }
            state.run = TickRun(tick: now, isByHand: true)
            next.schedule = state
            next.delay = .zero
            next.lastRequest = request
            return .write(next)
        case .pause(let until, let note, let request, let now):
            guard next.isScheduled, next.schedule != nil else {
                return .keep(Self.refusal(of: next))
            }
            // A pause that replaces another begins when that did, because ticks have come in it. One
            // that is over is there as long as they are not decided.
            let since = next.schedule?.pause?.since ?? now
            next.schedule?.pause = Pause(since: since, until: until, note: note)
            next.lastRequest = request
            return .write(next)
        case .resume(let request, let now):
            guard next.isScheduled, next.schedule != nil else {
                return .keep(Self.refusal(of: next))
            }
            guard next.schedule?.pause(at: now) != nil else { return .keep(.already) }
            // The pause is kept until the ticks that came in it are decided.
            next.schedule?.pause?.until = now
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

    private static func refusal(of record: KeyRecord) -> KeyChange.Refusal {
        record.job == nil ? .unknownKey : .notScheduled
    }

    private static func declare(
        _ spec: JobSpec, _ request: Nonce, _ now: WallTime, counter: UInt64,
        _ next: inout KeyRecord
    ) -> KeyChange.Result {
        guard let schedule = spec.schedule else { return .keep(.notScheduled) }
        if let job = next.job, job.spec == spec, !job.isTransient { return .keep(.already) }
        next.forgetDeleted()
        let before = next.job?.spec.schedule
        let isSame = before.map { $0.hasSameTicks(as: schedule) } ?? false
        var state = next.schedule ?? ScheduleState(since: now)
        if before == nil {
            // C7: a job that was removed forgets which ticks it had decided, once none of them is
            // at work any more.
            if next.schedule != nil {
                state.note(TickFate(first: now, last: now, count: 0, how: .redeclared))
            }
            state.decided = state.undecided.isEmpty ? now : max(state.decided, now)
            state.since = state.decided
            state.unknownThrough = nil
        } else if !isSame {
            // C7: an edit fires no tick of the past, and none twice.
            let decided = state.decided
            state.decided = max(decided, now)
            state.since = state.decided
            state.note(
                TickFate(first: decided, last: state.decided, count: 0, how: .redeclared))
        }
        // mutant c7SinceDeclared:
        //   if !isSame { state.decided = WallTime(milliseconds: now.milliseconds - 60_000) }
        state.forget(beyond: schedule.keep)
        let generation = next.job?.generation ?? next.holder?.generation ?? 0
        // The run at work goes on as it was declared when its tick was taken.
        if next.holder != nil, next.holder?.generation == next.job?.generation,
            state.run?.token == next.token
        {
            next.holder?.generation = generation + 1
        }
        next.job = Declaration(
            spec: spec, generation: generation + 1,
            isWanted: next.job?.isTransient == false ? next.job?.isWanted ?? true : true,
            isTransient: false,
            ownRunsAbove: next.ownRunsAbove(for: spec.user, counter: counter))
        next.rest = .none
        next.recentEnds = []
        if state.run == nil {
            next.delay = .zero
            next.restarts = 0
        }
        next.schedule = state
        next.lastRequest = request
        return .write(next)
    }

    private static func take(
        _ plan: TickPlan, _ session: SessionID, _ nonce: Nonce, _ now: WallTime,
        _ next: inout KeyRecord, _ counter: UInt64, _ isClosed: (SessionID) -> Bool
    ) -> KeyChange.Result {
        guard let job = next.job, let schedule = job.spec.schedule, job.isWanted,
            let state = next.schedule, job.generation == plan.generation
        else { return .keep(.notWanted) }
        // C7: the plan must begin at the tick that was decided last.
        // mutant c7TickAfterLast: true
        guard state.decided == plan.after, plan.isSound else { return .keep(.already) }
        // R8: the plan may have been made from the record as it was before a recovery.
        // mutant r8OldPlanIsRefused: true
        guard state.unknownThrough.map(plan.leavesUnknown) ?? true else { return .keep(.already) }
        // C7: a pause may have been chosen while the plan was on its way.
        // mutant c7PauseHolds: true
        guard state.pause(at: now) == nil else { return .keep(.already) }
        if isClosed(session) { return .keep(.held) }
        if let holder = next.holder, isClosed(holder.session) { next.lose(holder, at: now) }
        let before = next.schedule?.run?.tick
        let isKeyHeld = next.holder != nil
        next.schedule?.decide(plan, schedule, at: now, isKeyHeld: isKeyHeld)
        // A delay before the next attempt ends when another tick takes the place of that attempt.
        if next.schedule?.run?.tick != before { next.delay = .zero }
        if next.holder == nil { _ = next.dropOldTick(at: now) }
        // Others claim or tend a tick that has a holding, or a key that has a holder.
        guard next.holder == nil, next.isRunWanted, next.schedule?.run?.token == nil,
            next.delay == .zero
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
