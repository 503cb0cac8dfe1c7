internal import HoldfastCore
internal import NIOCore

/// Connections that have not shown yet whose they are.
struct Strangers {
    /// The oldest first.
    private(set) var channels: [any Channel] = []

    /// Takes one more in.
    ///
    /// - Returns: If there are too many, the oldest one of those whose address has the most, to be closed:
    ///   whoever opens thousands pushes out only himself.
    mutating func add(_ channel: any Channel) -> (any Channel)? {
        self.channels.append(channel)
        guard self.channels.count > Limits.ungreetedConnectionCount else { return nil }
        var counts: [String: Int] = [:]
        for channel in self.channels { counts[channel.origin, default: 0] += 1 }
        let most = counts.values.max()
        return self.channels.firstIndex { counts[$0.origin] == most }.map {
            self.channels.remove(at: $0)
        }
    }

    mutating func remove(_ channel: any Channel) { self.channels.removeAll { $0 === channel } }
}

extension Channel {
    /// The address of the other end, without its port.
    var origin: String { self.remoteAddress?.host ?? "" }
}
