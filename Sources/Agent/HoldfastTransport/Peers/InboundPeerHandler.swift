import HoldfastAddresses
internal import HoldfastCore
import HoldfastHandshake
internal import HoldfastTrust
internal import NIOCore
internal import NIOTLS
import Synchronization

/// Handles a connection that a peer dialed: replies to the peer's hello, and then receives frames.
///
/// A host that is not a member can instead send one request and receive one response.
final class InboundPeerHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case awaitingHello(deadline: Scheduled<Void>)
        case receiving(from: HostName)
        /// A one-shot request was received, and its response is pending.
        case responding(deadline: Scheduled<Void>)
        case closing
    }

    private let network: PeerNetwork
    private var phase = Phase.closing
    private var decoder = FrameDecoder()
    private var sender: HostName?
    private var address: PeerAddress?
    var gate: HandshakeGate?
    /// The pass that the other end has shown before the handshake.
    var pass: String?

    init(network: PeerNetwork) {
        self.network = network
    }

    static let helloTimeout = TimeAmount.seconds(2)

    func channelActive(context: ChannelHandlerContext) {
        self.address = context.remoteAddress.flatMap(PeerAddress.init(socket:))
        guard self.network.registerInbound(context.channel) else {
            return self.reject(.tooManyConnections, context: context)
        }
        let deadline = context.eventLoop.assumeIsolated().scheduleTask(in: Self.helloTimeout) {
            guard case .awaitingHello = self.phase else { return }
            self.reject(.missingHello, context: context)
        }
        self.phase = .awaitingHello(deadline: deadline)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.phase {
        case .closing, .responding: return
        case .awaitingHello, .receiving: break
        }
        self.decoder.append(self.unwrapInboundIn(data))
        do throws(FrameDecoder.FramingError) {
            while try self.processFrame(context: context) {}
        } catch {
            switch (self.phase, error) {
            case (.awaitingHello, _): self.reject(.missingHello, context: context)
            case (.receiving, .invalidLength(let length)):
                self.reject(.invalidLength(length), context: context)
            case (.receiving, .checksumMismatch): self.reject(.checksumMismatch, context: context)
            case (.closing, _), (.responding, _): break
            }
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        switch self.phase {
        case .awaitingHello(let deadline):
            deadline.cancel()
            // A port probe that sends no data does not count as a rejection.
            if self.decoder.hasPartialFrame { self.reject(.missingHello, context: context) }
        case .receiving(let host):
            // Do not report a connection that this host replaced with a newer one.
            guard self.network.isCurrent(context.channel, of: host) else { break }
            if self.decoder.hasPartialFrame { self.reject(.truncated, context: context) }
        case .responding(let deadline): deadline.cancel()
        case .closing: break
        }
        self.phase = .closing
        self.network.inboundDidClose(context.channel, of: self.sender)
        context.fireChannelInactive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent,
            let key = context.pipeline.syncOperations.peerKey,
            self.network.hasPeer(with: key.fingerprint)
        {
            self.gate.take()?.open()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    /// Processes the next buffered frame.
    ///
    /// Returns `false` if there is no complete frame or no more frames are expected.
    private func processFrame(
        context: ChannelHandlerContext
    ) throws(FrameDecoder.FramingError) -> Bool {
        switch self.phase {
        case .awaitingHello(let deadline):
            guard
                let frame = try self.decoder.nextInitialFrame(
                    limit: OneShotPeerRequest.maxRequestBytes)
            else {
                return false
            }
            deadline.cancel()
            guard let key = context.pipeline.syncOperations.peerKey else {
                self.reject(.notTLS, context: context)
                return false
            }
            if let request = OneShotPeerRequest.payload(of: frame) {
                self.handleRequest(request, key: key, context: context)
                return false
            }
            self.handleHello(frame, key: key, context: context)
            return true
        case .receiving(let host):
            guard self.decoder.hasPartialFrame, self.network.isCurrent(context.channel, of: host),
                let frame = try self.decoder.next(limit: Limits.peerFrameBytes)
            else { return false }
            self.network.handleFrame(frame, from: host)
            return true
        case .closing, .responding: return false
        }
    }

    /// Passes a one-shot request to the delegate, and closes the connection after the response is
    /// sent.
    private func handleRequest(
        _ request: [UInt8], key: TLSPeerPublicKey, context: ChannelHandlerContext
    ) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        let timeout = TimeAmount(OneShotPeerRequest.responseTimeout)
        let deadline = context.eventLoop.assumeIsolated().scheduleTask(in: timeout) {
            bound.value.0.respondAndClose(with: nil, context: bound.value.1)
        }
        self.phase = .responding(deadline: deadline)
        let isAccepted = self.network.handleRequest(
            request, on: context.channel, from: self.address, key: key
        ) {
            bound.value.0.respondAndClose(with: $0, context: bound.value.1)
        }
        if !isAccepted { self.reject(.tooManyConnections, context: context) }
    }

    private func respondAndClose(with response: [UInt8]?, context: ChannelHandlerContext) {
        guard case .responding(let deadline) = self.phase else { return }
        deadline.cancel()
        self.phase = .closing
        guard let response else { return context.close(promise: nil) }
        var buffer = context.channel.allocator.buffer(capacity: response.count + 32)
        buffer.writeInitialFrame(OneShotPeerRequest.frame(response))
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        context.writeAndFlush(self.wrapOutboundOut(buffer)).whenComplete { _ in
            bound.value.close(promise: nil)
        }
    }

    private func handleHello(
        _ frame: [UInt8], key: TLSPeerPublicKey, context: ChannelHandlerContext
    ) {
        var reply: PeerHelloReply
        guard frame.count <= PeerHello.byteLimit else {
            return self.reject(.missingHello, context: context)
        }
        do throws(PeerHello.DecodeError) {
            let hello = try PeerHello(reading: frame)
            let status = self.network.handleHello(hello, key: key, from: context.channel)
            let recordedKey = self.network.key(of: hello.sender)
            reply = PeerHelloReply(
                status,
                key: recordedKey == key.fingerprint ? nil : recordedKey)
            if status == .accepted {
                self.gate.take()?.open()
                if let pass {
                    self.network.security.passes.withLock { $0.record(pass, of: hello.sender) }
                }
                self.sender = hello.sender
                self.phase = .receiving(from: hello.sender)
            } else {
                reply.cluster = self.network.describeCluster(rejecting: hello, as: status)
            }
        } catch {
            switch error {
            case .malformed: return self.reject(.missingHello, context: context)
            case .checksumMismatch: return self.reject(.checksumMismatch, context: context)
            case .wrongVersion: reply = PeerHelloReply(.wrongVersion)
            }
        }
        var buffer = context.channel.allocator.buffer(capacity: 32)
        buffer.writeInitialFrame(reply.bytes)
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
        if reply.status != .accepted { self.reject(.helloRejected(reply.status), context: context) }
    }

    private func reject(_ reason: PeerConnectionCloseReason, context: ChannelHandlerContext) {
        switch self.phase {
        case .awaitingHello(let deadline), .responding(let deadline): deadline.cancel()
        case .receiving, .closing: break
        }
        self.phase = .closing
        self.decoder = FrameDecoder()
        self.network.reject(reason, from: self.address)
        context.close(promise: nil)
    }
}
