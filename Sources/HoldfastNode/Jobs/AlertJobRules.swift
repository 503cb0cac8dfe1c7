import HoldfastRecords

/// Identifies and limits the jobs that run an `on_failure` or `on_recovery` command.
///
/// The command is not wrapped in a shell, so that `allow` applies to the command itself.
package enum AlertJobRules {
    /// The environment variable that contains the alert message.
    ///
    /// The command also receives the message on standard input.
    package static let textVariable = "HOLDFAST_ALERT_TEXT"
    /// The time after which a run of an alert command is stopped and retried.
    static let timeout = Duration.seconds(300)

    static func matches(_ spec: JobSpec) -> Bool {
        spec.environment.contains { $0.name == Self.textVariable }
    }
}
