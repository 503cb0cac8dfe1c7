internal import HoldfastCalendar
package import HoldfastCore

/// Formats and parses the API's timestamps, which use RFC 3339 in UTC with milliseconds, such as
/// `2026-07-01T12:00:00.000Z`.
package enum Timestamp {
    package static func format(_ time: WallTime) -> String {
        let second = time.milliseconds.floorQuotient(by: 1000)
        let local = LocalTime(seconds: second)
        let (date, minute) = (local.date, local.secondOfDay / 60)
        var text = Array("0000-00-00T00:00:00.000Z".utf8)
        // Writes the digits of a number backward from the index `last`, and returns what is left.
        @discardableResult
        func write(_ number: Int, digits: Int = 2, last: Int) -> Int {
            var number = number
            for offset in 0..<digits {
                text[last - offset] += UInt8(number % 10)
                number /= 10
            }
            return number
        }
        let excess = write(abs(date.year), digits: 4, last: 3)
        write(date.month, last: 6)
        write(date.day, last: 9)
        write(minute / 60, last: 12)
        write(minute % 60, last: 15)
        write(local.secondOfDay % 60, last: 18)
        write(Int(time.milliseconds - second * 1000), digits: 3, last: 22)
        if excess > 0 { text.insert(contentsOf: String(excess).utf8, at: 0) }
        if date.year < 0 { text.insert(UInt8(ascii: "-"), at: 0) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Parses an RFC 3339 timestamp, or returns `nil` if the text is invalid.
    ///
    /// The fraction is optional, and a UTC offset may replace the `Z`.
    package static func parse(_ text: String) -> WallTime? {
        let offset = text.suffix(5)
        guard text.contains("T") else { return nil }
        if let sign = offset.first, "+-".contains(sign), offset.dropFirst().allSatisfy(\.isNumber) {
            // Accept an offset without a colon, such as `+0200`, which date(1) prints.
            return Self.parse(text.dropLast(2) + ":" + text.suffix(2))
        }
        guard text.hasSuffix("Z") || text.suffix(6).first.map("+-".contains) == true else {
            return nil
        }
        return try? TimestampFormat.parse(text, zone: .utc, date: .start)
    }
}
