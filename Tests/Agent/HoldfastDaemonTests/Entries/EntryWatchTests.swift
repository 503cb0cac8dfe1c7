import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

import struct Holdfast.HoldfastClient

@testable import HoldfastDaemon

/// Tests resuming an entry watch from an index, through the API of a single-host cluster.
@Suite("Entry watches", .timeLimit(.minutes(10)))
struct EntryWatchTests {
    private struct ServerHolder {
        var server: APIServer?
    }

    /// Puts `values`, then watches all entries starting from the index `since`.
    ///
    /// - Returns: The first `expectedCount` events, or fewer if the stream or the suite's time limit
    ///   ends earlier.
    private static func watch(
        _ values: [[UInt8]], since: String? = nil, _ expectedCount: Int
    ) async throws -> [EntryEventDocument] {
        let host = try SingleHostCluster()
        let socket = "/tmp/holdfast-watch-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
        let holder = NIOLoopBoundBox.makeBoxSendingValue(ServerHolder(), eventLoop: host.loop)
        let start: String = try host.run { client, promise in
            let service = host.services(of: client)
            let server = APIServer(
                path: socket, access: APIAuthorizationPolicy(agentUserID: getuid()),
                router: host.api.value?.server.router ?? Router([]), on: host.loop)
            holder.value.server = server
            let index = "\(SingleHostCluster.host):\(service.entries.log.lastNumber)"
            func putFrom(_ number: Int) {
                guard number < values.count, let key = try? Key("k\(number)") else {
                    server.listen().map { index }.cascade(to: promise)
                    return
                }
                let put = EntryPut(value: values[number], at: WallClock.read())
                client.request(.changeEntry(EntryID(key: key), .put(put), within: nil)) { _ in
                    putFrom(number + 1)
                }
            }
            putFrom(0)
        }
        let events = Mutex<[EntryEventDocument]>([])
        do {
            let request = EndpointRequest(.watchBuckets).with(.sinceID, since ?? start)
            try await HoldfastClient(socket: socket).stream(request).forEach { event in
                let count = events.withLock { events in
                    events.append(event)
                    return events.count
                }
                guard count == expectedCount else { return }
                host.loop.execute { _ = holder.value.server?.stop() }
            }
        } catch {
            // An error is expected, because the test ends the stream by stopping the server.
        }
        try await host.loop.flatSubmit {
            let server = holder.value.server
            holder.value.server = nil
            return server?.stop() ?? host.loop.makeSucceededVoidFuture()
        }.get()
        try host.shutDown()
        return events.withLock { $0 }
    }

    @Test(
        "A watcher that is far behind gets every change, even beyond the buffer limit", .gateOnly)
    func largeBacklog() async throws {
        let values = (0..<60).map { [UInt8](repeating: UInt8($0), count: 64 * 1024) }
        let events = try await Self.watch(values, values.count)
        #expect(events.map(\.key) == (0..<60).map { "k\($0)" })
        #expect(events.allSatisfy { $0.kind == .put })
    }

    @Test("X5: After a gap, active and resumed watches get `skipped` and the current entries")
    func gap() throws {
        let host = try SingleHostCluster()
        let keys = try ["kept", "later"].map { EntryID(key: try Key($0)) }
        let kinds: [[EntryEventDocument.Kind]] = try host.run { client, promise in
            let entries = host.services(of: client).entries
            var seen: [[EntryEventDocument]] = [[], []]
            func watch(_ number: Int, since: String?, then body: @escaping () -> Void) {
                _ = entries.watchEntries(.all, since: since) { signal in
                    switch signal {
                    case .opened: client.loop.assumeIsolated().execute(body)
                    case .element(let event): seen[number].append(event)
                    case .backlog(let next): while let event = next() { seen[number].append(event) }
                    case .ended: promise.succeed([])
                    }
                }
            }
            func put(_ entry: EntryID, then body: @escaping () -> Void) {
                let put = EntryPut(value: [1], at: WallClock.read())
                client.request(.changeEntry(entry, .put(put), within: nil)) { _ in body() }
            }
            watch(0, since: nil) {
                put(keys[0]) {
                    host.api.value?.receive(.missedChanges)
                    watch(1, since: seen[0].first?.index) {
                        put(keys[1]) { promise.succeed(seen.map { $0.map(\.kind) }) }
                    }
                }
            }
        }
        try host.shutDown()
        #expect(kinds == [[.put, .skipped, .present, .put], [.skipped, .present, .put]])
    }

    @Test("After `skipped`, the new index arrives only with the last current entry")
    func indexAfterSkip() async throws {
        let events = try await Self.watch([[1], [2], [3]], since: "other:7", 4)
        #expect(events.map(\.kind) == [.skipped, .present, .present, .present])
        #expect(events.map(\.key) == [nil, "k0", "k1", "k2"])
        #expect(events.prefix(3).map(\.index) == ["other:7", "other:7", "other:7"])
        #expect(events.last?.index.hasPrefix("a:") == true)
        // If there are no entries, the `skipped` event itself carries the new index.
        let empty = try await Self.watch([], since: "other:7", 1)
        #expect(empty.first?.index.hasPrefix("a:") == true)
    }
}
