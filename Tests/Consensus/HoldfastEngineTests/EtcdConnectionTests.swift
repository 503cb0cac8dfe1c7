import HoldfastEngine
import HoldfastStoreSettings
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastEtcd

@Suite("Connections to etcd", .timeLimit(.minutes(5)))
struct EtcdConnectionTests {
    /// Answers the start of a TLS handshake with an alert, or with a reset.
    private final class RejectingHandler: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        private let resets: Bool

        init(resets: Bool) { self.resets = resets }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard self.resets else {
                // A record with the fatal alert bad_certificate (RFC 8446, section 6).
                let alert = ByteBuffer(bytes: [21, 3, 3, 0, 2, 2, 42])
                return context.channel.writeAndFlush(alert, promise: nil)
            }
            _ = (context.channel as? any SocketOptionProvider)?.setSoLinger(
                .init(l_onoff: 1, l_linger: 0))
            context.close(promise: nil)
        }
    }

    @Test(
        "A handshake that fails before the first request is explained",
        arguments: [(false, "did not accept this host's client"), (true, "closed the connection")])
    func earlyFailure(resets: Bool, reason: String) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let server = try await ServerBootstrap(group: loop)
            .childChannelInitializer { $0.pipeline.addHandler(RejectingHandler(resets: resets)) }
            .bind(host: "127.0.0.1", port: 0).get()
        defer { server.close(promise: nil) }
        let port = try #require(server.localAddress?.port)
        let endpoint = try #require(EtcdSettings.Endpoint("https://127.0.0.1:\(port)"))
        let deadline = NIODeadline.now() + .minutes(4)
        let connection = try EtcdConnection(
            to: endpoint, EtcdSettings(endpoints: [endpoint]), by: deadline, on: loop)
        repeat {
            try await loop.scheduleTask(in: .milliseconds(10)) {}.futureResult.get()
        } while connection.isOpen && .now() < deadline
        // The pipeline loses its handlers in the next iteration of the loop.
        try await loop.submit {}.get()

        let response = connection.send("/version", body: nil, token: nil, by: deadline)
        let error = await #expect(throws: StoreError.self) { try await response.get() }
        #expect(error?.reason.contains(reason) == true, "\(error?.reason ?? "")")
    }
}
