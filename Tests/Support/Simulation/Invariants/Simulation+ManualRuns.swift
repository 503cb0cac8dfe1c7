import HoldfastCalendar
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// The checks of backfills (I86) and of ticks that wait (I88).
extension InvariantChecker {
    /// Checks that a job is judged as if it had had no backfill, and that no run with arguments decides for a dependent.
    mutating func checkBackfills(_ key: String, _ record: KeyRecord, _ added: [TickOutcome]) {
        guard let state = record.schedule, state.held == nil,
            state.outcomes.contains(where: \.isBackfill) || state.run?.isBackfill == true
        else { return }
        var plain = record
        plain.schedule?.outcomes.removeAll(where: \.isBackfill)
        if state.run?.isBackfill == true {
            (plain.holder, plain.delay) = (nil, .zero)
            plain.schedule?.run = nil
        }
        let time = WallTime(milliseconds: state.decidedThrough.milliseconds + 1)
        let calendar = record.job?.spec.schedule.flatMap {
            try? TickCalendar($0, key: try Key(key), zone: .utc)
        }
        func verdicts(_ record: KeyRecord) -> [AnyHashable] {
            [
                record.alert(at: time)?.kind, record.unrunTickAlert(at: time)?.text,
                record.isHealthy(at: time),
            ]
        }
        var withoutArguments = record
        withoutArguments.schedule?.outcomes.removeAll { $0.request?.hasArguments == true }
        if state.run?.request?.summary.hasArguments == true { withoutArguments.schedule?.run = nil }
        let tick = DependentTick(time, of: calendar)
        if record.dependencyRun(for: tick, calendar)
            != withoutArguments.dependencyRun(for: tick, calendar)
        {
            self.fail(
                .backfillIsInvisible, "a run of \(key) with arguments decides a dependent's tick")
        }
        if verdicts(record) != verdicts(plain) {
            self.fail(
                .backfillIsInvisible,
                "a backfill of \(key) turns \(verdicts(plain)) into \(verdicts(record))")
        }
        for outcome in added where outcome.isBackfill {
            guard case .ended(let run) = outcome.kind, run.endedAt == record.totals?.lastSuccessAt
            else { continue }
            self.fail(.backfillIsInvisible, "a backfill of \(key) counts as its success")
        }
    }

    /// Checks that a backfill does not displace the latest tick.
    mutating func checkTickAfterBackfill(
        _ key: String, _ old: ScheduleState, _ now: ScheduleState, _ added: [TickOutcome]
    ) {
        guard let run = old.run, run.isBackfill else { return }
        let isRunning = now.run?.tick == run.tick
        for outcome in added where outcome.last == now.decidedThrough && !outcome.isManual {
            let isDisplaced =
                isRunning
                ? [.skipped(.overlap), .skipped(.queueFull)].contains(outcome.kind)
                    || now.run?.cancellation == .replaced
                : outcome.kind == .skipped(.tooOld) && old.queue == [outcome.last]
                    && now.outcomes.dropLast().last?.isBackfill == true
            guard isDisplaced else { continue }
            self.fail(.backfillIsInvisible, "a backfill of \(key) displaces tick \(outcome.last)")
        }
    }
}

/// The checks of late ticks (I88), of chains (I89) and of the rights of a manual run (I90).
extension Simulation {
    /// Checks that a tick with the default policy was missed only after it had waited long enough.
    mutating func checkMissedTicks() {
        guard self.settings.hasOperators else { return }
        for (name, tick) in exchange(&self.checker.missedTicks, with: []) {
            guard let key = try? Key(name), let record = self.chosen(key),
                let calendar = self.calendar(of: key), let next = calendar.next(after: tick),
                record.schedule?.decidedThrough == tick
            else { continue }
            // The clocks differ by up to a second, and this check runs a little later.
            let now = self.clusterTime.milliseconds + 3000
            guard now < next.milliseconds else { continue }
            let allowance = (next.milliseconds - tick.milliseconds) / 2
            if now < tick.milliseconds + allowance, !self.operators.named.contains(key) {
                self.checker.fail(.lateTickRuns, "tick \(tick) of \(key) was missed too early")
            }
            for other in record.job?.spec.dependencies ?? []
            where !self.operators.named.contains(other) && !self.operators.named.contains(key) {
                guard let run = self.chosen(other)?.schedule?.run, run.tick == tick,
                    run.startedAt.map({ $0.milliseconds < now - 20_000 }) == true
                else { continue }
                self.checker.fail(.lateTickRuns, "tick \(tick) of \(key) did not wait for \(other)")
            }
        }
    }

    mutating func checkLaunchByOperators(_ name: RunID, _ spec: JobSpec, on host: Int) {
        guard self.settings.hasOperators || self.settings.hasBusiness else { return }
        if spec.command.contains(Self.operatorArgument), spec.role != .operator {
            self.checker.fail(.argumentsLimitRights, "\(name) has more rights than its client")
        }
        var followed = spec.dependencies.count == 1 ? spec.dependencies.first : nil
        if case .job(let key) = spec.placement.companion { followed = key }
        guard let followed, spec.placement.companion != .nobody, spec.placement.require.isEmpty,
            let id = self.checker.ticks[name.key]?.claims[name.token]?.id,
            let key = try? Key(name.key), let dependency = self.chosen(followed),
            let state = dependency.schedule, dependency.isScheduled
        else { return }
        let successes = state.outcomes.compactMap { outcome -> (TickOutcome, HostName)? in
            guard case .ended(let run) = outcome.kind, run.status == .succeeded else { return nil }
            return (outcome, run.host)
        }
        let periods = self.periods(of: followed, for: id.tick, of: key)
        let isBeside = successes.contains { outcome, other in
            let tick = outcome.request?.tick ?? outcome.first
            let counts =
                outcome.request?.hasArguments != true && periods.contains { $0.contains(tick) }
            return other == self.names[host] && (counts || id.isManual)
        }
        guard !isBeside, !successes.isEmpty || !id.isManual else { return }
        self.checker.fail(
            .chainStaysOnHost,
            "\(name) runs tick \(id.tick) on \(self.names[host]), unlike \(followed)")
    }

    /// Returns the ticks of a dependency that count for a tick of a dependent, by each calendar that a host may know.
    private func periods(of dependency: Key, for tick: WallTime, of dependent: Key)
        -> [Range<WallTime>]
    {
        func times(of key: Key) -> [BusinessWorkload.Times] {
            let earlier = self.business.calendar.recentTimes[key]?.filter {
                self.now < $0.value + .seconds(20)
            }
            return [BusinessWorkload.Times(self.chosen(key)?.job?.spec)].compactMap(\.self)
                + (earlier ?? [:]).keys
        }
        return times(of: dependency).flatMap { first in
            times(of: dependent).map { second in
                let end = max(
                    first.next(after: tick), first.latest(through: second.next(after: tick)))
                return first.latest(through: tick)..<end
            }
        }
    }
}
