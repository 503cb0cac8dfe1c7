import HoldfastCore
import Testing

@testable import HoldfastNode

@Suite("Detection of missed deletions")
struct StaleCacheRecordScanTests {
    private func second(_ number: Int64) -> ClockReading {
        let time = number * 1_000_000_000
        return ClockReading(boot: time, monotonic: time, raw: time)
    }

    @Test(
        "X5: A second tombstone collection during an audit does not hide an earlier gap",
        arguments: [false, true])
    func secondCollectionDoesNotHideGap(hasAllTombstones: Bool) {
        var audit = StaleCacheRecordScan()
        audit.recordInterruption(at: self.second(10))
        audit.recordCollection(at: self.second(11))
        audit.recordCollection(at: self.second(30))
        if hasAllTombstones { audit.recordAllTombstones() }
        let gaps = [31, 32].map { audit.popGap(window: .seconds(12), at: self.second($0)) }
        #expect(gaps == [true, false])
    }

    @Test("X5: Tombstone collections leave no gap if the voter received all tombstones")
    func transferredTombstonesLeaveNoGap() {
        var audit = StaleCacheRecordScan()
        for time: Int64 in [10, 12] {
            audit.recordInterruption(at: self.second(time))
            audit.recordCollection(at: self.second(time))
            audit.recordAllTombstones()
        }
        let isGap = audit.popGap(window: .seconds(12), at: self.second(13))
        #expect(!isGap)
    }
}
