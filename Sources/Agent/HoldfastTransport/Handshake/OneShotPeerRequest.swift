internal import Glibc
package import HoldfastAddresses
package import HoldfastCore
import HoldfastHandshake
internal import HoldfastSystem
package import HoldfastTrust
package import NIOCore
internal import NIOPosix
internal import NIOTLS
internal import SystemPackage

/// A single request and response on a dedicated connection, used to contact a host that does not
/// know the sender.
///
/// Each message is an initial frame that consists of "HOLDJOIN", the payload and the CRC-32C of
/// both.
package enum OneShotPeerRequest {
    static let magic: [UInt8] = Array("HOLDJOIN".utf8)
    /// The maximum size of a request, in bytes.
    package static let maxRequestBytes = 4096
    /// The maximum size of a response, in bytes.
    package static let maxResponseBytes = Limits.joinResponseBytes
    /// The maximum number of one-shot requests that a host handles concurrently.
    static let maxConcurrentRequests = 128
    /// The maximum time that a host may take to respond.
    package static let responseTimeout = Duration.seconds(10)

    /// The reason why a one-shot request received no response.
    package enum Failure: Error, Hashable, Sendable {
        /// The connection could not be established.
        ///
        /// `why` is the system's error message.
        case unreachable(why: String)
        /// The remote end did not respond, or sent an invalid response.
        case noResponse
    }

    /// The response to a one-shot request, and the key of the host that sent it.
    package struct Response: Equatable, Sendable {
        package var bytes: [UInt8]
        /// The key that the responding host authenticated with.
        package var key: TLSPeerPublicKey
        /// The local address from which the connection was made.
        package var localAddress: PeerAddress?
    }

    /// Connects to an address, sends one request and waits for the response.
    ///
    /// - Parameters:
    ///   - address: The address to connect to.
    ///   - security: This host's TLS credentials.
    ///   - loop: The event loop for the connection.
    ///   - makeRequest: Builds the request from the remote host's key fingerprint, after the TLS
    ///     handshake.
    /// - Returns: A future for the response, which fails with `Failure`.
    package static func send(
        to address: PeerAddress, with security: PeerTLSContext, on loop: any EventLoop,
        _ makeRequest: @escaping @Sendable (Identifier128) -> [UInt8]
    ) -> EventLoopFuture<Response> {
        let promise = loop.makePromise(of: Response.self)
        let limit = TimeAmount(Self.responseTimeout + .seconds(1))
        let timeout = loop.scheduleTask(in: limit) { promise.fail(Failure.noResponse) }
        promise.futureResult.whenComplete { _ in timeout.cancel() }
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(.seconds(3))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try CloseOnErrorReceiveBufferAllocator.install(on: channel)
                    let pipeline = channel.pipeline.syncOperations
                    try HandshakeGate(
                        adding: security.clientHandler(), to: channel, origin: "dialed",
                        isExpected: true, helloBytes: Self.maxResponseBytes * 2)
                    try pipeline.addHandler(OneShotPeerRequestHandler(promise, makeRequest))
                }
            }
        bootstrap.connect(host: address.host, port: Int(address.port)).whenComplete { result in
            switch result {
            case .success(let channel):
                promise.futureResult.whenComplete { _ in channel.close(promise: nil) }
            case .failure(let error):
                promise.fail(Failure.unreachable(why: Self.message(for: error)))
            }
        }
        return promise.futureResult
    }

    /// Returns the system's error message for a failed connection attempt.
    private static func message(for error: any Error) -> String {
        switch error {
        case let error as IOError: Errno(rawValue: error.errnoCode).fragment
        case let error as NIOConnectionError:
            error.connectionErrors.first.map { Self.message(for: $0.error) }
                ?? "the name does not resolve"
        case ChannelError.connectTimeout: "connection timed out"
        default: "\(error)"
        }
    }

    static func frame(_ content: [UInt8]) -> [UInt8] {
        ChecksumTrailer.append(to: Self.magic + content)
    }

    /// Returns the payload of a one-shot frame, or `nil` if the frame is corrupt or of another
    /// kind.
    static func payload(of frame: [UInt8]) -> [UInt8]? {
        guard frame.starts(with: Self.magic), let content = ChecksumTrailer.verify(frame),
            content.count >= Self.magic.count
        else { return nil }
        return Array(content.dropFirst(Self.magic.count))
    }
}

/// Sends a one-shot request after the TLS handshake, and waits for the response frame.
private final class OneShotPeerRequestHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let promise: EventLoopPromise<OneShotPeerRequest.Response>
    private let makeRequest: (Identifier128) -> [UInt8]
    private var decoder = FrameDecoder()

    init(
        _ promise: EventLoopPromise<OneShotPeerRequest.Response>,
        _ makeRequest: @escaping (Identifier128) -> [UInt8]
    ) {
        self.promise = promise
        self.makeRequest = makeRequest
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent { self.sendRequest(context) }
        context.fireUserInboundEventTriggered(event)
    }

    private func sendRequest(_ context: ChannelHandlerContext) {
        guard let key = context.pipeline.syncOperations.peerKey else {
            return self.promise.fail(OneShotPeerRequest.Failure.noResponse)
        }
        var buffer = ByteBuffer()
        buffer.writeInitialFrame(OneShotPeerRequest.frame(self.makeRequest(key.fingerprint)))
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.decoder.append(self.unwrapInboundIn(data))
        do throws(FrameDecoder.FramingError) {
            // Reject a frame that is longer than the largest valid response.
            let limit = OneShotPeerRequest.maxResponseBytes + OneShotPeerRequest.magic.count + 4
            guard let frame = try self.decoder.nextInitialFrame(limit: limit) else { return }
            guard let payload = OneShotPeerRequest.payload(of: frame),
                let key = context.pipeline.syncOperations.peerKey
            else { return self.promise.fail(OneShotPeerRequest.Failure.noResponse) }
            let local = context.localAddress.flatMap(PeerAddress.init(socket:))
            self.promise.succeed(
                OneShotPeerRequest.Response(bytes: payload, key: key, localAddress: local))
        } catch {
            self.promise.fail(OneShotPeerRequest.Failure.noResponse)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.promise.fail(OneShotPeerRequest.Failure.noResponse)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
