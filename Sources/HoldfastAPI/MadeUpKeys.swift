internal import HoldfastRecords

/// How the keys of jobs begin that Holdfast declares by itself.
package enum MadeUpKeys {
    /// A message of `on_failure` or `on_recovery`.
    package static let alarms = "alarms/"
    /// What `holdfast each` runs.
    package static let each = ".each/"
    /// Those that are for one use.
    package static let passing = [Self.alarms, Self.each]

    package static func contains(_ key: String) -> Bool {
        key.hasPrefix(SlotTask.prefix) || Self.passing.contains(where: key.hasPrefix)
    }
}
