internal import HoldfastJSON

/// The body of `PUT /v1/jobs`, which starts a deployment or adds a batch of jobs to one.
public struct ApplyRequest: Codable, Sendable {
    package static let byteLimit = 8 * 1024 * 1024

    /// A job definition with its key.
    public struct Job: Codable, Sendable {
        /// The key of the job, 1 to 255 bytes without control characters.
        public var key: String
        /// The definition of the job.
        public var job: JobDocument
        /// The set to which the job belongs, 1 to 1,024 bytes without control characters.
        ///
        /// If it is absent, the job keeps its set. A change of the set does not restart the job.
        public var set: String?
        /// The revision that the job must have, or else the whole deployment is refused.
        ///
        /// 0 means that the job must not have been applied.
        public var ifRevision: UInt64?

        /// Creates an element of a request.
        public init(key: String, job: JobDocument, set: String? = nil, ifRevision: UInt64? = nil) {
            self.key = key
            self.job = job
            self.set = set
            self.ifRevision = ifRevision
        }

        enum CodingKeys: String, TypoSuggestingCodingKey {
            case key, job, set
            case ifRevision = "if_revision"
        }
    }

    /// The sets whose jobs a deployment declares completely.
    ///
    /// The deployment is refused if it would change a job of another set, or leave one of these undeclared.
    public struct Sets: Codable, Sendable {
        /// The names of the sets, besides those in `jobs`.
        ///
        /// A name that ends with `/` or `:` stands for all jobs files of that directory. A single name is the default
        /// of the jobs' `set`.
        public var names: [String]?
        /// The sets whose jobs now belong to these.
        public var adopt: [String]?
        /// The sets that the paths of these files had, before the files named their own.
        ///
        /// Their jobs now belong to these sets, if the request declares them all unchanged. Otherwise it is refused.
        public var former: [String]?
        /// Whether to delete the undeclared jobs even if the request's `prune` does not list them.
        public var prune: Bool?
        /// The keys of all batches, which each batch must repeat if there are several.
        public var keys: [String]?
        /// The templates whose undeclared numbered instances are deleted without `prune`.
        public var counted: [String]?
        /// Whether a job without `set` may change a job of any set.
        public var overrides: Bool?

        /// Creates the sets of a request.
        public init(names: [String]? = nil, adopt: [String]? = nil, prune: Bool? = nil) {
            self.names = names
            self.adopt = adopt
            self.prune = prune
        }

        enum CodingKeys: String, TypoSuggestingCodingKey {
            case names, adopt, former, prune, keys, counted, overrides
        }
    }

    /// A job that is deleted, and has exited, before a new one starts.
    ///
    /// If no job is new, it is deleted once all changes have succeeded. A queue with unfinished tasks is kept.
    public struct Deletion: Codable, Sendable {
        /// The key of the job.
        public var key: String
        /// The revision that the job must have if it exists, or else the whole deployment is refused.
        public var ifRevision: UInt64?

        /// Creates an element of a request.
        public init(key: String, ifRevision: UInt64? = nil) {
            self.key = key
            self.ifRevision = ifRevision
        }

        enum CodingKeys: String, TypoSuggestingCodingKey {
            case key
            case ifRevision = "if_revision"
        }
    }

    /// The jobs to create or change, 0 to 10,000 elements.
    public var jobs: [Job]
    /// The jobs to delete, 0 to 10,000 elements.
    public var prune: [Deletion]?
    /// The sets that the deployment declares, which every batch must repeat.
    public var sets: Sets?
    /// How the deployment proceeds.
    ///
    /// Only the first batch can set it.
    public var options: DeploymentOptions?
    /// The number of the deployment that an earlier batch has opened.
    public var deployment: UInt64?
    /// Whether another batch follows within 60 seconds.
    ///
    /// No job changes before the last one.
    public var more: Bool?

    /// Creates a request that creates or changes `jobs`.
    public init(jobs: [Job], options: DeploymentOptions? = nil) {
        self.jobs = jobs
        self.options = options
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case jobs, prune, sets, options, deployment, more
    }
}

