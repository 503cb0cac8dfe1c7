internal import Glibc
internal import HoldfastCore

/// Finds free loopback ports for the hosts of a development cluster.
enum DevClusterPortFinder {
    /// The first port to try by default.
    ///
    /// It is below the kernel's range of ephemeral ports.
    static let defaultBasePort: UInt16 = 7411

    /// Returns the first `count` free ports, starting at `first`.
    static func findFree(_ count: Int, from first: UInt16) throws(CommandFailure) -> [UInt16] {
        var found: [UInt16] = []
        var candidate = UInt32(first)
        while found.count < count, candidate <= UInt32(UInt16.max) {
            if Self.isFree(UInt16(candidate)) { found.append(UInt16(candidate)) }
            candidate += 1
        }
        guard found.count == count else {
            throw CommandFailure(
                summary: "cannot find \(Formatting.count(count, "free port"))",
                why: "too few ports from \(first) upward are free",
                next: "use a lower --base-port", exitStatus: .unavailable)
        }
        return found
    }

    static func isFree(_ port: UInt16) -> Bool {
        let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // Set SO_REUSEADDR as the agent does, so that lingering connections of an earlier agent do
        // not make the port look busy.
        var yes: CInt = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<CInt>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        let size = socklen_t(MemoryLayout<sockaddr_in>.size)
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) }
        } == 0
    }
}
