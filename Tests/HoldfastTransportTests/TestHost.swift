import HoldfastCore
import HoldfastTransport
import HoldfastTrust
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// What a network told its delegate, in order.
final class Recorder: PeerNetworkDelegate, Sendable {
    enum Event: Equatable {
        case frame([UInt8], from: String)
        case up(String)
        case down(String)
        case rejected(Rejection)
        case refused(Verdict, by: String)
        /// A stranger's question, which is answered with its bytes in the other order.
        case asked([UInt8])
    }

    private let log = Mutex<[(event: Event, time: ContinuousClock.Instant)]>([])

    var events: [Event] { self.log.withLock { $0 }.map { $0.event } }

    /// When it was told first, however late that is looked at.
    func time(of event: Event) -> ContinuousClock.Instant? {
        self.log.withLock { $0 }.first { $0.event == event }?.time
    }

    var frames: [[UInt8]] {
        self.events.compactMap { if case .frame(let frame, _) = $0 { frame } else { nil } }
    }

    var rejections: [Rejection] {
        self.events.compactMap { if case .rejected(let reason) = $0 { reason } else { nil } }
    }

    func received(_ frame: [UInt8], from host: HostName) {
        self.add(.frame(frame, from: host.text))
    }
    func peerUp(_ host: HostName) { self.add(.up(host.text)) }
    func peerDown(_ host: HostName) { self.add(.down(host.text)) }
    func rejected(_ reason: Rejection, from address: PeerAddress?, count: UInt64) {
        self.add(.rejected(reason))
    }
    func asked(
        _ question: [UInt8], from address: PeerAddress?, key: PresentedKey,
        _ answer: @escaping ([UInt8]) -> Void
    ) {
        self.add(.asked(question))
        answer(question.reversed())
    }
    func refused(_ verdict: Verdict, by host: HostName) {
        self.add(.refused(verdict, by: host.text))
    }

    private func add(_ event: Event) { self.log.withLock { $0.append((event, .now)) } }
}

/// What a host of these tests shows to others.
enum Protection {
    case key
    /// It has got hold of a name, but not of its key.
    case wrongKey
    /// It has rotated its key, and the other hosts do not know that.
    case rotatedKey

    /// One for each name.
    private static let keys = Mutex<[String: HostKey]>([:])

    static func key(of name: String) throws -> HostKey {
        try self.keys.withLock { keys in
            if let key = keys[name] { return key }
            let key = try HostKey()
            keys[name] = key
            return key
        }
    }

    func security(of name: String) throws -> PeerSecurity {
        switch self {
        case .key: try PeerSecurity(Self.key(of: name))
        case .rotatedKey: try PeerSecurity(Self.key(of: name).makeSuccessor())
        case .wrongKey: try PeerSecurity(HostKey())
        }
    }
}

/// A network on an event loop of these tests alone, with what it reported.
///
/// On a common one they would wait for whatever other tests do there.
struct TestHost {
    static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    let recorder = Recorder()
    let loop = TestHost.group.next()
    let port: UInt16
    private let network: NIOLoopBound<PeerNetwork>

    /// Listens at `port` of the loopback interface, where the ports of `peers` are, too.
    init(
        _ name: String, port: UInt16, incarnation: UInt64 = 1, silence: Duration = .seconds(3600),
        protection: Protection = .key, versions: ClosedRange<UInt16>? = nil,
        peers: [(String, UInt16)]
    ) async throws {
        let local = try HostName(name)
        let listen = try PeerAddress(host: "127.0.0.1", port: port)
        let others = try Self.peers(peers)
        let (loop, recorder) = (self.loop, self.recorder)
        let security = try protection.security(of: name)
        self.network = try await loop.submit {
            let network = PeerNetwork(
                local: local, incarnation: incarnation, directory: Self.directory, listen: listen,
                silence: silence, security: security, versions: versions, loop: loop,
                delegate: recorder)
            network.set(peers: others)
            return NIOLoopBound(network, eventLoop: loop)
        }.get()
        let network = self.network
        try await loop.flatSubmit { network.value.start() }.get()
        self.port = try await loop.submit { network.value.localAddress?.port ?? 0 }.get()
    }

    /// Of all hosts here.
    static let directory = Identifier128(high: 0, low: 7)

    private static func peers(_ peers: [(String, UInt16)]) throws -> [ListedPeer] {
        try peers.map {
            ListedPeer(
                host: try HostName($0.0), directory: Self.directory,
                key: try Protection.key(of: $0.0).identity,
                address: try PeerAddress(host: "127.0.0.1", port: $0.1))
        }
    }

    func set(peers: [(String, UInt16)], removed: [String] = []) async throws {
        let others = try Self.peers(peers)
        let removed = Set(try removed.map { try HostName($0) })
        let network = self.network
        try await self.loop.submit { network.value.set(peers: others, removed: removed) }.get()
    }

    func suppose(_ host: String, at port: UInt16) async throws {
        let name = try HostName(host)
        let address = try PeerAddress(host: "127.0.0.1", port: port)
        let network = self.network
        try await self.loop.submit { network.value.suppose(name, at: address) }.get()
    }

    func send(_ frames: [[UInt8]], to host: String, soon others: [[UInt8]] = []) async throws {
        let name = try HostName(host)
        let network = self.network
        try await self.loop.submit {
            for frame in frames { network.value.send(frame, to: name) }
            for frame in others { network.value.sendSoon(frame, to: name) }
        }.get()
    }

    /// All in one turn of the loop, `others` last.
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

    /// How many bytes it greets another host with.
    func greetingCount(to host: String) -> Int {
        Bytes.greeting("a", to: host, address: "127.0.0.1:\(self.port)").count
    }

    func stop() async throws {
        let network = self.network
        try await self.loop.flatSubmit { network.value.stop() }.get()
    }
}

/// Waits until `condition` holds; records an issue when it does not within the time.
func eventually(
    within time: Duration = .seconds(30), _ what: Comment,
    location: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool
) async throws {
    let end = ContinuousClock.now + time
    while ContinuousClock.now < end {
        if try await condition() { return }
        try await Task.sleep(for: .milliseconds(5))
    }
    #expect(try await condition(), what, sourceLocation: location)
}
