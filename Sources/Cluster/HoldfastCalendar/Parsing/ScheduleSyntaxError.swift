/// A syntax error in a schedule expression, with its position.
package struct ScheduleSyntaxError: Error, Hashable, Sendable {
    /// The position of the error, in Unicode scalars from the start of the expression.
    ///
    /// Columns in files use the same unit.
    package var offset: Int
    /// The error message without the full expression, such as "there is no minute 60 (0 to 59)".
    package var reason: String
    /// A suggested replacement for the whole expression or for its invalid part.
    package var suggestion: String?

    package init(offset: Int, reason: String, suggestion: String? = nil) {
        self.offset = offset
        self.reason = reason
        self.suggestion = suggestion
    }
}

/// A warning about a schedule that is valid but probably does not do what its author intended.
package struct ScheduleLint: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case neverFires
        /// A step does not divide its field's range evenly.
        case unevenStep
        /// A step exceeds its field's range, as in `*/90 * * * *`.
        case excessiveStep
        /// The expression has the `?` of Quartz, which numbers the weekdays differently.
        case quartzWeekday
        /// One day field is a step from `*`, so both fields must match.
        case bothDays
        case timeChange
        /// The minute is `*` although the other fields suggest a single run, as in `* 2 * * *`.
        case everyMinuteByAccident
        /// Both the day of the month and the day of the week are set, so cron runs the job when
        /// either matches.
        case eitherDay
    }

    package var kind: Kind
    /// The position in the schedule expression, or `nil` if the warning applies to the whole
    /// expression.
    package var offset: Int?
    package var reason: String
    package var suggestion: String?

    /// Whether the expression certainly does not mean what it seems to, and has a clear spelling.
    package var isError: Bool {
        [.excessiveStep, .quartzWeekday].contains(self.kind)
    }
}

/// The result of parsing a cron or calendar expression: the pattern and any warnings.
package struct ParsedCalendarPattern: Hashable, Sendable {
    package var pattern: CalendarPattern
    /// The time zone that the expression names, if any.
    package var zone: TimeZoneName?
    /// The warnings that depend on neither the time zone nor the date.
    ///
    /// `Schedule.lints` returns the others.
    package var lints: [ScheduleLint]
    /// Whether the expression contains `H`, so that the pattern and its warnings depend on the
    /// job's key.
    package var dependsOnKey = false
}
