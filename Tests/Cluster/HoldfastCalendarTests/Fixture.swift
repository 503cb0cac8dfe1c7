import Foundation
import HoldfastCalendar
import HoldfastCore
import Testing

/// Loads the reference tables and compiled time zones that `make-fixtures` generates.
enum Fixture {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "Fixtures")

    static func bytes(_ path: String) throws -> [UInt8] {
        Array(try Data(contentsOf: Self.directory.appending(path: path)))
    }

    static func rows(_ path: String) throws -> [[String]] {
        let text = try String(contentsOf: Self.directory.appending(path: path), encoding: .utf8)
        return text.split(separator: "\n").filter { !$0.hasPrefix("#") }.map {
            $0.split(separator: "|").map(String.init)
        }
    }

    static func zone(_ name: String) throws -> TimeZoneRules {
        guard name != "UTC" else { return .utc }
        return try TimeZoneFileParser.parse(
            try Self.bytes("zones/\(name)"), name: try TimeZoneName(name))
    }

    /// Returns the FNV-1a hash of `numbers`, consuming 64 bits at a time.
    static func fnv1a(_ numbers: some Sequence<Int64>) -> UInt64 {
        numbers.reduce(0xCBF2_9CE4_8422_2325) { hash, number in
            (hash ^ UInt64(bitPattern: number)) &* 0x100_0000_01B3
        }
    }

    static func cron(_ text: String, key: String = "nightly-invoice") throws
        -> ParsedCalendarPattern
    {
        try CronParser.parse(text, key: try Key(key))
    }

    static func schedule(
        cron text: String, zone: String = "UTC", timeChanges: DSTPolicy = DSTPolicy()
    ) throws -> Schedule {
        Schedule(
            .pattern(try Self.cron(text).pattern), zone: try Self.zone(zone),
            dstPolicy: timeChanges)
    }
}

/// Parses an RFC 3339 timestamp.
func instant(_ text: String) throws -> WallTime {
    try TimestampFormat.parse(text, zone: .utc, date: .start)
}

extension Schedule {
    /// Returns the next `count` ticks after `start`, formatted in the schedule's time zone.
    func next(_ count: Int, after start: String) throws -> [String] {
        var cursor = try instant(start)
        var result: [String] = []
        while result.count < count, let tick = self.next(after: cursor) {
            result.append(TimestampFormat.format(tick, zone: self.zone))
            cursor = tick
        }
        return result
    }
}
