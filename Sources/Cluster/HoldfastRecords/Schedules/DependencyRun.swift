import HoldfastCalendar
package import HoldfastCore

/// A tick of a job that depends on a scheduled job.
package struct DependentTick: Hashable, Sendable {
    package var time: WallTime
    /// The job's next tick, or `time` if none is known.
    var next: WallTime
    /// Whether the dependencies have already let a host decide the tick.
    var isDecided: Bool

    package init(_ time: WallTime, of calendar: TickCalendar?, isDecided: Bool = false) {
        self.time = time
        self.next = calendar?.next(after: time) ?? time
        self.isDecided = isDecided
    }
}

/// The work of a scheduled dependency for one tick of its dependent (C17).
package struct DependencyRun: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case unfinished
        case succeeded(on: HostName)
        /// No run has succeeded, and none will unless a user acts or a later tick comes.
        case failed
    }

    /// The value of `waitEnd` while the wait lasts.
    static let stillWaiting = WallTime(milliseconds: .max)

    package var state: State
    /// The time from which the dependent's lateness counts, if it has had to wait.
    package var waitEnd: WallTime?
}

extension KeyRecord {
    /// Returns the run of this scheduled job that decides whether, where and until when a dependent's tick starts.
    ///
    /// A run counts if it has no arguments, and its `HOLDFAST_TICK` lies between this job's latest ticks
    /// before the dependent's tick and before its next one. Only the first of those ticks and manual runs
    /// prolong the wait, because a frequent dependency would otherwise do so indefinitely.
    package func dependencyRun(for tick: DependentTick, _ calendar: TickCalendar?) -> DependencyRun
    {
        guard let state = self.schedule, let calendar,
            calendar.definition == self.job?.spec.schedule
        else { return DependencyRun(state: .unfinished, waitEnd: DependencyRun.stillWaiting) }
        let first = calendar.latestTick(through: tick.time)
        let end = calendar.next(after: tick.time).map {
            max($0, calendar.latestTick(through: tick.next) ?? $0)
        }
        func counts(_ time: WallTime, _ request: ManualRun.Summary?) -> Bool {
            // mutant c17BackfillReleasesNothing: if request?.isBackfill == true { return true }
            guard request?.hasArguments != true else { return false }
            let time = request?.tick ?? time
            // mutant c17TickWaitsForLatest: true
            let isRecent = first.map { time >= $0 } ?? true
            return isRecent && (end.map { time < $0 } ?? true)
        }
        let present = state.run.flatMap { counts($0.tick, $0.request?.summary) ? $0 : nil }
        guard present?.isManual != true else {
            return DependencyRun(state: .unfinished, waitEnd: DependencyRun.stillWaiting)
        }
        var result = DependencyRun(state: .failed)
        var hasOutcome = false
        for outcome in state.outcomes where counts(outcome.first, outcome.request) {
            guard case .ended(let run) = outcome.kind else { continue }
            hasOutcome = true
            if outcome.isManual || outcome.first == first { result.waitEnd = run.endedAt }
            if run.status == .succeeded { result.state = .succeeded(on: run.host) }
        }
        // The history of a key also has the runs of a job that was deleted.
        if !self.hasEverSucceeded { result.state = .failed }
        guard result.state == .failed else { return result }
        var pending = state.held == nil ? state.queue.filter { counts($0, nil) } : []
        if let present { pending.append(present.tick) }
        if let first, self.mayStillDecide(first) { pending.append(first) }
        if !pending.isEmpty {
            result.state = .unfinished
            if pending.contains(where: { $0 == first }) {
                result.waitEnd = DependencyRun.stillWaiting
            }
        } else if tick.isDecided, !hasOutcome, let first, let trimmed = state.trimmedThrough,
            trimmed >= first,
            let host = state.lastSuccess?.host
        {
            // The run that has released the tick is no longer in the history.
            result.state = .succeeded(on: host)
        }
        return result
    }

    /// Returns whether a tick is undecided, and nothing but a maintenance window keeps it from running.
    private func mayStillDecide(_ tick: WallTime) -> Bool {
        guard let state = self.schedule, tick > state.decidedThrough, state.held == nil else {
            return false
        }
        return (self.job?.isWanted == true || self.isStoppedByWindow)
            && state.pause?.lasts(beyond: tick) != true
    }
}

extension ScheduleState {
    /// The latest successful run that the history has, which may be a backfill.
    var lastSuccess: TickRunResult? {
        for outcome in self.outcomes.reversed() {
            if case .ended(let run) = outcome.kind, run.status == .succeeded { return run }
        }
        return nil
    }
}
