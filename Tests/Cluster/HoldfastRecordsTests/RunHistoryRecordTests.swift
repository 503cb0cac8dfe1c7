import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Run history of a key")
struct RunHistoryRecordTests {
    private static func runs(
        _ tokens: some Sequence<Token>, minutes: Int64 = 1,
        _ how: RunOutcome.Termination = .exited(code: 0)
    ) -> RunHistoryRecord {
        var past = RunHistoryRecord()
        past.add(
            tokens.map { token in
                var outcome = Fixture.runOutcome(token, how, .spontaneous)
                outcome.endedAt = WallTime(milliseconds: Int64(token) * minutes * 60_000)
                return outcome
            })
        return past
    }

    @Test("Runs are deduplicated and sorted by token")
    func deduplicatesAndSorts() throws {
        var past = Self.runs([5, 3, 5, 4, 6])
        #expect(past.runs.map(\.token) == [3, 4, 5, 6])
        #expect(try RunHistoryRecord(bytes: past.bytes) == past)
        past.subtract(Self.runs([5, 9]))
        past.removeRuns(through: 3)
        #expect(past.runs.map(\.token) == [4, 6])
    }

    @Test("The history keeps the last 20 runs, and two days of runs up to a limit")
    func retention() throws {
        #expect(Self.runs(1...30, minutes: 1440).runs.map(\.token) == Array(11...30))
        #expect(Self.runs(1...60, minutes: 60).runs.map(\.token) == Array(12...60))
        #expect(Self.runs(1...700).runs.map(\.token) == Array(401...700))
        let long = Self.runs(1...300, .refused(String(repeating: "x", count: 1000))).bytes
        #expect(long.count <= Limits.entryBytes)
        #expect(try RunHistoryRecord(bytes: long).runs.last?.token == 300)
    }
}
