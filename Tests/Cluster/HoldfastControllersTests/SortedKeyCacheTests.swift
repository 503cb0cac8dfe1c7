import Testing

@testable import HoldfastControllers

@Suite("Sorted key cache")
struct SortedKeyCacheTests {
    @Test("A key that is added again before the next listing appears only once")
    func duplicateKeys() {
        var cache = SortedKeyCache<Int>()
        for name in [3, 1] { cache.add(name) }
        #expect(cache.all() == [1, 3])
        for name in [2, 3, 2, 1, 4] { cache.add(name) }
        #expect(cache.all() == [1, 2, 3, 4])
    }
}
