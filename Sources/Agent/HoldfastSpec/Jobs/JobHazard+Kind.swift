package import HoldfastCore
package import HoldfastRecords

/// Asks for `type` where the other fields of a job leave its kind open, and the kind matters (C45).
///
/// `mayUseType` is whether every host knows that field.
extension JobHazard {
    /// Returns the hazard of either job, if the dependency between them could mean two things.
    package static func openKind(
        of dependent: (key: Key, spec: JobSpec), dependingOn dependency: (key: Key, spec: JobSpec),
        mayUseType: Bool = true
    ) -> JobHazard? {
        let name = quoted(dependency.key.text)
        let dependentName = quoted(dependent.key.text)
        if dependency.spec.kind == .untilSuccess {
            let once = mayUseType ? "add 'type: once'" : "write 'restart: never'"
            return Self(
                key: dependency.key, field: .restart,
                problem:
                    "\(dependentName) depends on \(name), which may be a service or a one-time job",
                remedy:
                    "add '\(Self.serviceField(mayUseType))' to \(name) if \(dependentName) starts "
                    + "once it runs, or \(once) if \(dependentName) waits until it has succeeded")
        }
        guard dependency.spec.kind == .scheduled, dependent.spec.isServiceOnlyByRestart else {
            return nil
        }
        return Self.missingSchedule(
            of: dependent.key, field: .dependsOn, "depends on the scheduled job \(name)",
            remedy:
                "add 'schedule: {after: \(YAMLWriter.inlineScalar(dependency.key.text))}' to run it after each tick",
            mayUseType
        )
    }

    /// Returns the hazard of a job that takes the place of a scheduled one, and would run all the time.
    package static func openKind(
        of job: (key: Key, spec: JobSpec), replacing old: (key: Key, spec: JobSpec),
        mayUseType: Bool
    ) -> JobHazard? {
        guard old.spec.kind == .scheduled, job.spec.isServiceOnlyByRestart else { return nil }
        let relation =
            old.key == job.key
            ? "was a scheduled job" : "has the work of the scheduled job \(quoted(old.key.text))"
        return Self.missingSchedule(
            of: job.key, field: .schedule, relation, remedy: "give it a 'schedule'", mayUseType)
    }

    private static func missingSchedule(
        of key: Key, field: JobField, _ relation: String, remedy: String, _ mayUseType: Bool
    ) -> JobHazard {
        Self(
            key: key, field: field,
            problem: "\(quoted(key.text)) \(relation), but has no 'schedule', so it would start "
                + "again each time that it ends",
            remedy: "\(remedy), or add '\(Self.serviceField(mayUseType))' if it should "
                + "keep running")
    }

    private static func serviceField(_ mayUseType: Bool) -> String {
        mayUseType ? "type: service" : "ready: {after: 1s}"
    }
}
