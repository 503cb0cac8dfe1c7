import CHoldfastLinux
package import HoldfastCore

/// A POSIX timer that makes the kernel send SIGKILL to this process, even if the process is stopped
/// or hung (G4).
///
/// The timer does not survive execve(2). `ReexecKillTimer` covers that interval.
package struct KillTimer {
    private let timer: Int32
    /// When the timer expires, or `nil` if it is disarmed.
    package private(set) var deadline: ClockReading?

    /// Creates a disarmed timer.
    package init() throws(SystemCallFailure) {
        var timer: Int32 = 0
        try SystemCallFailure.check("timer_create", holdfast_kill_timer_create(&timer))
        self.timer = timer
    }

    /// Sets the timer to expire at `expiry`.
    ///
    /// It does not allocate.
    package mutating func arm(_ expiry: ClockReading) throws(SystemCallFailure) {
        // A time of 0 would disarm the timer.
        try SystemCallFailure.check(
            "timer_settime", holdfast_kill_timer_set(self.timer, max(1, expiry.bootNanoseconds)))
        self.deadline = expiry
    }

    package mutating func disarm() {
        _ = holdfast_kill_timer_set(self.timer, 0)
        self.deadline = nil
    }
}
