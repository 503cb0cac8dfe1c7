package import HoldfastAddresses
package import HoldfastCore
package import HoldfastListeners
internal import HoldfastTrust
package import NIOCore
internal import NIOPosix
import Synchronization

/// Provides best-effort delivery of frames between this host and its peers.
///
/// The set of peers can change at any time. A host sends only on its outbound connections, and
/// receives only on its inbound ones. It stays connected to its standing peers, and dials any other
/// peer when one of the two sends a frame. Frames of one priority arrive in order
/// and at most once. A frame is dropped and counted if the peer is disconnected or reads too
/// slowly. Consensus requires no stronger guarantee.
///
/// Confined to one event loop, on which all calls and callbacks run.
package final class PeerNetwork {
    package let localHost: HostName
    /// The address that the listening socket is bound to.
    ///
    /// It is set when `start` succeeds.
    package private(set) var localAddress: PeerAddress?
    /// The number of connections that were closed because of invalid or missing input.
    package private(set) var rejectionCount: UInt64 = 0
    /// Receives each inbound socket that is meant for the `PortProxy`.
    ///
    /// The socket is not authenticated yet.
    let onProxyConnection: ((CInt, _ hasPass: Bool) -> Void)?
    /// Called when the state of a peer's connections changes.
    ///
    /// The state is `nil` after the peer is removed.
    private let onRouteChange: (HostName, PeerConnectionState?) -> Void
    /// The address to advertise in hellos, or `nil` to advertise the listening address.
    package var advertisedAddress: PeerAddress?
    /// Peer addresses that worked before a restart.
    ///
    /// Each is used when its peer first appears in the member list.
    package var savedAddresses: [HostName: PeerAddress] = [:]

    /// The peers to stay connected to without traffic, or `nil` for all.
    package var standingPeers: Set<HostName>? {
        didSet {
            for (host, peer) in self.peers {
                peer.link.isStanding = self.standingPeers?.contains(host) ?? true
            }
        }
    }
    /// The time without traffic after which the connection to any other peer is closed.
    package var idleTimeout = TimeAmount.seconds(30)

    private let incarnation: UInt64
    private let directoryID: Identifier128
    private let silenceTimeout: Duration
    let security: PeerTLSContext
    private let listenAddress: PeerAddress
    /// This host's address in the member list, which may be out of date.
    private var listedAddress: PeerAddress?
    private let loop: any EventLoop
    private var peers: [HostName: Peer] = [:]
    /// The inbound connections that have not sent a hello yet.
    private var awaitingHello = UnauthenticatedConnections()
    /// The connections whose one-shot request is waiting for a response.
    private var pendingRequests: [ObjectIdentifier: any Channel] = [:]
    private let listeners: Listeners
    private var listener: (any Channel)?
    private var isStopped = false
    private var delegate: (any PeerNetworkDelegate)?

    /// A class, because every frame looks its peer up, and copying the fields would be slow.
    private final class Peer {
        let link: OutboundPeerConnection
        /// The peer's entry in the latest member list.
        var info: PeerInfo
        var inbound: (any Channel)?
        /// The agent process that has opened `inbound`.
        var claim = PeerNameClaim()
        /// The address through which the peer's inbound connection reached this host.
        var inboundRoute: PeerConnectionState.Inbound?
        /// Whether the newest connection was opened while no connection existed in the other
        /// direction.
        var isOneWay = false

        init(link: OutboundPeerConnection, info: PeerInfo) {
            self.link = link
            self.info = info
        }
    }

    /// Creates a peer network.
    ///
    /// It does not listen or dial until `start` is called.
    ///
    /// - Parameters:
    ///   - localHost: The name by which peers know this host.
    ///   - incarnation: A random ID of this process. It distinguishes a host that reconnects from a
    ///     second host with the same name.
    ///   - directoryID: The ID of this host's data directory.
    ///   - listenAddress: The address to listen at. Port 0 selects any free port.
    ///   - advertisedAddress: The address to advertise, if it differs from the listening address.
    ///   - silenceTimeout: How long a peer's process may send no frames before another process can
    ///     take over its name.
    ///   - security: This host's TLS credentials.
    ///   - listeners: The provider of the listening socket.
    ///   - loop: The event loop on which all calls are made, including this one.
    ///   - delegate: The receiver of all callbacks. It is retained until `stop`.
    ///   - onProxyConnection: The receiver of the proxy's sockets, or `nil` to close them.
    ///   - onRouteChange: The receiver of the state of each peer's connections.
    package init(
        localHost: HostName, incarnation: UInt64, directoryID: Identifier128,
        listenAddress: PeerAddress,
        advertisedAddress: PeerAddress? = nil, silenceTimeout: Duration, security: PeerTLSContext,
        listeners: Listeners = Listeners(),
        loop: any EventLoop, delegate: any PeerNetworkDelegate,
        onProxyConnection: ((CInt, _ hasPass: Bool) -> Void)?,
        onRouteChange: @escaping (HostName, PeerConnectionState?) -> Void
    ) {
        loop.preconditionInEventLoop()
        self.localHost = localHost
        self.incarnation = incarnation
        self.directoryID = directoryID
        self.silenceTimeout = silenceTimeout
        self.security = security
        self.listenAddress = listenAddress
        self.listeners = listeners
        self.advertisedAddress = advertisedAddress
        self.loop = loop
        self.delegate = delegate
        (self.onProxyConnection, self.onRouteChange) = (onProxyConnection, onRouteChange)
    }

    /// Updates the set of peers, connecting to new ones and disconnecting from those that are no
    /// longer listed.
    ///
    /// A listed address is only a hint. It replaces the address from the peer's hello only if it
    /// differs from the previously listed address.
    ///
    /// - Parameter peers: The members of the cluster. The entry for this host is not dialed.
    package func set(peers: [PeerInfo]) {
        self.loop.preconditionInEventLoop()
        guard !self.isStopped else { return }
        self.listedAddress = peers.first { $0.host == self.localHost }?.address
        let (names, key) = (Set(peers.map(\.host)), self.security.key)
        self.security.passes.withLock { $0.derive(for: Array(names), from: key) }
        for name in self.peers.keys.sorted() where !names.contains(name) { self.removePeer(name) }
        for peer in peers where peer.host != self.localHost {
            // A new directory ID means a different host with the same name. After a key change,
            // connections that used the old key must close.
            if let existing = self.peers[peer.host],
                existing.info.directoryID != peer.directoryID || existing.info.key != peer.key
            {
                // Keep the verified address across a key change, because the listed address may be
                // unreachable from this host.
                if existing.info.directoryID == peer.directoryID {
                    self.savedAddresses[peer.host] = existing.link.addresses.verified
                }
                self.removePeer(peer.host)
            }
            if let existing = self.peers[peer.host] {
                let previousAddress = existing.info.address
                existing.info = peer
                guard let address = peer.address, address != previousAddress else { continue }
                existing.link.updateAdvertisedAddress(to: address)
            } else {
                let addresses = AddressCandidates(
                    advertised: peer.address,
                    verified: self.savedAddresses.removeValue(forKey: peer.host))
                let link = OutboundPeerConnection(to: peer.host, at: addresses, loop: self.loop)
                link.isStanding = self.standingPeers?.contains(peer.host) ?? true
                self.peers[peer.host] = Peer(link: link, info: peer)
                if addresses.verified != nil { self.reportRoute(of: peer.host) }
                if self.listener != nil { link.start(reportingTo: self) }
            }
        }
    }

    /// Records an address at which a peer was authenticated, for use in later connection attempts.
    package func recordVerifiedAddress(of host: HostName, at address: PeerAddress) {
        self.loop.preconditionInEventLoop()
        guard let link = self.peers[host]?.link, link.addresses.verified != address else { return }
        link.recordVerifiedAddress(address)
        self.reportRoute(of: host)
    }

    private func reportRoute(of host: HostName) {
        guard !self.isStopped else { return }
        let route = self.peers[host].map { peer in
            PeerConnectionState(
                advertised: peer.link.addresses.advertised, verified: peer.link.addresses.verified,
                isConnected: peer.link.isUp, inbound: peer.inboundRoute, isOneWay: peer.isOneWay)
        }
        self.onRouteChange(host, route)
    }

    private func removePeer(_ host: HostName) {
        guard let peer = self.peers.removeValue(forKey: host) else { return }
        let wasUp = peer.link.isUp
        _ = peer.link.stop()
        peer.inbound?.close(promise: nil)
        if wasUp { self.delegate?.peerDown(host) }
        self.reportRoute(of: host)
    }

    /// Starts listening, and then dials all known peers.
    ///
    /// - Returns: A future that fails with `PeerListenError` if this host cannot listen. The call
    ///   can then be retried.
    package func start() -> EventLoopFuture<Void> {
        self.loop.preconditionInEventLoop()
        let this = NIOLoopBound(self, eventLoop: self.loop)
        let bootstrap = ServerBootstrap(group: self.loop)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.keepAliveIdle), value: 5)
            .childChannelOption(.tcpOption(.keepAliveInterval), value: 1)
            .childChannelOption(.tcpOption(.keepAliveCount), value: 3)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try CloseOnErrorReceiveBufferAllocator.install(on: channel)
                    let handler = InboundPeerHandler(network: this.value)
                    try channel.pipeline.syncOperations.addHandlers(
                        ProtocolSniffer(network: this.value, handler: handler), handler)
                }
            }
        return self.listeners.listen(
            bootstrap, at: self.listenAddress, isDualStack: true, on: self.loop
        )
        .assumeIsolated()
        .flatMapErrorThrowing { error in
            throw PeerListenError(error, listeningAt: self.listenAddress)
        }
        .flatMapThrowing { try self.didStartListening($0) }
        .nonisolated()
    }

    /// Closes the listener and all connections.
    ///
    /// The delegate receives no further callbacks.
    package func stop() -> EventLoopFuture<Void> {
        self.loop.preconditionInEventLoop()
        self.isStopped = true
        self.delegate = nil
        var closeFutures: [EventLoopFuture<Void>] = []
        for peer in self.sortedPeers {
            closeFutures.append(peer.link.stop())
            if let channel = peer.inbound { closeFutures.append(channel.close()) }
        }
        closeFutures += self.awaitingHello.channels.map { $0.close() }
        closeFutures += self.pendingRequests.values.map { $0.close() }
        if let listener = self.listener { closeFutures.append(self.listeners.close(listener)) }
        return EventLoopFuture.andAllComplete(closeFutures, on: self.loop)
    }

    /// Sends a frame to a peer, or drops it if the peer is disconnected or its backlog is full.
    ///
    /// Each call writes to the socket and wakes a thread on the peer, so the caller should combine
    /// its messages into few frames.
    ///
    /// - Parameters:
    ///   - frame: The payload, of 1 to `Limits.peerFrameBytes` bytes. A frame of any other size is
    ///     dropped.
    ///   - host: The receiver. A frame to a host that is not a peer is dropped.
    package func send(_ frame: [UInt8], to host: HostName) {
        self.loop.preconditionInEventLoop()
        self.peers[host]?.link.send(frame, as: .normal)
    }

    /// Sends a small frame ahead of all waiting frames, even in the middle of a large one (P18).
    package func sendUrgent(_ frame: [UInt8], to host: HostName) {
        self.loop.preconditionInEventLoop()
        self.peers[host]?.link.send(frame, as: .urgent)
    }

    /// Sends one frame of a large transfer at low priority.
    ///
    /// Frames passed to `send` can overtake it.
    package func sendBulk(_ frame: [UInt8], to host: HostName) {
        self.loop.preconditionInEventLoop()
        self.peers[host]?.link.send(frame, as: .bulk)
    }

    /// Returns whether the outbound connection to `host` is established.
    ///
    /// Otherwise frames to the host are dropped.
    package func isUp(_ host: HostName) -> Bool { self.peers[host]?.link.isUp ?? false }

    /// Returns whether this host has connected to the peer, but the peer has not connected back.
    package func isOneWay(to host: HostName) -> Bool {
        self.peers[host].map { $0.link.isUp && $0.isOneWay } ?? false
    }

    /// Dials a peer that is not a standing one, and stays connected for the idle timeout.
    package func dial(_ host: HostName) {
        if let link = self.peers[host]?.link, !link.isStanding { link.use() }
    }

    /// Dials the peers that knew an earlier key of this host, so that they confirm the new one.
    package func dialPeersWithOldKey() {
        for (host, key) in self.keysKnownToPeers where key != self.security.fingerprint {
            self.dial(host)
        }
    }

    /// Returns whether a peer has been dialed on demand, and the attempt has no result yet.
    package func isDialing(_ host: HostName) -> Bool { self.peers[host]?.link.isOpening ?? false }

    /// Returns whether a peer that was dialed on demand has accepted the connection just now.
    package func hasJustAccepted(_ host: HostName) -> Bool {
        self.peers[host]?.link.hasJustOpened ?? false
    }

    /// The key fingerprint that each peer had on record for this host when it last accepted a
    /// connection from it.
    package var keysKnownToPeers: [HostName: Identifier128] {
        self.peers.compactMapValues(\.link.keyKnownToPeer)
    }

    /// Returns the total number of frames to `host` that were dropped.
    package func droppedFrameCount(to host: HostName) -> UInt64 {
        self.peers[host]?.link.droppedFrameCount ?? 0
    }

    private func didStartListening(_ channel: any Channel) throws(PeerListenError) {
        guard !self.isStopped else {
            self.listeners.close(channel)
            throw .stopped(self.listenAddress)
        }
        self.listener = channel
        self.localAddress = channel.localAddress.flatMap(PeerAddress.init(socket:))
        for peer in self.sortedPeers { peer.link.start(reportingTo: self) }
    }

    private var sortedPeers: [Peer] {
        self.peers.sorted { $0.key < $1.key }.map(\.value)
    }
}

