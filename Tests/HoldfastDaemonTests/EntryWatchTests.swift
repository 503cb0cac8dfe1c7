import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastDaemon

/// Watching entries from an index on, by the API of a host of one.
@Suite("Watching entries", .timeLimit(.minutes(10)))
struct EntryWatchTests {
    private struct Served {
        var server: APIServer?
    }

    /// Puts values, and tells of them whoever watches from `since` on.
    ///
    /// - Returns: What comes first, as many as are wanted, or as come before the stream ends.
    private static func watch(
        _ values: [[UInt8]], since: String? = nil, _ wanted: Int
    ) throws -> [EntryEventDocument] {
        let host = try LoneHost()
        let socket = "/tmp/holdfast-watch-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
        let served = NIOLoopBoundBox.makeBoxSendingValue(Served(), eventLoop: host.loop)
        let start: String = try host.run { port, promise in
            let service = LoneHost.service(of: port)
            let server = APIServer(
                path: socket, access: APIAccess(ownUserID: getuid()), backend: service.backends,
                on: host.loop)
            served.value.server = server
            let index = "\(LoneHost.host):\(service.entries.log.lastNumber)"
            func putFrom(_ number: Int) {
                guard number < values.count, let key = try? Key("k\(number)") else {
                    server.listen().map { index }.cascade(to: promise)
                    return
                }
                let put = EntryPut(value: values[number], at: WallClock.read())
                port.ask(.changeEntry(EntryID(key: key), .put(put), within: nil)) { _ in
                    putFrom(number + 1)
                }
            }
            putFrom(0)
        }
        let events = Mutex<[EntryEventDocument]>([])
        // If fewer come than are wanted, they are found missing, and not waited for without end.
        host.loop.scheduleTask(in: .minutes(1)) { _ = served.value.server?.stop() }
        do {
            try APIClient(socket: socket).watch(.all, since: since ?? start) { event in
                let count = events.withLock { events in
                    events.append(event)
                    return events.count
                }
                guard count == wanted else { return }
                host.loop.execute { _ = served.value.server?.stop() }
            }
        } catch {
            // It is cut short, at the latest by what has come being enough.
        }
        try host.loop.flatSubmit {
            let server = served.value.server
            served.value.server = nil
            return server?.stop() ?? host.loop.makeSucceededVoidFuture()
        }.wait()
        try host.end()
        return events.withLock { $0 }
    }

    @Test(
        "a watcher from long ago is told of all, though it is more than may lie unread", .gateOnly)
    func muchMissed() throws {
        let values = (0..<60).map { [UInt8](repeating: UInt8($0), count: 64 * 1024) }
        let events = try Self.watch(values, values.count)
        #expect(events.map(\.key) == (0..<60).map { "k\($0)" })
        #expect(events.allSatisfy { $0.kind == .put })
    }

    @Test("after a gap, running and resumed watches get `skipped` and the present entries (X5)")
    func gap() throws {
        let host = try LoneHost()
        let keys = try ["kept", "later"].map { EntryID(key: try Key($0)) }
        let kinds: [[EntryEventDocument.Kind]] = try host.run { port, promise in
            let entries = LoneHost.service(of: port).entries
            var seen: [[EntryEventDocument]] = [[], []]
            func watch(_ number: Int, since: String?, then body: @escaping () -> Void) {
                _ = entries.watchEntries(.all, since: since) { signal in
                    switch signal {
                    case .opened: port.loop.assumeIsolated().execute(body)
                    case .element(let event): seen[number].append(event)
                    case .backlog(let next): while let event = next() { seen[number].append(event) }
                    case .ended: promise.succeed([])
                    }
                }
            }
            func put(_ entry: EntryID, then body: @escaping () -> Void) {
                let put = EntryPut(value: [1], at: WallClock.read())
                port.ask(.changeEntry(entry, .put(put), within: nil)) { _ in body() }
            }
            watch(0, since: nil) {
                put(keys[0]) {
                    port.receive(.missedChanges)
                    watch(1, since: seen[0].first?.index) {
                        put(keys[1]) { promise.succeed(seen.map { $0.map(\.kind) }) }
                    }
                }
            }
        }
        try host.end()
        #expect(kinds == [[.put, .skipped, .present, .put], [.skipped, .present, .put]])
    }

    @Test("after a skip the new index comes with the last of what is present, and no earlier")
    func skipped() throws {
        let events = try Self.watch([[1], [2], [3]], since: "other:7", 4)
        #expect(events.map(\.kind) == [.skipped, .present, .present, .present])
        #expect(events.map(\.key) == [nil, "k0", "k1", "k2"])
        #expect(events.prefix(3).map(\.index) == ["other:7", "other:7", "other:7"])
        #expect(events.last?.index.hasPrefix("a:") == true)
        // With nothing present the skip is all there is to tell.
        let empty = try Self.watch([], since: "other:7", 1)
        #expect(empty.first?.index.hasPrefix("a:") == true)
    }
}
