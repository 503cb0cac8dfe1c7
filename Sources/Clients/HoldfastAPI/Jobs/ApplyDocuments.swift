internal import HoldfastJSON

/// The body of `PUT /v1/jobs`, which contains the job definitions of one file in their original
/// order.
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
        /// The revision that the job must have for the change to be made.
        ///
        /// 0 means that the job must not have been applied. The outcome is `failed` otherwise.
        public var ifRevision: UInt64?
        /// Whether the job gets only an operator's rights, even if an administrator applies it.
        ///
        /// Set it to restore a revision that has `by_operator`.
        public var asOperator: Bool?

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
            case asOperator = "as_operator"
        }
    }

    /// The jobs to create or change, 0 to 10,000 elements.
    public var jobs: [Job]

    /// Creates a request that creates or changes `jobs`.
    public init(jobs: [Job]) {
        self.jobs = jobs
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case jobs
    }
}

/// The response to `PUT /v1/jobs`, with one result per job in the order of the request.
public struct ApplyResult: Codable, Hashable, Sendable {
    /// The effect of applying one job definition.
    public enum Outcome: String, Codable, Hashable, Sendable, CaseIterable {
        /// The job did not exist and was created.
        case created
        /// The job's definition was replaced.
        case changed
        /// The job already had this definition.
        case unchanged
        /// The definition was not applied, and `error` gives the reason.
        case failed
        /// The job keeps its definition, because the job in `waiting_for` has yet to succeed.
        case deferred
        /// No quorum confirmed the change in time, so it may still take effect.
        case unknown
    }

    /// The result of applying one job definition.
    public struct JobResult: Codable, Hashable, Sendable {
        /// The key of the job.
        public var key: String
        /// The effect of the request on the job.
        public var outcome: Outcome
        /// The reason for the outcome `failed`, `deferred` or `unknown`.
        public var error: String?
        /// The job that must succeed before this definition is applied again.
        public var waitingFor: String?
        /// Whether the job is running or will start automatically.
        ///
        /// It is set only if the client waited for the job.
        public var runs: Bool?
        /// A human-readable description of the job's state after the change.
        public var note: String?
        /// The job's revision after the change.
        public var revision: UInt64?
        /// The set to which the job belonged, if the request moved it to another one.
        public var previousSet: String?
        /// Whether the job was reverted or deleted after its rollout had failed.
        ///
        /// It is set only by `holdfast apply --auto-revert`.
        public var reverted: Bool?

        /// Whether the request created the job or changed its definition.
        public var isModified: Bool { self.outcome == .created || self.outcome == .changed }

        package init(key: String, outcome: Outcome, error: String? = nil) {
            self.key = key
            self.outcome = outcome
            self.error = error
        }

        enum CodingKeys: String, CodingKey {
            case key, outcome, error, runs, note, revision, reverted
            case previousSet = "previous_set"
            case waitingFor = "waiting_for"
        }
    }

    /// The result for each job, in the order of the request.
    public var results: [JobResult]
    /// The keys of the jobs that were deleted because the files no longer declare them.
    ///
    /// It is set only by `holdfast apply`, after a successful rollout with `--prune` or with fewer `instances`.
    public var pruned: [String]?

    package init(results: [JobResult]) {
        self.results = results
    }
}

extension ApplyResult.Outcome {
    /// Decodes an outcome, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
