import HoldfastAddresses
import HoldfastCore
import HoldfastTransport
import HoldfastTrust
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// A peer network delegate that records all callbacks in order.
final class PeerEventRecorder: PeerNetworkDelegate, Sendable {
    enum Event: Equatable {
        case frame([UInt8], from: String)
        case up(String)
        case down(String)
        case rejected(PeerConnectionCloseReason)
        case helloRejected(PeerHelloStatus, by: String)
        /// The description of a cluster in a rejected hello or in its reply.
        case cluster([UInt8], of: String)
        /// A one-shot request from an unauthenticated peer.
        ///
        /// The recorder responds with the same bytes in reverse order.
        case request([UInt8])
    }

    private let log = Mutex<[(event: Event, time: ContinuousClock.Instant)]>([])

    let cluster = Mutex<[UInt8]?>(nil)
    let retired = Mutex<[String]>([])

    var events: [Event] { self.log.withLock { $0 }.map { $0.event } }

    /// Returns the time at which `event` was first recorded.
    func time(of event: Event) -> ContinuousClock.Instant? {
        self.log.withLock { $0 }.first { $0.event == event }?.time
    }

    var frames: [[UInt8]] {
        self.events.compactMap { if case .frame(let frame, _) = $0 { frame } else { nil } }
    }

    var rejections: [PeerConnectionCloseReason] {
        self.events.compactMap { if case .rejected(let reason) = $0 { reason } else { nil } }
    }

    func didReceive(_ frame: [UInt8], from host: HostName) {
        self.add(.frame(frame, from: host.text))
    }
    func peerUp(_ host: HostName) { self.add(.up(host.text)) }
    func peerDown(_ host: HostName) { self.add(.down(host.text)) }
    func didRejectConnection(
        _ reason: PeerConnectionCloseReason, from address: PeerAddress?, count: UInt64
    ) {
        self.add(.rejected(reason))
    }
    func didReceiveRequest(
        _ request: [UInt8], from address: PeerAddress?, key: TLSPeerPublicKey,
        _ respond: @escaping ([UInt8]) -> Void
    ) {
        self.add(.request(request))
        respond(request.reversed())
    }
    func helloWasRejected(_ status: PeerHelloStatus, by host: HostName, cluster: [UInt8]?) {
        self.add(.helloRejected(status, by: host.text))
        if let cluster { self.add(.cluster(cluster, of: host.text)) }
    }
    func didRejectHello(_ status: PeerHelloStatus, of host: HostName, cluster: [UInt8]) -> [UInt8]?
    {
        self.add(.cluster(cluster, of: host.text))
        return self.describeCluster()
    }
    func describeCluster() -> [UInt8]? { self.cluster.withLock { $0 } }
    func hasRetired(_ directory: Identifier128, of host: HostName) -> Bool {
        self.retired.withLock { $0.contains(host.text) }
    }

    private func add(_ event: Event) { self.log.withLock { $0.append((event, .now)) } }
}

/// The kind of TLS key that a test host presents to its peers.
enum TestHostKey {
    case key
    /// The host uses a known name but does not have the matching key.
    case wrongKey
    /// The host has rotated its key, and its peers know only the old key.
    case rotatedKey

    /// The generated keys, by host name.
    private static let keys = Mutex<[String: HostKey]>([:])

    static func key(of name: String) throws -> HostKey {
        try self.keys.withLock { keys in
            if let key = keys[name] { return key }
            let key = try HostKey()
            keys[name] = key
            return key
        }
    }

    func tlsContext(of name: String) throws -> PeerTLSContext {
        switch self {
        case .key: try PeerTLSContext(Self.key(of: name))
        case .rotatedKey: try PeerTLSContext(Self.key(of: name).makeSuccessor())
        case .wrongKey: try PeerTLSContext(HostKey())
        }
    }
}

