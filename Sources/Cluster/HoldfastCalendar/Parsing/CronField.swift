internal import HoldfastCore

/// One parsed field of a cron expression.
struct CronField {
    static let zero = CronField(numbers: UInt8BitSet([0]))

    /// The values that match.
    ///
    /// For the two day fields, the values are also stored in `ofMonth` or `ofWeek`.
    var numbers = UInt8BitSet()
    var ofMonth: [CalendarDayRule.DayOfMonth] = []
    var ofWeek: [CalendarDayRule.DayOfWeek] = []
    /// Whether the field starts with `*` or `?`.
    ///
    /// If either day field does, a day must match both fields instead of just one.
    var isUnrestricted = false
    /// Whether the field starts with `*`, or with `H` and a step.
    var isWildcard = false
    /// Whether the field contains `H`, whose value is a hash of the job's key.
    var dependsOnKey = false
    var lints: [ScheduleLint] = []
}

/// Parses one field of a cron expression, which is a comma-separated list of entries.
struct CronFieldParser {
    let kind: CalendarField
    let word: ArraySlice<Unicode.Scalar>
    let key: Key
    private var cursor: TextCursor
    private var field = CronField()

    init(kind: CalendarField, word: ArraySlice<Unicode.Scalar>, key: Key) {
        self.kind = kind
        self.word = word
        self.key = key
        self.cursor = TextCursor(word)
    }

    consuming func parse() throws(ScheduleSyntaxError) -> CronField {
        self.field.isUnrestricted = self.word.first == "*" || self.word.first == "?"
        self.field.isWildcard = self.word.first == "*"
        repeat { try self.parseEntry() } while self.cursor.consume(",")
        guard self.cursor.isAtEnd else {
            throw self.trailingTextError()
        }
        switch self.kind {
        case .dayOfMonth where !self.field.numbers.isEmpty:
            self.field.ofMonth.append(.days(self.field.numbers))
        case .dayOfWeek where !self.field.numbers.isEmpty:
            self.field.ofWeek.append(.weekdays(self.field.numbers))
        default: break
        }
        return self.field
    }

    private func trailingTextError() -> ScheduleSyntaxError {
        let word = self.word.text
        var suggestion =
            self.kind == .hour ? CalendarField.hour(fromTwelveHourTime: word).map(String.init) : nil
        if let next = self.cursor.next, "–—−".unicodeScalars.contains(next) {
            suggestion = String(word.map { "–—−".contains($0) ? "-" : $0 })
        }
        return self.cursor.syntaxError(
            "unexpected '\(self.cursor.rest)' in \(self.kind.nameWithArticle)",
            suggestion: suggestion)
    }

    private mutating func parseEntry() throws(ScheduleSyntaxError) {
        guard let next = self.cursor.next, next != "," else {
            throw self.cursor.syntaxError("expected \(self.kind.nameWithArticle)")
        }
        if self.cursor.consume("*") {
            try self.add(from: self.kind.wildcardRange.lowerBound, to: nil)
        } else if self.cursor.consume("?") {
            guard self.kind == .dayOfMonth || self.kind == .dayOfWeek, self.word.count == 1 else {
                throw ScheduleSyntaxError(
                    offset: self.cursor.offset - 1,
                    reason: "'?' is allowed only by itself, as the day of the month or of the week",
                    suggestion: "*")
            }
            try self.add(from: self.kind.wildcardRange.lowerBound, to: nil)
        } else if next == "H" || next == "h", self.isAtHashSymbol {
            try self.parseHashedValue()
        } else if self.kind == .dayOfMonth, next == "L" || next == "l" {
            try self.parseLastDay()
        } else {
            try self.parseNumberOrRange()
        }
    }

    private var isAtHashSymbol: Bool {
        let rest = self.cursor.rest.unicodeScalars.dropFirst()
        return rest.first.map { !$0.isLetter } ?? true
    }

    private mutating func parseLastDay() throws(ScheduleSyntaxError) {
        _ = self.cursor.consume("L") || self.cursor.consume("l")
        if self.cursor.consume("W") || self.cursor.consume("w") {
            self.field.ofMonth.append(.lastWorkday)
            return
        }
        guard self.cursor.consume("-") else {
            self.field.ofMonth.append(.beforeLast(0))
            return
        }
        let tokenStart = self.cursor
        guard let count = self.cursor.scanNumber(), count <= 30 else {
            throw tokenStart.syntaxError("expected a number of days (0 to 30) after 'L-'")
        }
        if self.cursor.next == "W" || self.cursor.next == "w" {
            throw self.cursor.syntaxError("a 'W' cannot follow 'L-\(count)'", suggestion: "LW")
        }
        self.field.ofMonth.append(.beforeLast(count))
    }

    private mutating func parseNumberOrRange() throws(ScheduleSyntaxError) {
        let tokenStart = self.cursor
        let start = try self.parseValue()
        if self.kind == .dayOfMonth, self.cursor.consume("W") || self.cursor.consume("w") {
            self.field.ofMonth.append(.workdayNearest(start))
        } else if self.kind == .dayOfWeek, self.cursor.consume("L") || self.cursor.consume("l") {
            self.field.ofWeek.append(.last(weekday: start % 7))
        } else if self.kind == .dayOfWeek, self.cursor.consume("#") {
            let tokenStart = self.cursor
            guard let count = self.cursor.scanNumber(), (1...5).contains(count) else {
                throw tokenStart.syntaxError(
                    "expected an occurrence in the month (1 to 5) after '#'")
            }
            self.field.ofWeek.append(.nth(count, weekday: start % 7))
        } else if self.cursor.consume("-") {
            var end = try self.parseValue()
            // At the end of a range, Sunday counts as 7.
            if self.kind == .dayOfWeek, end == 0, start > 0 { end = 7 }
            guard start <= end else {
                throw self.descendingRangeError(from: start, to: end, at: tokenStart)
            }
            try self.add(from: start, to: end)
        } else if self.cursor.next == "/" {
            try self.add(from: start, to: nil)
        } else {
            self.insert(start)
        }
    }