/// Callbacks from inbound connections.
extension PeerNetwork {
    /// Registers a new inbound connection that has yet to send a hello, and evicts an older one if
    /// there are too many.
    ///
    /// Returns `false` if the network is stopped.
    @discardableResult
    func registerInbound(_ channel: any Channel, hasPass: Bool = false) -> Bool {
        guard !self.isStopped else { return false }
        if let oldest = self.awaitingHello.add(channel, hasPass: hasPass) {
            self.reject(
                .tooManyConnections, from: oldest.remoteAddress.flatMap(PeerAddress.init(socket:)))
            oldest.close(promise: nil)
        }
        return true
    }

    private static var nanoseconds: Int64 { Int64(NIODeadline.now().uptimeNanoseconds) }

    private func removeFromAwaitingHello(_ channel: any Channel) {
        self.awaitingHello.remove(channel)
    }

    func hasPeer(with key: Identifier128) -> Bool {
        self.peers.values.contains { $0.info.key == key }
    }

    /// Validates a hello and, if it is accepted, makes `channel` the inbound connection from its
    /// sender.
    ///
    /// The channel replaces an earlier connection from the same process, which must have lost that
    /// connection.
    ///
    /// If two processes use the same host name, `PeerNameClaim` decides (S12).
    ///
    /// - Parameters:
    ///   - hello: The hello that was received.
    ///   - key: The key that the sender authenticated with.
    ///   - channel: The connection on which the hello arrived.
    /// - Returns: The status to send in the reply.
    func handleHello(
        _ hello: PeerHello, key: TLSPeerPublicKey, from channel: any Channel
    ) -> PeerHelloStatus {
        guard hello.receiver == self.localHost else { return .wrongReceiver }
        guard let peer = self.peers[hello.sender], peer.info.directoryID == hello.directoryID else {
            let isRetired = self.delegate?.hasRetired(hello.directoryID, of: hello.sender) == true
            return isRetired ? .removed : .unknownSender
        }
        let (process, silence, now) = (hello.incarnation, self.silenceTimeout, Self.nanoseconds)
        guard key.authenticates(peer.info.key), !hello.isProbe else {
            // M20: a copy from before a change of the key must stop too.
            return peer.claim.isHeld(against: process, silence: silence, atNanoseconds: now)
                ? .nameTaken : .wrongKey
        }
        switch peer.claim.admit(process, silence: silence, atNanoseconds: now) {
        case .accepted: break
        case .inUse: return .nameTaken
        case .cloned: return .cloned
        }
        let previous = peer.inbound
        peer.inbound = channel
        peer.inboundRoute = PeerConnectionState.Inbound(
            local: channel.localAddress.flatMap(PeerAddress.init(socket:)),
            fallback: hello.fallback)
        peer.isOneWay = !peer.link.isUp
        self.removeFromAwaitingHello(channel)
        previous?.close(promise: nil)
        peer.link.setGuessedAddress(
            try? PeerAddress(host: channel.remoteIP, port: hello.address.port))
        peer.link.updateAdvertisedAddress(to: hello.address)
        peer.link.dialNow()
        self.reportRoute(of: hello.sender)
        return .accepted
    }

