import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Parsing cron expressions")
struct CronParserTests {
    /// Each row holds the expression, the offset of the error, the reason and the suggestion.
    @Test(
        "A syntax error reports its offset and a suggestion",
        arguments: [
            ("", 0, "empty", nil),
            (
                "30 2 * *", 8,
                "expected 5 fields (minute, hour, day of the month, month, day of the "
                    + "week), but found 4",
                "30 2 * * *"
            ),
            (
                "0 30 2 * * * 2026", 13,
                "more than six fields; years are not supported, and the command "
                    + "belongs in 'command' or 'shell'",
                nil
            ),
            ("60 2 * * *", 0, "there is no minute 60 (0 to 59)", nil),
            ("0 24 * * *", 2, "there is no hour 24 (0 to 23)", "0"),
            ("0 9am * * *", 3, "unexpected 'am' in an hour", "9"),
            ("0 12AM * * *", 4, "unexpected 'AM' in an hour", "0"),
            ("0 9pm * * *", 3, "unexpected 'pm' in an hour", "21"),
            ("0 13pm * * *", 4, "unexpected 'pm' in an hour", nil),
            ("0 3 * * 1–5", 9, "unexpected '–5' in a day of the week", "1-5"),
            ("0 3 * * Möntag", 8, "there is no day of the week Möntag (0 to 7)", nil),
            (" daily", 1, "a cron shorthand must begin with '@'", "@daily"),
            ("every 5 minutes", 0, "intervals belong in the 'every' field", "every: 5m"),
            ("0 0 32 * *", 4, "there is no day of the month 32 (1 to 31)", nil),
            ("0 0 0 * *", 4, "there is no day of the month 0 (1 to 31)", nil),
            ("0 0 * 13 *", 6, "there is no month 13 (1 to 12)", nil),
            ("0 0 * * 8", 8, "there is no day of the week 8 (0 to 7)", nil),
            ("0 0 * * Mon,Fry", 12, "there is no day of the week Fry (0 to 7)", "Fri"),
            ("0 0 * Jna *", 6, "there is no month Jna (1 to 12)", "Jan"),
            ("0 noon * * *", 2, "'noon' is not a valid hour", nil),
            (
                "99999999999999999999 2 * * *", 0,
                "there is no minute 99999999999999999999 (0 to 59)", nil
            ),
            ("0 22-2 * * *", 2, "the range ends before it begins", "22-23,0-2"),
            ("0 23-2 * * *", 2, "the range ends before it begins", "23,0-2"),
            ("0 22-0 * * *", 2, "the range ends before it begins", "22-23,0"),
            ("50-10/5 * * * *", 0, "the range ends before it begins", "50-59/5,0-10/5"),
            ("50-10/3 * * * *", 0, "the range ends before it begins", "50-59/3,2-10/3"),
            ("50-10/7 * * * *", 0, "the range ends before it begins", "50-59/7,4"),
            ("0 20-2/99 * * *", 2, "the range ends before it begins", "20"),
            ("0 0 28-3 * *", 4, "the range ends before it begins", "28-31,1-3"),
            ("0 0 * Nov-Feb *", 6, "the range ends before it begins", "Nov-Dec,Jan-Feb"),
            ("0 0 * * 7-2", 8, "the range ends before it begins", "7,1-2"),
            ("0 0 * * 6-1", 8, "the range ends before it begins", "6-7,1"),
            ("0 0 * * Fri-Mon", 8, "the range ends before it begins", "Fri-Sun,Mon"),
            ("1,,2 * * * *", 2, "expected a minute", nil),
            ("1, * * * *", 2, "expected a minute", nil),
            ("1- * * * *", 2, "'' is not a valid minute", nil),
            ("*/0 * * * *", 2, "a step must be at least 1", nil),
            ("*/ * * * *", 2, "expected a number after '/'", nil),
            ("*/x * * * *", 2, "expected a number after '/'", nil),
            ("1.5 * * * *", 1, "unexpected '.5' in a minute", nil),
            ("** * * * *", 1, "unexpected '*' in a minute", nil),
            (
                "? * * * *", 0,
                "'?' is allowed only by itself, as the day of the month or of the week", "*"
            ),
            (
                "0 0 1,? * *", 6,
                "'?' is allowed only by itself, as the day of the month or of the week", "*"
            ),
            (
                "0 0 L-31 * *", 6,
                "expected a number of days (0 to 30) after 'L-'", nil
            ),
            ("0 0 L-3W * *", 7, "a 'W' cannot follow 'L-3'", "LW"),
            ("0 0 * * L", 8, "'L' must follow a day of the week", "5L"),
            ("0 0 * * 5#6", 10, "expected an occurrence in the month (1 to 5) after '#'", nil),
            ("0 0 W * *", 4, "'W' is not a valid day of the month", nil),
            ("H(5 * * * *", 3, "expected a range after 'H(', as in H(0-29)", nil),
            ("H(5-3) * * * *", 2, "the range ends before it begins", "H(3-5)"),
            ("H(0-60) * * * *", 4, "there is no minute 60 (0 to 59)", nil),
            ("H(0-9 * * * *", 5, "expected ')' after the range of 'H'", nil),
            ("@dayly", 0, "unknown shorthand @dayly", "@daily"),
            ("@daily 5", 0, "a shorthand such as @daily cannot be combined with other fields", nil),
            (
                "@reboot", 0,
                "@reboot is not supported; remove 'schedule' to keep the job running", nil
            ),
            ("@every 5m", 0, "intervals belong in the 'every' field", "every: 5m"),
            (
                "CRON_TZ=Europe/Berlin 0 0 * * *", 0,
                "the time zone belongs in the 'timezone' field",
                "timezone: Europe/Berlin"
            ),
            ("٣ * * * *", 0, "'٣' is not a valid minute", nil),
        ] as [(String, Int, String, String?)])
    func syntaxErrors(text: String, offset: Int, reason: String, suggestion: String?) {
        let syntaxError = ScheduleSyntaxError(
            offset: offset, reason: reason, suggestion: suggestion)
        #expect(throws: syntaxError) { try Fixture.cron(text) }
    }

