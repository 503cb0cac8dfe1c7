internal import CHoldfastLinux
internal import Glibc
internal import HoldfastCore
internal import HoldfastJSON

/// One HTTP request to the local agent, whose response is inspected without being consumed.
///
/// The whole response stays in the socket, so `holdfast-cli` can read it after a `Handoff`.
struct PeekedExchange {
    let path: String
    let descriptor: CInt
    /// An edge-triggered epoll instance, because the unread response keeps the socket readable.
    private let poller: CInt

    /// How long to wait for more of the response.
    ///
    /// `holdfast-cli` has the real timeouts, and explains a delay to the user.
    private static let patienceMilliseconds: CInt = 100
    private static let maxWakeUps = 8
    private static let maxResponseBytes = 16 * 1024

    /// Sends the same bytes as the client library to the socket at `path`.
    ///
    /// Returns `nil` if the request was not sent.
    init?(
        _ method: String, _ target: String, body: String = "", lockHolder: Int32 = 0,
        to path: String
    ) {
        var request = method + " " + target + " HTTP/1.1\r\nhost: holdfast\r\nconnection: close\r\n"
        request += "user-agent: holdfast-library/" + Version.text + "\r\n"
        if method != "GET" {
            request += "content-type: application/json\r\n"
            request += "content-length: " + String(body.utf8.count) + "\r\n"
        }
        request += "\r\n" + body

        let kind = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let (descriptor, poller) = (socket(AF_UNIX, CInt(kind), 0), holdfast_epoll_create())
        // The guard reads this name from the kernel (G18). See `AbstractSocketBindHandler`.
        let suffix = String(lockHolder) + "/" + String(UInt64.random(in: 0...UInt64.max))
        _ = Self.withAddress("\0holdfast-client/" + suffix) { bind(descriptor, $0, $1) }
        // The agent ignores an incomplete request, so a short write counts as not sent.
        guard Self.withAddress(path, { connect(descriptor, $0, $1) }) == 0,
            holdfast_epoll_add_edge_triggered(poller, descriptor) == 0,
            send(descriptor, request, request.utf8.count, CInt(MSG_NOSIGNAL)) == request.utf8.count
        else {
            close(descriptor)
            return nil
        }
        (self.path, self.descriptor, self.poller) = (path, descriptor, poller)
    }

    private static func withAddress(
        _ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: Array(path.utf8)) }
        let size = socklen_t(MemoryLayout<sa_family_t>.size + path.utf8.count)
        return withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, size) }
        }
    }

    /// Waits for a successful response, and returns its first document that `isWanted` accepts.
    ///
    /// Returns `nil` if the response is an error, is slow or large, or has no such document.
    func document(where isWanted: (JSON) -> Bool = { _ in true }) -> JSON? {
        var event = holdfast_event()
        for _ in 0..<Self.maxWakeUps {
            let bytes = self.receive(flags: CInt(MSG_PEEK))
            guard bytes.isEmpty || bytes.starts(with: "HTTP/1.1 200 ".utf8) else { return nil }
            if let document = Self.documents(in: bytes).first(where: isWanted) { return document }
            guard holdfast_epoll_wait(self.poller, &event, 1, Self.patienceMilliseconds) > 0
            else { return nil }
        }
        return nil
    }

    /// Consumes the response, so that the agent sees an orderly close instead of a reset.
    func finish() { _ = self.receive(flags: 0) }

    private func receive(flags: CInt) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.maxResponseBytes) { buffer, count in
            count = max(0, recv(self.descriptor, buffer.baseAddress, buffer.count, flags))
        }
    }

    /// Returns the complete JSON objects at the start of a response.
    ///
    /// The agent writes each object on a line of its own, and no header or chunk size starts with
    /// a brace. An object that is incomplete, or split into chunks, does not parse.
    private static func documents(in response: [UInt8]) -> [JSON] {
        var documents: [JSON] = []
        for line in response.split(separator: 0x0A) where line.first == UInt8(ascii: "{") {
            guard let document = try? JSON(parsing: Array(line)) else { break }
            documents.append(document)
        }
        return documents
    }
}
