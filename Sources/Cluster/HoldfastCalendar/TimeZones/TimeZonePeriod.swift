/// A period during which a time zone has a constant UTC offset.
package struct TimeZonePeriod: Hashable, Sendable {
    /// The inclusive start of the period in seconds since 1970, or `Int64.min` for the zone's first
    /// period.
    package var start: Int64
    /// The exclusive end of the period in seconds since 1970, or `Int64.max` for the zone's last
    /// period.
    package var end: Int64
    /// The offset, in seconds east of UTC.
    package var offsetSeconds: Int

    package func local(at second: Int64) -> LocalTime {
        LocalTime(seconds: second + Int64(self.offsetSeconds))
    }

    package func instant(of local: LocalTime) -> Int64 { local.seconds - Int64(self.offsetSeconds) }
}
