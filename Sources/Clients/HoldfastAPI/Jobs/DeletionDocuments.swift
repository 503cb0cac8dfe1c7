internal import HoldfastJSON

/// The body of `POST /v1/delete`.
package struct BulkJobDeletionRequest: Codable, Hashable, Sendable {
    /// The keys of the jobs to delete, 0 to 10,000 elements without duplicates.
    package var keys: [String]
    /// The revision that each job must have to be deleted, in the order of `keys`.
    ///
    /// If it is absent, the jobs are deleted whatever their revisions are.
    package var ifRevisions: [UInt64]?

    /// Creates a request that deletes the jobs with these keys.
    package init(keys: [String], ifRevisions: [UInt64]? = nil) {
        self.keys = keys
        self.ifRevisions = ifRevisions
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case keys
        case ifRevisions = "if_revisions"
    }
}

/// The response to `POST /v1/delete`, which summarizes a bulk deletion of jobs.
package struct BulkJobDeletionResult: Codable, Hashable, Sendable {
    /// A job whose deletion failed.
    package struct Failure: Codable, Hashable, Sendable {
        /// The key of the job.
        package var key: String
        /// The reason for the failure.
        package var error: ErrorDocument

        package init(key: String, error: ErrorDocument) {
            self.key = key
            self.error = error
        }
    }

    /// The number of jobs that were deleted.
    package var deleted: Int
    /// The number of deleted jobs whose run has not exited yet.
    package var stopping: Int
    /// The number of requested keys that did not exist.
    package var unknown: Int
    /// The requested keys that did not exist.
    package var unknownKeys: [String]
    /// The jobs whose deletion failed.
    package var failures: [Failure]
    /// The number of keys that were skipped after another deletion failed for lack of a quorum.
    package var notAttempted: Int

    package init(
        deleted: Int = 0, stopping: Int = 0, unknownKeys: [String] = [], failures: [Failure] = [],
        notAttempted: Int = 0
    ) {
        self.deleted = deleted
        self.stopping = stopping
        self.unknown = unknownKeys.count
        self.unknownKeys = unknownKeys
        self.failures = failures
        self.notAttempted = notAttempted
    }

    /// Merges the result of deleting another batch of keys into this result.
    package mutating func add(_ other: BulkJobDeletionResult) {
        self.deleted += other.deleted
        self.stopping += other.stopping
        self.unknown += other.unknown
        self.unknownKeys += other.unknownKeys
        self.failures += other.failures
        self.notAttempted += other.notAttempted
    }

    enum CodingKeys: String, CodingKey {
        case deleted
        case stopping = "stopping"
        case unknown
        case unknownKeys = "unknown_keys"
        case failures
        case notAttempted = "not_attempted"
    }
}
