import HoldfastCore
import HoldfastRecords
import Testing

@Suite("The last runs of a key")
struct PastRunsTests {
    private static func runs(
        _ tokens: some Sequence<Token>, minutes: Int64 = 1, _ how: Ending.How = .exited(code: 0)
    ) -> PastRuns {
        var past = PastRuns()
        past.add(
            tokens.map { token in
                var ending = Fixture.ending(token, how, .itself)
                ending.at = WallTime(milliseconds: Int64(token) * minutes * 60_000)
                return ending
            })
        return past
    }

    @Test("each run is there once, in order, whoever tells of it")
    func once() throws {
        var past = Self.runs([5, 3, 5, 4, 6])
        #expect(past.runs.map(\.token) == [3, 4, 5, 6])
        #expect(try PastRuns(bytes: past.bytes) == past)
        past.subtract(Self.runs([5, 9]))
        past.forget(through: 3)
        #expect(past.runs.map(\.token) == [4, 6])
    }

    @Test("the last twenty stay however old, and those of two days up to a bound")
    func bounds() throws {
        #expect(Self.runs(1...30, minutes: 1440).runs.map(\.token) == Array(11...30))
        #expect(Self.runs(1...60, minutes: 60).runs.map(\.token) == Array(12...60))
        #expect(Self.runs(1...700).runs.map(\.token) == Array(401...700))
        let long = Self.runs(1...300, .refused(String(repeating: "x", count: 1000))).bytes
        #expect(long.count <= Limits.entryBytes)
        #expect(try PastRuns(bytes: long).runs.last?.token == 300)
    }
}
