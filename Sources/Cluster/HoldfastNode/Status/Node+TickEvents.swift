import HoldfastCalendar
import HoldfastCore
import HoldfastRecords

/// Converts the outcomes of a schedule's ticks into events for `holdfast events`.
extension Node {
    mutating func emitTickEvents(_ key: Key, _ before: ScheduleState?, _ record: KeyRecord) {
        guard let now = record.schedule, let before else { return }
        for outcome in Self.newOutcomes(before.outcomes, now.outcomes) {
            self.emitEvent(key, outcome, record)
        }
        if let held = now.held, before.held != held {
            self.outbox.logEvent(
                .held, key: key, host: held.result.host, token: held.result.token,
                "tick \(self.text(held.run.tick, record)) is held because its host "
                    + "failed during the run. Resolve it with 'holdfast acknowledge \(shell: key)'")
        }
        guard let run = now.run, let started = run.startedAt, before.run?.startedAt != started,
            let limit = record.job?.spec.schedule?.lateThreshold, !run.isManual, run.attempt == 1
        else { return }
        let due = self.calendar(of: key)?.due(run.tick) ?? run.tick
        let late = Duration.milliseconds(started.milliseconds - due.milliseconds)
        guard late > limit else { return }
        self.outbox.logEvent(
            .late, key: key, host: record.holder?.session.host, token: record.token,
            "tick \(self.text(run.tick, record)) started \(DurationFormat.format(late)) late")
    }

    mutating func emitEvent(aboutGivenUp ticks: TickSpan, of key: Key, _ record: KeyRecord) {
        let text = ticks.text { self.text($0, record) }
        self.outbox.logEvent(.skipped, key: key, "deployment \(record.fence) has given up \(text)")
    }

    /// Returns the tick outcomes in `now` that are not in `before`.
    private static func newOutcomes(_ before: [TickOutcome], _ now: [TickOutcome]) -> [TickOutcome]
    {
        guard before != now else { return [] }
        // The record may have dropped its oldest outcome, and its newest outcome may now cover more
        // ticks.
        let known = Set(before)
        return now.filter { !known.contains($0) }
    }

    private mutating func emitEvent(_ key: Key, _ outcome: TickOutcome, _ record: KeyRecord) {
        let ticks =
            outcome.count > 1
            ? "\(outcome.count) ticks up to \(self.text(outcome.last, record))"
            : "tick \(self.text(outcome.last, record))"
        switch outcome.kind {
        // The end of the run produces its own event.
        case .ended: break
        case .skipped(let reason):
            self.outbox.logEvent(.skipped, key: key, "\(ticks) skipped: \(reason.text)")
        case .missed(.unknown):
            self.outbox.logEvent(
                .missed, key: key, "\(ticks) not run again: \(TickOutcome.MissReason.unknown.text)")
        case .missed(let reason):
            self.outbox.logEvent(.missed, key: key, "\(ticks) missed: \(outcome.text(of: reason))")
        case .redefined:
            self.outbox.logEvent(
                .rescheduled, key: key, "schedule changed; the new schedule applies from now on")
        }
    }

    private func text(_ tick: WallTime, _ record: KeyRecord) -> String {
        let zone = record.job?.spec.schedule.flatMap { self.calendars.rules(of: $0.zone) } ?? .utc
        return TimestampFormat.format(tick, zone: zone)
    }
}
