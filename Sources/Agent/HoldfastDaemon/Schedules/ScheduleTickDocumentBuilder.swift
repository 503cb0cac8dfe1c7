import HoldfastAPI
import HoldfastCalendar
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Builds the API documents for a schedule, its ticks and their outcomes.
///
/// It uses only chosen records.
struct ScheduleTickDocumentBuilder {
    let key: Key
    let record: KeyRecord
    let state: ScheduleState
    let schedule: JobSchedule?
    let calendar: TickCalendar?
    /// The current cluster time.
    let now: WallTime
    /// The builders of the job's scheduled dependencies.
    private var dependencies: [ScheduleTickDocumentBuilder] = []
    /// Why a tick that is due does not start, if that is known.
    private var obstacle: String?

    init?(_ key: Key, _ record: KeyRecord, _ cache: ClusterCache, at now: EventTime) {
        self.init(key, record, cache.calendar(of: key, record), now: cache.clusterTime(at: now))
        self.obstacle = cache.unmetDependency(of: key, record, at: self.now)?.text
        if self.obstacle == nil, let spec = record.job?.spec, cache.isComplete,
            cache.hasWaitingTick(key, record, at: now),
            cache.fitsNowhere(spec, cache.candidates(at: now))
        {
            self.obstacle = cache.noHostReason(spec.placement)
        }
        if record.isScheduleEnding { self.obstacle = Self.waitText(for: record) }
        self.dependencies = (record.job?.spec.dependencies ?? []).compactMap {
            [time = self.now] key in
            guard let record = cache.keys[key]?.record, record.isScheduled else { return nil }
            return ScheduleTickDocumentBuilder(
                key, record, cache.calendar(of: key, record), now: time)
        }
    }

    /// Creates a builder, or returns `nil` if the key never had a schedule.
    init?(_ key: Key, _ record: KeyRecord, _ calendar: TickCalendar?, now: WallTime) {
        guard let state = record.schedule else { return nil }
        self.key = key
        self.record = record
        self.state = state
        self.schedule = record.job?.spec.schedule
        self.calendar = calendar
        self.now = now
    }

    private static func waitText(for record: KeyRecord) -> String {
        "waiting for deployment \(record.fence), which ends this schedule"
    }

    private var zone: TimeZoneRules { self.calendar?.schedule.zone ?? .utc }

    func text(_ tick: WallTime) -> String { TimestampFormat.format(tick, zone: self.zone) }

    private func seconds(from start: WallTime, to end: WallTime) -> Double {
        Double(end.milliseconds - start.milliseconds) / 1000
    }

    // MARK: Timers

    func timer() -> ScheduledJobDocument? {
        guard let schedule = self.schedule else { return nil }
        var timer = ScheduledJobDocument(
            key: self.key.text, state: self.timerState, schedule: Self.text(of: schedule))
        timer.timeZone = schedule.zone
        if let next = self.nextRun {
            timer.next = Timestamp.format(next)
            timer.remainingSeconds = self.seconds(from: self.now, to: next)
        }
        if let outcome = self.state.outcomes.last(where: { $0.kind != .redefined && !$0.isBackfill }
        ) {
            let last = self.describe(outcome)
            timer.last = Timestamp.format(outcome.last)
            timer.elapsedSeconds = self.seconds(from: outcome.last, to: self.now)
            timer.outcome = last.outcome
            timer.result = last.result ?? last.outcome.rawValue
            timer.code = last.code
            timer.signal = last.signal
            timer.host = last.host
        }
        if let holder = self.record.holder, self.state.run != nil {
            timer.host = holder.session.host.text
        }
        timer.typicalDurationSeconds = self.state.typicalRunDuration?.inSeconds
        timer.note = self.statusNote
        if self.record.isPaused(at: self.now) { timer.isPaused = true }
        if let run = self.state.run, run.isManual { timer.manualTick = Timestamp.format(run.tick) }
        return timer
    }

    private var timerState: ScheduledJobDocument.State {
        if self.record.job?.isWanted == false { return .stopped }
        if self.state.held != nil { return .held }
        let mayStart = self.record.canStart(at: self.now)
        if self.state.run != nil, self.record.holder != nil || mayStart { return .running }
        if self.record.pause(at: self.now) != nil { return .paused }
        guard let calendar = self.calendar else { return .unknown }
        return calendar.next(after: self.state.decidedThrough) == nil ? .finished : .scheduled
    }

