import CHoldfastLinux
import Glibc
import HoldfastCore

/// A one-shot timerfd on `CLOCK_BOOTTIME`, which keeps counting while the system is suspended.
package final class BoottimeTimerFD {
    package let fileDescriptor: Int32

    package init() throws(SystemCallFailure) {
        self.fileDescriptor = try SystemCallFailure.check(
            "timerfd_create", holdfast_timerfd_create())
    }

    /// Sets the timer to expire after `delay`, replacing any previous setting.
    ///
    /// `nil` disarms the timer.
    package func set(_ delay: Duration?) {
        if let delay {
            _ = holdfast_timerfd_set(self.fileDescriptor, delay.wholeNanoseconds)
        } else {
            _ = holdfast_timerfd_disarm(self.fileDescriptor)
        }
    }

    /// Consumes the expiration, so that the descriptor is no longer readable.
    package func drain() {
        var count: UInt64 = 0
        _ = read(self.fileDescriptor, &count, 8)
    }

    deinit {
        close(self.fileDescriptor)
    }
}
