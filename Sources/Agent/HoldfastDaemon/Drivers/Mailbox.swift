import HoldfastCore
package import NIOCore
import Synchronization

/// A FIFO queue through which other threads send messages to an event loop.
///
/// The loop handles messages for at most `timeSlice` at a time. It then services its sockets and
/// timers before it continues.
///
/// Waking a thread costs more than handling most messages. A sender therefore enqueues all messages
/// of its turn and calls `wake` once. Messages that are not urgent wake the loop at most once in
/// each `throttleInterval`: a single one is delivered at once, and a stream of them in batches.
package final class Mailbox<Message: Sendable>: Sendable {
    private struct SharedQueue {
        var messages: [Message] = []
        var hasUrgentMessage = false
        /// Whether the loop will check for messages without another wake-up.
        var isDeliveryScheduled = false
        /// Whether the loop will check for messages when the throttle interval ends.
        var isThrottled = false
    }

    /// The messages that the loop has dequeued but not handled yet, and their handler.
    private struct Batch {
        var messages: ArraySlice<Message> = []
        var receive: ((Message) -> Void)?
    }

    let loop: any EventLoop
    private let timeSlice: TimeAmount
    private let throttleInterval: TimeAmount
    private let queue = Mutex(SharedQueue())
    private let batch: NIOLoopBoundBox<Batch>

    /// Creates a mailbox for an event loop.
    ///
    /// - Parameters:
    ///   - loop: The event loop that receives the messages.
    ///   - timeSlice: How long the loop may handle messages without yielding.
    ///   - throttleInterval: The longest delay of a message that is not urgent.
    package init(
        to loop: any EventLoop, timeSlice: TimeAmount = .milliseconds(2),
        throttleInterval: TimeAmount = .milliseconds(5)
    ) {
        self.loop = loop
        self.timeSlice = timeSlice
        self.throttleInterval = throttleInterval
        self.batch = .makeBoxSendingValue(Batch(), eventLoop: loop)
    }

    /// Starts to deliver messages to `receive`, beginning with those already queued.
    ///
    /// Must be called on the loop.
    package func open(_ receive: @escaping (Message) -> Void) {
        self.batch.value.receive = receive
        self.deliver()
    }

    /// Enqueues an urgent message and wakes the loop.
    ///
    /// Thread-safe.
    package func post(_ message: Message) {
        self.enqueue(message)
        self.wake()
    }

    /// Enqueues a message without waking the loop.
    ///
    /// The caller must call `wake` afterward. Thread-safe.
    package func enqueue(_ message: Message, isUrgent: Bool = true) {
        self.queue.withLock { shared in
            shared.messages.append(message)
            if isUrgent { shared.hasUrgentMessage = true }
        }
    }

    /// Wakes the loop, unless it will deliver the queued messages in time without a wake-up.
    package func wake() {
        let (needsWakeUp, startsThrottle) = self.queue.withLock { shared in
            guard !shared.isDeliveryScheduled, !shared.messages.isEmpty,
                shared.hasUrgentMessage || !shared.isThrottled
            else { return (false, false) }
            shared.isDeliveryScheduled = true
            if !shared.hasUrgentMessage { shared.isThrottled = true }
            return (true, !shared.hasUrgentMessage)
        }
        guard needsWakeUp else { return }
        self.loop.execute {
            if startsThrottle { self.scheduleThrottledDelivery() }
            self.deliver()
        }
    }

    /// Delivers the queued messages after each throttle interval, until there are none.
    ///
    /// The timer runs on the receiving loop, so that it does not wake the sender.
    private func scheduleThrottledDelivery() {
        self.loop.call(after: self.throttleInterval) {
            let (hasMessages, isScheduled) = self.queue.withLock { shared in
                shared.isThrottled = !shared.messages.isEmpty
                guard shared.isThrottled else { return (false, false) }
                return (true, exchange(&shared.isDeliveryScheduled, with: true))
            }
            guard hasMessages else { return }
            self.scheduleThrottledDelivery()
            if !isScheduled { self.deliver() }
        }
    }

    private func deliver() {
        guard let receive = self.batch.value.receive else { return }
        let deadline = NIODeadline.now() + self.timeSlice
        var messages = exchange(&self.batch.value.messages, with: [])
        if messages.isEmpty { messages = self.fetchMessages()[...] }
        while let message = messages.popFirst() {
            receive(message)
            if messages.isEmpty { messages = self.fetchMessages()[...] }
            guard !messages.isEmpty, NIODeadline.now() < deadline else { break }
        }
        guard !messages.isEmpty else { return }
        self.batch.value.messages = messages
        self.loop.call(after: TimeAmount(Duration.nextLoopIteration)) { self.deliver() }
    }

    /// Removes and returns all queued messages.
    ///
    /// If there are none, the next `wake` wakes the loop.
    private func fetchMessages() -> [Message] {
        self.queue.withLock { shared in
            shared.isDeliveryScheduled = !shared.messages.isEmpty
            shared.hasUrgentMessage = false
            return exchange(&shared.messages, with: [])
        }
    }
}
