/// The conditions that a run must meet once before it counts as ready.
///
/// A job with a `port` or `socket` must also listen there.
package struct ReadinessCheck: Hashable, Sendable {
    /// Whether the job must send `READY=1` (sd_notify(3)).
    package var waitsForNotification: Bool
    package var probe: Probe?
    /// How long the job's command must have been running.
    package var after: Duration?
    /// The time allowed for the `pre_start` hooks and for becoming ready.
    ///
    /// If `nil`, the `timeout` of the job's port or socket applies, or else `defaultTimeout`.
    package var timeout: Duration?

    package static let defaultTimeout = Duration.seconds(90)

    package init(
        waitsForNotification: Bool = false, probe: Probe? = nil, after: Duration? = nil,
        timeout: Duration? = nil
    ) {
        self.waitsForNotification = waitsForNotification
        self.probe = probe
        self.after = after
        self.timeout = timeout
    }
}
