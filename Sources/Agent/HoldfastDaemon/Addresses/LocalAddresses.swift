import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastLinux

/// Queries this machine's host name and IP addresses.
enum LocalAddresses {
    /// The kernel's host name, or `nil` if none is set.
    static var hostName: String? {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return nil }
        let text = String(
            decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        return text.isEmpty ? nil : text
    }

    /// Returns the name that `hostname -f` prints, or `nil` if the lookup fails.
    ///
    /// It may block.
    static func lookUpFullHostName() -> String? {
        var hints = addrinfo()
        hints.ai_flags = AI_CANONNAME
        var list: UnsafeMutablePointer<addrinfo>?
        guard let name = Self.hostName, getaddrinfo(name, nil, &hints, &list) == 0 else {
            return nil
        }
        defer { freeaddrinfo(list) }
        return list?.pointee.ai_canonname.map { String(cString: $0) }
    }

    /// Guesses the IP address at which other hosts reach this machine.
    ///
    /// The guess is the source address of the default route, or else the first address of an
    /// interface. IPv4 is preferred in both cases.
    ///
    /// - Returns: The address, or `nil` if the machine is not on a network.
    static func guess() -> String? {
        // These documentation addresses (RFC 5737, RFC 3849) only select a route. No packet is
        // sent.
        let all = Self.all
        return ["192.0.2.1", "2001:db8::1"].lazy.compactMap(Self.source).first(where: all.contains)
            ?? all.first
    }

    /// The IP addresses of this machine that other machines may reach, IPv4 first.
    ///
    /// The floating addresses of jobs are left out, because they move to other hosts.
    static var all: [String] {
        let floating = ((try? InterfaceAddress.all()) ?? []).filter(\.isFloating).map(\.prefix.host)
        return (Self.addresses(AF_INET) + Self.addresses(AF_INET6)).filter {
            !floating.contains($0)
        }
    }

    /// Returns whether a host name resolves exclusively to loopback addresses.
    ///
    /// It may block.
    static func resolvesToLoopback(_ name: String) -> Bool {
        let addresses = PeerDiscovery.lookUp(name, 1)
        return !addresses.isEmpty && addresses.allSatisfy(\.isLoopback)
    }

    /// Returns the source address that this machine would use to reach `address`.
    static func source(to address: String) -> String? {
        var hints = addrinfo()
        hints.ai_flags = AI_NUMERICHOST
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(address, "9", &hints, &list) == 0, let entry = list?.pointee else {
            return nil
        }
        defer { freeaddrinfo(list) }
        let kind = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let file = socket(entry.ai_family, kind, 0)
        guard file >= 0 else { return nil }
        defer { close(file) }
        guard connect(file, entry.ai_addr, entry.ai_addrlen) == 0 else { return nil }
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return withUnsafeMutablePointer(to: &storage) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(file, $0, &size) == 0 ? Self.text($0, size) : nil
            }
        }
    }

    /// Returns the non-loopback addresses of all interfaces that are up.
    private static func addresses(_ family: Int32) -> [String] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        let size =
            family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        var found: [String] = []
        // A routed address may be assigned to the loopback interface. Such addresses come last.
        var routed: [String] = []
        var next = list
        while let entry = next?.pointee {
            next = entry.ifa_next
            let flags = Int32(bitPattern: entry.ifa_flags)
            guard flags & Int32(IFF_UP) != 0,
                let address = entry.ifa_addr, address.pointee.sa_family == sa_family_t(family),
                let text = Self.text(address, socklen_t(size)), IPLiteral(text)?.isLoopback == false
            else { continue }
            if flags & Int32(IFF_LOOPBACK) == 0 { found.append(text) } else { routed.append(text) }
        }
        return found + routed
    }

    private static func text(_ address: UnsafePointer<sockaddr>, _ size: socklen_t) -> String? {
        var host = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard getnameinfo(address, size, &host, socklen_t(host.count), nil, 0, NI_NUMERICHOST) == 0
        else { return nil }
        return String(decoding: host.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