/// A peer network under test, with a record of the events that it reported.
///
/// Test hosts use a dedicated event loop, so that unrelated tests cannot delay them.
struct PeerTestHost {
    static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    let recorder = PeerEventRecorder()
    let loop = PeerTestHost.group.next()
    let port: UInt16
    let network: NIOLoopBound<PeerNetwork>

    /// Starts a host that listens on `port`.
    ///
    /// The host and all its `peers` use the loopback interface.
    init(
        _ name: String, port: UInt16, incarnation: UInt64 = 1, silence: Duration = .seconds(3600),
        key: TestHostKey = .key,
        peers: [(String, UInt16)]
    ) async throws {
        let local = try HostName(name)
        let listen = try PeerAddress(host: "127.0.0.1", port: port)
        let others = try Self.peers(peers)
        let (loop, recorder) = (self.loop, self.recorder)
        let security = try key.tlsContext(of: name)
        self.network = try await loop.submit {
            let network = PeerNetwork(
                localHost: local, incarnation: incarnation, directoryID: Self.directory,
                listenAddress: listen,
                silenceTimeout: silence, security: security, loop: loop,
                delegate: recorder, onProxyConnection: nil, onRouteChange: { _, _ in })
            network.set(peers: others)
            return NIOLoopBound(network, eventLoop: loop)
        }.get()
        let network = self.network
        try await loop.flatSubmit { network.value.start() }.get()
        self.port = try await loop.submit { network.value.localAddress?.port ?? 0 }.get()
    }

    /// The data directory identifier that all test hosts share.
    static let directory = Identifier128(high: 0, low: 7)

    private static func peers(_ peers: [(String, UInt16)]) throws -> [PeerInfo] {
        try peers.map {
            PeerInfo(
                host: try HostName($0.0), directoryID: Self.directory,
                key: try TestHostKey.key(of: $0.0).fingerprint,
                address: try PeerAddress(host: "127.0.0.1", port: $0.1))
        }
    }

    func set(peers: [(String, UInt16)], removed: [String] = []) async throws {
        let others = try Self.peers(peers)
        self.recorder.retired.withLock { $0 = removed }
        let network = self.network
        try await self.loop.submit { network.value.set(peers: others) }.get()
    }

    func recordVerifiedAddress(_ host: String, at port: UInt16) async throws {
        let name = try HostName(host)
        let address = try PeerAddress(host: "127.0.0.1", port: port)
        let network = self.network
        try await self.loop.submit { network.value.recordVerifiedAddress(of: name, at: address) }
            .get()
    }

    func send(_ frames: [[UInt8]], to host: String) async throws {
        let name = try HostName(host)
        let network = self.network
        try await self.loop.submit {
            for frame in frames { network.value.send(frame, to: name) }
        }.get()
    }

    /// Sends `frames` as bulk frames and then `others` as urgent frames, all in one event loop
    /// task.
    func sendBulk(_ frames: [[UInt8]], to host: String, then others: [[UInt8]]) async throws {
        let name = try HostName(host)
        let network = self.network
        try await self.loop.submit {
            for frame in frames { network.value.sendBulk(frame, to: name) }
            for frame in others { network.value.send(frame, to: name) }
        }.get()
    }

    func droppedFrameCount(to host: String) async throws -> UInt64 {
        let name = try HostName(host)
        let network = self.network
        return try await self.loop.submit { network.value.droppedFrameCount(to: name) }.get()
    }

    /// Returns the size in bytes of the hello that this host sends to `host`.
    func helloSize(to host: String) -> Int {
        PeerWireBytes.hello("a", to: host, address: "127.0.0.1:\(self.port)").count
    }

    func stop() async throws {
        let network = self.network
        try await self.loop.flatSubmit { network.value.stop() }.get()
    }
}

/// Waits until `condition` is true, and records a test failure if `timeout` elapses first.
func eventually(
    within timeout: Duration = .seconds(30), _ comment: Comment,
    location: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + timeout
    while ContinuousClock.now < deadline {
        if try await condition() { return }
        try await Task.sleep(for: .milliseconds(5))
    }
    #expect(try await condition(), comment, sourceLocation: location)
}
