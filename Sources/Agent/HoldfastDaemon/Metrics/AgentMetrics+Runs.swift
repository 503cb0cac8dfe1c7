import HoldfastAPI
import HoldfastCore
import HoldfastRecords

extension AgentMetrics {
    /// Updates the run and tick metrics if a run ended between two records of a key.
    mutating func recordRun(
        of key: Key, before: KeyRecord, _ now: KeyRecord, _ calendar: TickCalendar?
    ) {
        guard let last = now.lastOutcome, last.token != before.lastOutcome?.token,
            !ReservedKeyPrefixes.isAlertDelivery(key.text)
        else { return }
        let outcome =
            switch last.status {
            case .succeeded: "succeeded"
            case .failed: "failed"
            case .interrupted: "lost"
            case .none: "stopped"
            }
        self.runs[outcome, default: 0] += 1
        guard let run = before.schedule?.run, run.token == last.token, run.attempt <= 1,
            !run.isManual, let due = calendar?.due(run.tick)
        else { return }
        let started =
            run.startedAt?.milliseconds ?? last.endedAt.milliseconds - last.duration
            .wholeNanoseconds
            / 1_000_000
        self.recordTickLateness(seconds: Double(max(0, started - due.milliseconds)) / 1000)
    }
}
