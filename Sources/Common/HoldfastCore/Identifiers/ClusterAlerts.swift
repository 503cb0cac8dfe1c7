/// The names under which the `cluster_alerts` section of a jobs file and its alerts are stored.
///
/// The section is defined under a key, like a job, but runs no process.
package enum ClusterAlerts {
    /// A kind of cluster problem that sends an alert.
    package enum Problem: String, Codable, Hashable, Sendable, CaseIterable {
        case hostDown = "host-down"
        case noFailureTolerated = "no-failure-tolerated"
        case storeOutage = "store-outage"
        case diskFull = "disk-full"
        case diskSlow = "disk-slow"
        case invalidConfiguration = "config-invalid"
        case wrongClock = "clock-wrong"
        case deploymentFailed = "deployment-failed"
        case splitBrain = "split-brain"

        /// Whether the problem concerns the whole cluster, and not one host.
        private var isGlobal: Bool {
            self == .noFailureTolerated || self == .storeOutage || self == .deploymentFailed
        }

        /// Returns the name of the alert about this problem, such as `.cluster/host-down/h2`.
        ///
        /// `host` is ignored for a problem of the whole cluster.
        package func key(of host: HostName) -> Key {
            let suffix = self.isGlobal ? "" : "/\(host)"
            return ClusterAlerts.key(ClusterAlerts.prefix + self.rawValue + suffix)
        }
    }

    package static let key = Self.key(".cluster")
    /// The prefix of the name of each alert about a cluster problem.
    package static let prefix = ".cluster/"
    /// How long a problem must last before it is reported, unless `after` is set.
    package static let defaultDelay = Duration.seconds(120)

    /// Returns whether `name` is the key of the section, or the name of one of its alerts.
    package static func owns(_ name: String) -> Bool {
        name == Self.key.text || name.utf8.starts(with: Self.prefix.utf8)
    }

    private static func key(_ text: String) -> Key {
        do { return try Key(text) } catch { preconditionFailure("\(error)") }
    }
}
