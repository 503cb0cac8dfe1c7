import HoldfastLinux
package import NIOCore
import NIOTLS

/// Passes the input of a connection to TLS within the `HandshakeBudget`, until the other end has authenticated.
///
/// The other end chooses the cost of a handshake: its certificates can take 10 ms for each kilobyte. A limit on the
/// bytes therefore keeps each step short.
package final class HandshakeGate: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = NIOAny

    /// The error for a handshake that exceeds its limit.
    package struct TooLarge: Error {}

    /// Tells the gate that the handshake is complete.
    private final class Observer: ChannelInboundHandler, RemovableChannelHandler {
        typealias InboundIn = NIOAny

        private let body: () -> Void

        init(_ body: @escaping () -> Void) { self.body = body }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard case .handshakeCompleted? = event as? TLSUserEvent else {
                return context.fireUserInboundEventTriggered(event)
            }
            self.body()
            context.fireUserInboundEventTriggered(event)
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
    }

    /// The limit for a handshake with a host's key, including the signatures of its earlier keys.
    package static let hostKeyBytes = 6 * 1024
    /// The limit for a handshake with a chain from a certificate authority.
    package static let chainBytes = 12 * 1024
    /// The use that a handshake counts as if it exceeds its limit.
    private static let penaltyNanoseconds: Int64 = 50_000_000

    private var budget: HandshakeBudget
    private let origin: String
    private var context: ChannelHandlerContext?
    private var input = ByteBuffer()
    private var allowance: Int
    /// The input that remains until a handshake counts as large.
    private var smallAllowance = 2560
    private var usedNanoseconds: Int64 = 0
    /// Whether a step is waiting or in progress.
    private var isBusy = false
    private var isOpen = false
    private var isMember = false
    private var wantsRead = false
    private let isStranger: Bool
    private var isStartPending = false

    /// The other end's IP address and the kind of connection.
    private(set) lazy var source = HandshakeBudget.source(self.context?.remoteAddress, self.origin)

    /// Adds a gate and a TLS handler to a channel.
    ///
    /// - Parameters:
    ///   - tls: The handler of TLS, for either side.
    ///   - channel: The connection. This must be called on its loop.
    ///   - position: The place of the handlers in the pipeline.
    ///   - origin: The kind of connection, for the report of a flood.
    ///   - isExpected: Whether this host has dialed, or the other end has shown a member's pass.
    ///   - byteLimit: The most input that the handshake may have.
    ///   - helloBytes: The further input after which the caller calls `open`, or `nil` if the handshake suffices.
    /// - Throws: The pipeline's error if the channel is closed.
    @discardableResult
    package init(
        adding tls: any ChannelHandler, to channel: any Channel,
        at position: ChannelPipeline.SynchronousOperations.Position = .last, origin: String,
        isExpected: Bool,
        byteLimit: Int = hostKeyBytes, helloBytes: Int? = nil
    ) throws {
        self.budget = .of(isExpected ? .expected : .stranger, on: channel.eventLoop)
        (self.origin, self.allowance, self.isStranger) = (origin, byteLimit, !isExpected)
        let observer = Observer {
            guard let helloBytes else { return self.isOpen = true }
            self.allowance += helloBytes
            self.smallAllowance += helloBytes
        }
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(self, position: position)
        try pipeline.addHandler(observer, position: .after(self))
        try pipeline.addHandler(tls, position: .after(self))
    }

    /// Ends all limits after the current step, and returns the time to the budget, because the other end is a member.
    package func open() { (self.isOpen, self.isMember) = (true, true) }

    package func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    package func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.budget.remove(self)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.input.writeImmutableBuffer(Self.unwrapInboundIn(data))
        self.advance()
    }

    /// Lets a TLS client that a stranger has connected to wait for its turn before it sends anything.
    package func channelActive(context: ChannelHandlerContext) {
        guard self.isStranger else { return context.fireChannelActive() }
        (self.isBusy, self.isStartPending) = (true, true)
        self.budget.enqueue(self)
    }

    package func channelReadComplete(context: ChannelHandlerContext) {}

    package func read(context: ChannelHandlerContext) {
        if self.isBusy { self.wantsRead = true } else { context.read() }
    }

    package func channelInactive(context: ChannelHandlerContext) {
        // The last bytes may say why the other end has refused.
        if self.isOpen {
            self.deliver(upTo: .max)
        } else if !self.isStranger, context.channel.parent == nil {
            self.step()
        }
        self.handlerRemoved(context: context)
        context.fireChannelInactive()
    }

    private func advance() {
        guard let context, !self.isBusy else { return }
        if self.isOpen {
            self.deliver(upTo: .max)
            let refund = self.isMember ? self.budget.charge : self.budget.record
            refund(-self.usedNanoseconds, self.source)
            if self.wantsRead { context.read() }
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        } else if self.input.readableBytes == 0 {
            if exchange(&self.wantsRead, with: false) { context.read() }
        } else if self.allowance > 0 {
            if self.isStranger, self.smallAllowance == 0 {
                (self.budget, self.usedNanoseconds) = (.of(.large, on: context.eventLoop), 0)
                self.smallAllowance = .max / 2
            }
            self.isBusy = true
            self.budget.enqueue(self)
        } else {
            self.isBusy = true
            if self.isStranger { self.budget.record(Self.penaltyNanoseconds, of: self.source) }
            context.fireErrorCaught(TooLarge())
            context.close(promise: nil)
        }
    }

    /// Passes on as much input as the limit allows, and pays for it.
    func step() {
        guard let loop = self.context?.eventLoop.assumeIsolated() else { return }
        let (source, count) = (
            self.source,
            min(
                self.allowance, self.isStranger ? self.smallAllowance : .max,
                self.input.readableBytes)
        )
        var start = Clocks.threadCPUNanoseconds()
        func pay() {
            let used = Clocks.threadCPUNanoseconds() - start
            self.usedNanoseconds += used
            self.budget.charge(used, to: source)
        }
        self.allowance -= count
        self.smallAllowance -= count
        self.budget.unpaidCount += 1
        // TLS verifies a key in a task of its own, which runs between these two.
        loop.execute { start = Clocks.threadCPUNanoseconds() }
        if exchange(&self.isStartPending, with: false) { self.context?.fireChannelActive() }
        self.deliver(upTo: count)
        pay()
        loop.execute {
            pay()
            self.budget.unpaidCount -= 1
            self.isBusy = false
            self.advance()
        }
    }

    private func deliver(upTo limit: Int) {
        guard let context, self.input.readableBytes > 0,
            let bytes = self.input.readSlice(length: min(limit, self.input.readableBytes))
        else { return }
        context.fireChannelRead(Self.wrapInboundOut(bytes))
        context.fireChannelReadComplete()
    }
}
