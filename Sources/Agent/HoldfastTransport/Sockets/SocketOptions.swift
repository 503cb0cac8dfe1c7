import HoldfastAddresses
internal import HoldfastCore
internal import NIOCore

/// Linux TCP socket options (see tcp(7)) that NIO does not define.
extension NIOBSDSocket.Option {
    static var keepAliveIdle: Self { Self(rawValue: 4) }
    static var keepAliveInterval: Self { Self(rawValue: 5) }
    static var keepAliveCount: Self { Self(rawValue: 6) }
    /// `TCP_THIN_LINEAR_TIMEOUTS`: uses linear instead of exponential timeouts for the first
    /// retransmissions while few packets are in flight.
    static var thinLinearTimeouts: Self { Self(rawValue: 16) }
    /// `TCP_RTO_MAX_MS`: the maximum retransmission timeout, in milliseconds.
    ///
    /// The value must be at least 1000. Requires Linux 6.15.
    static var maxRetransmissionTimeout: Self { Self(rawValue: 44) }
    /// `TCP_NOTSENT_LOWAT`: the number of unsent bytes at which a socket stops accepting writes.
    static var notSentLowWatermark: Self { Self(rawValue: 25) }
    /// `TCP_USER_TIMEOUT`: how long data may remain unacknowledged before the connection is closed,
    /// in milliseconds.
    ///
    /// It also applies while the receiver advertises a zero window.
    static var userTimeout: Self { Self(rawValue: 18) }
}

extension SocketAddress {
    /// The IP address as a string.
    ///
    /// An IPv4-mapped address of a dual-stack socket is written as plain IPv4.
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
