package import HoldfastCore

/// Formats and parses times relative to the current day in one time zone.
///
/// Examples are `02:30 today`, `14:05:09 yesterday` and `02:30 1 Jul`.
package struct RelativeTimeFormatter: Sendable {
    package let zone: TimeZoneRules
    package let now: WallTime

    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
    private static let relativeDayNames = ["yesterday", "today", "tomorrow"]

    package init(zone: TimeZoneRules, now: WallTime) {
        self.zone = zone
        self.now = now
    }

    private func local(_ instant: WallTime) -> LocalTime {
        self.zone.local(at: instant.milliseconds.floorQuotient(by: 1000)).time
    }

    /// Formats an instant with a precision of one second.
    ///
    /// Zero seconds are omitted unless `isAligned` is set, which keeps times aligned in a column.
    package func format(_ instant: WallTime, isAligned: Bool = false) -> String {
        let (time, today) = (self.local(instant), self.local(self.now))
        let isShort = time.secondOfDay % 60 == 0 && !isAligned
        let clock = TimestampFormat.format(time).suffix(8).dropLast(isShort ? 3 : 0)
        let distance = time.daysSinceEpoch - today.daysSinceEpoch
        guard abs(distance) > 1 else {
            return "\(clock) \(Self.relativeDayNames[Int(distance) + 1])"
        }
        let year = time.date.year == today.date.year ? "" : " \(time.date.year)"
        return "\(clock) \(time.date.day) \(Self.months[time.date.month - 1])\(year)"
    }

    /// Parses a time in the output format of this type, optionally with the day first, or a
    /// timestamp that `TimestampFormat` accepts.
    ///
    /// A time without a day means its most recent occurrence. A day without a time means the start
    /// of that day. A duration such as `8h` means that long ago.
    ///
    /// - Returns: The instant, or `nil` if the text has none of these forms.
    package func parse(_ text: String) -> WallTime? {
        if let timestamp = self.parseTimestamp(text) { return timestamp }
        var words = text.lowercased().split(separator: " ").map(String.init)
        if words.count == 1 || words.count == 2 && words[1] == "ago",
            let duration = try? DurationFormat.parse(words[0])
        {
            let time = self.now.milliseconds - duration.wholeNanoseconds / 1_000_000
            return WallTime(milliseconds: max(0, time))
        }
        guard !words.isEmpty else { return nil }
        var clock = words.firstIndex { $0.contains(":") }.map { words.remove(at: $0) } ?? "00:00"
        if clock.dropFirst().hasPrefix(":") { clock = "0" + clock }
        func instant(_ day: [String]) -> WallTime? {
            self.isoDate(day).flatMap { self.parseTimestamp("\($0) \(clock)") }
        }
        guard words.isEmpty else { return instant(words) }
        return instant(["today"]).flatMap { $0 <= self.now ? $0 : instant(["yesterday"]) }
    }

    private func parseTimestamp(_ text: String) -> WallTime? {
        try? TimestampFormat.parse(text, zone: self.zone, date: .start)
    }

    /// Converts words such as `yesterday` or `1 jul` to a `YYYY-MM-DD` date, which
    /// `TimestampFormat` then validates.
    private func isoDate(_ words: [String]) -> String? {
        let today = self.local(self.now)
        guard words.count > 1 else {
            guard let index = Self.relativeDayNames.firstIndex(of: words[0]) else {
                return words[0]
            }
            let day = CivilDate(daysSinceEpoch: today.daysSinceEpoch + Int64(index) - 1)
            return String(TimestampFormat.format(LocalTime(day)).dropLast(9))
        }
        guard words.count <= 3, let day = UInt8(words[0]),
            let month = Self.months.firstIndex(where: { $0.lowercased() == words[1] })
        else { return nil }
        let year = words.count == 3 ? words[2] : "\(today.date.year)"
        return year + [month + 1, Int(day)].map { $0 < 10 ? "-0\($0)" : "-\($0)" }.joined()
    }

    /// Replaces each RFC 3339 timestamp in `sentence` with a relative time.
    ///
    /// A quoted timestamp is left unchanged, because it is a user-chosen name.
    package func replacingTimestamps(in sentence: String) -> String {
        self.replacingTimestamps(in: sentence) { self.format($0) }
    }

    /// Replaces each unquoted RFC 3339 timestamp in `sentence` with the result of `format`.
    package func replacingTimestamps(in sentence: String, with format: (WallTime) -> String)
        -> String
    {
        // Every timestamp has a hyphen, and splitting a sentence into words is slow.
        guard sentence.utf8.contains(UInt8(ascii: "-")) else { return sentence }
        return sentence.split(separator: " ", omittingEmptySubsequences: false).map { word in
            let punctuationCount = word.reversed().prefix { ".,:;)".contains($0) }.count
            guard word.count - punctuationCount >= 20, word.first?.isNumber == true,
                let instant = self.parseTimestamp(String(word.dropLast(punctuationCount)))
            else { return String(word) }
            return format(instant) + word.suffix(punctuationCount)
        }.joined(separator: " ")
    }
}