    /// The number of seconds until the next run is due, or `nil` if no run is planned.
    var secondsUntilNextRun: Double? { self.nextRun.map { self.seconds(from: self.now, to: $0) } }

    private var nextRun: WallTime? {
        guard self.record.job?.isWanted != false, self.state.held == nil,
            let calendar = self.calendar
        else { return nil }
        // An older tick is too late to run, is decided immediately, or waits for an unknown time.
        let grace = MissedTickPolicy.grace.wholeNanoseconds / 1_000_000
        var from = max(
            self.state.since, WallTime(milliseconds: self.now.milliseconds - grace))
        let skipping = calendar.definition.missed.run == .none ? self.state.pause : nil
        if let pause = self.record.pause(at: self.now) ?? skipping {
            guard let until = pause.until else { return nil }
            // Ticks that were missed during a pause are decided when it ends.
            from = max(from, WallTime(milliseconds: until.milliseconds - 1))
        }
        return calendar.next(after: max(self.state.decidedThrough, calendar.tick(dueAt: from)))
            .map(calendar.due)
    }

    /// A note about an unusual state of the schedule, such as a pause, a held tick or overlapping
    /// runs.
    var statusNote: String? { self.stateNote ?? self.overlapNote }

    private var stateNote: String? {
        if let held = self.state.held {
            return "tick \(self.text(held.run.tick)) was lost with host \(held.result.host); "
                + "run 'holdfast acknowledge' to skip it, or add --again to rerun it"
        }
        if let pause = self.record.pause(at: self.now), self.timerState == .paused {
            let until = pause.until.map { "until \(self.text($0))" } ?? "until resumed"
            let cause = pause == self.state.pause ? "" : " for maintenance"
            return "paused\(cause) \(until)" + (pause.note.isEmpty ? "" : ": \(pause.note)")
        }
        if self.state.decidedThrough.milliseconds > self.now.milliseconds + 60_000 {
            return KeyRecord.blockedText(max(self.state.decidedThrough, self.state.since))
        }
        if self.record.isScheduleEnding { return Self.waitText(for: self.record) }
        if !self.state.queue.isEmpty { return "\(self.state.queue.count) queued" }
        return self.calendar == nil
            ? "this host cannot compute the schedule; see 'holdfast status'" : nil
    }

    /// A warning if typical runs last longer than the interval between the next two ticks.
    ///
    /// `holdfast check --cluster` examines more ticks.
    private var overlapNote: String? {
        guard let typical = self.state.typicalRunDuration, let calendar = self.calendar,
            let first = calendar.next(after: self.state.decidedThrough),
            let second = calendar.next(after: first)
        else { return nil }
        let gap = Duration.milliseconds(second.milliseconds - first.milliseconds)
        guard typical > gap else { return nil }
        return "runs usually take \(DurationFormat.format(typical)), but ticks are "
            + "\(DurationFormat.format(gap)) apart"
    }

    static func text(of schedule: JobSchedule) -> String {
        let rule =
            switch schedule.rule {
            case .cron(let texts), .calendar(let texts): texts.joined(separator: "; ")
            case .every(let period, _): "every \(DurationFormat.format(period))"
            }
        return schedule.zone == "UTC" ? rule : "\(rule) (\(schedule.zone))"
    }

    // MARK: Upcoming ticks

    func next(count: Int) -> UpcomingTickList? {
        guard let calendar = self.calendar else { return nil }
        var rows: [UpcomingTickList.Tick] = []
        var cursor = max(self.state.decidedThrough, calendar.tick(dueAt: self.now))
        while rows.count < count, let tick = calendar.next(after: cursor) {
            cursor = tick
            let due = calendar.due(tick)
            rows.append(
                UpcomingTickList.Tick(
                    tick: self.text(tick), runs: due == tick ? nil : self.text(due),
                    remainingSeconds: self.seconds(from: self.now, to: due),
                    note: self.blockingReason(at: due)
                        ?? calendar.schedule.dstEffect(at: tick).map(Self.text)))
        }
        return UpcomingTickList(key: self.key.text, timeZone: self.zone.name.text, ticks: rows)
    }

    /// Returns the reason why a tick would not run at its due time, given the job's current state.
    private func blockingReason(at due: WallTime) -> String? {
        if self.record.job?.isWanted == false { return "the job is stopped" }
        if self.state.held != nil { return "an earlier tick is held" }
        return self.record.pause(at: due).map { _ in "the job is paused at that time" }
    }

