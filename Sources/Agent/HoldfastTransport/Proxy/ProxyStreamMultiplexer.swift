internal import HoldfastCore
import HoldfastHandshake
internal import HoldfastTrust
internal import NIOCore
internal import NIOSSL

/// A TLS connection between two hosts that multiplexes all proxied streams that the dialing host
/// opens.
///
/// The dialing host connects to the peer port and sends `magic` and its passes, which makes the accepting host
/// transfer the socket to its proxy event loop. The accepting host then acts as the TLS client and
/// sends first, so no TLS data is read before the transfer.
final class ProxyStreamMultiplexer: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The first bytes of a stream connection, which differ from any hello length prefix or TLS
    /// record.
    ///
    /// The last byte is the protocol version.
    static let magic: [UInt8] = Array("HF".utf8) + [2]
    static let handshakeTimeout = TimeAmount.seconds(5)

    /// The local stand-in for a stream endpoint on the other host.
    private final class RemoteEndpoint: ProxyStreamEndpoint {
        var peer: (any ProxyStreamEndpoint)?
        private let link: ProxyStreamMultiplexer
        private let streamID: UInt64

        init(_ link: ProxyStreamMultiplexer, _ streamID: UInt64) {
            (self.link, self.streamID) = (link, streamID)
        }

        func handle(_ frame: ProxyStreamFrame) {
            self.link.send(frame, of: self.streamID)
            if case .reset = frame { (self.link.streams[self.streamID], self.peer) = (nil, nil) }
        }
    }

    /// The key that the other host authenticated with, or `nil` until the handshake completes.
    private(set) var key: TLSPeerPublicKey?
    private(set) var isClosed = false
    private let onOpen: ((ProxyStreamFrame, any ProxyStreamEndpoint) -> Void)?
    private var streams: [UInt64: RemoteEndpoint] = [:]
    private var lastStreamID: UInt64 = 0
    private var context: ChannelHandlerContext?
    private var decoder = ProxyStreamFrameDecoder()
    private var unsent = ByteBuffer()

    /// Creates a multiplexer that is not attached to a channel yet.
    ///
    /// - Parameter onOpen: Receives each stream that the other host opens, with its first frame.
    ///   Pass `nil` on the dialing host.
    init(onOpen: ((ProxyStreamFrame, any ProxyStreamEndpoint) -> Void)? = nil) {
        self.onOpen = onOpen
    }

    /// Adds the handlers to `channel` and starts the TLS handshake.
    ///
    /// No frames are sent or received unless `isTrusted` accepts the other host's key.
    func attach(
        to channel: any Channel, _ security: PeerTLSContext, passes: String = "",
        isExpected: Bool = true,
        isTrusted: @escaping (TLSPeerPublicKey) -> Bool
    ) throws {
        try CloseOnErrorReceiveBufferAllocator.install(
            on: channel, readBytes: ProxyStreamFrame.maxDataBytes)
        let options: [(NIOBSDSocket.Option, Int)] = [
            (.tcp_nodelay, 1), (.keepAliveIdle, 3), (.keepAliveInterval, 1), (.userTimeout, 10_000),
        ]
        for (option, value) in options {
            try channel.syncOptions?.setOption(.tcpOption(option), value: value)
        }
        try channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
        let pipeline = channel.pipeline.syncOperations
        if self.onOpen == nil {
            channel.writeAndFlush(ByteBuffer(bytes: Self.magic + passes.utf8), promise: nil)
        }
        let timer = channel.eventLoop.scheduleTask(in: Self.handshakeTimeout) {
            channel.close(promise: nil)
        }
        channel.closeFuture.whenComplete { _ in timer.cancel() }
        let tls: NIOSSLHandler =
            self.onOpen == nil ? security.serverHandler() : try security.clientHandler()
        let gate = try HandshakeGate(
            adding: tls, to: channel, origin: "streams on the peer port", isExpected: isExpected,
            helloBytes: 1024)
        let check = HandshakeCompletionHandler {
            guard let key = pipeline.peerKey, isTrusted(key), !self.isClosed else {
                throw ChannelError.ioOnClosedChannel
            }
            timer.cancel()
            gate.open()
            self.key = key
            self.scheduleFlush()
        }
        try pipeline.addHandlers([check, self])
    }

    /// Allocates a new stream and returns its remote endpoint.
    func makeStream() -> any ProxyStreamEndpoint {
        self.lastStreamID += 1
        let endpoint = RemoteEndpoint(self, self.lastStreamID)
        self.streams[self.lastStreamID] = endpoint
        return endpoint
    }

    private func send(_ frame: ProxyStreamFrame, of stream: UInt64) {
        if self.unsent.readableBytes == 0 { self.scheduleFlush() }
        self.unsent.write(frame, of: stream)
    }

    /// Schedules one write for all frames that are queued in the current event loop iteration.
    private func scheduleFlush() {
        self.context?.eventLoop.assumeIsolated().execute {
            guard self.key != nil, self.unsent.readableBytes > 0 else { return }
            let bytes = exchange(&self.unsent, with: ByteBuffer())
            self.context?.writeAndFlush(Self.wrapOutboundOut(bytes), promise: nil)
        }
    }

    /// Closes the connection and resets all of its streams.
    func close() {
        self.isClosed = true
        for endpoint in exchange(&self.streams, with: [:]).values {
            endpoint.peer.take()?.handle(.reset)
        }
        self.context.take()?.close(promise: nil)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func channelInactive(context: ChannelHandlerContext) { self.close() }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.close() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.key != nil else { return }
        self.decoder.append(Self.unwrapInboundIn(data))
        do {
            while !self.isClosed, let (streamID, frame) = try self.decoder.next() {
                self.receive(frame, streamID)
            }
        } catch {
            self.close()
        }
    }

    private func receive(_ frame: ProxyStreamFrame, _ streamID: UInt64) {
        switch frame {
        case .open, .attach, .api:
            guard let onOpen, self.streams[streamID] == nil else { return self.close() }
            let endpoint = RemoteEndpoint(self, streamID)
            self.streams[streamID] = endpoint
            onOpen(frame, endpoint)
        case .reset: self.streams.removeValue(forKey: streamID)?.peer.take()?.handle(.reset)
        case .accepted, .data, .grantCredit, .releaseCredit, .responseComplete, .endOfStream:
            self.streams[streamID]?.peer?.handle(frame)
        }
    }
}
