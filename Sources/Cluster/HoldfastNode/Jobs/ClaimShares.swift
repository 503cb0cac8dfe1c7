import HoldfastCore

/// A host's part in the even placement of one key (C6).
package struct ClaimShare: Hashable, Sendable {
    /// The number of hosts that try to claim the key before this one.
    package var rank: Int
    /// The number of services at which the host leaves the key to others.
    package var services: Int
    /// The number of instances of the key's template at which it does so, if they are kept apart.
    package var instances: Int

    package init(rank: Int, services: Int, instances: Int) {
        // An offer has 32 bits for each number.
        self.instances = min(instances, Int(UInt32.max))
        self.rank = rank
        self.services = min(services, Int(UInt32.max))
    }
}

/// The state with which a host keeps to its share of the services (C6).
struct ClaimShares: Sendable {
    /// The shares that voters sent with their offers, because a non-voter cannot count.
    var offered: [Key: ClaimShare] = [:]
    /// The times until which this host leaves each key to others.
    var yieldDeadlines: [Key: Int64] = [:]
    /// The monotonic time by which the ballot that another host has started for each key should be chosen.
    var rivalDeadlines: [Key: Int64] = [:]
    private var claims: [Key: [ServiceCensus.Group]] = [:]
    /// The number of claims in flight, which no record shows yet.
    private(set) var inFlight: [ServiceCensus.Group: Int] = [:]

    mutating func startClaim(_ key: Key, in groups: [ServiceCensus.Group]) {
        self.endClaim(key)
        self.claims[key] = groups
        for group in groups { self.inFlight[group, default: 0] += 1 }
    }

    mutating func endClaim(_ key: Key) {
        for group in self.claims.removeValue(forKey: key) ?? [] {
            let count = (self.inFlight[group] ?? 0) - 1
            self.inFlight[group] = count > 0 ? count : nil
        }
    }

    /// Forgets a key that no longer waits for a host.
    mutating func remove(_ key: Key) {
        self.endClaim(key)
        self.offered[key] = nil
        self.yieldDeadlines[key] = nil
        self.rivalDeadlines[key] = nil
    }
}
