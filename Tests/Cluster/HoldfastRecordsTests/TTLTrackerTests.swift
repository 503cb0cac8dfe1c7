import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Tracking the TTL of entries on a voter")
struct TTLTrackerTests {
    private static let register = RegisterID(bucket: "default", key: "a")

    private static func clockReading(_ seconds: Double) -> ClockReading {
        let nanoseconds = Int64(seconds * 1e9)
        return ClockReading(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds)
    }

    private static func record(_ token: Token, until: Duration?) -> EntryRecord {
        var record = EntryRecord()
        record.token = token
        record.value = [1]
        record.bindings.timeToLive = until
        return record
    }

    /// A voter's TTL tracker, together with the record that the voter has accepted.
    private struct TestVoter {
        var tracker: TTLTracker
        var accepted: EntryRecord?

        init(started: Double = 0, _ accepted: EntryRecord? = nil) {
            self.tracker = TTLTracker(startedAt: clockReading(started))
            self.accepted = accepted
        }

        mutating func accept(_ record: EntryRecord, at seconds: Double) {
            self.tracker.didAccept(
                record, over: self.accepted, of: register, at: clockReading(seconds))
            self.accepted = record
        }

        func refuses(_ token: Token, at moment: ClockReading) -> Bool {
            self.tracker.refusesExpiry(
                of: register, token: token, accepted: self.accepted, at: moment)
        }
    }

    @Test("C5: A competing proposer's value with the same token gets its own timer")
    func competingValue() {
        var first = Self.record(5, until: nil)
        first.recentRequests = [Nonce(high: 0, low: 1)]
        var second = Self.record(5, until: .seconds(60))
        second.recentRequests = [Nonce(high: 0, low: 2)]
        var disk = TestVoter()
        disk.accept(first, at: 100)
        disk.accept(second, at: 101)
        #expect(self.refuses(disk, 5, at: 150))
        #expect(!self.refuses(disk, 5, at: 170))
    }

    private func refuses(_ disk: TestVoter, _ token: Token, at seconds: Double) -> Bool {
        disk.refuses(token, at: Self.clockReading(seconds))
    }

    @Test("C5: A voter rejects an expiry until the full TTL has elapsed since it accepted")
    func waitsForFullTTL() {
        var voter = TestVoter()
        voter.accept(Self.record(5, until: .seconds(10)), at: 100)
        #expect(self.refuses(voter, 5, at: 109.9))
        #expect(!self.refuses(voter, 5, at: 110))
        #expect(
            voter.tracker.remaining(
                of: Self.register, token: 5, accepted: voter.accepted, at: Self.clockReading(107))
                == .seconds(3))
    }

    @Test("C5: A write-back keeps the timer running, and a new value restarts it")
    func writeBackKeepsTimer() {
        var voter = TestVoter()
        let record = Self.record(5, until: .seconds(10))
        voter.accept(record, at: 100)
        voter.accept(record, at: 109)
        #expect(!self.refuses(voter, 5, at: 110))
        voter.accept(Self.record(6, until: .seconds(10)), at: 110)
        #expect(self.refuses(voter, 6, at: 119))
        #expect(!self.refuses(voter, 6, at: 120))
    }

    @Test("C5: Every timer starts again when the voter restarts")
    func restartResetsTimers() {
        let record = Self.record(5, until: .seconds(10))
        var voter = TestVoter(started: 200, record)
        #expect(self.refuses(voter, 5, at: 209.9))
        #expect(!self.refuses(voter, 5, at: 210))
        // A write-back of the same value does not reset the timer.
        voter.accept(record, at: 205)
        #expect(!self.refuses(voter, 5, at: 210))
    }

    @Test("C5: A voter with a newer value rejects the expiry of an older one")
    func newerValue() {
        var voter = TestVoter()
        // This voter never accepted the value, so the voters that did accept it decide.
        #expect(!self.refuses(voter, 5, at: 1))
        voter.accept(Self.record(6, until: .zero), at: 1)
        #expect(self.refuses(voter, 5, at: 1000))
        voter.accept(Self.record(7, until: nil), at: 1)
        #expect(self.refuses(voter, 7, at: 1000))
        // Other voters accepted the requested value, which is newer than this voter's value.
        #expect(!self.refuses(voter, 8, at: 1))
    }

    @Test("S8: Only time that has certainly elapsed counts toward the TTL")
    func usesSlowestClock() {
        var voter = TestVoter()
        voter.accept(Self.record(5, until: .seconds(10)), at: 100)
        var afterSuspend = Self.clockReading(500)
        afterSuspend.monotonicNanoseconds = Self.clockReading(101).monotonicNanoseconds
        #expect(voter.refuses(5, at: afterSuspend))
    }
}