    /// Reports a rejected hello, and returns the description of this host's cluster for the reply.
    func describeCluster(rejecting hello: PeerHello, as status: PeerHelloStatus) -> [UInt8]? {
        hello.cluster.flatMap {
            self.delegate?.didRejectHello(status, of: hello.sender, cluster: $0)
        }
    }

    /// Passes a one-shot request from an unauthenticated peer to the delegate.
    ///
    /// - Returns: `false` if the request is empty or too many requests are pending.
    func handleRequest(
        _ request: [UInt8], on channel: any Channel, from address: PeerAddress?,
        key: TLSPeerPublicKey, _ respond: @escaping ([UInt8]) -> Void
    ) -> Bool {
        self.removeFromAwaitingHello(channel)
        let remoteIP = channel.remoteIP
        let countFromSameIP = self.pendingRequests.values.count { $0.remoteIP == remoteIP }
        guard self.pendingRequests.count < OneShotPeerRequest.maxConcurrentRequests,
            countFromSameIP < OneShotPeerRequest.maxConcurrentRequests / 2,
            !request.isEmpty
        else { return false }
        self.pendingRequests[ObjectIdentifier(channel)] = channel
        self.delegate?.didReceiveRequest(request, from: address, key: key, respond)
        return true
    }

    /// Returns whether `channel` is still the active inbound connection from `host`.
    func isCurrent(_ channel: any Channel, of host: HostName) -> Bool {
        self.peers[host]?.inbound === channel
    }

