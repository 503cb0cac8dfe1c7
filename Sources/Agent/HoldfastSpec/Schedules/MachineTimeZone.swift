internal import Glibc
package import HoldfastCalendar
internal import HoldfastCore

/// The time zone of this process, from `TZ` or `/etc/localtime`.
package enum MachineTimeZone {
    /// The name of this machine's time zone in the tz database, or `nil` if it has none.
    private static var name: String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = max(0, readlink("/etc/localtime", &buffer, buffer.count))
        let text =
            getenv("TZ").map { String(String(cString: $0).drop { $0 == ":" }) }
            ?? String(decoding: buffer.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
        let name = text.split(separator: "/").split(separator: "zoneinfo").last?
            .joined(separator: "/")
        return name.flatMap { try? TimeZoneDatabase.system.load($0).name.text }
    }

    package static let rules: TimeZoneRules = {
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

    /// The zone's name, which is empty if it has none, or `nil` if its time is UTC all year.
    package static var nameUnlessUTC: String? {
        let now = ScheduleValidator.now.milliseconds / 1000
        let isUTC = (0..<53).allSatisfy { week in
            Self.rules.period(at: now + week * 7 * 86_400).offsetSeconds == 0
        }
        return isUTC ? nil : Self.name ?? ""
    }
}
