internal import HoldfastCalendar
package import HoldfastCore

/// Formats and parses the API's timestamps, which use RFC 3339 in UTC with milliseconds, such as
/// `2026-07-01T12:00:00.000Z`.
package enum Timestamp {
    package static func format(_ time: WallTime) -> String {
        let second = time.milliseconds.floorQuotient(by: 1000)
        let local = LocalTime(seconds: second)
        let (date, minute) = (local.date, local.secondOfDay / 60)
        var text: [UInt8] = []
        text.reserveCapacity(24)
        Self.write(date.year, digits: 4, to: &text)
        Self.write("-", date.month, to: &text)
        Self.write("-", date.day, to: &text)
        Self.write("T", minute / 60, to: &text)
        Self.write(":", minute % 60, to: &text)
        Self.write(":", local.secondOfDay % 60, to: &text)
        Self.write(".", Int(time.milliseconds - second * 1000), digits: 3, to: &text)
        text.append(UInt8(ascii: "Z"))
        return String(decoding: text, as: UTF8.self)
    }

    private static func write(
        _ separator: Unicode.Scalar, _ number: Int, digits: Int = 2, to text: inout [UInt8]
    ) {
        text.append(UInt8(ascii: separator))
        Self.write(number, digits: digits, to: &text)
    }

    /// Appends `number`, padded with zeros to at least `digits` digits.
    private static func write(_ number: Int, digits: Int, to text: inout [UInt8]) {
        let written = String(number.magnitude).utf8
        if number < 0 { text.append(UInt8(ascii: "-")) }
        for _ in written.count..<max(digits, written.count) { text.append(UInt8(ascii: "0")) }
        text.append(contentsOf: written)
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