    func handleFrame(_ frame: [UInt8], from host: HostName) {
        let peer = self.peers[host]
        peer?.claim.didReceiveFrame(atNanoseconds: Self.nanoseconds)
        peer?.link.didReceiveFrame()
        self.delegate?.didReceive(frame, from: host)
    }

    func inboundDidClose(_ channel: any Channel, of host: HostName?) {
        self.removeFromAwaitingHello(channel)
        self.pendingRequests[ObjectIdentifier(channel)] = nil
        guard let host, let peer = self.peers[host], peer.inbound === channel else { return }
        (peer.inbound, peer.inboundRoute, peer.isOneWay) = (nil, nil, false)
        peer.claim.didClose()
        peer.link.setGuessedAddress(nil)
        self.reportRoute(of: host)
    }

    func reject(_ reason: PeerConnectionCloseReason, from address: PeerAddress?) {
        self.rejectionCount += 1
        self.delegate?.didRejectConnection(reason, from: address, count: self.rejectionCount)
    }
}

/// Callbacks from outbound connections.
extension PeerNetwork {
    func makeHello(to host: HostName) -> PeerHello {
        // If the configured port is 0, use the port that the kernel assigned.
        let bound =
            self.listenAddress.port == 0
            ? self.localAddress ?? self.listenAddress : self.listenAddress
        var hello = PeerHello(
            sender: self.localHost, receiver: host, incarnation: self.incarnation,
            directoryID: self.directoryID, address: self.advertisedAddress ?? bound)
        hello.cluster = self.delegate?.describeCluster()
        return hello
    }

