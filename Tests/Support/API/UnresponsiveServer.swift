internal import Foundation
internal import Glibc

/// A Unix socket that behaves like that of a stopped agent: clients can connect but get no
/// response.
package final class UnresponsiveServer: Sendable {
    package let path: String
    private let listener: CInt

    /// Listens on a new socket in `/tmp`.
    ///
    /// - Parameter backlog: The listen backlog. The kernel queues one connection more than this
    ///   number.
    /// - Throws: ``TestFailure`` if the socket cannot be bound or cannot listen.
    package init(backlog: CInt = 64) throws {
        self.path = "/tmp/holdfast-silent-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
        self.listener = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        let result = Self.withAddress(self.path) { bind(self.listener, $0, $1) }
        guard result == 0, listen(self.listener, backlog) == 0 else {
            throw TestFailure("listen \(errno)")
        }
    }

    /// Sends `response` to each of the next `count` connections and closes it without reading the
    /// request.
    package func reject(_ count: Int, with response: String) {
        let listener = self.listener
        Thread.detachNewThread {
            for _ in 0..<count {
                let connection = accept(listener, nil, nil)
                guard connection >= 0 else { return }
                _ = send(connection, response, response.utf8.count, CInt(MSG_NOSIGNAL))
                close(connection)
            }
        }
    }

    /// Answers each connection with a response that grows by one byte at a time, for a minute.
    package func trickle() {
        self.serve(100) { connection in
            var text = "HTTP/1.1 200 OK\r\ncontent-length: 100000\r\n\r\n"
            for _ in 0..<600 {
                guard send(connection, text, text.utf8.count, CInt(MSG_NOSIGNAL)) > 0 else { break }
                text = " "
                usleep(100_000)
            }
        }
    }

    /// Passes the next `count` requests to the agent at `path`, each after a delay in seconds.
    package func relay(_ count: Int, to path: String, after delay: Double) {
        self.serve(count) { connection in
            usleep(UInt32(delay * 1e6))
            let agent = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            defer { close(agent) }
            guard Self.withAddress(path, { connect(agent, $0, $1) }) == 0 else { return }
            var buffer = [UInt8](repeating: 0, count: 65_536)
            var ends = [connection, agent].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            while poll(&ends, 2, 60_000) > 0 {
                let (source, sink) =
                    ends[0].revents != 0 ? (connection, agent) : (agent, connection)
                let size = recv(source, &buffer, buffer.count, 0)
                guard size > 0, send(sink, buffer, size, CInt(MSG_NOSIGNAL)) == size else { break }
            }
        }
    }

    /// Calls `handle` on a new thread for each of the next `count` connections.
    private func serve(_ count: Int, _ handle: @escaping @Sendable (CInt) -> Void) {
        let listener = self.listener
        Thread.detachNewThread {
            for _ in 0..<count {
                let connection = accept(listener, nil, nil)
                guard connection >= 0 else { return }
                Thread.detachNewThread {
                    handle(connection)
                    shutdown(connection, CInt(SHUT_RDWR))
                    close(connection)
                }
            }
        }
    }

    private static func withAddress(
        _ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }

    package func stop() {
        // Wakes a blocked `accept`.
        shutdown(self.listener, CInt(SHUT_RDWR))
        close(self.listener)
        unlink(self.path)
    }
}
