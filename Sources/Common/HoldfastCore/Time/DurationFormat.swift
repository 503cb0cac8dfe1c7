/// Parses and formats human-readable durations such as `500ms`, `10s`, `1m30s`, `3.6s` and `2d`.
///
/// The units are `d`, `h`, `m`, `s` and `ms`. Each may appear once, in that order. A number may
/// have decimals if the result is a whole number of milliseconds. `0` needs no unit.
package enum DurationFormat {
    /// The longest duration that can be parsed: ten years of 365 days.
    package static let maximum = Duration.seconds(3650 * 86_400)

    private static let units: [(name: String, milliseconds: Int64)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1),
    ]

    /// Parses a duration such as `1m30s`.
    ///
    /// - Throws: `InvalidDuration` if the text is malformed, negative or out of range. The error
    ///   includes a suggested correction if there is a likely one.
    package static func parse(_ text: String) throws(InvalidDuration) -> Duration {
        do throws(InvalidDuration) {
            return try Self.parseStrictly(text)
        } catch {
            var error = error
            if text.hasPrefix("-") { error.reason = "negative" }
            // In systemd, a capital M is a month.
            if text.last == "M", text.dropLast().allSatisfy({ $0.isNumber || $0 == " " }),
                text.count > 1
            {
                error.reason = "ambiguous: 'm' is for minutes, and there is no unit for months"
                error.suggestion = nil
                throw error
            }
            error.suggestion = error.suggestion ?? Self.correction(of: text)
            throw error
        }
    }

    private static func parseStrictly(_ text: String) throws(InvalidDuration) -> Duration {
        var remaining = Substring(text).utf8
        guard !remaining.isEmpty else { throw InvalidDuration(reason: Self.syntaxErrorReason) }
        if text == "0" { return .zero }
        var totalMilliseconds: Int64 = 0
        var remainingUnits = Self.units[...]
        while !remaining.isEmpty {
            let number = try Number(&remaining)
            let name = Self.consumeUnit(&remaining)
            guard !name.isEmpty else {
                throw InvalidDuration(
                    reason: "a number without a unit (d, h, m, s, ms)",
                    suggestion: remaining.isEmpty ? text + "s" : nil)
            }
            guard let index = remainingUnits.firstIndex(where: { $0.name == name }) else {
                throw Self.unitError(for: name, after: totalMilliseconds)
            }
            totalMilliseconds += try number.milliseconds(of: remainingUnits[index].milliseconds)
            guard totalMilliseconds <= Self.maximum.components.seconds * 1_000 else {
                throw InvalidDuration(reason: "longer than ten years (3650d)")
            }
            remainingUnits = remainingUnits[(index + 1)...]
        }
        return .milliseconds(totalMilliseconds)
    }

    /// Formats `duration` in the syntax that `parse` accepts, rounded up to whole milliseconds.
    package static func format(_ duration: Duration) -> String {
        guard duration >= .zero else { return "-" + Self.format(.zero - duration) }
        let (seconds, attoseconds) = duration.components
        let fraction = (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000
        guard seconds > 0 || fraction == 1_000 else {
            return fraction == 0 ? "0s" : "\(fraction)ms"
        }
        var remainingSeconds = seconds + fraction / 1_000
        var text = ""
        for (name, milliseconds) in Self.units.prefix(3) {
            let count = remainingSeconds / (milliseconds / 1_000)
            remainingSeconds %= milliseconds / 1_000
            text += count == 0 ? "" : "\(count)\(name)"
        }
        let decimals = Self.decimals(fraction % 1_000)
        return remainingSeconds == 0 && decimals.isEmpty
            ? text : "\(text)\(remainingSeconds)\(decimals)s"
    }

    private static let syntaxErrorReason = "not a duration such as 500ms, 10s or 1m30s"

    private static func decimals(_ thousandths: Int64) -> String {
        guard thousandths > 0 else { return "" }
        var digits = Substring("\(thousandths + 1_000)".dropFirst())
        while digits.last == "0" { digits.removeLast() }
        return "." + digits
    }

    private static func consumeUnit(_ remaining: inout Substring.UTF8View) -> String {
        let letters = remaining.prefix { !(0x30...0x39).contains($0) }
        remaining = remaining.dropFirst(letters.count)
        return String(Substring(letters))
    }

    private static func unitError(for name: String, after total: Int64) -> InvalidDuration {
        guard Self.units.contains(where: { $0.name == name }) else {
            return InvalidDuration(reason: "not in units of d, h, m, s or ms")
        }
        return InvalidDuration(
            reason: "not a valid duration: use each unit once, in the order d, h, m, s, ms")
    }

    /// A decimal number with an optional fraction.
    ///
    /// The number of digits is limited to prevent overflow.
    private struct Number {
        var whole: Int64
        var decimals: Int64 = 0
        var scale: Int64 = 1

        init(_ remaining: inout Substring.UTF8View) throws(InvalidDuration) {
            self.whole = try Self.digits(&remaining, limit: 12)
            guard remaining.first == 0x2E else { return }
            remaining = remaining.dropFirst()
            let count = remaining.count
            self.decimals = try Self.digits(&remaining, limit: 6)
            for _ in 0..<(count - remaining.count) { self.scale *= 10 }
        }

        func milliseconds(of unit: Int64) throws(InvalidDuration) -> Int64 {
            let (product, overflow) = self.whole.multipliedReportingOverflow(by: unit)
            guard !overflow, product <= DurationFormat.maximum.components.seconds * 1_000 else {
                throw InvalidDuration(reason: "longer than ten years (3650d)")
            }
            guard (self.decimals * unit).isMultiple(of: self.scale) else {
                throw InvalidDuration(reason: "more precise than a millisecond")
            }
            return product + self.decimals * unit / self.scale
        }

        private static func digits(
            _ remaining: inout Substring.UTF8View, limit: Int
        ) throws(InvalidDuration) -> Int64 {
            let digits = remaining.prefix { (0x30...0x39).contains($0) }
            guard (1...limit).contains(digits.count), let value = Int64(Substring(digits)) else {
                throw InvalidDuration(reason: DurationFormat.syntaxErrorReason)
            }
            remaining = remaining.dropFirst(digits.count)
            return value
        }
    }
}

