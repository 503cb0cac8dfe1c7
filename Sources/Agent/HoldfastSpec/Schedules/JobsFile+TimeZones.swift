internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords

extension JobsFile {
    /// A machine whose time is not UTC, so that a time of day without a zone is ambiguous.
    package struct LocalTime: Sendable {
        /// The words for the machine, such as "this machine".
        package var machine: String
        /// The name of its time zone, or "" if that has none.
        package var zone: String

        package init(machine: String, zone: String) { (self.machine, self.zone) = (machine, zone) }
    }

    /// Whether a schedule names no time zone.
    package var omitsTimeZone: Bool { self.jobs.contains(where: \.hasDefaultTimeZone) }

    /// Returns the hazard of each schedule that has a time of day, but no time zone.
    func missingTimeZones(beside local: LocalTime) -> [JobHazard] {
        var isAffected: [JobSchedule: Bool] = [:]
        let zone = local.zone.isEmpty ? "ZONE" : local.zone
        return self.jobs.compactMap { job in
            guard job.hasDefaultTimeZone, let schedule = job.spec.schedule else { return nil }
            let hasTime = isAffected[schedule] ?? schedule.hasTimeOfDay(for: job.key)
            isAffected[schedule] = hasTime
            guard hasTime else { return nil }
            return JobHazard(
                key: job.key, field: .schedule,
                problem:
                    "the schedule has no 'timezone', so it would run in UTC, but \(local.machine) is in "
                    + (local.zone.isEmpty ? "another zone" : local.zone),
                remedy: "write 'schedule: {…, timezone: \(zone)}', or 'timezone: UTC'")
        }
    }
}

extension JobSchedule {
    /// Returns whether the ticks would move if the clocks were an hour ahead.
    fileprivate func hasTimeOfDay(for key: Key) -> Bool {
        let zone = TimeZoneRules(name: .utc, firstOffsetSeconds: 3600, transitions: [], rule: nil)
        guard let utc = try? TickCalendar(self, key: key, zone: .utc),
            let ahead = try? TickCalendar(self, key: key, zone: zone)
        else { return false }
        // An anchor was converted when it was parsed, so both calendars have the same one.
        if case .every(let period, let anchor) = self.rule, anchor.milliseconds != 0,
            3600 % period.components.seconds != 0
        {
            return true
        }
        // This step visits all seasons, days of the week and hours of the day within a year.
        let now = ScheduleValidator.now.milliseconds
        let step: Int64 = (9 * 24 + 5) * 3_600_000
        return (0..<40).contains { (index: Int64) -> Bool in
            let time = WallTime(milliseconds: now + index * step)
            return utc.next(after: time) != ahead.next(after: time)
        }
    }
}
