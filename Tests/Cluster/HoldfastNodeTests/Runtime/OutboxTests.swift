import HoldfastCore
import Testing

@testable import HoldfastNode

@Suite("Outbox")
struct OutboxTests {
    @Test("A repeated warning is suppressed, and a new warning is always emitted")
    func deduplicatesWarnings() {
        let now = EventTime(
            clocks: ClockReading(boot: 0, monotonic: 0, raw: 0), wall: WallTime(milliseconds: 0))
        var outbox = Outbox(host: name("a"), randomness: SeededRandom(seed: 1), now: now)
        outbox.warnOnce("0")
        outbox.warnOnce("0")
        #expect(outbox.popEffects().count == 1)
        for number in 1...5000 { outbox.warnOnce("\(number)") }
        #expect(outbox.popEffects().count == 5000)
    }
}