    private func descendingRangeError(from start: Int, to end: Int, at rangeStart: TextCursor)
        -> ScheduleSyntaxError
    {
        let isNamed = rangeStart.next?.isLetter == true
        var lookahead = self.cursor
        let step = lookahead.consume("/") ? lookahead.scanNumber() : nil
        let kind = self.kind
        return rangeStart.syntaxError(
            "the range ends before it begins",
            suggestion: kind.splitWrappingRange(
                from: start, to: end, step: step.map { max($0, 1) }, separator: "-",
                text: { isNamed ? kind.shortName(of: $0) : "\($0)" }))
    }

    /// Parses a number or name, and checks that it is valid for the field.
    private mutating func parseValue() throws(ScheduleSyntaxError) -> Int {
        let tokenStart = self.cursor
        if let number = self.cursor.scanNumber() {
            guard self.kind.range.contains(number) else {
                let digits = tokenStart.rest.prefix { $0.isNumber }
                throw tokenStart.syntaxError(
                    self.kind.invalidValueMessage(for: String(digits)),
                    suggestion: self.kind == .hour && number == 24 ? "0" : nil)
            }
            return number
        }
        let name = self.parseName()
        guard !name.isEmpty else {
            throw tokenStart.syntaxError(
                "'\(tokenStart.rest)' is not a valid \(self.kind.rawValue)")
        }
        guard self.cursor.next?.isNonASCIILetter != true,
            let number = self.kind.number(named: name)
        else {
            let name = tokenStart.rest.prefix { $0.isLetter }.description
            if self.kind == .dayOfWeek, name.lowercased() == "l" {
                throw tokenStart.syntaxError(
                    "'L' must follow a day of the week", suggestion: "5L")
            }
            throw tokenStart.syntaxError(
                self.kind.names.isEmpty
                    ? "'\(name)' is not a valid \(self.kind.rawValue)"
                    : self.kind.invalidValueMessage(for: name),
                suggestion: self.kind.nearestName(to: name))
        }
        return number
    }

    /// Parses a name.
    ///
    /// Leaves a trailing `L` unread, because `FriL` means the last Friday of the month.
    private mutating func parseName() -> String {
        let before = self.cursor
        let letters = self.cursor.scanLetters()
        guard self.kind == .dayOfWeek, letters.lowercased().hasSuffix("l"), letters.count > 1,
            self.kind.number(named: String(letters.dropLast())) != nil
        else { return letters }
        self.cursor = before
        let name = String(letters.dropLast())
        _ = self.cursor.consume(name)
        return name
    }

    private mutating func parseHashedValue() throws(ScheduleSyntaxError) {
        _ = self.cursor.consume("H") || self.cursor.consume("h")
        self.field.dependsOnKey = true
        var range = self.kind.hashRange
        if self.cursor.consume("(") {
            let rangeStart = self.cursor
            let start = try self.parseValue()
            guard self.cursor.consume("-") else {
                throw self.cursor.syntaxError("expected a range after 'H(', as in H(0-29)")
            }
            let end = try self.parseValue()
            guard self.cursor.consume(")") else {
                throw self.cursor.syntaxError("expected ')' after the range of 'H'")
            }
            guard start <= end else {
                throw rangeStart.syntaxError(
                    "the range ends before it begins", suggestion: "H(\(end)-\(start))")
            }
            range = start...end
        }
        let hash = StableHash.of(self.key.text, "slot", self.kind.rawValue)
        guard let (step, offset) = try self.parseStep() else {
            self.insert(range.lowerBound + Int(hash % UInt64(range.count)))
            return
        }
        if self.field.numbers.isEmpty { self.field.isWildcard = true }
        let first = range.lowerBound + Int(hash % UInt64(min(step, range.count)))
        for number in stride(from: first, through: range.upperBound, by: step) {
            self.insert(number)
        }
        let lint = self.kind.unevenStepLint(
            step: step, from: first, through: range.upperBound, offset: offset)
        self.field.lints += lint.map { [$0] } ?? []
    }

    /// Adds the values from `start` through `end`, applying a step if one follows.
    ///
    /// If `end` is `nil`, the range extends to the field's maximum.
    private mutating func add(from start: Int, to end: Int?) throws(ScheduleSyntaxError) {
        let last = end ?? max(start, self.kind.wildcardRange.upperBound)
        guard let (step, offset) = try self.parseStep() else {
            for number in start...last { self.insert(number) }
            return
        }
        for number in stride(from: start, through: last, by: step) { self.insert(number) }
        let lint = self.kind.unevenStepLint(step: step, from: start, through: last, offset: offset)
        self.field.lints += lint.map { [$0] } ?? []
    }

    private mutating func parseStep() throws(ScheduleSyntaxError) -> (Int, offset: Int)? {
        guard self.cursor.consume("/") else { return nil }
        let tokenStart = self.cursor
        guard let step = self.cursor.scanNumber() else {
            throw tokenStart.syntaxError("expected a number after '/'")
        }
        guard step > 0 else { throw tokenStart.syntaxError("a step must be at least 1") }
        return (min(step, 999_999_999), tokenStart.offset)
    }

    private mutating func insert(_ number: Int) {
        self.field.numbers.insert(self.kind == .dayOfWeek ? number % 7 : number)
    }
}
