import HoldfastAPI
import NIOCore
import NIOEmbedded
import Testing

@testable import HoldfastServer

@Suite("The writes and timers of a connection")
struct ConnectionCostTests {
    private let loop = EmbeddedEventLoop()

    /// Sends a request on a new in-memory connection.
    private func send(_ request: String, to router: Router) throws -> EmbeddedChannel {
        let server = APIServer(
            path: "", access: APIAuthorizationPolicy(agentUserID: 0), router: router, on: self.loop)
        let channel = EmbeddedChannel(loop: self.loop)
        channel.connect(to: try SocketAddress(ipAddress: "::1", port: 1), promise: nil)
        try server.admit(channel, of: APIClientIdentity(userID: 0, groupID: 0))
        try channel.writeInbound(ByteBuffer(string: request + " HTTP/1.1\r\n\r\n"))
        return channel
    }

    private func writes(of channel: EmbeddedChannel) throws -> [String] {
        self.loop.run()
        var writes: [String] = []
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            writes.append(String(buffer: bytes))
        }
        return writes
    }

    @Test("A complete response is one write")
    func completeResponse() throws {
        let router = Router(AnyEndpoint.all)
        router.handle(.health) { $0.reply(text: "ok\n") }
        let channel = try self.send("GET /healthz", to: router)
        let expected =
            "HTTP/1.1 200 OK\r\ncontent-type: \(MediaType.text)\r\ncontent-length: 3\r\n\r\nok\n"
        #expect(try self.writes(of: channel) == [expected])
        _ = try channel.finish()
    }

    @Test("A stream writes its first event at once, and the events of one interval together")
    func streamedResponse() throws {
        let router = Router(AnyEndpoint.all)
        var send: Subscriber<EntryEventDocument> = { _ in }
        router.handle(.watchBuckets) { request in
            request.streamEvents(writeInterval: .milliseconds(10)) { subscriber in
                send = subscriber
                return {}
            }
        }
        let channel = try self.send("GET /v1/kv?watch", to: router)
        let event = EntryEventDocument(index: "h1:1", kind: .skipped)
        send(.element(event))
        #expect(try self.writes(of: channel).map { $0.contains("skipped") } == [true])
        for _ in 0..<3 {
            send(.element(event))
            #expect(try self.writes(of: channel).isEmpty)
        }
        self.loop.advanceTime(by: .milliseconds(10))
        #expect(try self.writes(of: channel).map { $0.split(separator: "skipped").count } == [4])
        send(.element(event))
        send(.ended(nil))
        #expect(try self.writes(of: channel).map { $0.hasSuffix("}\n\n\r\n0\r\n\r\n") } == [true])
        self.loop.advanceTime(by: .milliseconds(10))
        _ = try channel.finish()
    }

    @Test("A timer expires at its latest deadline, whether that is earlier or later")
    func timer() {
        var expiries: [NIODeadline] = []
        let timer = ConnectionTimer(loop: self.loop) { expiries.append(self.loop.now) }
        for (first, second) in [(10, 30), (30, 10)] {
            timer.set(after: .seconds(first))
            timer.set(after: .seconds(second))
            self.loop.advanceTime(by: .seconds(50))
        }
        for stop in [timer.clear, timer.invalidate] {
            timer.set(after: .seconds(1))
            stop()
            self.loop.advanceTime(by: .seconds(50))
        }
        #expect(expiries == [30, 60].map { NIODeadline.uptimeNanoseconds(0) + .seconds($0) })
    }
}
