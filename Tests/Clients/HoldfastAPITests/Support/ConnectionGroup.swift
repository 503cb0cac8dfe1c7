import Glibc
import Testing

/// A group of client connections to one Unix socket that are all open at the same time.
final class ConnectionGroup {
    private var descriptors: [CInt] = []

    init(_ path: String, count: Int) throws {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        for _ in 0..<count {
            let descriptor = socket(AF_UNIX, kind, 0)
            try #require(descriptor >= 0, "\(String(cString: strerror(errno)))")
            self.descriptors.append(descriptor)
            let result = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    connect(descriptor, $0, size)
                }
            }
            try #require(result == 0, "\(String(cString: strerror(errno)))")
        }
    }

    /// Sends `text` on every connection without reading the responses.
    func sendToAll(_ text: String) {
        let bytes = Array(text.utf8)
        for descriptor in self.descriptors {
            _ = send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL))
        }
    }

    /// Sends `request` on every connection and returns the number of responses with status 200.
    func countSuccessfulResponses(to request: String) -> Int {
        self.sendToAll(request)
        return self.descriptors.count { descriptor in
            var buffer = [UInt8](repeating: 0, count: 1024)
            let count = recv(descriptor, &buffer, buffer.count, 0)
            return buffer.prefix(max(0, count)).starts(with: Array("HTTP/1.1 200".utf8))
        }
    }

    deinit {
        for descriptor in self.descriptors { close(descriptor) }
    }
}
