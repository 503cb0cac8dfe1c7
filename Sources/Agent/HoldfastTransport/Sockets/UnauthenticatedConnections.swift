internal import HoldfastCore
import HoldfastHandshake
internal import NIOCore

/// A bounded set of connections that have not authenticated yet.
struct UnauthenticatedConnections {
    /// The connections and their sources, oldest first.
    private var entries: [(channel: any Channel, source: String)] = []

    var channels: [any Channel] { self.entries.map(\.channel) }

    /// Adds a connection, or adds it again, and evicts one if the set is full.
    ///
    /// The evicted connection is the oldest one from the source that has the most. A client
    /// that opens thousands of connections therefore evicts only its own. A source is an IP address, with or
    /// without a member's pass. A connection without one counts twice.
    ///
    /// - Returns: The evicted connection, which the caller must close, or `nil` if none was
    ///   evicted.
    mutating func add(_ channel: any Channel, hasPass: Bool = false) -> (any Channel)? {
        self.remove(channel)
        self.entries.append((channel, (hasPass ? "+" : "") + channel.remoteIP))
        guard self.entries.count > Limits.unauthenticatedConnectionCount else { return nil }
        var counts: [String: Int] = [:]
        for entry in self.entries {
            counts[entry.source, default: 0] += entry.source.hasPrefix("+") ? 1 : 2
        }
        let maxCount = counts.values.max()
        return self.entries.firstIndex { counts[$0.source] == maxCount }.map {
            HandshakeBudget.recordEviction(of: self.entries[$0].channel)
            return self.entries.remove(at: $0).channel
        }
    }

    mutating func remove(_ channel: any Channel) {
        self.entries.removeAll { $0.channel === channel }
    }
}

extension Channel {
    /// The IP address of the remote end, or an empty string if it is unknown.
    var remoteIP: String { self.remoteAddress?.host ?? "" }
}
