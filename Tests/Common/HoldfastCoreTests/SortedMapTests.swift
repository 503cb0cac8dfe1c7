import HoldfastCore
import Testing

@Suite("Sorted maps")
struct SortedMapTests {
    /// Applies the same random changes to a sorted map and a dictionary, and periodically compares
    /// the result of every query.
    @Test("A sorted map matches a dictionary after random changes", arguments: UInt64(1)...6)
    func matchesDictionary(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var map = SortedMap<Int, Int>()
        var model: [Int: Int] = [:]
        let range = seed.isMultiple(of: 2) ? 300 : 5000
        for step in 0..<6000 {
            let key = Int.random(in: 0..<range, using: &random)
            // The map grows in the first half of the test and shrinks in the second.
            let isAdded = Int.random(in: 0..<10, using: &random) < (step < 3000 ? 8 : 2)
            map[key] = isAdded ? step : nil
            model[key] = isAdded ? step : nil
            #expect(map[key] == model[key])
            guard step.isMultiple(of: 500) else { continue }
            let sorted = model.sorted { $0.key < $1.key }
            #expect(map.count == model.count)
            #expect(map.first == sorted.first?.key)
            #expect(map.map(\.key) == sorted.map(\.key))
            #expect(map.map(\.value) == sorted.map(\.value))
            #expect(
                map.keys(after: key, limit: 50)
                    == Array(sorted.map(\.key).filter { $0 > key }.prefix(50)))
            #expect(map == SortedMap(model))
        }
    }

    @Test("Changing a map does not affect its copy")
    func valueSemantics() {
        var map = SortedMap(Dictionary(uniqueKeysWithValues: (0..<1000).map { ($0, 0) }))
        let copy = map
        for key in 0..<1000 { map[key] = 1 }
        for key in stride(from: 0, to: 1000, by: 2) { map[key] = nil }
        #expect(copy.count == 1000)
        #expect(copy.allSatisfy { $0.value == 0 })
        #expect(map.count == 500)
        #expect(map.allSatisfy { $0.value == 1 })
    }

    @Test("Keys that are inserted in ascending order stay sorted")
    func ascendingInsertion() {
        var keys = SortedKeySet<Int>()
        for key in 0..<10_000 { keys.insert(key) }
        #expect(keys.all == Array(0..<10_000))
        #expect(keys.contains(77))
        keys.remove(77)
        #expect(!keys.contains(77))
        #expect(keys.keys(after: 75, limit: 2) == [76, 78])
    }
}
