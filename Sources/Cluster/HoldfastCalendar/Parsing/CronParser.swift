package import HoldfastCore

/// Parses cron expressions such as `30 2 * * Mon-Fri`, with an optional leading field for seconds.
///
/// | Field | Values | Extensions beyond lists, ranges and steps |
/// |---|---|---|
/// | second (optional) | 0–59 | `H` |
/// | minute | 0–59 | `H` |
/// | hour | 0–23 | `H` |
/// | day of the month | 1–31 | `H` (1–28), `L`, `L-2`, `15W`, `LW`, `?` |
/// | month | 1–12, `Jan`–`Dec` | `H` |
/// | day of the week | 0–7, `Sun`–`Sat`; 0 and 7 are Sunday | `H`, `5L`, `5#2`, `?` |
///
/// As in Vixie cron, if neither day field starts with `*` or `?`, a day matches when **either**
/// field matches. Otherwise both must match.
///
/// `H` is a fixed value derived from a hash of the job's key. `H(0-29)` limits the value to a
/// range, and `H/15` steps from it. A shorthand such as `@daily` can replace all fields.
///
/// If the hour or minute field starts with `*`, or with `H` and a step, the pattern has a wildcard
/// time (`CalendarPattern.hasWildcardTime`).
package enum CronParser {
    private static let shorthands = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *",
        "@weekly": "0 0 * * 0", "@daily": "0 0 * * *", "@midnight": "0 0 * * *",
        "@hourly": "0 * * * *",
    ]

    private static let fieldOrder: [CalendarField] = [
        .second, .minute, .hour, .dayOfMonth, .month, .dayOfWeek,
    ]

    /// Parses a cron expression.
    ///
    /// The hash of `key` determines the values of `H`.
    ///
    /// - Throws: `ScheduleSyntaxError` if the expression is invalid.
    package static func parse(_ text: String, key: Key) throws(ScheduleSyntaxError)
        -> ParsedCalendarPattern
    {
        var words = try TextCursor.words(of: text)
        if let first = words.first, first.first == "@" {
            words = try TextCursor.words(of: Self.expansion(of: first, count: words.count))
        }
        let hasSeconds = words.count == 6
        try Self.checkFieldCount(words, in: text)
        var fields: [CronField] = hasSeconds ? [] : [CronField.zero]
        for (word, kind) in zip(words, Self.fieldOrder.suffix(words.count)) {
            fields.append(try CronFieldParser(kind: kind, word: word, key: key).parse())
        }
        return Self.assemble(fields, words: words)
    }

    /// Returns an expression with numbers in place of each `H`, or `nil` if none has the same pattern.
    package static func resolvingHashes(in text: String, key: Key) -> String? {
        guard let original = try? Self.parse(text, key: key) else { return nil }
        guard original.dependsOnKey else { return text }
        guard let words = try? TextCursor.words(of: text) else { return nil }
        let resolved = zip(words, Self.fieldOrder.suffix(words.count)).map { word, kind in
            guard let field = try? CronFieldParser(kind: kind, word: word, key: key).parse(),
                field.dependsOnKey
            else { return word.text }
            return kind.range.filter(field.numbers.contains).map { "\($0)" }.joined(separator: ",")
        }.joined(separator: " ")
        return (try? Self.parse(resolved, key: key))?.pattern == original.pattern ? resolved : nil
    }

    private static func assemble(
        _ fields: [CronField], words: [ArraySlice<Unicode.Scalar>]
    ) -> ParsedCalendarPattern {
        let (days, weekdays) = (fields[3], fields[5])
        let matchesEitherDay = !days.isUnrestricted && !weekdays.isUnrestricted
        var lints = fields.flatMap(\.lints)
        if matchesEitherDay {
            lints.append(
                ScheduleLint(
                    kind: .eitherDay, offset: words[words.count - 3].startIndex,
                    reason: "both the day of the month and the day of the week are set, so the "
                        + "job runs when either one matches"))
        }
        lints += [Self.minuteLint(words), Self.dayLint(words)].compactMap(\.self)
        let pattern = CalendarPattern(
            months: fields[4].numbers,
            days: CalendarDayRule(
                ofMonth: days.ofMonth, ofWeek: weekdays.ofWeek,
                combination: matchesEitherDay ? .either : .both),
            hours: fields[2].numbers, minutes: fields[1].numbers, seconds: fields[0].numbers,
            hasWildcardTime: fields[1].isWildcard || fields[2].isWildcard)
        return ParsedCalendarPattern(
            pattern: pattern, zone: nil, lints: lints,
            dependsOnKey: fields.contains(where: \.dependsOnKey))
    }

    private static func expansion(
        of word: ArraySlice<Unicode.Scalar>, count: Int
    ) throws(ScheduleSyntaxError) -> String {
        let name = word.text.lowercased()
        let offset = word.startIndex
        guard count == 1 || name == "@every" else {
            throw ScheduleSyntaxError(
                offset: offset,
                reason: "a shorthand such as @daily cannot be combined with other fields")
        }
        switch name {
        case "@reboot":
            throw ScheduleSyntaxError(
                offset: offset,
                reason: "@reboot is not supported; remove 'schedule' to keep the job running")
        case "@every":
            throw Self.intervalError(offset: offset)
        default: break
        }
        guard let expansion = Self.shorthands[name] else {
            throw ScheduleSyntaxError(
                offset: offset, reason: "unknown shorthand \(word.text)",
                suggestion: SpellingSuggestion.nearest(
                    to: name, among: Self.shorthands.keys.sorted()))
        }
        return expansion
    }

    private static func intervalError(offset: Int) -> ScheduleSyntaxError {
        ScheduleSyntaxError(
            offset: offset, reason: "intervals belong in the 'every' field", suggestion: "every: 5m"
        )
    }

    private static func checkFieldCount(
        _ words: [ArraySlice<Unicode.Scalar>], in text: String
    ) throws(ScheduleSyntaxError) {
        if let first = words.first, let equalsIndex = first.firstIndex(of: "="),
            ["TZ", "CRON_TZ"].contains(first[..<equalsIndex].text)
        {
            throw ScheduleSyntaxError(
                offset: first.startIndex, reason: "the time zone belongs in the 'timezone' field",
                suggestion: "timezone: \(first[(equalsIndex + 1)...].text)")
        }
        if let word = words.first, words.count < 5 {
            let (first, offset) = (word.text.lowercased(), word.startIndex)
            if words.count == 1, first.allSatisfy(\.isLetter),
                let name = SpellingSuggestion.nearest(
                    to: "@" + first, among: Self.shorthands.keys.sorted())
            {
                throw ScheduleSyntaxError(
                    offset: offset, reason: "a cron shorthand must begin with '@'", suggestion: name
                )
            }
            let clock = first.split(separator: ":").map { UInt8($0) }
            if words.count == 1, clock.count == 2, let hour = clock[0], let minute = clock[1],
                hour < 24, minute < 60
            {
                throw ScheduleSyntaxError(
                    offset: offset, reason: "a time of day is no cron expression",
                    suggestion: "\(minute) \(hour) * * *")
            }
            if first == "every" { throw Self.intervalError(offset: offset) }
        }
        switch words.count {
        case 5, 6: return
        case 0: throw ScheduleSyntaxError(offset: 0, reason: "empty")
        case 1...4:
            // Split runs of `*` that were typed without spaces.
            let intendedFields = words.flatMap { word in
                word.allSatisfy { $0 == "*" } ? word.map { String($0) } : [word.text]
            }
            let padded = (intendedFields + repeatElement("*", count: 5)).prefix(5).joined(
                separator: " ")
            let isValid = (try? Self.parse(padded, key: Key("a"))) != nil
            throw ScheduleSyntaxError(
                offset: words[words.count - 1].endIndex,
                reason: "expected 5 fields (minute, hour, day of the month, month, day of the "
                    + "week), but found \(words.count)",
                suggestion: isValid ? padded : nil)
        default:
            throw ScheduleSyntaxError(
                offset: words[6].startIndex,
                reason: "more than six fields; years are not supported, and the command "
                    + "belongs in 'command' or 'shell'")
        }
    }

    /// Returns whether a valid expression means the same as in a crontab, because it uses no extension.
    package static func isPlain(_ text: String) -> Bool {
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.first?.first != "@" else { return true }
        // The names of months and days have three letters, and the extensions have fewer.
        return words.count == 5 && !text.contains { "?#".contains($0) }
            && text.split { !$0.isLetter }.allSatisfy { $0.count >= 3 }
    }

    /// Finds day fields that other schedulers read differently.
    private static func dayLint(_ words: [ArraySlice<Unicode.Scalar>]) -> ScheduleLint? {
        let (day, weekday) = (words[words.count - 3], words[words.count - 1])
        if day.text == "?", weekday.split(separator: ",").contains(where: Self.numbersWeekday) {
            return ScheduleLint(
                kind: .quartzWeekday, offset: weekday.startIndex,
                reason: "the '?' suggests Quartz, where Sunday is 1, but here Monday is 1")
        }
        let texts = [day.text, weekday.text]
        guard texts.contains(where: { $0.hasPrefix("*/") }),
            !texts.contains(where: ["*", "?", "*/1"].contains)
        else { return nil }
        return ScheduleLint(
            kind: .bothDays, offset: day.startIndex,
            reason:
                "the job runs only on days that match both day fields, as in cron; in Kubernetes, either one is enough"
        )
    }

    /// Returns whether an item such as `2-6` or `6#3`, unlike `FRI#3`, has the number of a weekday.
    private static func numbersWeekday(_ item: ArraySlice<Unicode.Scalar>) -> Bool {
        item.prefix { $0 != "#" && $0 != "/" }.contains { ("0"..."9").contains($0) }
    }

    /// Warns about `*` as the minute of single hours or of a single day.
    ///
    /// A range, as in `* 9-17 * * *` or `* * * * 1-5`, is a usual way to limit a frequent job.
    private static func minuteLint(_ words: [ArraySlice<Unicode.Scalar>]) -> ScheduleLint? {
        let (minute, hour) = (words.count - 5, words.count - 4)
        guard words[minute].elementsEqual(["*"]) else { return nil }
        var texts = words.map(\.text)
        let period: String
        if texts[hour] == "*" {
            let days = [texts[hour + 1], texts[hour + 3]]
            guard days.contains(where: { $0.allSatisfy { $0.isLetter || $0.isNumber } }) else {
                return nil
            }
            (period, texts[hour]) = ("day", "0")
        } else {
            guard texts[hour] != "*/1", !texts[hour].contains("-") || texts[hour].contains("/")
            else { return nil }
            period = "hour"
        }
        texts[minute] = "0"
        return ScheduleLint(
            kind: .everyMinuteByAccident, offset: words[minute].startIndex,
            reason: "the minute is '*', so the job runs every minute of each matching \(period) "
                + "(write 0-59 if that is intended)",
            suggestion: texts.joined(separator: " "))
    }
}
