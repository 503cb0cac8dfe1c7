import Glibc
import HoldfastAPI
import HoldfastJSON
import HoldfastJSONEncoder

/// A client connection that requests one lock, receives its updates, and holds the lock while it is
/// open.
///
/// It uses a raw socket instead of the client library, so that it closes only when the test closes
/// it, not when a response ends.
final class LockConnection {
    private let descriptor: Int32
    private var unparsedBytes: [UInt8] = []
    private var isOpen = true
    /// Whether the agent has closed the connection.
    private(set) var isClosedByAgent = false
    /// The lock updates that were received, oldest first.
    private(set) var documents: [LockDocument] = []
    /// The error with which the agent ended the request, if it did.
    private(set) var failure: ErrorDocument?

    init(_ key: String, _ lockRequest: AcquireLockRequest, at host: TestHost) throws {
        self.descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: host.socket.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(self.descriptor, $0, size)
            }
        }
        guard self.descriptor >= 0, result == 0 else {
            throw HarnessError("cannot reach \(host.name)")
        }
        let body = try JSON.encode(lockRequest)
        let head = """
            POST /v1/locks/\(key) HTTP/1.1\r
            host: holdfast\r
            content-type: application/json\r
            content-length: \(body.count)\r
            \r

            """
        let requestBytes = Array(head.utf8) + body
        // The agent may have exited by now, so suppress SIGPIPE.
        let count = send(self.descriptor, requestBytes, requestBytes.count, Int32(MSG_NOSIGNAL))
        guard count == requestBytes.count else {
            throw HarnessError("cannot send the request to \(host.name)")
        }
    }

    deinit { self.disconnect() }

    func disconnect() {
        guard self.isOpen else { return }
        self.isOpen = false
        close(self.descriptor)
    }

    /// Waits for a lock update with `state`, and returns the first one.
    ///
    /// The timeout is in seconds.
    @discardableResult
    func wait(for state: LockDocument.State, within timeout: Double = 15) throws -> LockDocument {
        do {
            return try MonotonicClock.wait(timeout, every: 0.002, for: "'\(state)'") {
                self.readUpdates()
                return self.documents.first { $0.state == state }
            }
        } catch {
            throw HarnessError("\(error), but received \(self.documents.map(\.state))")
        }
    }

    /// Reads the available bytes without blocking and decodes the lock updates.
    ///
    /// Each update is one line of JSON between lines of HTTP framing.
    func readUpdates() {
        var buffer = [UInt8](repeating: 0, count: 64 * 1024)
        while self.isOpen {
            let count = recv(self.descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            if count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR) {
                self.isClosedByAgent = true
            }
            guard count > 0 else { break }
            self.unparsedBytes += buffer[..<count]
        }
        while let end = self.unparsedBytes.firstIndex(of: UInt8(ascii: "\n")) {
            let line = Array(self.unparsedBytes[..<end])
            self.unparsedBytes.removeFirst(end + 1)
            guard line.first == UInt8(ascii: "{") else { continue }
            if let document = try? JSON.decode(LockDocument.self, from: line) {
                self.documents.append(document)
                self.failure = document.error
            } else {
                self.failure = try? JSON.decode(ErrorDocument.self, from: line)
            }
        }
        // An error that precedes the stream is a whole response body, which may lack a newline.
        if let failure = try? JSON.decode(ErrorDocument.self, from: self.unparsedBytes) {
            self.failure = failure
        }
    }
}
