import Glibc
import HoldfastAPI
import HoldfastJSON

/// A program's side of one lock: a connection that asks for it, hears of it, and holds by it.
///
/// It speaks by itself, so that it ends when it is told to and not when an answer does.
final class LockConnection {
    private let file: Int32
    private var rest: [UInt8] = []
    private var isOpen = true
    /// Whether the agent has ended it.
    private(set) var isOver = false
    /// What was heard, oldest first.
    private(set) var documents: [LockDocument] = []

    init(_ key: String, _ question: LockQuestion, at host: TestHost) throws {
        self.file = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: host.socket.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { connect(self.file, $0, size) }
        }
        guard self.file >= 0, result == 0 else { throw Trouble("cannot reach \(host.name)") }
        let body = try JSON.encode(question)
        let head = """
            POST /v1/locks/\(key) HTTP/1.1\r
            host: holdfast\r
            content-type: application/json\r
            content-length: \(body.count)\r
            \r

            """
        let request = Array(head.utf8) + body
        // The agent may be gone by now.
        let count = send(self.file, request, request.count, Int32(MSG_NOSIGNAL))
        guard count == request.count else {
            throw Trouble("cannot ask \(host.name)")
        }
    }

    deinit { self.end() }

    func end() {
        guard self.isOpen else { return }
        self.isOpen = false
        close(self.file)
    }

    /// Waits for news of this kind.
    @discardableResult
    func wait(for state: LockDocument.State, within limit: Double = 15) throws -> LockDocument {
        do {
            return try Instant.wait(limit, every: 0.002, for: "'\(state)'") {
                self.look()
                return self.documents.first { $0.state == state }
            }
        } catch {
            throw Trouble("\(error), but heard \(self.documents.map(\.state))")
        }
    }

    /// Takes what has come; each piece of news is a line of its own between lines of HTTP.
    func look() {
        var part = [UInt8](repeating: 0, count: 64 * 1024)
        while self.isOpen {
            let count = recv(self.file, &part, part.count, Int32(MSG_DONTWAIT))
            if count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR) { self.isOver = true }
            guard count > 0 else { break }
            self.rest += part[..<count]
        }
        while let end = self.rest.firstIndex(of: UInt8(ascii: "\n")) {
            let line = Array(self.rest[..<end])
            self.rest.removeFirst(end + 1)
            guard line.first == UInt8(ascii: "{"),
                let document = try? JSON.decode(LockDocument.self, from: line)
            else { continue }
            self.documents.append(document)
        }
    }
}
