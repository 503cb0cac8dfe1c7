internal import ArgumentParser
internal import Glibc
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
        RelativeTimeFormatter(zone: Self.localZone, now: Formatting.now)
    }

    /// The name of this machine's time zone in the tz database, or `nil` if it has none.
    static var localZoneName: String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = max(0, readlink("/etc/localtime", &buffer, buffer.count))
        let text =
            getenv("TZ").map { String(String(cString: $0).drop { $0 == ":" }) }
            ?? String(decoding: buffer.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
        let name = text.split(separator: "/").split(separator: "zoneinfo").last?
            .joined(separator: "/")
        return name.flatMap { try? TimeZoneDatabase.system.load($0).name.text }
    }

    private static let localZone: TimeZoneRules = {
        let name = getenv("TZ").map { String(String(cString: $0).drop { $0 == ":" }) }
        let path = name.map { $0.hasPrefix("/") ? $0 : "\(TimeZoneDatabase.system.path)/\($0)" }
        if let zone = try? TimeZoneFileParser.parse(
            BoundedFileReader.read(path ?? "/etc/localtime"), name: .utc)
        {
            return zone
        }
        // TZ may also be a POSIX rule instead of a zone name. Let the C library interpret it.
        var (now, parts) = (time(nil), tm())
        localtime_r(&now, &parts)
        return TimeZoneRules(
            name: .utc, firstOffsetSeconds: parts.tm_gmtoff, transitions: [], rule: nil)
    }()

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