    private static func text(_ change: Schedule.DSTEffect) -> String {
        switch change {
        case .shifted(let from):
            "moved from \(TimestampFormat.format(from)), which a clock change skips"
        case .firstOccurrence: "first occurrence of a time that a clock change repeats"
        case .secondOccurrence: "second occurrence of a time that a clock change repeats"
        }
    }

    // MARK: Outcomes

    func history() -> TickHistory {
        let outcomes = self.state.outcomes.sorted { $0.first < $1.first }
        var ticks = outcomes.map { self.describe($0) }
        if let held = self.state.held { ticks.append(self.describe(held)) }
        if let run = self.state.run { ticks.append(self.describe(run)) }
        ticks += self.state.queue.map { tick in
            ScheduleTickDocument(
                tick: self.text(tick), outcome: .queued,
                text: "waiting for the previous run to finish")
        }
        var history = TickHistory(
            key: self.key.text, decided: self.text(self.state.decidedThrough), ticks: ticks)
        history.skipped = self.skippedByOperator.map { self.describe($0) }
        return history
    }

    /// The ticks that a pause or a stop has skipped, unless a later tick has an outcome.
    private var skippedByOperator: TickOutcome? {
        let plan = self.calendar?.plan(for: self.state, generation: 0, at: self.now)
        let undecided = (plan?.missed ?? []).map {
            TickOutcome(first: $0.first, last: $0.last, count: $0.count, kind: .missed($0.reason))
        }
        let latest = undecided.last ?? self.state.outcomes.last { !$0.isManual }
        return [.missed(.paused), .missed(.stopped)].contains(latest?.kind) ? latest : nil
    }

    func describe(_ outcome: TickOutcome) -> ScheduleTickDocument {
        var document: ScheduleTickDocument
        let tick = self.text(outcome.first)
        switch outcome.kind {
        case .ended(let run): document = self.describe(run, of: outcome.first)
        case .skipped(let why):
            document = ScheduleTickDocument(
                tick: tick, outcome: .skipped, text: "skipped: \(why.text)")
        case .missed(.unknown):
            document = ScheduleTickDocument(
                tick: tick, outcome: .unknown,
                text: "unknown: \(TickOutcome.MissReason.unknown.text)")
        case .missed(let why):
            document = ScheduleTickDocument(
                tick: tick, outcome: .missed, text: "missed: \(outcome.text(of: why))")
        case .redefined:
            document = ScheduleTickDocument(
                tick: tick, outcome: .rescheduled,
                text: "the schedule was replaced at \(self.text(outcome.last)); unprocessed ticks "
                    + "of the old schedule were discarded")
        }
        if outcome.kind == .missed(.dependency) {
            document.text += self.dependencies.compactMap { $0.delayText(for: outcome.last) }
                .joined()
        }
        document.count = outcome.count
        if outcome.first != outcome.last { document.through = self.text(outcome.last) }
        document.isManual = outcome.isManual
        self.describe(outcome.request, in: &document)
        return document
    }

    private func describe(_ request: ManualRun.Summary?, in document: inout ScheduleTickDocument) {
        guard let request else { return }
        document.forTick = request.tick.map(self.text)
        document.hasArguments = request.hasArguments ? true : nil
        document.isBackfill = request.isBackfill ? true : nil
    }

    /// The latest result of each past tick that was run by hand, without arguments.
    private var repetitions: [WallTime: TickRunResult] {
        var results: [WallTime: TickRunResult] = [:]
        for outcome in self.state.outcomes where outcome.request?.hasArguments == false {
            guard let tick = outcome.request?.tick, case .ended(let run) = outcome.kind else {
                continue
            }
            results[tick] = run
        }
        return results
    }

    /// Returns the latest ticks that failed or did not run, and that no manual run has made good, newest first.
    func openTicks(limit: Int) -> [ScheduleTickDocument] {
        let repetitions = self.repetitions
        var ticks: [ScheduleTickDocument] = []
        for outcome in self.state.outcomes.sorted(by: { $0.last > $1.last })
        where !outcome.isManual && outcome.count > 0 {
            if case .ended(let run) = outcome.kind, run.status == .succeeded { continue }
            var cursor: WallTime? = outcome.last
            while ticks.count < limit, let tick = cursor, tick >= outcome.first {
                if repetitions[tick]?.status != .succeeded { ticks.append(self.explain(tick)) }
                cursor = self.calendar?.schedule.previous(before: tick)
            }
        }
        return ticks
    }