    /// Returns the fingerprint of the key that `host` must authenticate with.
    func key(of host: HostName) -> Identifier128? { self.peers[host]?.info.key }

    func linkIsUp(to host: HostName) {
        let isOneWay = self.peers[host]?.inbound == nil
        self.peers[host]?.isOneWay = isOneWay
        self.delegate?.peerUp(host)
        self.reportRoute(of: host)
    }

    func linkIsIdle(to host: HostName) {
        self.peers[host]?.isOneWay = false
        self.reportRoute(of: host)
    }

    func linkIsDown(to host: HostName) {
        self.peers[host]?.isOneWay = false
        self.delegate?.peerDown(host)
        self.reportRoute(of: host)
    }

    /// Handles an outbound connection whose remote end authenticated with a key other than the
    /// expected peer's.
    ///
    /// Hosts may have swapped addresses. If the key belongs to another peer, that peer is dialed at
    /// this address. If the key is this host's own, the expected peer may now have this host's
    /// previous address.
    ///
    /// - Returns: Whether an unknown agent answers at the peer's address, and may run a second cluster.
    func link(
        _ link: OutboundPeerConnection, didReceiveUnexpectedKey key: TLSPeerPublicKey?,
        at address: PeerAddress
    ) -> Bool {
        var status = PeerHelloStatus.unexpectedKey
        if key?.fingerprint == self.security.fingerprint {
            status = .connectedToSelf
            if link.addresses.guess == nil { link.setGuessedAddress(self.listedAddress) }
        } else if let known = key?.match(among: self.peers.values.map(\.info.key)),
            let other = self.peers.first(where: { $1.info.key == known })?.key
        {
            status = .wrongReceiver
            self.recordVerifiedAddress(of: other, at: address)
        }
        if address == link.addresses.advertised { self.linkWasRejected(status, by: link.host) }
        return status == .unexpectedKey && key != nil
    }

    func linkWasRejected(_ status: PeerHelloStatus, by host: HostName, cluster: [UInt8]? = nil) {
        self.delegate?.helloWasRejected(status, by: host, cluster: cluster)
    }
}
