import HoldfastCore
import HoldfastPaxos
import Testing

@testable import HoldfastSequences

@Suite("Number maps")
struct AllocatedIDBallotMapTests {
    private struct Allocation: Hashable {
        var range: ClosedRange<UInt64>
        var ballot: Ballot
    }

    /// Returns short random ranges of small numbers, so that many are adjacent or overlap.
    private static func randomAllocations(_ random: inout SeededRandom, count: Int) -> [Allocation]
    {
        (0..<count).map { _ in
            let first = 1 + random.next() % 60
            return Allocation(
                range: first...(first + random.next() % 12),
                ballot: Ballot(counter: 1 + random.next() % 4, incarnation: 7))
        }
    }

    private static func spans(_ map: AllocatedIDBallotMap) -> [AllocatedIDBallotMap.Span] {
        map.spans(after: 0, limit: .max)
    }

    @Test("A map keeps the lowest ballot of each number, in as few spans as possible")
    func keepsLowestBallot() {
        var random = SeededRandom(seed: 1)
        for _ in 0..<300 {
            var map = AllocatedIDBallotMap()
            var expected: [UInt64: Ballot] = [:]
            for given in Self.randomAllocations(&random, count: 20) {
                let change = map.merge(given.range, given.ballot)
                let lowered = given.range.filter { expected[$0].map { $0 > given.ballot } == true }
                #expect(change.lowered.flatMap { Array($0) } == lowered)
                for number in given.range {
                    expected[number] = min(expected[number] ?? given.ballot, given.ballot)
                }
            }
            #expect(map.count == UInt64(expected.count))
            #expect(map.last == expected.keys.max())
            let spans = Self.spans(map)
            for number in UInt64(1)...80 {
                #expect(map.span(of: number)?.ballot == expected[number])
            }
            for (span, next) in zip(spans, spans.dropFirst()) {
                #expect(span.last + 1 < next.first || span.ballot != next.ballot)
            }
        }
    }

    @Test("Merging is commutative and idempotent")
    func mergeIsOrderIndependent() {
        var random = SeededRandom(seed: 2)
        for _ in 0..<100 {
            let all = Self.randomAllocations(&random, count: 12)
            var forwards = AllocatedIDBallotMap()
            var backwards = AllocatedIDBallotMap()
            for given in all { _ = forwards.merge(given.range, given.ballot) }
            for given in all.reversed() + all { _ = backwards.merge(given.range, given.ballot) }
            #expect(forwards == backwards)
        }
    }

    @Test("The lowest free numbers are returned, and none exceeds the maximum")
    func lowestFreeNumbers() {
        var map = AllocatedIDBallotMap()
        let ballot = Ballot(counter: 1, incarnation: 1)
        #expect(map.free(from: 1, count: 3) == [1...3])
        _ = map.merge(2...3, ballot)
        _ = map.merge(6...6, ballot)
        #expect(map.free(from: 1, count: 4) == [1...1, 4...5, 7...7])
        #expect(map.free(from: 5, count: 1) == [5...5])
        _ = map.merge(7...(AllocatedIDBallotMap.maximumNumber - 1), ballot)
        #expect(
            map.free(from: 6, count: 2) == [
                AllocatedIDBallotMap.maximumNumber...AllocatedIDBallotMap.maximumNumber
            ])
    }

    @Test("Settled numbers merge into one span")
    func settledNumbersMerge() {
        var map = AllocatedIDBallotMap()
        for number in UInt64(1)...50 {
            _ = map.merge(number...number, Ballot(counter: number % 3 + 1, incarnation: number))
        }
        #expect(Self.spans(map).count == 50)
        _ = map.merge(51...60, Ballot(counter: 9, incarnation: 1))
        _ = map.settle(before: Ballot(counter: 9, incarnation: 1))
        #expect(Self.spans(map).map(\.first) == [1, 51])
    }
}

@Suite("Number sets")
struct SparseIDBitmapTests {
    @Test("A number set matches a Set after random insertions, removals and moves")
    func matchesSet() {
        var random = SeededRandom(seed: 3)
        var set = SparseIDBitmap()
        var other = SparseIDBitmap()
        var expected: Set<UInt64> = []
        var moved: Set<UInt64> = []
        for _ in 0..<400 {
            let first = random.next() % 5000
            let range = first...(first + random.next() % 1500)
            switch random.next() % 3 {
            case 0:
                _ = set.insert(range)
                expected.formUnion(range)
            case 1:
                _ = set.remove(range)
                expected.subtract(range)
            default:
                _ = set.move(range, to: &other)
                moved.formUnion(expected.intersection(range))
                expected.subtract(range)
            }
            #expect(set.numbers(in: 0...10_000) == expected.sorted())
            #expect(set.isEmpty == expected.isEmpty)
        }
        #expect(other.numbers(in: 0...10_000) == moved.sorted())
        let few = other.numbers(in: 100...2000, limit: 5)
        #expect(few == Array(other.numbers(in: 100...2000).prefix(5)))
    }
}
