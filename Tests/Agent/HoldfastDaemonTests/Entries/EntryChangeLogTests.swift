import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("Entry change log")
struct EntryChangeLogTests {
    private func entry() throws -> EntryID { EntryID(key: try Key("k")) }

    private func record(_ version: UInt64, bytes: Int = 1) -> EntryRecord {
        var record = EntryRecord()
        record.version = version
        record.value = [UInt8](repeating: 0, count: bytes)
        return record
    }

    @Test("Changes are numbered, and versions that this host never saw are counted")
    func missedVersions() throws {
        let log = EntryChangeLog(startedAt: 1000)
        let entry = try self.entry()
        log.append(entry, before: nil, now: self.record(1))
        log.append(entry, before: self.record(1), now: self.record(5))
        // The same value with a higher fencing token is not a change.
        log.append(entry, before: self.record(5), now: self.record(5))
        #expect(log.changes.map(\.number) == [1001, 1002])
        #expect(log.changes.map(\.missedCount) == [0, 3])
        // The first change was written before the agent started, and was only learned now.
        #expect(log.changes.map(\.predatesAgent) == [true, false])
    }

    @Test(
        "A garbage-collected deletion counts as missed when the entry is recreated",
        arguments: 1...3)
    func recreatedEntry(version: Int) throws {
        let log = EntryChangeLog(startedAt: 0)
        var (old, new) = (self.record(2), self.record(UInt64(version)))
        (old.token, new.token) = (7, 2000)
        old.recentRequests = [2, 1].map { Nonce(high: 1, low: $0) }
        new.recentRequests = (0..<new.version).map { Nonce(high: 2, low: $0) }
        log.append(try self.entry(), before: old, now: new)
        #expect(log.changes.map(\.missedCount) == [UInt64(version)])
    }

    @Test("An older record restored by a recovery is logged as a change")
    func rolledBack() throws {
        let log = EntryChangeLog(startedAt: 0)
        var (lost, deleted) = (self.record(3), self.record(2))
        (lost.token, deleted.token, deleted.value) = (9, 7, nil)
        log.append(try self.entry(), before: lost, now: deleted)
        #expect(log.changes.map(\.record.value) == [nil])
        #expect(log.changes.map(\.missedCount) == [1])
    }

    @Test("A put after tombstone collection is a change, although its version restarts")
    func putAfterTombstoneGC() throws {
        let log = EntryChangeLog(startedAt: 0)
        var (deleted, recreated) = (self.record(2), self.record(1))
        (deleted.token, deleted.value, recreated.token) = (7, nil, 2000)
        log.append(try self.entry(), before: deleted, now: recreated)
        log.append(try self.entry(), before: deleted, now: EntryRecord())
        #expect(log.changes.map(\.record.token) == [2000])
        #expect(log.changes.map(\.missedCount) == [0])
    }

    @Test(
        "The log has a bounded size and tracks its first and last change numbers",
        arguments: [1, 60_000])
    func boundedSize(bytes: Int) throws {
        let log = EntryChangeLog(startedAt: 0)
        let entry = try self.entry()
        for version in 1...9000 {
            log.append(
                entry, before: self.record(UInt64(version) - 1),
                now: self.record(UInt64(version), bytes: bytes))
        }
        #expect(log.changes.count <= 2 * EntryChangeLog.retainedCount)
        #expect(log.changes.count * bytes <= 2 * EntryChangeLog.retainedBytes + bytes)
        #expect(log.changes.first?.number == log.firstNumber)
        #expect(log.changes.last?.number == log.lastNumber)
    }

    @Test("A watch cursor consists of a host and a change number")
    func cursorParsing() {
        #expect(WatchCursor("h1:17")?.number == 17)
        for text in ["", "h1", "h1:", "17", "h1:-1", "h1:x", "h1:18446744073709551615"] {
            #expect(WatchCursor(text) == nil, "\(text)")
        }
    }
}
