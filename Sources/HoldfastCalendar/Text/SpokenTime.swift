package import HoldfastCore

/// Times as people say them, by the clock of one zone: `02:30 today`, `14:05:09 yesterday`, `02:30 1 Jul`.
package struct SpokenTime: Sendable {
    package let zone: ZoneRules
    package let now: WallTime

    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
    private static let nearDays = ["yesterday", "today", "tomorrow"]

    package init(zone: ZoneRules, now: WallTime) {
        self.zone = zone
        self.now = now
    }

    private func local(_ instant: WallTime) -> LocalTime {
        self.zone.local(at: instant.milliseconds.floorQuotient(by: 1000)).time
    }

    /// Writes an instant to the second; a whole minute has none, unless it is to stand below others.
    package func write(_ instant: WallTime, isAligned: Bool = false) -> String {
        let (time, today) = (self.local(instant), self.local(self.now))
        let isShort = time.secondOfDay % 60 == 0 && !isAligned
        let clock = InstantText.write(time).suffix(8).dropLast(isShort ? 3 : 0)
        let distance = time.dayNumber - today.dayNumber
        guard abs(distance) > 1 else { return "\(clock) \(Self.nearDays[Int(distance) + 1])" }
        let year = time.date.year == today.date.year ? "" : " \(time.date.year)"
        return "\(clock) \(time.date.day) \(Self.months[time.date.month - 1])\(year)"
    }

    /// Reads what `write` writes, also with the day first, and what `InstantText` reads.
    ///
    /// A time without a day is the last one that has come, a day without a time is its beginning, and a
    /// span such as `8h` is so long ago.
    ///
    /// - Returns: `nil` for anything else.
    package func read(_ text: String) -> WallTime? {
        if let exact = self.exact(text) { return exact }
        var words = text.lowercased().split(separator: " ").map(String.init)
        if words.count == 1 || words.count == 2 && words[1] == "ago",
            let span = try? DurationText.parse(words[0])
        {
            let time = self.now.milliseconds - span.wholeNanoseconds / 1_000_000
            return WallTime(milliseconds: max(0, time))
        }
        guard !words.isEmpty else { return nil }
        var clock = words.firstIndex { $0.contains(":") }.map { words.remove(at: $0) } ?? "00:00"
        if clock.dropFirst().hasPrefix(":") { clock = "0" + clock }
        func instant(_ day: [String]) -> WallTime? {
            self.date(day).flatMap { self.exact("\($0) \(clock)") }
        }
        guard words.isEmpty else { return instant(words) }
        return instant(["today"]).flatMap { $0 <= self.now ? $0 : instant(["yesterday"]) }
    }

    private func exact(_ text: String) -> WallTime? {
        try? InstantText.read(text, zone: self.zone, date: .start)
    }

    /// The day that words name, as `InstantText` reads and checks it.
    private func date(_ words: [String]) -> String? {
        let today = self.local(self.now)
        guard words.count > 1 else {
            guard let index = Self.nearDays.firstIndex(of: words[0]) else { return words[0] }
            let day = CivilDate(number: today.dayNumber + Int64(index) - 1)
            return String(InstantText.write(LocalTime(day)).dropLast(9))
        }
        guard words.count <= 3, let day = UInt8(words[0]),
            let month = Self.months.firstIndex(where: { $0.lowercased() == words[1] })
        else { return nil }
        let year = words.count == 3 ? words[2] : "\(today.date.year)"
        return year + [month + 1, Int(day)].map { $0 < 10 ? "-0\($0)" : "-\($0)" }.joined()
    }

    /// Writes the instants in a sentence, which are words by RFC 3339, as people say them.
    ///
    /// What stands in quotes is somebody's name, and stays.
    package func rewrite(_ sentence: String) -> String {
        // Times that are given as examples of a form stay as well.
        guard !sentence.contains("such as") else { return sentence }
        return sentence.split(separator: " ", omittingEmptySubsequences: false).map { word in
            let marks = word.reversed().prefix { ".,:;)".contains($0) }.count
            guard word.count - marks >= 20, word.first?.isNumber == true,
                let instant = self.exact(String(word.dropLast(marks)))
            else { return String(word) }
            return self.write(instant) + word.suffix(marks)
        }.joined(separator: " ")
    }
}