    /// Checks every descending range of every field, with several steps.
    @Test("The suggestion for a descending range is a valid expression")
    func descendingRangeSuggestions() throws {
        let fields: [(ClosedRange<Int>, (String) -> String)] = [
            (0...59, { "\($0) * * * *" }), (0...23, { "0 \($0) * * *" }),
            (1...31, { "0 0 \($0) * *" }), (1...12, { "0 0 1 \($0) *" }),
            (0...7, { "0 0 * * \($0)" }),
        ]
        for (range, text) in fields {
            for start in range {
                for end in range where end < start && !(range.upperBound == 7 && end == 0) {
                    for step in ["", "/2", "/7"] {
                        let syntaxError = #expect(throws: ScheduleSyntaxError.self) {
                            try Fixture.cron(text("\(start)-\(end)\(step)"))
                        }
                        let suggestion = try #require(syntaxError?.suggestion)
                        #expect(throws: Never.self, "\(suggestion)") {
                            try Fixture.cron(text(suggestion))
                        }
                    }
                }
            }
        }
    }

    @Test(
        "Equivalent expressions produce the same pattern",
        arguments: [
            ("0 0 * * 7", "0 0 * * SUN"), ("0 0 * * 5-7", "0 0 * * Fri-Sun"),
            ("0 0 * jan-mar *", "0 0 * 1,2,3 *"), ("  0\t0 * *  monday", "0 0 * * 1"),
            ("0 0 ? * ?", "0 0 * * *"), ("@daily", "0 0 * * *"), ("@Weekly", "0 0 * * 0"),
            ("5/20 * * * *", "5,25,45 * * * *"), ("0 0 l * fril", "0 0 L * 5L"),
            ("0 0 lw * 5#2", "0 0 LW * Fri#2"), ("0 0 0 * * *", "0 0 * * *"),
            ("0 0 15w * 0L", "0 0 15W * 7L"),
        ])
    func equivalentExpressions(left: String, right: String) throws {
        #expect(try Fixture.cron(left).pattern == Fixture.cron(right).pattern)
    }

    @Test("An 'H' value is stable for a key, differs between keys and stays within its range")
    func hashedValues() throws {
        let one = try Fixture.cron("H H(0-5) H * H", key: "a").pattern
        #expect(try Fixture.cron("H H(0-5) H * H", key: "a").pattern == one)
        var minutes: [Int: Int] = [:]
        for number in 0..<1_000 {
            let pattern = try Fixture.cron("H H(2-4) H H *", key: "job-\(number)").pattern
            #expect(pattern.minutes.count == 1 && pattern.hours.count == 1)
            minutes[try #require(pattern.minutes.first), default: 0] += 1
            #expect((2...4).contains(try #require(pattern.hours.first)))
            // The chosen day must exist in every month, so check February.
            let days = pattern.days.days(ofMonth: 2, in: 2026)
            #expect(days.count == 1)
        }
        #expect(minutes.count == 60)
        #expect(minutes.values.allSatisfy { (4...40).contains($0) })
        for number in 0..<50 {
            let stepped = try Fixture.cron("H/15 * * * *", key: "job-\(number)").pattern.minutes
            let first = try #require(stepped.first)
            #expect(first < 15)
            #expect(stepped == UInt8BitSet([first, first + 15, first + 30, first + 45]))
        }
    }

    @Test("'H' values do not change between releases")
    func hashedValuesAreStable() throws {
        let pattern = try Fixture.cron("H H * * *", key: "nightly-invoice").pattern
        #expect([pattern.minutes.first, pattern.hours.first] == [33, 8])
    }

    @Test(
        "A valid but suspicious expression produces a lint",
        arguments: [
            ("30 2 * * *", []),
            ("*/15 */6 * */3 *", []),
            (
                "*/7 * * * *",
                [
                    "2: a step of 7 does not divide 60, so the last and the first "
                        + "minute are only 4 apart (/6)"
                ]
            ),
            (
                "0 */5 * * *",
                [
                    "4: a step of 5 does not divide 24, so the last and the first hour "
                        + "are only 4 apart (/4)"
                ]
            ),
            (
                "0 1/7 * * *",
                [
                    "4: a step of 7 does not divide 24, so the last and the first hour "
                        + "are only 3 apart (/6)"
                ]
            ),
            (
                "0 4/7 * * *",
                [
                    "4: a step of 7 does not divide 24, so the last and the first hour "
                        + "are 10 apart (/6)"
                ]
            ),
            (
                "0 1-23/5 * * *",
                [
                    "7: a step of 5 does not divide 24, so the last and the first hour "
                        + "are only 4 apart (/4)"
                ]
            ),
            (
                "0 H/16 * * *",
                [
                    "4: a step of 16 does not divide 24, so the last and the first "
                        + "hour are only 8 apart (/12)"
                ]
            ),
            ("0 1/6 * * *", []),
            // These expressions deliberately start late or end early.
            ("0 9/7 * * *", []),
            ("0 0-20/7 * * *", []),
            ("0 0 1-15/7 * *", []),
            ("0 9 * * 1/2", []),
            ("*/90 * * * *", ["2: a step of 90 exceeds the range, so only one minute matches"]),
            (
                "0 0 */2 * *",
                [
                    "6: a step of 2 days restarts every month, so the interval can be "
                        + "shorter at the end of a month (every: 2d)"
                ]
            ),
            (
                "0 0 13 * Fri",
                [
                    "4: both the day of the month and the day of the week are set, so "
                        + "the job runs when either one matches"
                ]
            ),
            ("0 */5 * * * *", []),
            ("0 30 2 * * *", []),
            ("*/10 * * * * *", []),
        ] as [(String, [String])])
    func lints(text: String, expected: [String]) throws {
        let lints = try Fixture.cron(text).lints.map { lint in
            "\(lint.offset ?? -1): \(lint.reason)" + (lint.suggestion.map { " (\($0))" } ?? "")
        }
        #expect(lints == expected)
    }

    /// Parses random strings of cron characters, generated from a fixed seed.
    @Test("Random input never crashes the parsers, and parsed patterns yield consistent ticks")
    func randomInput() throws {
        var randomness = SeededRandom(seed: 5)
        let alphabet = Array("0123456789*/-,LWH#?()@~.: MonFri\u{301}")
        var parsedCount = 0
        for _ in 0..<500 {
            let length = 1 + Int(randomness.next() % 5)
            let text = String(
                (0..<length).map { _ in
                    alphabet[Int(randomness.next() % UInt64(alphabet.count))]
                })
            for text in ["\(text) * * * *", "0 0 \(text) * *", "0 0 * * \(text)", text] {
                let patterns = [try? Fixture.cron(text), try? CalendarSpecParser.parse(text)]
                for pattern in patterns.compactMap({ $0?.pattern }) {
                    parsedCount += 1
                    let start = LocalTime(CivilDate(year: 2026, month: 1, day: 1))
                    let end = LocalTime(CivilDate(year: 2027, month: 1, day: 1))
                    guard let next = pattern.next(atOrAfter: start, before: end) else { continue }
                    let after = LocalTime(seconds: next.seconds + 1)
                    #expect(pattern.previous(before: after, notBefore: start) == next)
                }
            }
        }
        #expect(parsedCount > 40)
    }
}
