import HoldfastCore
import Testing

@Suite("Bucketed maps")
struct BucketedMapTests {
    private static func register(_ random: inout SeededRandom) -> RegisterID {
        // One large bucket, and enough small ones to split the map of buckets.
        let isLarge = random.next() % 2 == 0
        return RegisterID(
            bucket: isLarge ? "b5" : "b\(random.next() % 400)",
            key: "k\(random.next() % (isLarge ? 600 : 2))")
    }

    @Test("A map agrees with a sorted dictionary after random changes")
    func agreesWithDictionary() {
        var random = SeededRandom(seed: 1)
        var (map, model) = (BucketedMap<RegisterID, Int>(), [RegisterID: Int]())
        for step in 0..<2500 {
            let (id, value) = (Self.register(&random), random.next() % 3 == 0 ? nil : step)
            #expect(map.updateValue(value, for: id) == model[id])
            model[id] = value
        }
        let sorted = model.keys.sorted()
        #expect(map.count == model.count)
        #expect(map.map(\.key) == sorted)
        let edges = [RegisterID(bucket: "a", key: "a"), RegisterID(bucket: "c", key: "a")]
        for id in edges + (0..<30).map({ _ in Self.register(&random) }) {
            #expect(map[id] == model[id])
            #expect(map.element(for: id)?.value == model[id])
            let following = sorted.filter { $0 > id }
            #expect(map.keys(after: id, limit: 200) == Array(following.prefix(200)))
            #expect(map.dropSortedPrefix { $0 <= id }.map(\.key) == following)
            var visited: [RegisterID] = []
            map.walk(after: id, skipping: ByteEqualString("b5")) { id, _ in
                visited.append(id)
                return true
            }
            #expect(visited == following.filter { $0.bucket != "b5" })
        }
        for id in sorted { map[id] = nil }
        #expect(map == BucketedMap())
    }
}
