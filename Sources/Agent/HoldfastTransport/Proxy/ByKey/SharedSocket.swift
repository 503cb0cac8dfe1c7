internal import HoldfastCore
internal import HoldfastListeners
internal import NIOCore

extension KeyAdmission {
    /// Listens on the socket that all jobs share, whose protocol `JobSocketDirectory` describes.
    package func listenOnSharedSocket(at path: String) throws {
        try self.listen(at: path, encode: \.line) { channel, socket in
            try PassedDescriptorDefense.protectReads(of: channel)
            try channel.pipeline.syncOperations.addHandler(
                ProxyJobKeyReader { line in
                    do {
                        try self.connect(channel, socket, naming: line)
                    } catch {
                        channel.close(promise: nil)
                    }
                })
        }
    }

    private func connect(_ channel: any Channel, _ socket: CInt, naming line: String) throws {
        let client = ProxySocketEndpoint(budget: self.listeners.proxy.budget)
        client.isFramed = !line.hasSuffix("\traw")
        client.onVerdict = { refusal, _ in
            channel.writeAndFlush(ByteBuffer(bytes: refusal?.line ?? [0x0A]), promise: nil)
        }
        try client.attach(to: channel)
        let pipeline = channel.pipeline.syncOperations
        pipeline.removeHandler(try pipeline.handler(type: ProxyJobKeyReader.self), promise: nil)
        guard let key = try? Key(String(line.dropLast(client.isFramed ? 0 : 4))) else {
            return client.refuse(self.policy.explain(.invalidKey))
        }
        self.admit(client, to: key, as: socket)
    }
}

/// Reads the first line from a client, which contains the key of the job to connect to.
///
/// The client waits for the reply before it sends more data.
private final class ProxyJobKeyReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private var onLine: ((String) -> Void)?
    private var line: [UInt8] = []
    private var timer: Scheduled<Void>?

    init(_ onLine: @escaping (String) -> Void) { self.onLine = onLine }

    func handlerAdded(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.scheduleTask(in: .seconds(10)) {
            [channel = context.channel] in channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.timer?.cancel()
        self.onLine = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.onLine != nil else { return context.close(promise: nil) }
        self.line += Self.unwrapInboundIn(data).readableBytesView
        guard self.line.contains(0x0A) || self.line.count > Limits.keyBytes + 4 else { return }
        self.timer?.cancel()
        // Bytes that are not UTF-8 must not lead to the key that has their replacement character.
        let text =
            self.line.last == 0x0A ? String(validating: self.line.dropLast(), as: UTF8.self) : nil
        self.onLine.take()?(text ?? "")
    }
}
