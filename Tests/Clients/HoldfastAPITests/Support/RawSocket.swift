import Glibc
import Testing

/// A Unix socket client that sends and receives raw bytes, with no HTTP handling.
struct RawSocket: ~Copyable {
    private let descriptor: CInt

    init(_ path: String) throws {
        // Close on exec, so that processes spawned by other tests cannot keep the connection open.
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        self.descriptor = socket(AF_UNIX, kind, 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(self.descriptor, $0, size)
            }
        }
        try #require(result == 0, "connect: \(String(cString: strerror(errno)))")
        var timeout = timeval(tv_sec: 30, tv_usec: 0)
        let timeoutSize = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, timeoutSize)
        setsockopt(self.descriptor, SOL_SOCKET, SO_SNDTIMEO, &timeout, timeoutSize)
    }

    /// Sends `bytes` and returns whether the socket accepted all of them.
    @discardableResult
    borrowing func transmit(_ bytes: some Collection<UInt8>) -> Bool {
        var remaining = Array(bytes)[...]
        while !remaining.isEmpty {
            let count = remaining.withUnsafeBytes {
                send(self.descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            remaining = remaining.dropFirst(count)
        }
        return true
    }

    @discardableResult
    borrowing func transmit(_ text: String) -> Bool { self.transmit(Array(text.utf8)) }

    /// Receives up to `limit` bytes.
    ///
    /// The result is empty when the connection has closed, and `nil` after a 30-second timeout.
    borrowing func receive(_ limit: Int = 65_536) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: limit)
        let count = recv(self.descriptor, &buffer, limit, 0)
        if count < 0 { return errno == EAGAIN ? nil : [] }
        return Array(buffer.prefix(count))
    }

    /// Receives text until the server closes the connection or a read times out.
    borrowing func receiveAll() -> String {
        var received: [UInt8] = []
        while let bytes = self.receive(), !bytes.isEmpty { received += bytes }
        return String(decoding: received, as: UTF8.self)
    }

    /// Receives text until it contains `marker`, the connection closes or a read times out.
    borrowing func receive(until marker: String) -> String {
        var received = ""
        while !received.contains(marker), let bytes = self.receive(), !bytes.isEmpty {
            received += String(decoding: bytes, as: UTF8.self)
        }
        return received
    }

    deinit { close(self.descriptor) }
}