/// The body of `POST /v1/undo`.
package struct UndoRequest: Codable, Sendable {
    /// The keys of the jobs, 1 to 10,000 elements.
    ///
    /// A template stands for its pool, of which only a request with `revision` may name a part.
    package var keys: [String]
    /// The revision to restore instead of the rollback point.
    ///
    /// It belongs to the first key. The others get what they had at that time.
    package var revision: UInt64?
    /// How the deployment proceeds.
    package var options: DeploymentOptions?

    package init(keys: [String], revision: UInt64? = nil, options: DeploymentOptions? = nil) {
        self.keys = keys
        self.revision = revision
        self.options = options
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case keys, revision, options
    }
}

/// The body of `POST /v1/restart`.
package struct RestartRequest: Codable, Sendable {
    /// The keys of the jobs, 1 to 10,000 elements.
    package var keys: [String]
    /// How the deployment proceeds.
    package var options: DeploymentOptions?

    package init(keys: [String], options: DeploymentOptions? = nil) {
        self.keys = keys
        self.options = options
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case keys, options
    }
}

/// The response to a request that starts a deployment.
///
/// It is sent once every change that waits for nothing has been made.
public struct ApplyResult: Codable, Sendable {
    /// The effect of a deployment on one job.
    public enum Outcome: String, Codable, Hashable, Sendable, CaseIterable {
        /// The job did not exist before.
        case created
        /// The job gets another definition.
        case changed
        /// The job already has this definition, or is not deleted.
        case unchanged
        /// The job gets a new run.
        case restarted
        /// The job is deleted.
        case deleted
        /// The change has not been made. It never will be if the deployment has ended.
        case deferred
        /// An outcome that a later version has added.
        case unknown
    }

    /// The part of a deployment that concerns one job.
    public struct JobResult: Codable, Sendable {
        /// The key of the job.
        public var key: String
        /// The planned effect in the response to a request, and the effect so far in a list of jobs.
        public var outcome: Outcome
        /// Why the change is not made, or was not reverted.
        public var error: String?
        /// Whether the job has worked after the change.
        ///
        /// It is absent until that is known.
        public var runs: Bool?
        /// A remark that completes a sentence about the job.
        public var note: String?
        /// The job's revision, if it has its target.
        public var revision: UInt64?
        /// The earlier revision that a rollback restores.
        public var restoredRevision: UInt64?
        /// The set that the job leaves.
        public var previousSet: String?
        /// Whether the change was taken back.
        ///
        /// It is present only if the deployment has begun a revert.
        public var reverted: Bool?
        /// The last new run that has failed.
        ///
        /// If `runs` is `true`, another host has succeeded.
        public var failedRun: RunDocument?
        /// The present status of the job, without its definition.
        ///
        /// It is present only in a list of jobs.
        public var status: KeyDocument?
        /// The median duration of the recorded runs of a scheduled job, in the response to a request.
        public var typicalDurationSeconds: Double?
        /// The ticks that do not run under this name, because the change has ended the job's schedule.
        public var skippedTicks: ScheduleTickDocument?

        /// Whether the job is created or gets another definition.
        public var isModified: Bool { self.outcome == .created || self.outcome == .changed }

        package init(key: String, outcome: Outcome) {
            self.key = key
            self.outcome = outcome
        }

        enum CodingKeys: String, CodingKey {
            case key, outcome, error, runs, note, revision, reverted, status
            case restoredRevision = "restored_revision"
            case previousSet = "previous_set"
            case failedRun = "failed_run"
            case skippedTicks = "skipped_ticks"
            case typicalDurationSeconds = "typical_duration_seconds"
        }
    }

    /// The deployment, which continues without the client.
    public var deployment: DeploymentDocument
    /// The result for each job, in the order of the request.
    ///
    /// The jobs to prune, and the other undeclared jobs of its sets, come last.
    public var results: [JobResult]

    package init(deployment: DeploymentDocument, results: [JobResult]) {
        self.deployment = deployment
        self.results = results
    }
}

extension ApplyResult.Outcome {
    /// Decodes an outcome, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
