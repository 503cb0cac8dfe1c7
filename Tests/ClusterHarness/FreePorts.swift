import Glibc

/// Ports of the loopback interface on which nobody listens.
enum FreePorts {
    /// Below those that the system gives to outgoing connections: a host that dials one that is
    /// down must not be given the very port that it dials.
    private static let range: Range<UInt16> = 12_000..<23_000

    static func take(_ count: Int) throws -> [UInt16] {
        var ports: [UInt16] = []
        for _ in 0..<1000 where ports.count < count {
            let port = UInt16.random(in: Self.range)
            if !ports.contains(port), Self.isFree(port) { ports.append(port) }
        }
        guard ports.count == count else { throw Trouble("there is no free port") }
        return ports
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let file = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return false }
        defer { close(file) }
        return Loopback.withAddress(port) { bind(file, $0, $1) } == 0
    }
}

/// 127.0.0.1 as system calls want it.
enum Loopback {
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
