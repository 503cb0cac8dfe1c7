import NIOCore
import NIOEmbedded
import Testing

@testable import HoldfastDaemon

@Suite("Mailbox")
struct MailboxTests {
    @Test(
        "Messages that are not urgent are delivered at once, then in batches, and always in order")
    func throttling() {
        let loop = EmbeddedEventLoop()
        let mailbox = Mailbox<Int>(
            to: loop, timeSlice: .hours(1), throttleInterval: .milliseconds(5))
        var received: [Int] = []
        mailbox.open { received.append($0) }
        func send(_ message: Int, isUrgent: Bool = false) {
            mailbox.enqueue(message, isUrgent: isUrgent)
            mailbox.wake()
            loop.run()
        }
        for message in 1...3 { send(message) }
        #expect(received == [1])
        loop.advanceTime(by: .milliseconds(5))
        send(4)
        #expect(received == [1, 2, 3])
        send(5, isUrgent: true)
        send(6)
        #expect(received == [1, 2, 3, 4, 5])
        // The first interval delivers the last message, and the second ends the throttling.
        loop.advanceTime(by: .milliseconds(10))
        send(7)
        #expect(received == Array(1...7))
        loop.advanceTime(by: .milliseconds(5))
    }
}
