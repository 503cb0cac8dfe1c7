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

        private let alert: UInt8?

        init(alert: UInt8?) { self.alert = alert }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if let alert = self.alert {
                // A record with a fatal alert (RFC 8446, section 6).
                let record = ByteBuffer(bytes: [21, 3, 3, 0, 2, 2, alert])
                return context.channel.writeAndFlush(record, promise: nil)
            }
            _ = (context.channel as? any SocketOptionProvider)?.setSoLinger(
                .init(l_onoff: 1, l_linger: 0))
            context.close(promise: nil)
        }
    }

    @Test(
        "A handshake that fails before the first request is explained",
        arguments: [
            (42, "did not accept this host's client"),  // bad_certificate
            (45, "did not accept this host's client"),  // certificate_expired
            (48, "did not accept this host's client"),  // unknown_ca
            (116, "did not accept this host's client"),  // certificate_required
            (70, "closed the connection"),  // protocol_version
            (nil, "closed the connection"),
        ] as [(UInt8?, String)])
    func earlyFailure(alert: UInt8?, reason: String) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let server = try await ServerBootstrap(group: loop)
            .childChannelInitializer { $0.pipeline.addHandler(RejectingHandler(alert: alert)) }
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
