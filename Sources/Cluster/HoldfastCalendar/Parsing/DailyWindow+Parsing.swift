extension DailyWindow {
    private static let syntaxErrorReason = "not a time range such as 09:00..17:30"

    /// Parses a time range such as `09:00..17:30`, with optional seconds.
    ///
    /// An end of `24:00` means the end of the day and excludes midnight.
    ///
    /// - Throws: `ScheduleSyntaxError` with a reason that completes the sentence "it is …".
    package init(_ text: String) throws(ScheduleSyntaxError) {
        let scalars = Array(text.unicodeScalars.prefix(64))
        var cursor = TextCursor(scalars[...])
        guard scalars.contains(":") else { throw Self.missingMinutesError(cursor) }
        let start = try Self.parseTime(&cursor, isEnd: false)
        guard cursor.consume("..") else {
            var rest = cursor
            let end = rest.consume("-") || rest.consume("–") ? rest.rest : nil
            throw cursor.syntaxError(
                Self.syntaxErrorReason,
                suggestion: end.map { "\(text.unicodeScalars.prefix(cursor.offset).text)..\($0)" })
        }
        let end = try Self.parseTime(&cursor, isEnd: true)
        guard cursor.isAtEnd else { throw cursor.syntaxError(Self.syntaxErrorReason) }
        self.init(startSecond: start, endSecond: end)
    }

    /// The window in a form that parses back to the same value, such as `09:00..17:30`.
    ///
    /// Seconds are omitted if they are zero.
    package var text: String {
        let end = self.endSecond == Self.lastSecond ? "24:00" : Self.formatTime(self.endSecond)
        return Self.formatTime(self.startSecond) + ".." + end
    }

    private static let lastSecond = Int(LocalTime.secondsPerDay) - 1

    private static func parseTime(
        _ cursor: inout TextCursor, isEnd: Bool
    ) throws(ScheduleSyntaxError) -> Int {
        let tokenStart = cursor
        guard let hour = cursor.scanNumber(), cursor.offset <= tokenStart.offset + 2,
            cursor.consume(":"),
            let minute = Self.parseTwoDigits(&cursor)
        else { throw tokenStart.syntaxError(Self.syntaxErrorReason) }
        var second = 0
        if cursor.consume(":") {
            guard let number = Self.parseTwoDigits(&cursor) else {
                throw cursor.syntaxError(Self.syntaxErrorReason)
            }
            second = number
        }
        if hour == 24, minute == 0, second == 0 {
            guard !isEnd else { return Self.lastSecond }
            throw tokenStart.syntaxError(
                "not a valid time range: 24:00 is allowed only as the end",
                suggestion: "00:00" + cursor.rest)
        }
        guard hour <= 23, minute <= 59, second <= 59 else {
            throw tokenStart.syntaxError("not a valid time range: the time of day does not exist")
        }
        return hour * 3_600 + minute * 60 + second
    }

    private static func parseTwoDigits(_ cursor: inout TextCursor) -> Int? {
        let start = cursor.offset
        let number = cursor.scanNumber()
        return cursor.offset == start + 2 ? number : nil
    }

    /// Returns the error for a range without minutes.
    ///
    /// For `9..17` or `9-17`, the error suggests `9:00..17:00`.
    private static func missingMinutesError(_ start: TextCursor) -> ScheduleSyntaxError {
        var cursor = start
        guard let first = cursor.scanNumber(), cursor.consume("..") || cursor.consume("-"),
            let last = cursor.scanNumber(), cursor.isAtEnd, first <= 23, last <= 24
        else { return start.syntaxError(Self.syntaxErrorReason) }
        return start.syntaxError(Self.syntaxErrorReason, suggestion: "\(first):00..\(last):00")
    }

    private static func formatTime(_ second: Int) -> String {
        let parts = [second / 3_600, second / 60 % 60, second % 60]
        return (second % 60 == 0 ? Array(parts.prefix(2)) : parts)
            .map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":")
    }
}
