import Glibc

/// A blocking stream socket with a receive buffer.
///
/// The HTTP client and the gRPC client share it, so both spend the same effort on I/O.
final class BufferedSocket {
    private static let capacity = 64 * 1024
    /// How long to wait for a response, in seconds.
    private static let timeoutSeconds = 60

    let descriptor: Int32
    private let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: capacity, alignment: 1)
    private var buffer: [UInt8] = []
    private var position = 0

    init(unixSocket path: String) throws(BenchmarkError) {
        self.descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        try self.connect(&address, path)
    }

    init(port: UInt16) throws(BenchmarkError) {
        self.descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var one: Int32 = 1
        setsockopt(self.descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, 4)
        try self.connect(&address, "port \(port)")
    }

    deinit {
        close(self.descriptor)
        self.scratch.deallocate()
    }

    private func connect<Address>(_ address: inout Address, _ endpoint: String)
        throws(BenchmarkError)
    {
        var timeout = timeval(tv_sec: Self.timeoutSeconds, tv_usec: 0)
        let size = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, size)
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(self.descriptor, $0, socklen_t(MemoryLayout<Address>.size))
            }
        }
        guard self.descriptor >= 0, result == 0 else { throw .system("connect to \(endpoint)") }
    }

    /// The bytes that were received and not consumed yet.
    var unread: ArraySlice<UInt8> { self.buffer[self.position...] }

    func consume(_ count: Int) { self.position += count }

    func send(_ bytes: [UInt8]) throws(BenchmarkError) {
        guard Glibc.send(self.descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count
        else { throw .system("send a request") }
    }

    /// Waits for more bytes and appends them to `unread`.
    func receive() throws(BenchmarkError) {
        self.buffer.removeFirst(self.position)
        self.position = 0
        let count = recv(self.descriptor, self.scratch.baseAddress, self.scratch.count, 0)
        guard count != 0 else { throw BenchmarkError("the connection was closed") }
        guard count > 0 else { throw .system("receive a response") }
        self.buffer += self.scratch[..<count]
    }
}
