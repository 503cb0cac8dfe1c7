package import HoldfastCore

/// Computes the counter above which ballots, tokens and session epochs continue after a recovery
/// or a restore (R7).
///
/// The surviving data does not say how far the lost hosts counted, or how often the same data was
/// recovered before. The base therefore comes from the wall clock, which advances faster than any
/// ballot counter.
package enum RecoveryCounterBase {
    /// The reason why the wall clock cannot provide the base for a recovery.
    package enum ClockError: Error, Hashable, Sendable {
        /// The clock is outside the years 2020 to 2099.
        case outOfRange(clock: WallTime)
        /// The clock is more than a minute earlier than the time of the backup.
        case beforeBackup(clock: WallTime, backup: WallTime)
        /// The highest stored counter is not below the base that is derived from the clock.
        case behindCounter(clock: WallTime, stored: Token)
    }

    /// The rate at which the base grows with the clock: ten million per second.
    ///
    /// A counter rises by at most about 1,000 per ballot, and each such step needs two round trips
    /// and a disk sync. At this rate, tokens stay below 2^53, and thus exact in JavaScript, until
    /// 2048.
    private static let countsPerMillisecond: UInt64 = 10_000
    /// The accepted clock range, from 2020-01-01 to 2100-01-01 UTC, in milliseconds since 1970.
    private static let validClockMilliseconds: Range<Int64> = 1_577_836_800_000..<4_102_444_800_000
    /// How far the clock may be behind the time of a backup, in milliseconds.
    private static let allowedSkewMilliseconds: Int64 = 60_000
    /// The amount that is added to a counter that is ahead of the clock, to cover ballots that no
    /// survivor has seen.
    private static let margin: UInt64 = 1_000_000_000

    /// Returns the base for a recovered or restored cluster (R7).
    ///
    /// - Parameters:
    ///   - clock: The wall clock of the recovering host.
    ///   - stored: The highest counter in the surviving data.
    ///   - backup: The time of the backup, or `nil` for a recovery without a backup.
    ///   - above: The highest token that was ever issued, according to the operator. It overrides a
    ///     clock that is behind the data.
    /// - Returns: A counter above `stored` and `above`.
    /// - Throws: `ClockError` if the clock is out of range, or behind the backup or the stored
    ///   counter.
    package static func compute(
        clock: WallTime, stored: Token, backup: WallTime? = nil, above: Token? = nil
    ) throws(ClockError) -> Token {
        guard Self.validClockMilliseconds.contains(clock.milliseconds) else {
            throw .outOfRange(clock: clock)
        }
        let elapsed = UInt64(clock.milliseconds - Self.validClockMilliseconds.lowerBound)
        // mutant r7BaseFromClock: stored + Self.margin
        let base = elapsed * Self.countsPerMillisecond
        if let above {
            // mutant r7OperatorTokenIsObeyed: stored
            let highest = max(stored, min(above, Limits.tokenOverride))
            return base > highest ? base : min(highest + Self.margin, Limits.counter)
        }
        if let backup, clock.milliseconds < backup.milliseconds - Self.allowedSkewMilliseconds {
            throw .beforeBackup(clock: clock, backup: backup)
        }
        // mutant r7SlowClockIsRefused: true
        guard base > stored else { throw .behindCounter(clock: clock, stored: stored) }
        return base
    }
}