extension DurationFormat {
    /// Common spellings of each unit, keyed by its short name.
    ///
    /// Weeks (`w`) are not a valid unit and are converted to days.
    private static let unitAliases: [String: [String]] = [
        "d": ["d", "day", "days"], "h": ["h", "hr", "hrs", "hour", "hours"],
        "m": ["m", "min", "mins", "minute", "minutes"],
        "s": ["s", "sec", "secs", "second", "seconds"],
        "ms": ["ms", "msec", "msecs", "millis", "millisecond", "milliseconds"],
        "w": ["w", "week", "weeks"],
    ]

    /// Returns a valid spelling of a duration such as `5 minutes`, `90min`, `PT5M` or `2 weeks`, or
    /// `nil` if there is no likely one.
    private static func correction(of text: String) -> String? {
        var remaining = text.lowercased().filter { !$0.isWhitespace }[...]
        if remaining.hasPrefix("-") { remaining = remaining.dropFirst() }
        // In ISO 8601, an M before the T means months, which cannot be converted.
        if remaining.hasPrefix("pt") {
            remaining = remaining.dropFirst(2)
        } else if remaining.hasPrefix("p"), !remaining.contains("m") {
            remaining = remaining.dropFirst()
        }
        var result = ""
        while !remaining.isEmpty {
            let number = remaining.prefix { $0.isASCII && $0.isNumber || $0 == "." }
            let letters = remaining.dropFirst(number.count).prefix(while: \.isLetter)
            guard !number.isEmpty, number.count <= 12,
                let unit = Self.unitAliases.first(where: { $0.value.contains(String(letters)) })?
                    .key
            else { return nil }
            if unit == "w" {
                guard let weeks = Int(number) else { return nil }
                result += "\(weeks * 7)d"
            } else {
                result += number + unit
            }
            remaining = remaining.dropFirst(number.count + letters.count)
        }
        return (try? Self.parseStrictly(result)).map { _ in result }
    }
}

/// An error that explains why a string is not a valid duration.
///
/// `reason` completes the sentence "it is …".
package struct InvalidDuration: Error, Equatable {
    package var reason: String
    package var suggestion: String?

    package init(reason: String, suggestion: String? = nil) {
        self.reason = reason
        self.suggestion = suggestion
    }
}
