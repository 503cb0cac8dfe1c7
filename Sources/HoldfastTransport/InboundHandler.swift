internal import HoldfastCore
internal import HoldfastTrust
internal import NIOCore

/// A connection that a peer dialled: first a greeting, which is answered, then frames.
///
/// A stranger's has one question and its answer instead.
final class InboundHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case awaitingGreeting(deadline: Scheduled<Void>)
        case receiving(from: HostName)
        /// A stranger waits for an answer.
        case answering(deadline: Scheduled<Void>)
        case closing
    }

    private let network: PeerNetwork
    private var phase = Phase.closing
    private var splitter = FrameSplitter()
    private var sender: HostName?
    private var address: PeerAddress?

    init(network: PeerNetwork) {
        self.network = network
    }

    static let greetingTime = TimeAmount.seconds(2)

    func channelActive(context: ChannelHandlerContext) {
        self.address = context.remoteAddress.flatMap(PeerAddress.init(socket:))
        guard self.network.mayStay(context.channel) else {
            return self.reject(.tooMany, context: context)
        }
        let deadline = context.eventLoop.assumeIsolated().scheduleTask(in: Self.greetingTime) {
            guard case .awaitingGreeting = self.phase else { return }
            self.reject(.noGreeting, context: context)
        }
        self.phase = .awaitingGreeting(deadline: deadline)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.phase {
        case .closing, .answering: return
        case .awaitingGreeting, .receiving: break
        }
        self.splitter.append(self.unwrapInboundIn(data))
        do throws(FrameSplitter.Flaw) {
            while try self.takeFrame(context: context) {}
        } catch {
            switch (self.phase, error) {
            case (.awaitingGreeting, _): self.reject(.noGreeting, context: context)
            case (.receiving, .badLength(let length)):
                self.reject(.badLength(length), context: context)
            case (.receiving, .damaged): self.reject(.damaged, context: context)
            case (.closing, _), (.answering, _): break
            }
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        switch self.phase {
        case .awaitingGreeting(let deadline):
            deadline.cancel()
            // A probe of the port that sends nothing is not counted as a rejection.
            if self.splitter.isAmidFrame { self.reject(.noGreeting, context: context) }
        case .receiving(let host):
            // A connection that this host gave up for a newer one is nobody's fault.
            guard self.network.isCurrent(context.channel, of: host) else { break }
            if self.splitter.isAmidFrame { self.reject(.truncated, context: context) }
        case .answering(let deadline): deadline.cancel()
        case .closing: break
        }
        self.phase = .closing
        self.network.ended(context.channel, of: self.sender)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    /// Takes the next frame; false when there is none, or no more are wanted.
    private func takeFrame(
        context: ChannelHandlerContext
    ) throws(FrameSplitter.Flaw) -> Bool {
        switch self.phase {
        case .awaitingGreeting(let deadline):
            guard let frame = try self.splitter.nextOpening(limit: Inquiry.questionBytes) else {
                return false
            }
            deadline.cancel()
            guard let key = context.pipeline.syncOperations.peerKey else {
                self.reject(.notProtected, context: context)
                return false
            }
            if let question = Inquiry.content(of: frame) {
                self.take(question, key: key, context: context)
                return false
            }
            self.answer(frame, key: key, context: context)
            return true
        case .receiving(let host):
            guard self.network.isCurrent(context.channel, of: host),
                let frame = try self.splitter.next(limit: Limits.peerFrameBytes)
            else { return false }
            self.network.received(frame, from: host)
            return true
        case .closing, .answering: return false
        }
    }

    /// Hands a stranger's question on, and ends the connection with the answer.
    private func take(_ question: [UInt8], key: PresentedKey, context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        let limit = TimeAmount(Inquiry.answerTime)
        let deadline = context.eventLoop.assumeIsolated().scheduleTask(in: limit) {
            bound.value.0.end(with: nil, context: bound.value.1)
        }
        self.phase = .answering(deadline: deadline)
        let isTaken = self.network.take(
            question, on: context.channel, from: self.address, key: key
        ) {
            bound.value.0.end(with: $0, context: bound.value.1)
        }
        if !isTaken { self.reject(.tooMany, context: context) }
    }

    private func end(with answer: [UInt8]?, context: ChannelHandlerContext) {
        guard case .answering(let deadline) = self.phase else { return }
        deadline.cancel()
        self.phase = .closing
        guard let answer else { return context.close(promise: nil) }
        var buffer = context.channel.allocator.buffer(capacity: answer.count + 32)
        buffer.writeOpening(Inquiry.frame(answer))
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        context.writeAndFlush(self.wrapOutboundOut(buffer)).whenComplete { _ in
            bound.value.close(promise: nil)
        }
    }

    private func answer(_ frame: [UInt8], key: PresentedKey, context: ChannelHandlerContext) {
        let answer: GreetingAnswer
        guard frame.count <= Greeting.byteLimit else {
            return self.reject(.noGreeting, context: context)
        }
        do throws(Greeting.Flaw) {
            let greeting = try Greeting(reading: frame, versions: self.network.versions)
            let verdict = self.network.judge(greeting, key: key, from: context.channel)
            let listed = self.network.key(of: greeting.sender)
            answer = GreetingAnswer(
                verdict, version: greeting.version, key: listed == key.identity ? nil : listed)
            if verdict == .welcome {
                self.sender = greeting.sender
                self.phase = .receiving(from: greeting.sender)
            }
        } catch {
            switch error {
            case .malformed: return self.reject(.noGreeting, context: context)
            case .damaged: return self.reject(.damaged, context: context)
            case .wrongVersion:
                answer = GreetingAnswer(.wrongVersion, version: self.network.versions.upperBound)
            }
        }
        var buffer = context.channel.allocator.buffer(capacity: 32)
        buffer.writeOpening(answer.bytes)
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
        if answer.verdict != .welcome { self.reject(.refused(answer.verdict), context: context) }
    }

    private func reject(_ reason: Rejection, context: ChannelHandlerContext) {
        switch self.phase {
        case .awaitingGreeting(let deadline), .answering(let deadline): deadline.cancel()
        case .receiving, .closing: break
        }
        self.phase = .closing
        self.splitter = FrameSplitter()
        self.network.reject(reason, from: self.address)
        context.close(promise: nil)
    }
}
