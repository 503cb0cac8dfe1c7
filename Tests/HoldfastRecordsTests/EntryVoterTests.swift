import HoldfastCore
import HoldfastRecords
import Testing

@Suite("How voters count the time of entries")
struct EntryVoterTests {
    private static let register = RegisterID(bucket: "default", key: "a")

    private static func moment(_ seconds: Double) -> Moment {
        let nanoseconds = Int64(seconds * 1e9)
        return Moment(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds)
    }

    private static func record(_ token: Token, until: Duration?) -> EntryRecord {
        var record = EntryRecord()
        record.token = token
        record.value = [1]
        record.bindings.until = until
        return record
    }

    /// A voter with what its disk holds.
    private struct Disk {
        var voter: EntryVoter
        var accepted: EntryRecord?

        init(started: Double = 0, _ accepted: EntryRecord? = nil) {
            self.voter = EntryVoter(started: moment(started))
            self.accepted = accepted
        }

        mutating func accept(_ record: EntryRecord, at seconds: Double) {
            self.voter.didAccept(record, over: self.accepted, of: register, at: moment(seconds))
            self.accepted = record
        }

        func refuses(_ token: Token, at moment: Moment) -> Bool {
            self.voter.refusesExpiry(
                of: register, token: token, accepted: self.accepted, at: moment)
        }
    }

    @Test("C5: another value under the same token, of a rival proposer, has a count of its own")
    func rival() {
        var first = Self.record(5, until: nil)
        first.recent = [Nonce(high: 0, low: 1)]
        var second = Self.record(5, until: .seconds(60))
        second.recent = [Nonce(high: 0, low: 2)]
        var disk = Disk()
        disk.accept(first, at: 100)
        disk.accept(second, at: 101)
        #expect(self.refuses(disk, 5, at: 150))
        #expect(!self.refuses(disk, 5, at: 170))
    }

    private func refuses(_ disk: Disk, _ token: Token, at seconds: Double) -> Bool {
        disk.refuses(token, at: Self.moment(seconds))
    }

    @Test("C5: a voter refuses an expiry until it has counted the whole time from its accept")
    func counts() {
        var voter = Disk()
        voter.accept(Self.record(5, until: .seconds(10)), at: 100)
        #expect(self.refuses(voter, 5, at: 109.9))
        #expect(!self.refuses(voter, 5, at: 110))
        #expect(
            voter.voter.left(
                of: Self.register, token: 5, accepted: voter.accepted, at: Self.moment(107))
                == .seconds(3))
    }

    @Test("C5: the same value written again goes on counting, a new one begins")
    func identity() {
        var voter = Disk()
        let record = Self.record(5, until: .seconds(10))
        voter.accept(record, at: 100)
        voter.accept(record, at: 109)
        #expect(!self.refuses(voter, 5, at: 110))
        voter.accept(Self.record(6, until: .seconds(10)), at: 110)
        #expect(self.refuses(voter, 6, at: 119))
        #expect(!self.refuses(voter, 6, at: 120))
    }

    @Test("C5: after a restart every count begins anew")
    func restart() {
        let record = Self.record(5, until: .seconds(10))
        var voter = Disk(started: 200, record)
        #expect(self.refuses(voter, 5, at: 209.9))
        #expect(!self.refuses(voter, 5, at: 210))
        // Written again as it was, it goes on counting.
        voter.accept(record, at: 205)
        #expect(!self.refuses(voter, 5, at: 210))
    }

    @Test("C5: who holds a newer value agrees to nothing about the older one")
    func newer() {
        var voter = Disk()
        // Never accepted here: those who did decide.
        #expect(!self.refuses(voter, 5, at: 1))
        voter.accept(Self.record(6, until: .zero), at: 1)
        #expect(self.refuses(voter, 5, at: 1000))
        voter.accept(Self.record(7, until: nil), at: 1)
        #expect(self.refuses(voter, 7, at: 1000))
        // What it holds is older than what is asked about, which others accepted.
        #expect(!self.refuses(voter, 8, at: 1))
    }

    @Test("S8: no more time counts than has surely passed")
    func clocks() {
        var voter = Disk()
        voter.accept(Self.record(5, until: .seconds(10)), at: 100)
        var woken = Self.moment(500)
        woken.monotonic = Self.moment(101).monotonic
        #expect(voter.refuses(5, at: woken))
    }
}
