import HoldfastCore

/// Limits the jobs that run an `on_failure` or `on_recovery` command.
///
/// The command is not wrapped in a shell, so that `allow` applies to the command itself.
package enum AlertJobRules {
    /// The environment variable that contains the alert message.
    ///
    /// The command also receives the message on standard input.
    package static let textVariable = JobVariable.alertText
    /// The time after which a run of an alert command is stopped and retried.
    package static let timeout = Duration.seconds(300)

    /// Returns whether two jobs deliver the same message, although their texts may differ.
    static func isSameMessage(_ spec: JobSpec, _ other: JobSpec) -> Bool {
        guard spec.kind == .hook(.alert),
            let id = spec.environment.first(where: { $0.name == "HOLDFAST_ALERT_ID" })
        else { return false }
        return other.environment.contains(id)
    }
}
