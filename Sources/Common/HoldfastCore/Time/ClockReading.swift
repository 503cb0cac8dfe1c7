/// One reading of a host's three monotonic clocks, in nanoseconds.
///
/// Readings are comparable only if they come from the same host and the same boot.
///
/// Each clock has a different weakness: one stops during suspend, NTP slews another, and one may be
/// set from a faulty clock on resume. Each measurement uses the clock that errs on the safe side
/// (S8). No lease depends on the wall clock.
package struct ClockReading: Hashable, Sendable {
    /// `CLOCK_BOOTTIME`, which keeps counting while the machine is suspended.
    package var bootNanoseconds: Int64
    /// `CLOCK_MONOTONIC`, which NTP slews and which stops while the machine is suspended.
    package var monotonicNanoseconds: Int64
    /// `CLOCK_MONOTONIC_RAW`, which NTP never slews.
    package var rawNanoseconds: Int64

    package init(boot: Int64, monotonic: Int64, raw: Int64) {
        self.bootNanoseconds = boot
        self.monotonicNanoseconds = monotonic
        self.rawNanoseconds = raw
    }

    /// Returns the time that a leaseholder must assume has elapsed since `start`: the larger of two
    /// clock measurements (S8).
    package func holderElapsed(since start: ClockReading) -> Duration {
        .nanoseconds(
            max(
                self.bootNanoseconds - start.bootNanoseconds,
                self.rawNanoseconds - start.rawNanoseconds))
    }

    /// Returns the time that a voter may assume has elapsed since `start`: the smaller of two clock
    /// measurements (S8).
    package func voterElapsed(since start: ClockReading) -> Duration {
        .nanoseconds(
            min(
                self.monotonicNanoseconds - start.monotonicNanoseconds,
                self.rawNanoseconds - start.rawNanoseconds))
    }

    /// Returns a reading in which every clock is later by `duration`.
    package func advanced(by duration: Duration) -> ClockReading {
        let nanoseconds = duration.wholeNanoseconds
        return ClockReading(
            boot: self.bootNanoseconds + nanoseconds,
            monotonic: self.monotonicNanoseconds + nanoseconds,
            raw: self.rawNanoseconds + nanoseconds)
    }

    /// Returns whether a leaseholder's deadline has been reached on the boot clock or the raw
    /// clock.
    package func hasReached(_ deadline: ClockReading) -> Bool {
        self.bootNanoseconds >= deadline.bootNanoseconds
            || self.rawNanoseconds >= deadline.rawNanoseconds
    }
}

extension Duration {
    /// The duration in whole nanoseconds, clamped to the range of `Int64` (292 years).
    package var wholeNanoseconds: Int64 {
        Int64(clamping: self.attoseconds / 1_000_000_000)
    }

    /// The duration in seconds, for display.
    package var inSeconds: Double {
        let (seconds, attoseconds) = self.components
        return Double(seconds) + Double(attoseconds) * 1e-18
    }

    /// Returns the duration multiplied by `ratio`.
    ///
    /// The result is precise enough for timeouts, but not for leases.
    package func scaled(by ratio: Double) -> Duration {
        .nanoseconds(Int64(Double(self.wholeNanoseconds) * ratio))
    }
}

/// A wall-clock time in milliseconds since 1970.
///
/// It is used for display and history, and never for a lease.
package struct WallTime: Hashable, Comparable, Sendable {
    package var milliseconds: Int64

    package init(milliseconds: Int64) {
        self.milliseconds = milliseconds
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.milliseconds < right.milliseconds
    }

    package func subtracting(_ duration: Duration) -> WallTime {
        WallTime(milliseconds: self.milliseconds - duration.wholeNanoseconds / 1_000_000)
    }
}

/// The time of an event, on both the monotonic clocks and the wall clock.
package struct EventTime: Hashable, Sendable {
    package var clocks: ClockReading
    package var wall: WallTime

    package init(clocks: ClockReading, wall: WallTime) {
        self.clocks = clocks
        self.wall = wall
    }
}
