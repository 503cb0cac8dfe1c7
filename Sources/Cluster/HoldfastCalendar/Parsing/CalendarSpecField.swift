/// One parsed field of a systemd calendar expression: `*` or a comma-separated list of entries.
struct CalendarSpecField {
    private struct Entry {
        var start: Int
        /// The last value of the range.
        ///
        /// If `nil`, the entry is a single value or, with a step, extends to the field's maximum.
        var end: Int?
        var step: Int?
    }

    private let kind: CalendarField
    /// Whether the values are days counted from the end of the month.
    private let countsFromEnd: Bool
    private var entries: [Entry] = []
    /// Whether the field is `*`.
    private(set) var isWildcard = false
    private(set) var lints: [ScheduleLint] = []

    init(
        _ cursor: inout TextCursor, _ kind: CalendarField, countsFromEnd: Bool = false
    ) throws(ScheduleSyntaxError) {
        self.kind = kind
        self.countsFromEnd = countsFromEnd
        if cursor.consume("*") {
            self.isWildcard = true
            let stepStart = cursor
            guard !cursor.consume("/") else {
                let base =
                    kind == .year ? CalendarPattern.yearRange.lowerBound : kind.range.lowerBound
                throw stepStart.syntaxError(
                    "a step requires a start value",
                    suggestion: "\(base)/\(cursor.scanNumber() ?? 1)")
            }
            return
        }
        repeat { try self.parseEntry(&cursor) } while cursor.consume(",")
    }

    /// Whether the field is `*`, or a step that covers the field's entire range.
    var coversFullRange: Bool {
        self.isWildcard
            || self.entries.count == 1 && self.entries[0].step != nil && self.entries[0].end == nil
                && self.entries[0].start == self.kind.range.lowerBound
    }

    var numbers: [Int] {
        guard !self.isWildcard else { return Array(self.kind.range) }
        return self.entries.flatMap { entry in
            let end = entry.end ?? (entry.step == nil ? entry.start : self.kind.range.upperBound)
            return Array(stride(from: entry.start, through: end, by: entry.step ?? 1))
        }
    }

    /// The entries as day rules that count from the end of the month, where 1 is the last day.
    ///
    /// A range runs forward in the calendar, so `~01..03` starts on the third-to-last day.
    var countedFromEnd: [CalendarDayRule.DayOfMonth] {
        guard !self.isWildcard else { return [.days(UInt8BitSet(self.kind.range))] }
        return self.entries.map { entry in
            // The range is ascending, so its start is the later day of the month.
            let isOpenEnded = entry.end == nil && entry.step != nil
            return .fromEndOfMonth(
                from: (entry.end ?? entry.start) - 1, to: isOpenEnded ? 0 : entry.start - 1,
                step: entry.step ?? 1)
        }
    }

    private mutating func parseEntry(_ cursor: inout TextCursor) throws(ScheduleSyntaxError) {
        let tokenStart = cursor
        let start = try self.parseNumber(&cursor)
        var entry = Entry(start: start)
        if cursor.consume("..") {
            let end = try self.parseNumber(&cursor)
            guard start <= end else {
                var lookahead = cursor
                let step = lookahead.consume("/") ? lookahead.scanNumber().map { max($0, 1) } : nil
                let cannotWrap = self.kind == .year || self.countsFromEnd
                throw tokenStart.syntaxError(
                    "the range ends before it begins",
                    suggestion: cannotWrap
                        ? "\(end)..\(start)"
                        : self.kind.splitWrappingRange(
                            from: start, to: end, step: step, separator: ".."))
            }
            entry.end = end
        }
        if cursor.consume("/") {
            let tokenStart = cursor
            guard let step = cursor.scanNumber(), step > 0 else {
                throw tokenStart.syntaxError("expected a step of at least 1 after '/'")
            }
            entry.step = min(step, 999_999_999)
            let last = entry.end ?? self.kind.range.upperBound
            let lint = self.kind.unevenStepLint(
                step: step, from: start, through: last, offset: tokenStart.offset)
            self.lints += lint.map { [$0] } ?? []
        }
        if self.kind == .second, cursor.next == "." {
            throw cursor.syntaxError("fractional seconds are not supported")
        }
        self.entries.append(entry)
    }

    private func parseNumber(_ cursor: inout TextCursor) throws(ScheduleSyntaxError) -> Int {
        let tokenStart = cursor
        guard let number = cursor.scanNumber() else {
            throw tokenStart.syntaxError(
                tokenStart.isAtEnd || tokenStart.next == ","
                    ? "expected \(self.kind.nameWithArticle)"
                    : "'\(tokenStart.rest)' is not a valid \(self.kind.rawValue)")
        }
        guard self.kind.range.contains(number) else {
            let digits = tokenStart.rest.prefix { $0.isNumber }
            throw tokenStart.syntaxError(
                self.kind.invalidValueMessage(for: String(digits)),
                suggestion: self.kind == .year && number < 100
                    ? String(number < 70 ? 2000 + number : 1900 + number) : nil)
        }
        return number
    }
}
