import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("Memory use of slow readers")
struct SlowReaderTests {
    @Test("Stalled watchers share a few snapshots, and the log continues from each snapshot")
    func sharedSnapshots() throws {
        let (log, snapshots) = (EntryChangeLog(startedAt: 1000), EntrySnapshotCache())
        let entries = [(EntryID(key: try Key("k")), EntryRecord())]
        var held: [EntrySnapshotCache.Snapshot] = []
        for round in 0..<1000 {
            if round.isMultiple(of: 50) { log.appendGap() }
            let snapshot = snapshots.snapshot(of: log) { entries }
            #expect(snapshot.entries?.count == 1 && snapshot.number + 1 >= log.firstNumber)
            held.append(snapshot)
        }
        let alive = Set(held.filter { $0.entries != nil }.map(ObjectIdentifier.init))
        #expect(alive.count == EntrySnapshotCache.maxSnapshots)
        // When no reader holds a snapshot, a watcher gets a new one.
        held = []
        #expect(snapshots.snapshot(of: log) { [] }.entries?.isEmpty == true)
    }

    @Test("Small log chunks are coalesced while queued, but not across runs or generations")
    func coalescedChunks() throws {
        let host = try HostName("h1")
        var next: () -> LogStreamEvent? = { nil }
        let sink = ClientLogStreamBuffer { if case .backlog(let backlog) = $0 { next = backlog } }
        var consumed = [0, 0]
        for (run, generation) in [(1, 0), (2, 0), (2, 1)] as [(Token, Int)] {
            for _ in 0..<2000 {
                sink.add(.output([7], host: host, run: run), generation: generation) {
                    consumed[generation] += $0
                }
            }
        }
        #expect(AnyIterator(next).map(\.bytes.count) == [1024, 976, 1024, 976, 1024, 976])
        #expect(consumed == [4000, 2000])
    }
}
