internal import Dispatch
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// One connection through the agent to the pipes of an attached run.
///
/// It reads whatever arrives, because the runner sends only a bounded amount of unacknowledged
/// data. One thread receives, and any thread can send.
final class AttachConnection: Sendable {
    /// The reason that a connection has no more frames.
    enum Failure: Error {
        /// The connection failed or was closed. A new one may succeed.
        case interrupted
        /// The agent responded with an error.
        case refused(APIFailure)
    }

    /// Queues the bytes from the channel for the receiving thread.
    private final class Inbox: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        /// The received buffers, followed by `nil` when the channel has closed.
        let buffers = Mutex(CircularBuffer<ByteBuffer?>())
        let count = DispatchSemaphore(value: 0)

        private func append(_ buffer: ByteBuffer?) {
            self.buffers.withLock { $0.append(buffer) }
            self.count.signal()
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.append(Self.unwrapInboundIn(data))
        }

        func channelInactive(context: ChannelHandlerContext) { self.append(nil) }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            context.close(promise: nil)
        }
    }

    /// How long the agent may take to respond to the request.
    private static let responseTimeout = Duration.seconds(20)
    private static let maxResponseBytes = 64 * 1024

    private let channel: any Channel
    private let inbox = Inbox()

    /// Connects to the agent without sending anything.
    init(_ client: HoldfastClient) throws(Failure) {
        let (remote, inbox) = (client.remote, self.inbox)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        do {
            // On the loop, the inbox is added before the connection can have any event.
            self.channel = try loop.flatSubmit {
                let bootstrap = ClientBootstrap(group: loop).connectTimeout(.seconds(5))
                return remote.map { bootstrap.connect($0, adding: inbox) }
                    ?? bootstrap.channelInitializer { $0.pipeline.addHandler(inbox) }
                    .connect(unixDomainSocketPath: client.address)
            }.wait()
        } catch {
            throw .interrupted
        }
    }

    /// Sends the request, and waits until the agent has connected it to the run.
    func open(_ request: EndpointRequest<StreamedResponse<[UInt8]>>) throws(Failure) {
        let head = "POST \(request.target) HTTP/1.1\r\nhost: holdfast\r\nconnection: close\r\n\r\n"
        self.send(Array(head.utf8))
        var response: [UInt8] = []
        while response.count < Self.maxResponseBytes,
            let bytes = try self.receive(within: Self.responseTimeout)
        {
            response += bytes
            guard let end = response.firstRange(of: Array("\r\n\r\n".utf8)) else { continue }
            // Nothing follows a successful response before the client's first frame.
            guard let status = Int(String(decoding: response.dropFirst(9).prefix(3), as: UTF8.self))
            else { break }
            if status == 200 { return }
            let body = Array(response[end.upperBound...])
            if let document = try? JSON.decode(ErrorDocument.self, from: body) {
                throw .refused(APIFailure(status: status, document: document))
            }
        }
        throw .interrupted
    }

    /// Returns the next bytes, or `nil` if none arrive within `timeout`.
    func receive(within timeout: Duration) throws(Failure) -> [UInt8]? {
        let deadline = DispatchTime.now() + .nanoseconds(Int(timeout.wholeNanoseconds))
        guard self.inbox.count.wait(timeout: deadline) == .success else { return nil }
        guard let buffer = self.inbox.buffers.withLock({ $0.removeFirst() }) else {
            throw .interrupted
        }
        return buffer.withUnsafeReadableBytes { Array($0) }
    }

    func send(_ bytes: [UInt8]) {
        self.channel.writeAndFlush(bytes.withUnsafeBytes { ByteBuffer(bytes: $0) }, promise: nil)
    }

    func close() { self.channel.close(promise: nil) }
}

extension ClientBootstrap {
    /// Connects to an agent by TLS, and makes `handler` the last handler of the channel.
    fileprivate func connect(
        _ remote: HTTPExchange.RemoteEndpoint, adding handler: some ChannelHandler & Sendable
    ) -> EventLoopFuture<any Channel> {
        // The resolver may try several addresses, so only the channel that wins gets the handler.
        self.channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(remote.makeTLSHandler())
            }
        }.connect(host: remote.host, port: remote.port).flatMap { channel in
            channel.pipeline.addHandler(handler).map { channel }
        }
    }
}
