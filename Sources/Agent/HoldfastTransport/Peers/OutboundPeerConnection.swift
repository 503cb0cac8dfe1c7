import HoldfastAddresses
internal import HoldfastCore
import HoldfastHandshake
internal import HoldfastTrust
internal import NIOCore
internal import NIOPosix

/// The outbound connection to one peer, which sends frames and reconnects after a failure.
///
///               connected                       accepted
///     dialing ────────────▶ awaitingHelloReply ──────────▶ up
///       ▲  │ failed                 │ closed                │ closed
///       │  ▼                        ▼                       │
///     backingOff ◀──────────────────────────────────────────┘
///
/// A link that is not standing stays idle until it is used, and closes when it no longer is.
///
/// Each connection attempt has a number, and late events from earlier attempts are ignored.
/// Confined to one event loop.
final class OutboundPeerConnection {
    enum Priority {
        /// The frame is written at once, whatever else is waiting.
        case urgent
        case normal
        /// The frame is sent only while no normal frame is waiting.
        case bulk
    }

    private enum Phase {
        case idle
        case dialing(since: NIODeadline)
        case awaitingHelloReply(any Channel, deadline: Scheduled<Void>)
        case up(any Channel, since: NIODeadline)
        case backingOff(Scheduled<Void>)
        case stopped
    }

    let host: HostName
    private(set) var droppedFrameCount: UInt64 = 0

    private(set) var addresses: AddressCandidates
    /// The address of the current connection attempt, until the peer is authenticated there.
    private var unverifiedAddress: PeerAddress?
    /// Whether the remote end of the current attempt has the wrong key, so that no reply can open the link.
    private(set) var isProbing = false
    /// The address of the current connection or connection attempt.
    private(set) var address: PeerAddress?
    private let loop: any EventLoop
    private var network: PeerNetwork?
    private var phase = Phase.idle
    private var attempt: UInt64 = 0
    private var backoff = Backoff()
    /// Whether the link stays connected without traffic.
    var isStanding = true {
        didSet { if self.isStanding != oldValue, self.network != nil { self.use() } }
    }
    /// When the link was last used, or `nil` if it has been closed for that reason.
    private var lastUse: NIODeadline?
    private var idleTimer: Scheduled<Void>?
    /// The frames that wait for the first attempt to connect, or `nil` if that attempt has ended.
    private var waiting: (frames: [[UInt8]], byteCount: Int)?
    /// The number of bytes queued on the current connection that the socket has not accepted yet.
    ///
    /// It excludes small frames that were written while the channel was writable. The channel's
    /// high watermark limits those to 64 KiB.
    private var unsentByteCount = 0
    /// The frames that wait until little other data is unsent.
    private var normalFrames = FrameQueue()
    private var bulkFrames = FrameQueue()
    private var isWriteScheduled = false

    /// How long a connection must stay up before the reconnect backoff is reset.
    private static let minimumStableUptime = TimeAmount.seconds(1)
    private static let connectTimeout = TimeAmount.seconds(1)
    /// The time after which a pending connection attempt has probably lost its first packet.
    private static let stalledDialThreshold = TimeAmount.milliseconds(200)
    /// How long sent data may remain unacknowledged before the connection is closed, in
    /// milliseconds.
    ///
    /// Without this limit, a peer that becomes reachable again could wait up to two minutes for the
    /// next retransmission.
    private static let userTimeoutMilliseconds = 3000
    /// The maximum number of unsent bytes that have left the queues, and separately of those in the socket.
    ///
    /// This bounds the data that can be ahead of an urgent frame.
    private static let maxUnsentBytes = 64 * 1024

    init(to host: HostName, at addresses: AddressCandidates, loop: any EventLoop) {
        self.host = host
        self.addresses = addresses
        self.loop = loop
    }

    var isUp: Bool {
        if case .up = self.phase { true } else { false }
    }

    func start(reportingTo network: PeerNetwork) {
        self.network = network
        self.dial()
    }

    // MARK: Connecting on demand

    /// Whether the link was idle, and its first attempt to connect has no result yet.
    var isOpening: Bool { self.waiting != nil }

    /// Whether the link is not standing, and has connected within the last seconds.
    var hasJustOpened: Bool {
        guard !self.isStanding, case .up(_, let since) = self.phase else { return false }
        return .now() < since + .milliseconds(Int64(Self.userTimeoutMilliseconds))
    }

    /// Keeps the link connected for the idle timeout, and dials if it is idle.
    func use() {
        guard let timeout = self.network?.idleTimeout else { return }
        let wasAsleep = self.lastUse == nil
        self.lastUse = .now()
        if self.idleTimer == nil { self.scheduleIdleCheck(in: timeout) }
        guard wasAsleep, case .idle = self.phase else { return }
        self.waiting = ([], 0)
        self.dial()
    }

