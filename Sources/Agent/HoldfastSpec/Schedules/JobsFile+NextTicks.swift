internal import HoldfastCalendar
package import HoldfastCore
internal import HoldfastRecords

extension JobsFile {
    private static let weekdays = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]

    /// Returns a note with the next three ticks of each schedule that is not a plain crontab line.
    ///
    /// Schedulers read such expressions differently. Jobs with the same ticks share one note.
    ///
    /// - Parameters:
    ///   - now: The current time.
    ///   - limit: The maximum number of notes.
    /// - Returns: The notes, and the number of further jobs that were not examined.
    package func nextTickNotes(after now: WallTime, limit: Int) -> (
        notes: [Diagnostic], omitted: Int
    ) {
        var (notes, seen, omitted) = ([Diagnostic](), Set<Schedule>(), 0)
        for job in self.jobs {
            guard let definition = job.spec.schedule, definition.rule.isAmbiguous else { continue }
            guard notes.count < limit else {
                omitted += 1
                continue
            }
            guard let zone = try? TimeZoneDatabase.system.load(definition.zone),
                let schedule = try? TickCalendar(definition, key: job.key, zone: zone).schedule,
                seen.insert(schedule).inserted, let first = schedule.next(after: now)
            else { continue }
            let times = sequence(first: first, next: schedule.next).prefix(3).map { tick in
                let local = zone.local(at: tick.milliseconds / 1000).time
                return "\(Self.weekdays[local.date.weekday]) \(TimestampFormat.format(local))"
            }
            notes.append(
                self.note(
                    on: .schedule, of: job,
                    "\(quoted(job.key.text)) runs next on \(times.joined(separator: ", ")) (\(definition.zone))"
                ))
        }
        return (notes, omitted)
    }
}

extension JobSchedule.Rule {
    fileprivate var isAmbiguous: Bool {
        switch self {
        case .cron(let texts): texts.count > 1 || !texts.allSatisfy(CronParser.isPlain)
        case .calendar: true
        case .every: false
        }
    }
}
