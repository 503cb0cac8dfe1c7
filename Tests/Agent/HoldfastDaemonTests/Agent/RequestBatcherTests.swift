import NIOCore
import Testing

@testable import HoldfastDaemon

@Suite("Batches of requests for the node")
struct RequestBatcherTests {
    private let start = NIODeadline.uptimeNanoseconds(1_000_000_000)

    /// Returns a batcher that has seen ten overlapping requests, which stay unanswered.
    private func busy() -> RequestBatcher {
        var batcher = RequestBatcher()
        for id in UInt64(1)...10 { _ = batcher.shouldHold(id, at: self.start) }
        batcher.didSend()
        return batcher
    }

    @Test("D3: A request waits until every busy client has sent one")
    func waitsWhileBusy() {
        var batcher = self.busy()
        for id in UInt64(1)...10 { batcher.didAnswer(id) }
        let held = (UInt64(11)...20).map { batcher.shouldHold($0, at: self.start) }
        #expect(held == Array(repeating: true, count: 9) + [false])
    }

    @Test("D3: A single client never waits, even behind old requests without an answer")
    func singleClient() {
        var batcher = self.busy()
        var now = self.start + RequestBatcher.period + RequestBatcher.period
        for id in UInt64(11)...1000 {
            let isHeld = batcher.shouldHold(id, at: now)
            #expect(!isHeld)
            batcher.didSend()
            batcher.didAnswer(id)
            now = now + .microseconds(100)
        }
    }
}