    /// Describes the tick of this job for which a tick of a dependent has waited in vain.
    private func delayText(for tick: WallTime) -> String? {
        guard let latest = self.calendar?.latestTick(through: tick) else { return nil }
        let document = self.explain(latest)
        let outcome: String
        switch document.outcome {
        case .ran where self.hasSucceeded(after: tick, through: self.now):
            outcome = "ended too late"
        case .ran, .expired: return nil
        case .failed, .failedToStart: outcome = "failed"
        case .running, .pending, .queued, .undecided: outcome = "has not ended"
        case .lost, .held, .unknown: outcome = "was lost"
        case .missed, .skipped, .rescheduled, .none: outcome = "did not run"
        }
        return "; the tick of \(self.key) at \(document.tick) \(outcome)"
    }

    /// Returns whether a run of this job succeeded in a period.
    private func hasSucceeded(after start: WallTime, through end: WallTime) -> Bool {
        self.state.outcomes.contains {
            guard case .ended(let run) = $0.kind, !$0.isBackfill else { return false }
            return start < run.endedAt && run.endedAt <= end && run.status == .succeeded
        }
    }

    private func describe(_ run: TickRunResult, of tick: WallTime) -> ScheduleTickDocument {
        let result = Self.result(run) + OrphanProcessPolicy.text(stopped: run.details.orphanCount)
        let duration = DurationFormat.format(
            .milliseconds(max(0, run.endedAt.milliseconds - run.startedAt.milliseconds)))
        let ran = "ran on \(run.host) from \(self.text(run.startedAt))"
        let (documentOutcome, text): (ScheduleTickDocument.Outcome, String) =
            switch run.termination {
            case .exited, .signalled:
                (Self.documentOutcome(run.status), "\(ran) for \(duration): \(result)")
            case .lost: (.lost, "\(ran) and was lost with that host")
            case .launchFailed, .refused, .neverStarted:
                (.failedToStart, "failed to start on \(run.host): \(result)")
            }
        var document = ScheduleTickDocument(
            tick: self.text(tick), outcome: documentOutcome, text: text)
        if run.attempts > 1 { document.text += ", attempt \(run.attempts)" }
        document.host = run.host.text
        document.token = run.token
        document.attempts = run.attempts
        document.started = Timestamp.format(run.startedAt)
        document.ended = Timestamp.format(run.endedAt)
        let due = self.calendar?.due(tick) ?? tick
        document.lateSeconds = self.seconds(from: due, to: run.startedAt)
        let awaited = self.dependencies.filter {
            run.attempts == 1 && $0.hasSucceeded(after: due, through: run.startedAt)
        }
        if let last = awaited.last { document.text += "; it had waited for \(last.key)" }
        document.result = result
        document.cause = RunDocument.Cause(run.cause, run.termination, run.details)
        document.cpuSeconds = run.details.cpuSeconds
        document.peakMemoryBytes = run.details.peakMemoryBytes
        switch run.termination {
        case .exited(let code): document.code = Int32(code)
        case .signalled(let signal, _): document.signal = Int32(signal)
        case .lost, .neverStarted, .launchFailed, .refused: break
        }
        return document
    }

    private static func documentOutcome(_ outcome: RunOutcome.Status)
        -> ScheduleTickDocument.Outcome
    {
        switch outcome {
        case .succeeded, .none: .ran
        case .failed: .failed
        case .interrupted: .lost
        }
    }

    private static func result(_ run: TickRunResult) -> String {
        let how =
            switch run.termination {
            case .exited(let code): "exited \(code)"
            case .signalled(let signal, let dumpedCore):
                "signal \(SignalName.text(Int32(signal)))" + (dumpedCore ? ", core dumped" : "")
            case .launchFailed(let step, let errorNumber):
                KeyDocumentBuilder.reason(step, errorNumber)
            case .refused(let reason): reason
            case .lost: "lost"
            case .neverStarted: "never started"
            }
        if run.wasReplaced {
            return "\(how), replaced by a newer tick"
                + (run.details.wasKilledAfterGrace ? ", \(RunOutcome.graceText)" : "")
        }
        guard let explanation = run.cause.explanation(run.termination, run.details) else {
            return how
        }
        return run.cause.isSupervisionFailure ? explanation : "\(how), \(explanation)"
    }

