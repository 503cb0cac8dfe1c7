internal import HoldfastCore
internal import HoldfastRecords

/// Checks for schedule policies that conflict with each other or have a surprising effect.
extension ScheduleParser {
    mutating func checkPolicies(
        _ schedule: JobSchedule, _ diagnostics: inout DiagnosticCollector
    ) {
        if schedule.missed.run == .all, schedule.overlap == .replace,
            let node = self.table["missed"]
        {
            diagnostics.report(
                node.position,
                "'missed: all' cannot be combined with 'overlap: replace', because each "
                    + "catch-up run would stop the previous one", didYouMean: "'overlap: queue'")
        }
        self.checkQueueAge(schedule)
    }

    /// Warns if `max_age` is shorter than the `within` of the `missed` policy, so that a queued
    /// tick would be dropped earlier.
    private mutating func checkQueueAge(_ schedule: JobSchedule) {
        guard schedule.missed.run == .once, case .queue(_, let age?) = schedule.overlap,
            age < schedule.missed.maximumAge,
            let position = self.position(of: "max_age", in: "overlap")
        else { return }
        let oldest = DurationFormat.format(schedule.missed.maximumAge)
        let within =
            "the 'within' of 'missed', which is \(oldest)"
            + (self.position(of: "within", in: "missed").map {
                $0.line > 0 ? " (\($0.text))" : ""
            } ?? " by default")
        let consequence =
            "a missed tick normally runs until it is \(oldest) old, but a queued one "
            + "is skipped once it is older than " + DurationFormat.format(age)
        self.warnings.append(
            ScheduleWarning(
                position,
                "'max_age' is \(DurationFormat.format(age)), less than \(within): "
                    + consequence,
                "'max_age: \(oldest)'"
            ))
    }

    /// Returns the source position of the subfield `name` in the mapping `field`.
    func position(of name: String, in field: String) -> SourcePosition? {
        guard case .mapping(let pairs)? = self.table[field]?.content else { return nil }
        return pairs.first {
            guard case .scalar(name, _) = $0.key.content else { return false }
            return true
        }?.value.position
    }
}
