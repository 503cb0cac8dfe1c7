import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import Testing

/// Tests the client library's sequences against a single-host agent.
@Suite("Client sequences", .timeLimit(.minutes(10)))
struct ClientSequenceTests {
    private static func withClient(
        _ body: (TestServer, HoldfastClient) async throws -> Void
    ) async throws {
        let server = try TestServer()
        defer { server.stop() }
        try await body(server, HoldfastClient(socket: server.socket))
    }

    @Test("Numbers are allocated singly or in batches, and the host's own number is stable")
    func allocatesNumbers() async throws {
        try await Self.withClient { server, holdfast async throws in
            let orders = holdfast.sequence("orders", agreed: false)
            #expect(try await orders.mine == 1)
            #expect(try await orders.next() == 2)
            #expect(try await orders.next(100) == Array(3...102))
            #expect(try await orders.mine == 1)
            #expect(try await orders.current(7) == 7)
            #expect(
                try await holdfast.call(EndpointRequest(.listSequences)).sequences.map(\.last) == [
                    102
                ])
            let agreed = holdfast.sequence("invoices")
            #expect(try await agreed.next() == 1)
            #expect(
                try await holdfast.call(
                    EndpointRequest(.resumeSequence, "invoices").with(.highestInUse, text: "50")
                ).number == 50)
            #expect(
                try await holdfast.call(EndpointRequest(.getSequence, "invoices")).sequences.map(
                    \.kind) == [.agreed])
            server.loseQuorum(for: .nextNumbers)
            let failure = await #expect(throws: HoldfastError.self) {
                try await agreed.next()
            }
            #expect(failure?.code == .unavailable && failure?.outcome == .notCommitted)
            let invalid = await #expect(throws: HoldfastError.self) { try await orders.next(0) }
            #expect(invalid?.code == .invalidRequest)
        }
    }

    @Test("A renumbering is redelivered until it is acknowledged, and later ones follow")
    func redeliversRenumberings() async throws {
        try await Self.withClient { server, holdfast in
            let orders = holdfast.sequence("orders", agreed: false)
            let stream = server.scriptRenumberings([TestServer.renumbering(1, 7, 12)])
            server.stub(
                .mapNumber, SequenceNumberDocument(sequence: "orders", host: "h1", number: 12))
            #expect(try await orders.current(7) == 12)
            for _ in 0..<2 {
                let change = try #require(try await orders.changes.first { _ in true })
                #expect(change.old == 7 && change.new == 12 && change.time == TestServer.time)
            }
            try await orders.changes.first { _ in true }?.acknowledge()
            try await server.waitUntil("the watches to end") { _ in stream.openCount == 0 }
            let next = Task { try await orders.changes.first { _ in true } }
            try await server.waitUntil("the watch") { _ in stream.openCount > 0 }
            try stream.send(TestServer.renumbering(2, 8, 13))
            #expect(try await next.value?.old == 8)
            let other = try await orders.changes(for: "audit").first { _ in true }
            #expect(other?.old == 7)
            let endless = Task {
                try await orders.changes(for: "audit").reduce(0) { count, _ in count + 1 }
            }
            try await server.waitUntil("the watch") { _ in stream.openCount > 0 }
            endless.cancel()
            #expect(try await endless.value <= 2)
        }
    }
}
