internal import HoldfastCore
internal import NIOCore

/// Options of tcp(7) that NIO has no name for; the numbers are those of Linux.
extension NIOBSDSocket.Option {
    static var keepAliveIdle: Self { Self(rawValue: 4) }
    static var keepAliveInterval: Self { Self(rawValue: 5) }
    static var keepAliveCount: Self { Self(rawValue: 6) }
    /// Retransmits at an even pace at first, not at doubling intervals, while little is on its way.
    static var thinLinearTimeouts: Self { Self(rawValue: 16) }
    /// The longest pause between two retransmissions, in milliseconds, at least 1000; Linux 6.15.
    static var retransmissionLimit: Self { Self(rawValue: 44) }
    /// The number of unsent bytes from which on a socket takes no more.
    static var unsentLimit: Self { Self(rawValue: 25) }
    /// How long bytes may stay unacknowledged, in milliseconds; also ends a connection whose
    /// receiver keeps its window shut for so long.
    static var userTimeout: Self { Self(rawValue: 18) }
}

extension SocketAddress {
    /// The IP address as text; an IPv4 peer of a dual-stack socket is written as IPv4.
    var host: String? {
        guard let text = self.ipAddress else { return nil }
        let mapped = "::ffff:"
        return text.hasPrefix(mapped) && text.contains(".")
            ? String(text.dropFirst(mapped.count)) : text
    }
}

extension PeerAddress {
    init?(socket: SocketAddress) {
        guard let host = socket.host, let port = socket.port.flatMap(UInt16.init(exactly:)),
            let address = try? PeerAddress(host: host, port: port)
        else { return nil }
        self = address
    }
}
