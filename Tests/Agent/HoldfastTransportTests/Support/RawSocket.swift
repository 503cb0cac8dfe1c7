import Glibc
import HoldfastCore
import HoldfastTransport

/// A blocking TCP socket on the loopback interface, for simulating peers that violate the protocol.
final class RawSocket {
    let descriptor: CInt
    private(set) var port: UInt16 = 0

    private struct Failure: Error { var errorNumber = errno }

    /// Connects to `port` on the loopback interface.
    init(to port: UInt16) throws {
        self.descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        try self.setReadTimeout(seconds: 30)
        let result = Self.withAddress(port) { connect(self.descriptor, $0, $1) }
        guard result == 0 else { throw Failure() }
    }

    /// Listens on `port` with a small receive buffer.
    ///
    /// Port 0 selects a free port.
    init(listeningAt port: UInt16 = 0) throws {
        self.descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var one: CInt = 1
        setsockopt(self.descriptor, SOL_SOCKET, SO_REUSEADDR, &one, 4)
        var bytes: CInt = 4096
        setsockopt(self.descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, 4)
        try self.setReadTimeout(seconds: 30)
        guard Self.withAddress(port, { bind(self.descriptor, $0, $1) }) == 0,
            Glibc.listen(self.descriptor, 64) == 0
        else { throw Failure() }
        var address = sockaddr_in()
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                _ = getsockname(self.descriptor, $0, &length)
            }
        }
        self.port = UInt16(bigEndian: address.sin_port)
    }

    private init(owning descriptor: CInt) throws {
        self.descriptor = descriptor
        guard descriptor >= 0 else { throw Failure() }
        try self.setReadTimeout(seconds: 30)
    }

    deinit { close(self.descriptor) }

    /// Returns two ports that were free a moment ago.
    ///
    /// They are bound at the same time, so they are distinct.
    static func freePorts() throws -> (UInt16, UInt16) {
        let (first, second) = (try RawSocket(listeningAt: 0), try RawSocket(listeningAt: 0))
        return (first.port, second.port)
    }

    func acceptConnection() throws -> RawSocket {
        try RawSocket(owning: accept(self.descriptor, nil, nil))
    }

    /// Sends `bytes` and returns whether all of them were sent.
    ///
    /// The result is `false` after the peer has closed the connection.
    @discardableResult
    func send(_ bytes: [UInt8]) -> Bool {
        Glibc.send(self.descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL)) == bytes.count
    }

    /// Reads `count` bytes, or fewer if the connection closes or a read times out after 30 s.
    func read(_ count: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: count)
        while bytes.count < count {
            let size = recv(self.descriptor, &chunk, count - bytes.count, 0)
            guard size > 0 else { break }
            bytes += chunk[..<size]
        }
        return bytes
    }

    /// Whether the peer closes the connection within 30 s.
    var isClosedByPeer: Bool {
        var byte: UInt8 = 0
        while true {
            let size = recv(self.descriptor, &byte, 1, 0)
            if size == 0 { return true }
            if size < 0 { return errno == ECONNRESET }
        }
    }

    private func setReadTimeout(seconds: Int) throws {
        var time = timeval(tv_sec: seconds, tv_usec: 0)
        let size = socklen_t(MemoryLayout<timeval>.size)
        guard setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, size) == 0 else {
            throw Failure()
        }
    }

    private static func withAddress(
        _ port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
    }
}

/// Builds messages of the peer protocol by hand, independently of the production encoder.
enum PeerWireBytes {
    static let helloReplySize = 4 + 11 + 4

    static func integer(_ value: UInt32) -> [UInt8] {
        (0..<4).map { UInt8(truncatingIfNeeded: value >> UInt32(8 * $0)) }
    }

    static func header(length: UInt32, checksum: UInt32 = 0) -> [UInt8] {
        let header = Self.integer(length) + Self.integer(checksum)
        return header + Self.integer(CRC32C.of(header))
    }

    static func frame(_ payload: [UInt8]) -> [UInt8] {
        Self.header(length: UInt32(payload.count), checksum: CRC32C.of(payload)) + payload
    }

    /// Returns the first frame of either direction, which has only a length prefix.
    ///
    /// The payload contains its own checksum.
    static func firstFrame(_ payload: some Collection<UInt8>) -> [UInt8] {
        Self.integer(UInt32(payload.count)) + payload
    }

    static func withChecksum(_ content: some Collection<UInt8>) -> [UInt8] {
        content + Self.integer(CRC32C.of(content))
    }

    static func helloPayload(
        _ sender: String, to receiver: String, incarnation: UInt8 = 1, version: UInt8 = 3,
        directory: UInt8 = 7, address: String = "127.0.0.1:1"
    ) -> [UInt8] {
        let names = [sender, receiver].flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) }
        return Array("HOLDFAST".utf8) + [version, 0, incarnation, 0, 0, 0, 0, 0, 0, 0]
            + [directory] + [UInt8](repeating: 0, count: 15) + names
            + [UInt8(address.utf8.count), 0] + Array(address.utf8)
    }

    static func hello(
        _ sender: String, to receiver: String, incarnation: UInt8 = 1, version: UInt8 = 3,
        directory: UInt8 = 7, address: String = "127.0.0.1:1"
    ) -> [UInt8] {
        let content = Self.helloPayload(
            sender, to: receiver, incarnation: incarnation, version: version,
            directory: directory, address: address)
        return Self.firstFrame(Self.withChecksum(content))
    }

    static func helloReply(_ status: UInt8) -> [UInt8] {
        Self.firstFrame(Self.withChecksum(Array("HOLDFAST".utf8) + [3, 0, status]))
    }

    /// Returns the frame of a one-shot request or response, as exchanged with an unauthenticated
    /// peer.
    static func oneShotFrame(_ content: [UInt8]) -> [UInt8] {
        Self.firstFrame(Self.withChecksum(Array("HOLDJOIN".utf8) + content))
    }
}