    /// Notes a frame from the peer, which keeps an open link from closing.
    func didReceiveFrame() { if !self.isStanding, self.lastUse != nil { self.lastUse = .now() } }

    private func scheduleIdleCheck(in delay: TimeAmount) {
        self.idleTimer = self.loop.assumeIsolated().scheduleTask(in: delay) {
            self.idleTimer = nil
            guard let network = self.network, let lastUse = self.lastUse else { return }
            let remaining = lastUse + network.idleTimeout - .now()
            guard remaining <= .zero else { return self.scheduleIdleCheck(in: remaining) }
            self.lastUse = nil
            guard !self.isStanding else { return }
            _ = self.close(to: .idle)
            self.backoff = Backoff()
            network.linkIsIdle(to: self.host)
        }
    }

    /// Holds a frame back if the link is opening, and returns whether it did.
    private func holdBack(_ frame: [UInt8]) -> Bool {
        if !self.isStanding { self.use() }
        guard let count = self.waiting?.byteCount, count + frame.count <= Limits.peerBacklogBytes
        else { return false }
        self.waiting?.frames.append(frame)
        self.waiting?.byteCount += frame.count
        return true
    }

    // MARK: Connecting and sending

    /// Updates the peer's advertised address.
    ///
    /// An established connection is kept.
    func updateAdvertisedAddress(to address: PeerAddress) {
        if self.addresses.recordAdvertised(address) { self.redial() }
    }

    /// Records an address at which the peer was authenticated on another connection.
    func recordVerifiedAddress(_ address: PeerAddress) {
        if !self.isUp, !self.addresses.recordVerified(address) { self.redial() }
    }

    /// Sets the untested address to dial if the other addresses fail.
    func setGuessedAddress(_ address: PeerAddress?) { self.addresses.guess = address }

    private func redial() {
        switch self.phase {
        case .backingOff(let timer):
            timer.cancel()
            self.dial()
        case .idle: if self.network != nil { self.dial() }
        case .dialing: self.dial()
        case .awaitingHelloReply, .up, .stopped: break
        }
    }

    /// Stops the link permanently.
    ///
    /// The returned future completes when the connection, if any, is closed.
    func stop() -> EventLoopFuture<Void> {
        self.network = nil
        self.idleTimer?.cancel()
        return self.close(to: .stopped)
    }

    private func close(to next: Phase) -> EventLoopFuture<Void> {
        let phase = exchange(&self.phase, with: next)
        self.attempt += 1
        self.dropUnsent()
        switch phase {
        case .awaitingHelloReply(let channel, let deadline):
            deadline.cancel()
            return channel.close()
        case .up(let channel, _): return channel.close()
        case .backingOff(let timer): timer.cancel()
        case .idle, .dialing, .stopped: break
        }
        return self.loop.makeSucceededVoidFuture()
    }

    /// Dials immediately, skipping any backoff.
    ///
    /// Called when the peer has just connected to this host and is therefore probably reachable.
    func dialNow() {
        if !self.isStanding { self.use() }
        switch self.phase {
        case .backingOff(let timer): timer.cancel()
        case .dialing(let since) where since + Self.stalledDialThreshold <= .now(): break
        case .idle, .dialing, .awaitingHelloReply, .up, .stopped: return
        }
        self.addresses.startRound()
        self.dial()
    }

    /// Writes a frame to the socket, queues it behind others of its priority, or drops it.
    func send(_ frame: [UInt8], as priority: Priority) {
        guard !self.holdBack(frame) else { return }
        let backlog =
            switch priority {
            case .urgent: self.unsentByteCount
            case .normal: self.normalFrames.byteCount
            case .bulk: self.bulkFrames.byteCount
            }
        guard case .up(let channel, _) = self.phase, Self.hasValidSize(frame),
            backlog + frame.count <= Limits.peerBacklogBytes
        else {
            self.droppedFrameCount += 1
            return
        }
        // Counting needs a promise, which costs as much as the encryption of a small frame.
        let isUncounted = frame.count <= FrameDecoder.fragmentBytes && channel.isWritable
        switch priority {
        case .bulk:
            self.bulkFrames.append(frame)
            self.scheduleWrite()
        case .normal where !isUncounted || !self.normalFrames.isEmpty:
            self.normalFrames.append(frame)
            self.scheduleWrite()
        case .normal, .urgent:
            var bytes = ByteBufferAllocator().buffer(
                capacity: FrameDecoder.headerBytes + frame.count)
            bytes.writeFrame(frame)
            guard isUncounted else { return self.writeCounted(bytes, to: channel) }
            channel.pipeline.syncOperations.writeAndFlush(NIOAny(bytes), promise: nil)
        }
    }

