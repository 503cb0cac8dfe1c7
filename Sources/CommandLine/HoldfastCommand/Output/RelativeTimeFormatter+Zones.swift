internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Time zone selection for the CLI.
///
/// Output about a single scheduled job uses the job's time zone, and all other output uses this
/// machine's.
extension RelativeTimeFormatter {
    static var local: RelativeTimeFormatter {
        RelativeTimeFormatter(zone: MachineTimeZone.rules, now: Formatting.now)
    }

    /// Returns a formatter for the named time zone.
    ///
    /// Uses this machine's time zone if `name` is `nil` or unknown.
    static func of(zone name: String?) -> RelativeTimeFormatter {
        guard let name, let zone = try? TimeZoneDatabase.system.load(name) else { return .local }
        return RelativeTimeFormatter(zone: zone, now: Formatting.now)
    }

    /// Prints the name of the formatter's time zone to standard error, unless it shows the same
    /// time as this machine's zone.
    func printZoneNotice() {
        guard self.format(self.now) != Self.local.format(self.now) else { return }
        Output.error("times are in the job's time zone, \(self.zone.name.text)")
    }

    /// Parses the value of a command-line option as a time, or throws a `ValidationError` that
    /// names the option.
    func parse(_ text: String, forOption option: String) throws -> WallTime {
        guard let time = self.parse(text) else {
            throw ValidationError(
                "invalid time '\(text)' for \(option): expected a time such as 02:30, "
                    + "'yesterday 02:30', '2026-07-01 02:30' or 8h")
        }
        return time
    }
}
