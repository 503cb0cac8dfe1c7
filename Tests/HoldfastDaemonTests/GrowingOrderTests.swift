import Testing

@testable import HoldfastDaemon

@Suite("An order that grows")
struct GrowingOrderTests {
    @Test("a name that was forgotten and comes back before the next list is in that once")
    func again() {
        var order = GrowingOrder<Int>()
        for name in [3, 1] { order.add(name) }
        #expect(order.all() == [1, 3])
        for name in [2, 3, 2, 1, 4] { order.add(name) }
        #expect(order.all() == [1, 2, 3, 4])
    }
}
