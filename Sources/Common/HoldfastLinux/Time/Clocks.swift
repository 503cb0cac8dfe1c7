import CHoldfastLinux
import Glibc
package import HoldfastCore

/// Reads the host's clocks.
package enum Clocks {
    /// Reads the three clocks that `ClockReading` describes.
    ///
    /// It never fails, does not allocate, and takes about 100 ns.
    package static func read() -> ClockReading {
        var boot: Int64 = 0
        var monotonic: Int64 = 0
        var raw: Int64 = 0
        holdfast_clocks(&boot, &monotonic, &raw)
        return ClockReading(boot: boot, monotonic: monotonic, raw: raw)
    }

    /// Returns the CPU time that the calling thread has used, in nanoseconds.
    package static func threadCPUNanoseconds() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
