import HoldfastAPI
import HoldfastCalendar
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// Queries that need the system's error messages or its time zone database.
extension ClusterCache {
    /// Adds the cause of a failed launch, or the command that lists a queue's failed tasks, to an alert.
    func explain(_ alert: KeyAlert, of key: Key, _ record: KeyRecord) -> KeyAlert {
        var alert = alert
        if record.kind == .queue {
            return alert.withListHint(for: key)
        } else if let last = record.lastOutcome, last.token == alert.token,
            case .launchFailed(let step, let number) = last.termination
        {
            alert.text += ": " + KeyDocumentBuilder.reason(step, number, of: record)
            if step == LaunchStep.execute.rawValue {
                // Every user can read this text, so it does not name the program.
                alert.text += " (its program or the #! interpreter)"
            }
        }
        return alert
    }

    /// Returns the tick calendar for a record's schedule.
    ///
    /// The cached calendar is used only if it matches. It may belong to another job definition, or
    /// be missing because this host has not learned the key yet.
    func calendar(of key: Key, _ record: KeyRecord) -> TickCalendar? {
        guard let schedule = record.job?.spec.schedule else { return nil }
        if let cached = self.calendars[key], cached.definition == schedule { return cached }
        guard let zone = TimeZoneCache.rules(of: schedule.zone) else { return nil }
        return try? TickCalendar(schedule, key: key, zone: zone)
    }
}
