/// The programs, users, directories and permissions that jobs need but that eligible hosts lack.
///
/// A host is eligible for a job if it is up, is not drained and has the required labels.
package struct PrerequisiteReport: Codable, Hashable, Sendable {
    /// The missing prerequisites, ordered by their first job, up to 1,000.
    package var missing: [MissingPrerequisite] = []
    /// The eligible hosts that did not complete their check in time, sorted by name.
    package var uncheckedHosts: [String] = []

    package init() {}

    /// The warning about `uncheckedHosts`, or `nil` if there are none.
    package var uncheckedNotice: String? {
        guard !self.uncheckedHosts.isEmpty else { return nil }
        return "\(self.uncheckedHosts.joined(separator: ", ")) did not finish checking the "
            + "programs, users and directories of jobs. If this persists, a file system may hang, "
            + "or an upgrade is incomplete"
    }

    enum CodingKeys: String, CodingKey {
        case missing
        case uncheckedHosts = "unchecked_hosts"
    }
}

/// One prerequisite that some jobs need and some hosts lack.
package struct MissingPrerequisite: Codable, Hashable, Sendable {
    /// The first 20 jobs that need the prerequisite.
    package var jobs: [String]
    /// The number of jobs that need the prerequisite.
    package var jobCount: Int
    /// The hosts that lack the prerequisite, sorted by name.
    package var hosts: [String]
    /// The field of the jobs that names the prerequisite, such as `command` or `user`.
    package var field: String
    /// A human-readable description, which names paths only to clients that may see the jobs.
    package var text: String
    /// The steps that fix the problem.
    package var hint: String

    package init(
        jobs: [String], jobCount: Int, hosts: [String], field: String, text: String, hint: String
    ) {
        self.jobs = jobs
        self.jobCount = jobCount
        self.hosts = hosts
        self.field = field
        self.text = text
        self.hint = hint
    }

    enum CodingKeys: String, CodingKey {
        case jobs
        case jobCount = "job_count"
        case hosts, field, text, hint
    }
}