    /// Returns whether the receiver accepts the frame, instead of closing the connection.
    private static func hasValidSize(_ frame: [UInt8]) -> Bool {
        !frame.isEmpty && frame.count <= Limits.peerFrameBytes
    }

    private var hasQueuedFrames: Bool { !self.normalFrames.isEmpty || !self.bulkFrames.isEmpty }

    /// Writes queued frames in a later task, so that the caller's urgent frames go first.
    private func scheduleWrite() {
        guard self.hasQueuedFrames, self.unsentByteCount < Self.maxUnsentBytes,
            !self.isWriteScheduled
        else { return }
        self.isWriteScheduled = true
        self.loop.assumeIsolated().execute {
            self.isWriteScheduled = false
            self.writeQueuedFrames()
        }
    }

    private func writeQueuedFrames() {
        guard case .up(let channel, _) = self.phase else { return }
        var bytes = ByteBuffer()
        while self.hasQueuedFrames, self.unsentByteCount + bytes.readableBytes < Self.maxUnsentBytes
        {
            // The fragments of two frames must not alternate.
            let mustFinishBulk = self.bulkFrames.isInProgress && self.normalFrames.needsFragments
            if self.normalFrames.isEmpty || mustFinishBulk {
                self.bulkFrames.writeNext(to: &bytes)
            } else {
                self.normalFrames.writeNext(to: &bytes)
            }
        }
        if bytes.readableBytes > 0 { self.writeCounted(bytes, to: channel) }
    }

    /// Writes bytes, and counts them in `unsentByteCount` until the socket has accepted them.
    private func writeCounted(_ bytes: ByteBuffer, to channel: any Channel) {
        let (attempt, size) = (self.attempt, bytes.readableBytes)
        self.unsentByteCount += size
        channel.writeAndFlush(bytes).assumeIsolated().whenComplete { _ in
            guard attempt == self.attempt else { return }
            self.unsentByteCount -= size
            self.scheduleWrite()
        }
    }

    /// The fingerprint of this host's key when the current connection attempt started.
    private var presentedKey: Identifier128?
    /// The key fingerprint that the peer had on record for this host when it last accepted a hello.
    private(set) var keyKnownToPeer: Identifier128?

    private func dial() {
        if case .stopped = self.phase { return }
        guard self.isStanding || self.lastUse != nil, let address = self.addresses.next,
            let security = self.network?.security
        else {
            self.dropWaiting()
            return self.phase = .idle
        }
        (self.address, self.unverifiedAddress) = (address, address)
        self.attempt += 1
        self.phase = .dialing(since: .now())
        self.presentedKey = security.fingerprint
        let attempt = self.attempt
        let this = NIOLoopBound(self, eventLoop: self.loop)
        let bootstrap = ClientBootstrap(group: self.loop)
            .connectTimeout(Self.connectTimeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.tcpOption(.userTimeout), value: Self.userTimeoutMilliseconds)
            // With this option, traffic resumes about 0.2 s after a one-second outage, instead of
            // after another second.
            .channelOption(.tcpOption(.thinLinearTimeouts), value: 1)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(.tcpOption(.notSentLowWatermark), value: Self.maxUnsentBytes)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try CloseOnErrorReceiveBufferAllocator.install(on: channel)
                    // Older kernels do not support this option. They just take longer to reach a
                    // peer again.
                    try? channel.syncOptions?.setOption(
                        .tcpOption(.maxRetransmissionTimeout), value: 1000)
                    let host = this.value.host
                    let gate = try HandshakeGate(
                        adding: security.clientHandler(for: host), to: channel,
                        origin: "dialed as \(host)",
                        isExpected: true, helloBytes: PeerHello.byteLimit)
                    try channel.pipeline.syncOperations.addHandler(
                        OutboundPeerHandler(link: this.value, attempt: attempt, gate))
                }
            }
        self.connect(bootstrap, address).assumeIsolated().whenComplete { result in
            switch result {
            case .success(let channel): self.didConnect(channel, attempt: attempt)
            case .failure: self.didClose(attempt: attempt)
            }
        }
    }

    private func connect(
        _ bootstrap: ClientBootstrap, _ address: PeerAddress
    ) -> EventLoopFuture<any Channel> {
        if let numeric = try? SocketAddress(ipAddress: address.host, port: Int(address.port)) {
            return bootstrap.connect(to: numeric)
        }
        return bootstrap.connect(host: address.host, port: Int(address.port))
    }

    private func didConnect(_ channel: any Channel, attempt: UInt64) {
        guard attempt == self.attempt, case .dialing = self.phase, channel.isActive else {
            channel.close(promise: nil)
            return
        }
        let deadline = self.loop.assumeIsolated().scheduleTask(in: InboundPeerHandler.helloTimeout)
        {
            if attempt == self.attempt { channel.close(promise: nil) }
        }
        // The hello is sent after the TLS handshake has authenticated the peer.
        self.phase = .awaitingHelloReply(channel, deadline: deadline)
    }
}

