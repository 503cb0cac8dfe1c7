import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("Changes of entries that are kept")
struct EntryLogTests {
    private func entry() throws -> EntryID { EntryID(key: try Key("k")) }

    private func record(_ version: UInt64, bytes: Int = 1) -> EntryRecord {
        var record = EntryRecord()
        record.version = version
        record.value = [UInt8](repeating: 0, count: bytes)
        return record
    }

    @Test("each change has its number, and what this host never saw is counted")
    func missed() throws {
        let log = EntryLog(startedAt: 1000)
        let entry = try self.entry()
        log.append(entry, before: nil, now: self.record(1))
        log.append(entry, before: self.record(1), now: self.record(5))
        // The same value, with a higher fencing token.
        log.append(entry, before: self.record(5), now: self.record(5))
        #expect(log.changes.map(\.number) == [1001, 1002])
        #expect(log.changes.map(\.missed) == [0, 3])
        // Written before the agent began, and only learned of now.
        #expect(log.changes.map(\.isOld) == [true, false])
    }

    @Test(
        "a deletion that was swept counts as missed when the entry exists again", arguments: 1...3)
    func recreated(version: Int) throws {
        let log = EntryLog(startedAt: 0)
        var (old, new) = (self.record(2), self.record(UInt64(version)))
        (old.token, new.token) = (7, 2000)
        old.recent = [2, 1].map { Nonce(high: 1, low: $0) }
        new.recent = (0..<new.version).map { Nonce(high: 2, low: $0) }
        log.append(try self.entry(), before: old, now: new)
        #expect(log.changes.map(\.missed) == [UInt64(version)])
    }

    @Test("an older record that a recovery brings back is a change")
    func rolledBack() throws {
        let log = EntryLog(startedAt: 0)
        var (lost, deleted) = (self.record(3), self.record(2))
        (lost.token, deleted.token, deleted.value) = (9, 7, nil)
        log.append(try self.entry(), before: lost, now: deleted)
        #expect(log.changes.map(\.record.value) == [nil])
        #expect(log.changes.map(\.missed) == [1])
    }

    @Test("a value that is put after a sweep is a change, though its versions begin anew")
    func afterSweep() throws {
        let log = EntryLog(startedAt: 0)
        var (deleted, anew) = (self.record(2), self.record(1))
        (deleted.token, deleted.value, anew.token) = (7, nil, 2000)
        log.append(try self.entry(), before: deleted, now: anew)
        log.append(try self.entry(), before: deleted, now: EntryRecord())
        #expect(log.changes.map(\.record.token) == [2000])
        #expect(log.changes.map(\.missed) == [0])
    }

    @Test("what is kept is bounded, and where it begins is known", arguments: [1, 60_000])
    func bounded(bytes: Int) throws {
        let log = EntryLog(startedAt: 0)
        let entry = try self.entry()
        for version in 1...9000 {
            log.append(
                entry, before: self.record(UInt64(version) - 1),
                now: self.record(UInt64(version), bytes: bytes))
        }
        #expect(log.changes.count <= 2 * EntryLog.keptCount)
        #expect(log.changes.count * bytes <= 2 * EntryLog.keptBytes + bytes)
        #expect(log.changes.first?.number == log.firstNumber)
        #expect(log.changes.last?.number == log.lastNumber)
    }

    @Test("a place to go on from is a host and a number")
    func places() {
        #expect(WatchPlace("h1:17")?.number == 17)
        for text in ["", "h1", "h1:", "17", "h1:-1", "h1:x", "h1:18446744073709551615"] {
            #expect(WatchPlace(text) == nil, "\(text)")
        }
    }
}
