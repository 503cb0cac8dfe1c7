internal import HoldfastCore

/// The UTC offsets of a time zone over time, used to convert between instants and local times.
package struct TimeZoneRules: Hashable, Sendable {
    /// A change of a time zone's UTC offset.
    package struct Transition: Hashable, Sendable {
        /// The instant at which the new offset takes effect, in seconds since 1970.
        package var second: Int64
        /// The new offset, in seconds east of UTC.
        package var offsetSeconds: Int

        package init(second: Int64, offsetSeconds: Int) {
            self.second = second
            self.offsetSeconds = offsetSeconds
        }
    }

    package static let utc = TimeZoneRules(
        name: .utc, firstOffsetSeconds: 0, transitions: [], rule: nil)

    package let name: TimeZoneName
    private let firstOffsetSeconds: Int
    /// The transitions in ascending order, each of which changes the offset.
    ///
    /// The yearly rule is expanded through 2200, the scheduling limit. That gives about 400
    /// transitions, so a binary search is fast.
    private let transitions: [Transition]

    /// Creates the rules of a time zone.
    ///
    /// `transitions` must be in ascending order, and `rule` applies after the last one.
    package init(
        name: TimeZoneName, firstOffsetSeconds: Int, transitions: [Transition],
        rule: POSIXTimeZoneRule?
    ) {
        self.name = name
        self.firstOffsetSeconds = firstOffsetSeconds
        let last = transitions.last?.second ?? .min
        let firstYear = LocalTime(seconds: max(0, last)).date.year
        let lastYear = CalendarPattern.yearRange.upperBound + 1
        let fromRule =
            (rule.map { rule in
                (firstYear...max(firstYear, lastYear)).flatMap(rule.transitions(in:))
            } ?? []).filter { $0.second > last }
        // Drop the final transition, because the first one of the next year could cancel it.
        self.transitions = Self.removingRedundant(
            transitions + fromRule.dropLast(), after: firstOffsetSeconds)
    }

    /// A hash of the zone's offsets, which is equal on all hosts that agree on this zone's local
    /// time.
    ///
    /// It does not depend on other changes in the tz database or on how the files were compiled.
    ///
    /// The hash covers the years 2000 to 2100. No job is scheduled earlier, and later transitions
    /// only repeat the yearly rule.
    package var fingerprint: UInt64 {
        var hash = StableHash.of(self.name.text)
        var period = self.period(at: 946_684_800)
        while true {
            hash = StableHash.mix(hash ^ UInt64(bitPattern: Int64(period.offsetSeconds)))
            guard period.end < 4_102_444_800 else { return hash }
            hash = StableHash.mix(hash ^ UInt64(bitPattern: period.end))
            period = self.period(at: period.end)
        }
    }

    /// Returns the period of constant UTC offset that contains the given instant, in seconds since
    /// 1970.
    package func period(at second: Int64) -> TimeZonePeriod {
        let index = self.transitions.dropSortedPrefix { $0.second <= second }.startIndex
        let before = index > 0 ? self.transitions[index - 1] : nil
        return TimeZonePeriod(
            start: before?.second ?? .min,
            end: index < self.transitions.count ? self.transitions[index].second : .max,
            offsetSeconds: before?.offsetSeconds ?? self.firstOffsetSeconds)
    }

    /// Returns the local time and the UTC offset at the given instant, in seconds since 1970.
    package func local(at second: Int64) -> (time: LocalTime, offsetSeconds: Int) {
        let period = self.period(at: second)
        return (period.local(at: second), period.offsetSeconds)
    }

    /// Converts a local time to an instant, in seconds since 1970.
    ///
    /// A repeated local time resolves to its first occurrence. A skipped one resolves to the end of
    /// the DST gap.
    package func instant(of local: LocalTime) -> Int64 {
        // No offset exceeds 36 hours, so the search starts before every possible result.
        var period = self.period(at: local.seconds - 129_600)
        while true {
            let instant = period.instant(of: local)
            if instant < period.end { return max(instant, period.start) }
            period = self.period(at: period.end)
        }
    }

    /// Removes transitions that keep the same offset or are superseded in the same second.
    private static func removingRedundant(
        _ transitions: [Transition], after firstOffsetSeconds: Int
    )
        -> [Transition]
    {
        var result: [Transition] = []
        for (index, transition) in transitions.enumerated() {
            if index + 1 < transitions.count, transitions[index + 1].second == transition.second {
                continue
            }
            if transition.offsetSeconds != (result.last?.offsetSeconds ?? firstOffsetSeconds) {
                result.append(transition)
            }
        }
        return result
    }
}
