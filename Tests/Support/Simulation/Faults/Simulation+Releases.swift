import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Upgrades hosts and rolls them back, without regard for the features that are in use (P20).
extension Simulation {
    mutating func drawReleaseChanges() {
        guard self.laterRelease != nil, self.plan != .faultFree else { return }
        for key in self.keys
        where self.chosen(key)?.job.map({ LaterRelease.hasLostField($0.spec) }) == true {
            self.checker.fail(.linearizable, "the definition of \(key) has lost an unknown field")
        }
        if self.occurs(30) {
            self.laterRelease?.requiredShare = self.random.pick([0, 0.05, 0.3, 0.8])
        }
        for host in self.hosts.indices where self.occurs(10) {
            self.install(older: self.laterRelease?.rolledBack.contains(host) == false, on: host)
        }
        // This rewrites the record of a host.
        guard self.occurs(6) else { return }
        let drain = HostRecord.Drain(
            until: WallTime(milliseconds: self.now.nanoseconds / 1_000_000))
        self.request(
            .drain(self.random.pick(self.names), drain), on: self.random.below(self.hosts.count))
    }

    /// Upgrades all hosts, or rolls all of them back if the other work must continue beside one unreadable key.
    mutating func endReleaseChanges() {
        guard self.laterRelease != nil else { return }
        for host in self.hosts.indices {
            self.install(older: self.settings.abandonedKey != nil, on: host)
        }
    }

    mutating func install(older: Bool, on host: Int) {
        guard self.laterRelease?.rolledBack.contains(host) == !older else { return }
        self.log(host, "host", older ? "is rolled back" : "is upgraded")
        self.laterRelease?.rolledBack.formSymmetricDifference([host])
        self.killAgent(host)
        self.restartAgent(host, after: .milliseconds(20))
    }

    func isOlder(_ host: Int) -> Bool { self.laterRelease?.rolledBack.contains(host) == true }

    /// The keys that every host can read in the end.
    var readableKeys: [Key] { self.keys.filter { $0 != self.settings.abandonedKey } }
}
