internal import HoldfastCore

/// The key prefixes of the jobs that Holdfast defines internally.
package enum ReservedKeyPrefixes {
    /// The prefix of the jobs that run `on_failure` and `on_recovery` commands.
    package static let alerts = "alerts/"
    /// The prefix of the jobs that `holdfast alert test` creates.
    package static let alertTests = Self.alerts + "test-"
    /// The prefix of the keys that `holdfast each` creates.
    package static let each = ".each/"
    /// The prefixes of temporary keys, which are used only once.
    private static let temporary = [Self.alerts, Self.each]

    /// The key component that marks the job of a `renumbered` command.
    ///
    /// It is the last component, or the first one if the key is long.
    package static let renumbered = "renumbered"

    /// Returns whether `key` is reserved for Holdfast's internal jobs.
    package static func isReserved(_ key: String) -> Bool {
        let prefixes = Self.temporary + [Key.queueSlotPrefix, Self.renumbered + "/"]
        return prefixes.contains { key.utf8.starts(with: $0.utf8) } || ClusterAlerts.owns(key)
            || key.utf8.reversed().starts(with: "/\(Self.renumbered)".utf8.reversed())
    }

    /// Returns whether `key` belongs to the delivery of an alert, which is not shown as a job.
    package static func isAlertDelivery(_ key: String) -> Bool {
        key.utf8.starts(with: Self.alerts.utf8)
    }

    package static func contains(_ key: String) -> Bool {
        key.hasPrefix(Key.queueSlotPrefix) || Self.temporary.contains(where: key.hasPrefix)
    }
}

extension EventDocument {
    /// Whether the event is a step of the job that delivers an alert, which is shown only for that job's key.
    package var isAlertDelivery: Bool {
        self.key.map(ReservedKeyPrefixes.isAlertDelivery) == true && !self.kind.hasPrefix("audit")
    }
}

extension KeyDocument {
    /// Whether the key is the `cluster_alerts` section of a jobs file, which runs no process.
    package var isClusterAlerts: Bool { ClusterAlerts.owns(self.key) && self.lock == nil }
}
