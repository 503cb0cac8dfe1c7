internal import HoldfastCore
internal import HoldfastRecords

/// The codec for the setting that makes a definition the `cluster_alerts` section.
///
/// In a jobs file, `after` is at the same level as the section's job fields.
extension JobFieldCodec {
    /// The job fields that apply to an alert command.
    static let allowedInClusterAlerts: [JobField] = [
        .clusterAlerts, .description, .env, .envFile, .directory, .user, .group, .hosts,
        .onFailure, .onRecovery,
    ]

    static var clusterAlerts: Self {
        Self(
            read: { node, job, diagnostics in
                let table = YAMLFieldTable(
                    node, of: "cluster_alerts", known: ["after"], &diagnostics)
                let delay = table["after"].flatMap {
                    diagnostics.parseDuration($0, of: "after", in: .zero...Limits.jobDuration)
                }
                job.spec.alertHooks.clusterDelay = delay?.value ?? ClusterAlerts.defaultDelay
            },
            write: { spec, _ in
                spec.alertHooks.clusterDelay.map {
                    .mapping([("after", .plain(DurationFormat.format($0)))])
                }
            }, overrides: JobField.allCases.filter { !Self.allowedInClusterAlerts.contains($0) })
    }
}

extension YAMLNode {
    /// Converts the `cluster_alerts` section to a job definition, with `after` nested under
    /// `cluster_alerts`.
    ///
    /// Returns `nil` after reporting an error.
    func clusterAlertsAsJob(_ diagnostics: inout DiagnosticCollector) -> Self? {
        let fields = JobFieldCodec.allowedInClusterAlerts.filter { $0 != .clusterAlerts }
        let table = YAMLFieldTable(
            self, of: "cluster_alerts", known: ["after"] + fields.map(\.rawValue), &diagnostics)
        return table.isValid ? self.nestingSettings(under: .clusterAlerts) : nil
    }
}
