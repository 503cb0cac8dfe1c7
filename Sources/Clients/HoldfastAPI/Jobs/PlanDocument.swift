/// The effects that a deployment would have now.
package struct PlanDocument: Codable, Sendable {
    /// A field whose value would change.
    package struct Field: Codable, Sendable {
        /// The name of the field in a jobs file.
        package var name: String
        /// The present field as YAML, unless it has its default.
        package var old: String?
        /// The new field as YAML, unless it has its default.
        package var new: String?

        package init(name: String, old: String?, new: String?) {
            (self.name, self.old, self.new) = (name, old, new)
        }
    }

    /// The effect on one job.
    package struct Job: Codable, Sendable {
        /// The key of the job.
        package var key: String
        /// The planned effect.
        package var outcome: ApplyResult.Outcome
        /// Whether the job's present run would end.
        package var restarts: Bool?
        /// The job's present revision.
        package var revision: UInt64?
        /// The set that the job would leave.
        package var previousSet: String?
        /// The fields that would change.
        package var fields: [Field] = []
        /// Human-readable remarks about the change.
        package var notes: [String] = []
        /// Why the job could not start, or stays although it is no longer declared.
        package var warning: String?

        package init(key: String, outcome: ApplyResult.Outcome) {
            (self.key, self.outcome) = (key, outcome)
        }

        enum CodingKeys: String, CodingKey {
            case key, outcome, restarts, revision, fields, notes, warning
            case previousSet = "previous_set"
        }
    }

    /// The jobs that would change or move, and the undeclared jobs of the sets.
    package var jobs: [Job]
    /// The error with which the deployment would be refused.
    package var refusal: ErrorDocument?

    package init(jobs: [Job] = [], refusal: ErrorDocument? = nil) {
        (self.jobs, self.refusal) = (jobs, refusal)
    }
}
