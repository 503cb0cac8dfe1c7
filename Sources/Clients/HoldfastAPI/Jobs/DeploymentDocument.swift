internal import HoldfastJSON

/// The settings of a deployment.
public struct DeploymentOptions: Codable, Hashable, Sendable {
    /// Whether a failure takes all changes back.
    ///
    /// Only `PUT /v1/jobs` accepts it.
    public var autoRevert: Bool?
    /// The limit of each wait in seconds, up to 3,600.
    ///
    /// By default, a job may make no progress for 30 seconds, and a migration may run for any time.
    public var timeoutSeconds: Double?
    /// How many seconds each new run must stay ready, up to 3,600.
    ///
    /// The default is 5.
    public var minHealthySeconds: Double?
    /// Whether the deployment may delete or retime a schedule while one of its ticks waits.
    ///
    /// Such a tick never runs. By default, the request is refused.
    public var skipTicks: Bool?

    /// Creates the settings.
    ///
    /// `nil` selects the default.
    public init(
        autoRevert: Bool? = nil, timeoutSeconds: Double? = nil, minHealthySeconds: Double? = nil
    ) {
        self.autoRevert = autoRevert
        self.timeoutSeconds = timeoutSeconds
        self.minHealthySeconds = minHealthySeconds
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case autoRevert = "auto_revert"
        case timeoutSeconds = "timeout_seconds"
        case minHealthySeconds = "min_healthy_seconds"
        case skipTicks = "skip_ticks"
    }
}

/// The progress or the outcome of a deployment.
public struct DeploymentDocument: Codable, Hashable, Sendable {
    /// The stage of a deployment.
    public enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The jobs are being received, and none has changed.
        case staging
        /// The jobs are being changed and watched.
        case rolling
        /// All changes have succeeded, and jobs are being deleted.
        case pruning
        /// A job has failed, and the changes are being taken back.
        case reverting
        /// All changes were made, and have worked.
        case succeeded
        /// A job has failed or could not be changed.
        case failed
        /// A later deployment, or a deletion, has taken over one of the jobs.
        case superseded
        /// The jobs were never completely received, or the cluster was recovered.
        case abandoned
        /// A state that a later version has added.
        case unknown
    }

    /// The number of the deployment.
    ///
    /// A higher one wins over a lower one.
    public var number: UInt64
    /// The stage of the deployment.
    public var state: State
    /// The time at which it was opened, in RFC 3339 format with milliseconds.
    public var started: String
    /// The time at which it has ended, in RFC 3339 format with milliseconds.
    public var ended: String?
    /// The number of jobs that it changes or watches.
    public var jobs: Int
    /// The number of those jobs whose outcome is known.
    ///
    /// A revert counts from 0 again.
    public var done: Int
    /// A human-readable description of what it waits for.
    public var waitingFor: String?
    /// Why it has not succeeded.
    public var failure: String?
    /// The first job that has failed or was deleted.
    public var failedJob: String?
    /// Whether all changes were taken back.
    ///
    /// It is present only if a revert has begun.
    public var reverted: Bool?
    /// The number of the deployment that has superseded this one.
    public var supersededBy: UInt64?
    /// A human-readable sentence about the deployment.
    public var summary: String

    package init(
        number: UInt64, state: State, started: String, jobs: Int, done: Int, summary: String
    ) {
        (self.number, self.state, self.started) = (number, state, started)
        (self.jobs, self.done, self.summary) = (jobs, done, summary)
    }

    enum CodingKeys: String, CodingKey {
        case number, state, started, ended, jobs, done, failure, reverted, summary
        case waitingFor = "waiting_for"
        case failedJob = "failed_job"
        case supersededBy = "superseded_by"
    }
}

extension DeploymentDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

/// The jobs that a deployment changes or watches, sorted by key.
///
/// A job that a later deployment has taken over is missing.
package struct DeploymentJobList: Codable, Sendable {
    /// The jobs on this page.
    package var jobs: [ApplyResult.JobResult]
    /// The value to pass as `after` to get the next page.
    ///
    /// It is absent on the last page.
    package var next: String?

    package init(jobs: [ApplyResult.JobResult], next: String? = nil) {
        (self.jobs, self.next) = (jobs, next)
    }
}

extension DeploymentJobList: Page {
    package static var empty: Self { Self(jobs: []) }
    package var items: [ApplyResult.JobResult] { self.jobs }
}
