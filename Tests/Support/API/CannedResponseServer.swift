internal import Glibc
internal import NIOPosix
internal import Synchronization

/// A fake agent that sends the same bytes to every connection on a Unix socket and then closes the
/// connection.
package final class CannedResponseServer: Sendable {
    package let path: String
    private let listener: CInt

    private let requests = Mutex<[String]>([])

    /// Starts a server that responds `delay` after each request.
    package init(_ response: String, after delay: Duration = .zero) throws {
        let path = "/tmp/holdfast-canned-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
        let listener = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(listener, $0, size) }
        }
        guard result == 0, listen(listener, 8) == 0 else { throw TestFailure("listen \(errno)") }
        (self.path, self.listener) = (path, listener)
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            while true {
                let connection = accept(listener, nil, nil)
                guard connection >= 0 else { break }
                var buffer = [UInt8](repeating: 0, count: 65_536)
                let count = max(0, recv(connection, &buffer, buffer.count, 0))
                let request = String(decoding: buffer[..<count], as: UTF8.self)
                self.requests.withLock { $0.append(request) }
                usleep(UInt32(delay / .microseconds(1)))
                let bytes = Array(response.utf8)
                _ = send(connection, bytes, bytes.count, CInt(MSG_NOSIGNAL))
                // A process that another test has just spawned may share this descriptor. With
                // `close` alone, the client would not see end of file.
                shutdown(connection, CInt(SHUT_RDWR))
                close(connection)
            }
            close(listener)
        }
    }

    /// Returns the requests since the previous call, one for each connection.
    package func takeRequests() -> [String] {
        self.requests.withLock { requests in
            defer { requests = [] }
            return requests
        }
    }

    package func stop() {
        // Wakes the blocked `accept`, which ends the accept loop.
        shutdown(self.listener, CInt(SHUT_RDWR))
        unlink(self.path)
    }

    package static func withResponse<Value>(
        _ response: String, _ body: (String) throws -> Value
    ) throws -> Value {
        let server = try CannedResponseServer(response)
        defer { server.stop() }
        return try body(server.path)
    }
}
