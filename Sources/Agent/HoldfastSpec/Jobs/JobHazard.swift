package import HoldfastCore
package import HoldfastRecords
internal import HoldfastShell

/// A setting with which a job would run twice or lose data, so that no new definition may have it (C42).
///
/// The parser accepts it, because a job that an earlier release has stored must stay valid.
package struct JobHazard: Hashable, Sendable {
    package var key: Key
    package var field: JobField
    package var problem: String
    package var remedy: String

    package init(key: Key, field: JobField, problem: String, remedy: String) {
        (self.key, self.field, self.problem, self.remedy) = (key, field, problem, remedy)
    }

    /// Finds the first hazard of each job that has one.
    ///
    /// - Parameters:
    ///   - jobs: The jobs to examine.
    ///   - others: The other jobs of the cluster, which are read only if one of `jobs` could conflict with them.
    /// - Returns: The hazards, in the order of `jobs`.
    package static func find(
        in jobs: [(Key, JobSpec)], beside others: @autoclosure () -> [(Key, JobSpec)] = []
    ) -> [JobHazard] {
        let mayConflict = jobs.contains(where: \.1.usesHostResource)
        let users = HostResourceUsers(mayConflict ? others() + jobs : [])
        return jobs.compactMap { key, spec in
            Self.outsideWork(of: key, spec) ?? Self.lastingAddress(of: key, spec)
                ?? users.conflict(of: key, spec)
        }
    }

    /// Returns the hazard of a command or hook that visibly hands work to a daemon or another machine.
    package static func outsideWork(of key: Key, _ spec: JobSpec) -> JobHazard? {
        guard !spec.allowsOutsideWork else { return nil }
        let hooks = spec.plan.preStart.map { (JobField.preStart, $0.command) }
        for (field, command) in [(.command, spec.command)] + hooks {
            guard let handoff = DaemonDelegatingCommand.find(inJob: command) else { continue }
            return Self(key: key, field: field, problem: handoff.problem, remedy: handoff.remedy)
        }
        return nil
    }

    private static func lastingAddress(of key: Key, _ spec: JobSpec) -> JobHazard? {
        guard spec.plan.preStart.contains(where: { LastingEffect(of: $0.command) == .address })
        else { return nil }
        return Self(
            key: key, field: .preStart,
            problem: "'pre_start' adds an IP address, which stays after the run and can then be on "
                + "two hosts", remedy: "set 'address' instead")
    }

    /// Returns the hazard of a job whose state directory is on a local disk.
    ///
    /// `host` is a host to which the job could be pinned.
    package static func localState(of key: Key, _ problem: String, host: String?) -> JobHazard {
        Self(
            key: key, field: .stateDirectory,
            problem: problem + ", so the job would begin again on an empty one after a move",
            remedy: "pin the job with 'hosts: {require: {host: \(host ?? "NAME")}}', mount a "
                + "network file system there on every host, or use 'cache_directory' if the files "
                + "may be lost")
    }
}

extension JobsFile {
    /// Returns an error for each hazard of the jobs that `isNew` selects.
    package func hazardErrors(where isNew: (Key) -> Bool = { _ in true }) -> [Diagnostic] {
        let hazards = JobHazard.find(in: self.jobs.map { ($0.key, $0.spec) })
        let byKey = Dictionary(hazards.map { ($0.key, $0) }) { $1 }
        return self.jobs.compactMap { job in
            guard let hazard = byKey[job.key], isNew(job.key) else { return nil }
            let position = job.sourcePosition(of: hazard.field)
            return Diagnostic(
                file: job.file, line: position.line, column: position.column,
                message: "job \(quoted(job.key.text)): \(hazard.problem); \(hazard.remedy)")
        }
    }
}
