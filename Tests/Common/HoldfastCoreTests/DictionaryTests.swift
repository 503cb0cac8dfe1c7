import HoldfastCore
import Testing

@Suite("Shrinking dictionaries")
struct DictionaryTests {
    @Test("Shrinking releases unused capacity and keeps the remaining elements")
    func shrinkReleasesCapacity() {
        var numbers = Dictionary(uniqueKeysWithValues: (0..<100_000).map { ($0, $0) })
        let capacity = numbers.capacity
        for number in 100..<100_000 {
            numbers[number] = nil
            numbers.shrink()
        }
        #expect(numbers.capacity < capacity / 10)
        #expect(numbers == Dictionary(uniqueKeysWithValues: (0..<100).map { ($0, $0) }))
    }
}
