import Glibc
import Synchronization

/// Finds unused TCP ports on the loopback interface.
enum FreePorts {
    /// The candidate ports, which are below the kernel's ephemeral range.
    ///
    /// Otherwise a host that dials a stopped peer could be assigned the peer's port and connect to
    /// itself.
    private static let range: Range<UInt16> = 12_000..<23_000
    /// The ports that were tried before, whose users may not have bound them yet.
    private static let tried = Mutex<Set<UInt16>>([])

    static func find(_ count: Int) throws -> [UInt16] {
        var ports: [UInt16] = []
        for _ in 0..<1000 where ports.count < count {
            let port = UInt16.random(in: Self.range)
            let isNew = Self.tried.withLock { $0.insert(port).inserted }
            if isNew, Self.isFree(port) { ports.append(port) }
        }
        guard ports.count == count else { throw HarnessError("there is no free port") }
        return ports
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let descriptor = socket(
            AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return LoopbackSocketAddress.withAddress(port) { bind(descriptor, $0, $1) } == 0
    }
}

/// Builds socket addresses for 127.0.0.1.
enum LoopbackSocketAddress {
    static func withAddress<Result>(
        _ port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result
    ) -> Result {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
    }
}
