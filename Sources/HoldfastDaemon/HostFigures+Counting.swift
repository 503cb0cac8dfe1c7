import HoldfastAPI
import HoldfastCore
import HoldfastRecords

extension HostFigures {
    /// Counts the run that has ended between two records of a key, if one has.
    mutating func count(before: KeyRecord, _ now: KeyRecord, _ calendar: TickCalendar?) {
        guard let last = now.last, last.token != before.last?.token else { return }
        let end =
            switch last.outcome {
            case .succeeded: "succeeded"
            case .failed: "failed"
            case .interrupted: "lost"
            case .none: "stopped"
            }
        self.runs[end, default: 0] += 1
        guard let run = before.schedule?.run, run.token == last.token, run.attempt <= 1,
            !run.isByHand, let due = calendar?.due(run.tick)
        else { return }
        let started =
            run.started?.milliseconds ?? last.at.milliseconds - last.ran.wholeNanoseconds
            / 1_000_000
        self.countTick(late: Double(max(0, started - due.milliseconds)) / 1000)
    }
}
