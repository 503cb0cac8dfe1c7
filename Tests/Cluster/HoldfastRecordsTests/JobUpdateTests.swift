import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Job updates (C25)")
struct JobUpdateTests {
    private static func result(_ update: JobUpdate, _ record: KeyRecord?, at time: Int64 = 1)
        -> KeyRecordChange.Result
    {
        KeyRecordChange.update(
            update, request: Nonce(high: 0, low: UInt64(time)), at: WallTime(milliseconds: time)
        ).apply(to: record, counter: 1) { _ in false }
    }

    private static func written(_ update: JobUpdate, _ record: KeyRecord?, at time: Int64 = 1)
        throws -> KeyRecord
    {
        var written: KeyRecord?
        if case .write(let next) = Self.result(update, record, at: time) { written = next }
        return try KeyRecord(bytes: #require(written).bytes)
    }

    private let one = JobSpec(command: ["one"])
    private let two = JobSpec(command: ["two"])

    @Test("An update replaces or deletes only the revision that it names")
    func compareAndSwap() throws {
        let first = try Self.written(JobUpdate(self.one, set: "a", replacing: 0, above: 6), nil)
        #expect(first.revisionNumber == 7)
        for (spec, revision) in [(self.two, 0), (self.two, 6), (nil, 6)] as [(JobSpec?, UInt64)] {
            #expect(Self.result(JobUpdate(spec, replacing: revision), first) == .keep(.conflict))
        }
        #expect(Self.result(JobUpdate(self.one, replacing: 7), first) == .keep(.already))
        let second = try Self.written(JobUpdate(self.two, replacing: 7), first)
        #expect(second.revisionNumber == 8 && second.job?.revision?.set == "a")
        let deleted = try Self.written(JobUpdate(nil, replacing: 8), second)
        #expect(Self.result(JobUpdate(self.one, replacing: 8), deleted) == .keep(.conflict))
        #expect(Self.result(JobUpdate(nil, replacing: 8), deleted) == .keep(.unknownKey))
    }

    @Test("A move to another set changes nothing but the revision")
    func moveBetweenSets() throws {
        var record = try Self.written(JobUpdate(self.one, set: "a", replacing: 0), nil)
        (record.idleReason, record.restarts, record.delay) = (.gaveUp, 3, .seconds(4))
        let moved = try Self.written(JobUpdate(self.one, set: "b", replacing: 1), record, at: 9)
        record.job?.revision = .init(number: 2, set: "b", appliedAt: WallTime(milliseconds: 1))
        record.lastRequest = moved.lastRequest
        #expect(moved == record)
    }
}
