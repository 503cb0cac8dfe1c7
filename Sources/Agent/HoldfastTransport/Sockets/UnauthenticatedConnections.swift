internal import HoldfastCore
internal import NIOCore

/// A bounded set of connections that have not authenticated yet.
struct UnauthenticatedConnections {
    /// The connections, oldest first.
    private(set) var channels: [any Channel] = []

    /// Adds a connection, and evicts one if the set is full.
    ///
    /// The evicted connection is the oldest one from the IP address that has the most. A client
    /// that opens thousands of connections therefore evicts only its own.
    ///
    /// - Returns: The evicted connection, which the caller must close, or `nil` if none was
    ///   evicted.
    mutating func add(_ channel: any Channel) -> (any Channel)? {
        self.channels.append(channel)
        guard self.channels.count > Limits.unauthenticatedConnectionCount else { return nil }
        var counts: [String: Int] = [:]
        for channel in self.channels { counts[channel.remoteIP, default: 0] += 1 }
        let maxCount = counts.values.max()
        return self.channels.firstIndex { counts[$0.remoteIP] == maxCount }.map {
            self.channels.remove(at: $0)
        }
    }

    mutating func remove(_ channel: any Channel) { self.channels.removeAll { $0 === channel } }
}

extension Channel {
    /// The IP address of the remote end, or an empty string if it is unknown.
    var remoteIP: String { self.remoteAddress?.host ?? "" }
}
