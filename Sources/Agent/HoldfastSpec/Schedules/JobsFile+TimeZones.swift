package import HoldfastCalendar
package import HoldfastCore
internal import HoldfastRecords

extension JobsFile {
    /// Returns a note for each schedule without a time zone whose ticks would differ in `zone`.
    ///
    /// - Parameters:
    ///   - zone: The time zone of the user's machine.
    ///   - name: Its name in the tz database, or `nil` if it has none.
    ///   - now: The current time.
    /// - Returns: The notes, without duplicates for jobs that share a schedule.
    package func timeZoneNotes(in zone: TimeZoneRules, named name: String?, now: WallTime)
        -> [Diagnostic]
    {
        // This step visits all seasons, days of the week and hours of the day within a year.
        let probes = (0..<40).map {
            WallTime(milliseconds: now.milliseconds + $0 * (9 * 24 + 5) * 3_600_000)
        }
        guard probes.contains(where: { zone.offsetSeconds(at: $0) != 0 }) else { return [] }
        var examples: [JobSchedule: WallTime?] = [:]
        var notes: Set<Diagnostic> = []
        for job in self.jobs where job.hasDefaultTimeZone {
            guard let schedule = job.spec.schedule else { continue }
            let example =
                examples[schedule] ?? schedule.firstTickDiffering(in: zone, job.key, after: probes)
            examples[schedule] = .some(example)
            guard let example else { continue }
            let isCurrent = zone.offsetSeconds(at: example) == zone.offsetSeconds(at: now)
            notes.insert(
                self.note(
                    on: .schedule, of: job,
                    "the schedule has no 'timezone', so it runs in UTC: "
                        + "\(TimeZoneRules.utc.timeOfDay(at: example)) UTC is "
                        + "\(zone.timeOfDay(at: example)) on this machine"
                        + (isCurrent ? "" : " during part of the year"),
                    suggestion: (name.map { "'timezone: \($0)'" } ?? "a 'timezone'")
                        + ", or 'timezone: UTC' to confirm"))
        }
        return notes.sorted()
    }
}

extension JobSchedule {
    /// Returns a tick of this schedule in UTC that shows that the time zone matters.
    fileprivate func firstTickDiffering(
        in zone: TimeZoneRules, _ key: Key, after probes: [WallTime]
    ) -> WallTime? {
        guard let utc = try? TickCalendar(self, key: key, zone: .utc),
            let local = try? TickCalendar(self, key: key, zone: zone)
        else { return nil }
        // An anchor was converted when it was parsed, so both calendars have the same one.
        if case .every(let period, let anchor) = self.rule, anchor.milliseconds != 0,
            Int64(zone.offsetSeconds(at: anchor)) % period.components.seconds != 0
        {
            return anchor
        }
        return probes.first { utc.next(after: $0) != local.next(after: $0) }.flatMap(utc.next)
    }
}

extension TimeZoneRules {
    fileprivate func offsetSeconds(at time: WallTime) -> Int {
        self.period(at: time.milliseconds / 1000).offsetSeconds
    }

    /// Returns the local time as `HH:MM`.
    fileprivate func timeOfDay(at time: WallTime) -> Substring {
        TimestampFormat.format(self.local(at: time.milliseconds / 1000).time).suffix(8).prefix(5)
    }
}
