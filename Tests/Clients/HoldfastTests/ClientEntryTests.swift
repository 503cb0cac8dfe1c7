import Glibc
import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import Testing

/// Tests the client library's key-value operations against a single-host agent.
@Suite("Client key-value operations", .timeLimit(.minutes(10)))
struct ClientEntryTests {
    private static func withClient(
        _ body: (TestServer, HoldfastClient) async throws -> Void
    ) async throws {
        let server = try TestServer()
        defer { server.stop() }
        try await body(server, HoldfastClient(socket: server.socket))
    }

    @Test("The first write wins, and a later write receives the winning value")
    func firstWriteWins() async throws {
        try await Self.withClient { _, holdfast in
            let first = try await holdfast.put("k", "one")
            #expect(first.won && first.refusal == nil)
            let second = try await holdfast.put("k", "two")
            #expect(!second.won)
            #expect(second.refusal == .exists)
            #expect(second.entry?.text == "one")
            let entry = try #require(try await holdfast.get("k"))
            #expect(entry.text == "one")
            #expect(entry.isConsistent)
            #expect(entry.token == first.entry?.token)
            #expect(try await holdfast.get("other") == nil)
            #expect(try await holdfast.getStale("k")?.isConsistent == false)
        }
    }

    @Test("Compare-and-swap succeeds only with the entry's current token")
    func compareAndSwap() async throws {
        try await Self.withClient { _, holdfast in
            let first = try #require(try await holdfast.put("k", "1").entry)
            let second = try await holdfast.put("k", "2", condition: .token(first.token))
            #expect(second.won)
            let stale = try await holdfast.put("k", "3", condition: .token(first.token))
            #expect(stale.refusal == .tokenMismatch)
            #expect(try await holdfast.put("k", "4", condition: .always).won)
            let staleDelete = try await holdfast.delete("k", ifToken: first.token)
            #expect(staleDelete.refusal == .tokenMismatch)
            #expect(try await holdfast.delete("k").won)
            #expect(try await holdfast.delete("k").refusal == .absent)
            #expect(try await holdfast.get("k") == nil)
        }
    }

    @Test("A write with a stale fencing token is rejected")
    func staleFencingToken() async throws {
        try await Self.withClient { _, holdfast in
            let (old, new) = (FencingToken(rawValue: 5), FencingToken(rawValue: 9))
            #expect(try await holdfast.put("k", "new", fence: new).won)
            let stale = try await holdfast.put("k", "old", condition: .always, fence: old)
            #expect(stale.refusal == .staleFence)
            #expect(try await holdfast.get("k")?.fence == new)
        }
    }

    @Test(
        "Binary values and keys with special characters survive a round trip",
        arguments: [0, 1, 2, 3, 65_536])
    func binaryValuesAndSpecialKeys(count: Int) async throws {
        try await Self.withClient { _, holdfast in
            let value = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 37) }
            for key in ["a/b", "%41", "?x=1", "a b", "ä€😀", "#", "..", "\"\\"] {
                #expect(try await holdfast.put(key, value, in: "b 1").won)
                #expect(try await holdfast.get(key, in: "b 1")?.value == value)
            }
            let all = try await holdfast.entries(in: "b 1", prefix: "a")
            #expect(all.map(\.key) == ["a b", "a/b"])
            #expect(all.allSatisfy { $0.byteCount == count })
            #expect(try await holdfast.buckets().map(\.name) == ["b 1"])
        }
    }

    @Test("A value's lifetime is sent to the agent")
    func lifetimeIsSent() async throws {
        try await Self.withClient { server, holdfast in
            try server.run("job")
            try await holdfast.put("a", "", lifetime: .thisProcess)
            let lifetime = Lifetime(host: "h1", key: "job", ttl: .milliseconds(600_500))
            #expect(try await holdfast.put("b", "", lifetime: lifetime).entry?.lifetime == lifetime)
            let writes = server.documents(sentTo: .putEntry)
            #expect(writes[0].binding == .init(pid: getpid()))
            #expect(writes[1].binding == .init(host: "h1", key: "job") && writes[1].until == 600.5)
        }
    }

    @Test("Without a quorum, a write fails as not committed and a stale read succeeds")
    func noQuorum() async throws {
        try await Self.withClient { server, holdfast in
            try await holdfast.put("k", "v")
            server.loseQuorum(for: .putEntry)
            for _ in 0..<2 {
                let failure = await #expect(throws: HoldfastError.self) {
                    try await holdfast.put("k", "w", condition: .always)
                }
                #expect(failure?.code == .unavailable)
                #expect(failure?.outcome == .notCommitted)
            }
            #expect(try await holdfast.getStale("k")?.text == "v")
        }
    }

    @Test("An invalid key or an oversized value is rejected with a reason")
    func invalidKeyOrValue() async throws {
        try await Self.withClient { _, holdfast async throws in
            for key in ["", "a\nb", String(repeating: "x", count: 256)] {
                let failure = await #expect(throws: HoldfastError.self) {
                    try await holdfast.put(key, "v")
                }
                #expect(failure?.code == .invalidRequest, "\(key)")
            }
            let large = await #expect(throws: HoldfastError.self) {
                try await holdfast.put("k", [UInt8](repeating: 0, count: 65_537))
            }
            #expect(large?.cause.contains("65536") == true)
            #expect(try await holdfast.buckets().isEmpty)
        }
    }

    @Test("A watch reports changes and is stale when the agent exits")
    func watch() async throws {
        try await Self.withClient { server, holdfast in
            try await holdfast.put("old", "x")
            let changes = try await holdfast.watch(prefix: "")
            try await holdfast.put("k", "v")
            let first = try await changes.first { _ in true }
            #expect(first?.text == "v" && first?.kind == .put)
            var kinds: [Holdfast.EntryChange.Kind] = []
            for try await change in try await holdfast.watch(
                "k", since: first?.index, withState: true
            ).prefix(2) {
                kinds.append(change.kind)
                server.stop()
            }
            #expect(kinds == [.current, .stale])
            var second = changes.makeAsyncIterator()
            let secondIteration = await #expect(throws: HoldfastError.self) {
                try await second.next()
            }
            #expect(secondIteration?.code == .invalidRequest)
        }
    }
}
