import HoldfastCore
import NIOCore

/// The timer that wakes a driver when its state machine has work due.
///
/// At most one wake-up is scheduled, and it is only ever moved to an earlier time. Confined to its
/// event loop.
final class WakeUpTimer {
    /// The monotonic time at which the timer fires or last fired, or `nil` if no work was due.
    private(set) var dueNanoseconds: Int64?
    private let loop: any EventLoop
    private let wake: () -> Void
    /// The scheduled wake-up.
    private var task: NIOScheduledCallback?

    init(loop: any EventLoop, wake: @escaping () -> Void) {
        self.loop = loop
        self.wake = wake
    }

    /// Schedules the wake-up, unless an earlier one is already scheduled.
    ///
    /// - Parameters:
    ///   - delay: The time until the wake-up. `nil` cancels the timer.
    ///   - now: The time from which `delay` is measured.
    func set(after delay: Duration?, from now: EventTime) {
        guard let delay else {
            self.cancel()
            self.dueNanoseconds = nil
            return
        }
        let due = now.clocks.monotonicNanoseconds + delay.wholeNanoseconds
        if self.task != nil, let planned = self.dueNanoseconds, planned <= due { return }
        self.task?.cancel()
        self.dueNanoseconds = due
        // A minimum delay lets the loop handle pending I/O first, however many steps follow each
        // other.
        let clampedDelay = max(delay, .nextLoopIteration)
        let timer = NIOLoopBound(self, eventLoop: self.loop)
        self.task = self.loop.call(after: .nanoseconds(clampedDelay.wholeNanoseconds)) {
            timer.value.task = nil
            timer.value.wake()
        }
    }

    func cancel() {
        self.task?.cancel()
        self.task = nil
    }
}
