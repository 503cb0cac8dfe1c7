package import HoldfastCore

/// The revisions of a job.
package struct JobRevisionList: Codable, Sendable {
    /// The current revision and the earlier ones, newest first.
    package var revisions: [JobRevisionDocument]

    package init(revisions: [JobRevisionDocument]) { self.revisions = revisions }
}

/// A numbered definition of a job.
package struct JobRevisionDocument: Codable, Sendable {
    /// How a revision ran.
    package enum Status: String, Codable, Hashable, Sendable, CaseIterable {
        /// The definition has run well at least once.
        case good
        /// The definition has failed, and has never run well.
        case failed
        /// The definition has not run, or not for long enough.
        case untested
    }

    /// The revision number, which increases with each change of the job's definition or set.
    package var revision: UInt64
    /// Whether the job has this definition now.
    package var current: Bool
    /// How the definition ran.
    package var status: Status
    /// The time at which the definition was applied, in RFC 3339 format with milliseconds.
    package var applied: String
    /// The file or the named set that declared the job.
    package var set: String?
    /// The definition.
    ///
    /// It is absent if only a newer version of Holdfast can read it.
    package var job: JobDocument?
    /// `true` if an operator declared the definition; otherwise absent.
    package var byOperator: Bool?
    /// `true` for a one-time job that has succeeded, and does not run again if it is restored.
    package var complete: Bool?
    /// The number of the deployment that has installed the definition.
    package var deployment: UInt64?
    /// `true` for the rollback point, which `undo` restores; otherwise absent.
    package var undo: Bool?

    enum CodingKeys: String, CodingKey {
        case revision, current, status, applied, set, job, complete, deployment, undo
        case byOperator = "by_operator"
    }

    package init(
        revision: UInt64, current: Bool, status: Status, applied: String, set: String?,
        job: JobDocument?
    ) {
        self.revision = revision
        self.current = current
        self.status = status
        self.applied = applied
        self.set = set
        self.job = job
    }
}

extension JobRevisionDocument.Status {
    /// Decodes a status, and maps one that a later version added to ``untested``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .untested) }
}

extension APIFailure {
    /// Returns the error for a revision whose definition is not available.
    ///
    /// `isKnown` is whether the job's list of revisions has the number.
    package static func unknownRevision(_ number: UInt64, of key: Key, isKnown: Bool) -> APIFailure
    {
        APIFailure(
            status: 404, summary: "cannot find revision \(number) of '\(key)'",
            why: isKnown
                ? "only a newer version of Holdfast can read its definition"
                : "it does not exist, or is too old",
            next: "run 'holdfast revisions \(shell: key)' to list the revisions", exit: .unknownKey)
    }
}
