internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

/// The settings of a schedule that would not have their stated effect.
extension JobHazard {
    static func schedule(of key: Key, _ spec: JobSpec) -> [JobHazard] {
        guard let schedule = spec.schedule else { return [] }
        var found = Self.lints(of: schedule.rule, key).filter(\.isError).map {
            (problem: $0.reason, remedy: Self.remedy(for: $0))
        }
        let (missed, oldest) = (schedule.missed, DurationFormat.format(schedule.missed.maximumAge))
        if missed.run != .none, missed.within < missed.maximumAge {
            found.append(
                (
                    "'within' is \(DurationFormat.format(missed.within)), but a tick can run \(oldest) late, to allow for a failover",
                    "write 'within: \(oldest)'"
                ))
        }
        if missed.run == .all, case .queue(_, let age?) = schedule.overlap, age < missed.maximumAge
        {
            found.append(
                (
                    "'max_age' is \(DurationFormat.format(age)), but 'missed: all' queues ticks that are up to \(oldest) old",
                    "write 'max_age: \(oldest)', or lower 'within'"
                ))
        }
        return found.map {
            Self(key: key, field: .schedule, problem: $0.problem, remedy: $0.remedy)
        }
    }

    private static func lints(of rule: JobSchedule.Rule, _ key: Key) -> [ScheduleLint] {
        switch rule {
        case .cron(let texts): texts.flatMap { (try? CronParser.parse($0, key: key))?.lints ?? [] }
        case .calendar(let texts):
            texts.flatMap { (try? CalendarSpecParser.parse($0))?.lints ?? [] }
        case .every: []
        }
    }

    private static func remedy(for lint: ScheduleLint) -> String {
        lint.kind == .quartzWeekday
            ? "write names such as MON-FRI, or replace '?' with '*' to count as in cron"
            : "use 'every' for an interval, or write the one value"
    }
}