    private func describe(_ held: UnacknowledgedLostTick) -> ScheduleTickDocument {
        var document = self.describe(held.result, of: held.run.tick)
        document.outcome = .held
        document.text += "; held until you run 'holdfast acknowledge'"
        document.isManual = held.run.isManual
        self.describe(held.run.request?.summary, in: &document)
        return document
    }

    private func describe(_ run: UnfinishedTick) -> ScheduleTickDocument {
        let host = self.record.holder?.session.host
        var document = ScheduleTickDocument(
            tick: self.text(run.tick), outcome: run.startedAt == nil ? .pending : .running,
            text: run.startedAt.map { started in
                "running on \(host?.text ?? "a host") since \(self.text(started))"
            } ?? (host.map { "starting on \($0)" } ?? self.pendingReason))
        if run.attempt > 1 { document.text += ", attempt \(run.attempt)" }
        document.host = host?.text
        document.token = run.token
        document.attempts = run.attempt
        document.started = run.startedAt.map(Timestamp.format)
        document.isManual = run.isManual
        self.describe(run.request?.summary, in: &document)
        return document
    }

    private var pendingReason: String {
        self.record.canStart(at: self.now) || self.record.isScheduleEnding
            ? self.obstacle.map { "due: \($0)" }
                ?? "waiting for a host or for the next attempt"
            : "waiting for the pause to end"
    }

    /// Returns the outcome of the tick at `instant`, or an explanation of why it has none.
    func explain(_ instant: WallTime) -> ScheduleTickDocument {
        var document = self.explainFirstOutcome(instant)
        if let run = self.repetitions[instant] {
            document.text += "; run by hand at \(self.text(run.startedAt)): \(Self.result(run))"
        }
        return document
    }

    private func explainFirstOutcome(_ instant: WallTime) -> ScheduleTickDocument {
        if let run = self.state.run, run.tick == instant { return self.describe(run) }
        if let held = self.state.held, held.run.tick == instant { return self.describe(held) }
        if self.state.queue.contains(instant) {
            return ScheduleTickDocument(
                tick: self.text(instant), outcome: .queued,
                text: "waiting for the previous run to finish")
        }
        let isTick = self.isTick(instant)
        let covering = self.state.outcomes.last { outcome in
            guard outcome.kind != .redefined else { return false }
            return outcome.first == outcome.last
                ? outcome.first == instant
                : outcome.first <= instant && instant <= outcome.last && isTick != false
        }
        if let covering {
            var document = self.describe(covering)
            if covering.count > 1 {
                document.tick = self.text(instant)
                document.text +=
                    " (one of \(covering.count) from \(self.text(covering.first)) "
                    + "to \(self.text(covering.last)))"
                document.through = nil
                document.count = 1
            }
            return document
        }
        return self.explainMissingOutcome(instant, isTick: isTick)
    }

    private func isTick(_ instant: WallTime) -> Bool? {
        self.calendar.map {
            $0.next(after: WallTime(milliseconds: instant.milliseconds - 1)) == instant
        }
    }

    private func explainMissingOutcome(_ instant: WallTime, isTick: Bool?) -> ScheduleTickDocument {
        let tick = self.text(instant)
        if isTick == false, let calendar = self.calendar {
            let before = calendar.schedule.previous(before: instant).map { self.text($0) }
            let after = calendar.next(after: instant).map { self.text($0) }
            let neighbors = [before, after].compactMap(\.self).joined(separator: " and ")
            return ScheduleTickDocument(
                tick: tick, outcome: .none,
                text: "no tick is scheduled at this time; nearest: \(neighbors)")
        }
        if instant > self.state.decidedThrough {
            let due = self.calendar?.due(instant) ?? instant
            let why =
                switch self.timerState {
                case .paused: self.stateNote ?? "paused"
                case .stopped: "the job is stopped"
                default:
                    due > self.now
                        ? "the tick is not due yet"
                        : self.obstacle ?? "no host has processed the tick"
                }
            return ScheduleTickDocument(
                tick: tick, outcome: .undecided, text: "no outcome yet: \(why)")
        }
        if instant <= self.state.since, self.state.trimmedThrough.map({ $0 < instant }) ?? true {
            return ScheduleTickDocument(
                tick: tick, outcome: .none,
                text: "the schedule only took effect at \(self.text(self.state.since))")
        }
        return ScheduleTickDocument(
            tick: tick, outcome: .expired,
            text: "outcome expired: it is no longer in the history; 'history_limit' keeps more")
    }
}
