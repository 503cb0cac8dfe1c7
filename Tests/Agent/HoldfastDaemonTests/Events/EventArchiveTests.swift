import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastDaemon
import HoldfastRecords
import Testing

@Suite("Event archive")
struct EventArchiveTests {
    private static func event(_ index: UInt64) -> EventDocument {
        EventDocument(
            index: index, at: Timestamp.format(WallTime(milliseconds: Int64(index))), kind: "ended",
            key: index % 10 == 0 ? "a b" : nil, host: "h1", token: index, text: "exited 3")
    }

    @Test("The archive is bounded, and is searchable by key and time after a torn write")
    func reopenAfterCrash() throws {
        let logs = try LogFixture()
        func open() -> EventArchive {
            EventArchive(
                directory: logs.path, policy: LogPolicy(fileBytes: 4096, fileCount: 3),
                loop: logs.loop)
        }
        open().append { (1...1000).map(Self.event) }
        try logs.loop.submit {}.wait()
        truncate(logs.path + "/events", logs.text(of: "events").utf8.count - 20)
        let archive = open()
        #expect(archive.lastIndex == 999)
        archive.append { [Self.event(1000)] }
        func find(_ query: EventQuery, below: UInt64 = .max) throws -> [EventDocument] {
            try archive.find(query, below: below).wait()
        }
        let all = try find(EventQuery())
        #expect(
            (150...250).contains(all.count) && all == (1...1000).suffix(all.count).map(Self.event))
        #expect(
            try find(EventQuery(key: Key("a b"), count: 2), below: 1000).map(\.index) == [980, 990])
        #expect(
            try find(EventQuery(from: WallTime(milliseconds: 999))).map(\.index) == [999, 1000])
        for first in stride(from: all[0].index, to: 1000, by: 7) {
            let query = EventQuery(from: WallTime(milliseconds: Int64(first)))
            #expect(try find(query).map(\.index) == Array(first...1000))
        }
        for key in ["a", "h1", "exited 3"] { #expect(try find(EventQuery(key: Key(key))).isEmpty) }
        #expect(logs.fileNames == ["events", "events.1", "events.2"])
        try logs.shutDown()
    }
}
