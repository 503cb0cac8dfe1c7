/// How a schedule handles local times that a daylight saving time (DST) transition skips or
/// repeats.
package struct DSTPolicy: Hashable, Sendable {
    /// How to handle scheduled times that are skipped when the clock moves forward.
    package enum Gap: String, Hashable, Sendable, CaseIterable {
        /// Replaces all ticks in the gap with one tick at the end of the gap, which preserves the
        /// order of ticks.
        case shift
        case skip
    }

    /// Which occurrence fires when a scheduled time is repeated because the clock moves back.
    package enum Repeat: String, Hashable, Sendable, CaseIterable {
        case first
        case both
        case last
    }

    /// The policy for skipped times.
    ///
    /// If `nil`, it is `shift` for fixed times of day and `skip` for wildcard times.
    package var gap: Gap?
    /// The policy for repeated times.
    ///
    /// If `nil`, it is `first` for fixed times of day and `both` for wildcard times.
    ///
    /// If both policies are `nil`, cron expressions behave as in Debian's Vixie cron.
    package var repeated: Repeat?

    package init(gap: Gap? = nil, repeated: Repeat? = nil) {
        self.gap = gap
        self.repeated = repeated
    }

    package func gap(for pattern: CalendarPattern) -> Gap {
        self.gap ?? (pattern.hasWildcardTime ? .skip : .shift)
    }

    package func repeated(for pattern: CalendarPattern) -> Repeat {
        self.repeated ?? (pattern.hasWildcardTime ? .both : .first)
    }
}