/// Callbacks from the connection's channel handler.
extension OutboundPeerConnection {
    /// Verifies the peer's key after the TLS handshake, and sends the hello.
    ///
    /// An unknown agent gets only a probe.
    ///
    /// - Returns: Whether to keep the connection open.
    func didCompleteHandshake(with key: TLSPeerPublicKey?, attempt: UInt64) -> Bool {
        guard attempt == self.attempt, case .awaitingHelloReply(let channel, _) = self.phase,
            let network = self.network, let address = self.address
        else { return false }
        var hello = network.makeHello(to: self.host)
        self.isProbing = key.flatMap { network.key(of: self.host).map($0.authenticates) } != true
        if self.isProbing {
            guard network.link(self, didReceiveUnexpectedKey: key, at: address),
                hello.cluster != nil
            else { return false }
            hello.isProbe = true
        } else {
            self.unverifiedAddress = nil
            guard self.addresses.recordVerified(address) else { return false }
            hello.fallback = self.addresses.fallback(to: address)
        }
        var buffer = ByteBuffer()
        buffer.writeInitialFrame(hello.bytes)
        channel.writeAndFlush(buffer, promise: nil)
        return true
    }

    /// Handles the peer's reply to the hello.
    ///
    /// - Returns: Whether to keep the connection open.
    func handleHelloReply(_ reply: PeerHelloReply, attempt: UInt64) -> Bool {
        guard attempt == self.attempt,
            case .awaitingHelloReply(let channel, let deadline) = self.phase
        else { return false }
        deadline.cancel()
        guard !self.isProbing else {
            // Nothing that an unknown agent says about this host counts.
            if let cluster = reply.cluster {
                self.network?.linkWasRejected(.unexpectedKey, by: self.host, cluster: cluster)
            }
            return false
        }
        guard reply.status == .accepted else {
            self.network?.linkWasRejected(reply.status, by: self.host, cluster: reply.cluster)
            return false
        }
        self.phase = .up(channel, since: .now())
        self.keyKnownToPeer = reply.key ?? self.presentedKey
        for frame in self.waiting.take()?.frames ?? [] { self.send(frame, as: .normal) }
        self.network?.linkIsUp(to: self.host)
        return true
    }

    func reject(_ reason: PeerConnectionCloseReason, attempt: UInt64) {
        guard attempt == self.attempt else { return }
        self.network?.reject(reason, from: self.address)
    }

    /// Discards the unsent frames of a closed connection, because the peer may never return.
    private func dropUnsent() {
        self.dropWaiting()
        self.droppedFrameCount += UInt64(self.normalFrames.count + self.bulkFrames.count)
        self.unsentByteCount = 0
        (self.normalFrames, self.bulkFrames) = (FrameQueue(), FrameQueue())
    }

    private func dropWaiting() {
        self.droppedFrameCount += UInt64(self.waiting.take()?.frames.count ?? 0)
    }

    /// Handles the end of a connection or connection attempt, and schedules the next attempt.
    func didClose(attempt: UInt64) {
        guard attempt == self.attempt else { return }
        self.attempt += 1
        var wasUp = false
        switch self.phase {
        case .stopped: return
        case .awaitingHelloReply(_, let deadline): deadline.cancel()
        case .up(_, let since):
            wasUp = true
            self.dropUnsent()
            if since + Self.minimumStableUptime <= .now() { self.backoff = Backoff() }
        case .idle, .dialing, .backingOff: break
        }
        var generator = SystemRandomNumberGenerator()
        let failed = self.unverifiedAddress.take()
        if failed == nil { self.addresses.startRound() }
        let hasAlternative = failed.map { self.addresses.recordFailure($0) } ?? false
        if !hasAlternative { self.dropWaiting() }
        let delay = hasAlternative ? .zero : self.backoff.next(using: &generator)
        let timer = self.loop.assumeIsolated().scheduleTask(
            in: .nanoseconds(delay.wholeNanoseconds)
        ) {
            self.dial()
        }
        self.phase = .backingOff(timer)
        if wasUp { self.network?.linkIsDown(to: self.host) }
    }
}
