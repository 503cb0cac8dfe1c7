internal import NIOCore

/// A timeout that is cheap to postpone.
///
/// Each request sets its connection's timeout three times, and canceling a scheduled task searches
/// all tasks of the event loop. The timer therefore keeps its task when the deadline moves to a
/// later time, and schedules a new one when that task runs too early.
final class ConnectionTimer {
    private let loop: any EventLoop
    private var onExpiry: (() -> Void)?
    private var deadline: NIODeadline?
    private var task: Scheduled<Void>?
    private var taskDeadline = NIODeadline.distantFuture

    /// Creates a timer that retains `onExpiry` until `invalidate` is called.
    init(loop: any EventLoop, onExpiry: @escaping () -> Void) {
        self.loop = loop
        self.onExpiry = onExpiry
    }

    /// Replaces the deadline with the time `delay` from now.
    func set(after delay: Duration) {
        let deadline = self.loop.now + TimeAmount(delay)
        self.deadline = deadline
        if deadline < self.taskDeadline { self.schedule(at: deadline) }
    }

    /// Removes the deadline.
    func clear() { self.deadline = nil }

    /// Stops the timer permanently.
    func invalidate() {
        self.task.take()?.cancel()
        (self.onExpiry, self.taskDeadline) = (nil, .distantPast)
    }

    private func schedule(at time: NIODeadline) {
        self.task?.cancel()
        self.taskDeadline = time
        self.task = self.loop.assumeIsolated().scheduleTask(deadline: time) {
            // A task that the loop has already dequeued runs even if it is canceled.
            guard self.taskDeadline == time else { return }
            (self.task, self.taskDeadline) = (nil, .distantFuture)
            guard let deadline = self.deadline else { return }
            guard deadline <= time else { return self.schedule(at: deadline) }
            self.deadline = nil
            self.onExpiry?()
        }
    }
}
