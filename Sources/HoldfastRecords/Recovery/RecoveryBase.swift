package import HoldfastCore

/// Computes the counter above which ballots, tokens and session epochs continue after a recovery
/// or a restore (R7).
///
/// The surviving data does not say how far the lost hosts counted, or how often the same data was
/// recovered before. The base therefore comes from the wall clock, which advances faster than any
/// ballot counter.
package enum RecoveryBase {
    /// Why the wall clock cannot provide a base.
    package enum ClockError: Error, Hashable, Sendable {
        /// The clock is outside of the years 2020 to 2099.
        case outOfRange(clock: WallTime)
        /// The clock is more than a minute earlier than the time of the backup.
        case beforeBackup(clock: WallTime, backup: WallTime)
        /// The stored counter is not below the base that the clock gives.
        case behindCounter(clock: WallTime, stored: Token)
    }

    /// The greatest token that an operator can name; the rest of the counter's range stays free.
    package static let highestOverride = Limits.counter / 2

    /// Ten million per second.
    ///
    /// A counter rises by at most about 1,000 per ballot, and each such step needs two round trips
    /// and a disk sync. At this rate tokens stay below 2^53, and thus exact in JavaScript, until 2048.
    private static let countsPerMillisecond: UInt64 = 10_000
    /// From 2020-01-01 to 2100-01-01 UTC, in milliseconds since 1970.
    private static let validTimes: Range<Int64> = 1_577_836_800_000..<4_102_444_800_000
    /// How far the clock may be behind the time of a backup, in milliseconds.
    private static let allowedSkew: Int64 = 60_000
    /// The distance above a counter that is ahead of the clock: it covers unseen ballots.
    private static let margin: UInt64 = 1_000_000_000

    /// - Parameters:
    ///   - clock: The wall clock of the recovering host.
    ///   - stored: The highest counter in the surviving data.
    ///   - backup: When the backup was taken; `nil` for a recovery without one.
    ///   - above: The highest token that was ever issued, according to the operator. It overrides
    ///     a clock that is behind the data.
    /// - Returns: A counter above `stored` and `above`.
    /// - Throws: The reason why the clock cannot be trusted.
    package static func compute(
        clock: WallTime, stored: Token, backup: WallTime? = nil, above: Token? = nil
    ) throws(ClockError) -> Token {
        guard Self.validTimes.contains(clock.milliseconds) else { throw .outOfRange(clock: clock) }
        let elapsed = UInt64(clock.milliseconds - Self.validTimes.lowerBound)
        // mutant r7BaseFromClock: stored + Self.margin
        let base = elapsed * Self.countsPerMillisecond
        if let above {
            // mutant r7AboveIsObeyed: stored
            let highest = max(stored, min(above, Self.highestOverride))
            return base > highest ? base : min(highest + Self.margin, Limits.counter)
        }
        if let backup, clock.milliseconds < backup.milliseconds - Self.allowedSkew {
            throw .beforeBackup(clock: clock, backup: backup)
        }
        // mutant r7SlowClockIsRefused: true
        guard base > stored else { throw .behindCounter(clock: clock, stored: stored) }
        return base
    }
}
