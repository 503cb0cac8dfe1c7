import Glibc
package import HoldfastCore

/// Reads the system's wall clock.
///
/// No lease depends on it (S8).
package enum WallClock {
    package static func read() -> WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(
            milliseconds: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
    }
}
