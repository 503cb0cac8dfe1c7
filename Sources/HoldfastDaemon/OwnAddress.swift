import Glibc
import HoldfastCore

/// What this machine is called, and where others reach it.
enum OwnAddress {
    /// The name of this machine; `nil` if it has none.
    static var machine: String? {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return nil }
        let text = String(
            decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        return text.isEmpty ? nil : text
    }

    /// Chooses the address that other hosts are told by one that listens at every address.
    ///
    /// It is the one from which this machine talks to the world, or to a network beside it.
    ///
    /// - Parameter wildcard: `0.0.0.0` or `[::]`, with the port.
    /// - Returns: The address; `nil` while the machine is on no network.
    static func find(for wildcard: PeerAddress) -> PeerAddress? {
        let family = wildcard.host.contains(":") ? [AF_INET, AF_INET6] : [AF_INET]
        // Addresses of examples (RFC 5737, RFC 3849): nothing is sent to them.
        let worlds = [AF_INET: "192.0.2.1", AF_INET6: "2001:db8::1"]
        let found =
            family.lazy.compactMap { family in
                worlds[family].flatMap { Self.source(to: $0, family) }
            }
            .first ?? family.lazy.compactMap(Self.ofAnInterface).first
        return found.flatMap { try? PeerAddress(host: $0, port: wildcard.port) }
    }

    /// Whether this machine still has an address by which others can reach it.
    static func isHere(_ address: PeerAddress) -> Bool {
        [AF_INET, AF_INET6].contains { Self.addresses($0).contains(address.host) }
    }

    /// The address from which this machine would talk to another one.
    private static func source(to address: String, _ family: Int32) -> String? {
        let file = socket(family, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var hints = addrinfo()
        hints.ai_family = family
        hints.ai_flags = AI_NUMERICHOST
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(address, "9", &hints, &list) == 0, let entry = list?.pointee else {
            return nil
        }
        defer { freeaddrinfo(list) }
        guard connect(file, entry.ai_addr, entry.ai_addrlen) == 0 else { return nil }
        var own = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return withUnsafeMutablePointer(to: &own) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(file, $0, &size) == 0 ? Self.text($0, size) : nil
            }
        }
    }

    /// The first address of an interface that leads to other machines.
    private static func ofAnInterface(_ family: Int32) -> String? { Self.addresses(family).first }

    /// The addresses of all interfaces that are up and lead to other machines.
    private static func addresses(_ family: Int32) -> [String] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        let size =
            family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        var found: [String] = []
        var next = list
        while let entry = next?.pointee {
            next = entry.ifa_next
            let flags = Int32(bitPattern: entry.ifa_flags)
            guard flags & Int32(IFF_UP) != 0, flags & Int32(IFF_LOOPBACK) == 0,
                let address = entry.ifa_addr, address.pointee.sa_family == sa_family_t(family),
                let text = Self.text(address, socklen_t(size)), !text.contains("%")
            else { continue }
            found.append(text)
        }
        return found
    }

    private static func text(_ address: UnsafePointer<sockaddr>, _ size: socklen_t) -> String? {
        var host = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard getnameinfo(address, size, &host, socklen_t(host.count), nil, 0, NI_NUMERICHOST) == 0
        else { return nil }
        return String(decoding: host.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
