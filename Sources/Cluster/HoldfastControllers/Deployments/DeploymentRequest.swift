package import HoldfastCore
package import HoldfastNode
package import HoldfastRecords

/// One batch of a deployment, which the accepting agent has validated and authorized.
package struct DeploymentRequest: Sendable {
    package struct Job: Sendable {
        package let key: Key
        package var target: DeploymentTarget
        /// The revision that the job must have (C25).
        package var expectedRevision: UInt64?
        /// The `KeyRecord.fence` on which the target is based.
        package var expectedFence: UInt64?
        /// The position to which a rollback returns (see `RollbackPoint`).
        package var base: UInt64?
        /// The earlier revision that a rollback installs.
        package var restoredRevision: UInt64?
        /// The position of the deletion that a rollback takes back, unless a later job may stand in its way (C37).
        var deletedAt: UInt64?
        /// Whether the job only names the protected deployment that a rollback reverts.
        var onlyReverts = false
        /// Why an undeclared job of the request's sets is not deleted.
        var reasonToKeep: String?

        package init(_ key: Key, _ target: DeploymentTarget, ifRevision: UInt64? = nil) {
            self.key = key
            self.target = target
            self.expectedRevision = ifRevision
        }
    }

    /// What a committed deployment will do to one job.
    package struct Effect: Equatable, Sendable {
        package let key: Key
        package var change = DeploymentMark.Change.keep
        /// The job's present revision, or 0.
        package var revision: UInt64 = 0
        package var previousSet: String?
        package var reasonToKeep: String?
        /// The waiting ticks that the change gives up (C47).
        package var givenUp: TickSpan?
    }

    /// The reason why a deployment was not committed, and will change no job.
    package enum Refusal: Equatable, Sendable {
        case locked([Key: LockState])
        /// The job does not have the expected revision or mark.
        case conflict(Key, KeyRecord)
        case unknownKey(Key)
        /// The request would break a rule of sets, or revive a job beside its successor.
        case plan(JobSetPlan.Refusal)
        /// The request would give up these ticks of a job, and does not say that it may (C47).
        case waitingTicks(Key, KeyRecord, TickSpan)
        /// An earlier batch has named the job.
        case duplicate(Key)
        /// The job belongs to an open deployment that this one must not supersede.
        case inProgress(Key, Deployment)
        case superseded(by: UInt64)
        /// The deployment has ended, or is not one that this client may extend.
        case notStaging
        /// Too many deployments are open, or another one has been staging for too long.
        case busy
        case canceled
        /// The node has not performed a read or a write.
        case failed(NodeResponse)
    }

    package enum Result: Equatable, Sendable {
        /// The batch is staged, and the deployment is committed if it was the last one.
        ///
        /// The effects on the undeclared jobs of its sets follow those on its own.
        case staged(Deployment, [Effect])
        case refused(Refusal)
        /// The result of a dry run.
        case planned(JobSetPlan)
        /// The deployment with this number may have been committed.
        case unknown(UInt64)
    }

    package let options: Deployment.Options
    package var jobs: [Job]
    /// A random ID, by which the agent recognizes its own writes.
    package let nonce: UInt64
    /// The deployment that an earlier batch has opened.
    package var continues: UInt64?
    package var isLast = true
    package var sets: JobSets?
    /// Whether to plan the request's sets without opening a deployment.
    package var isDryRun = false

    package init(_ options: Deployment.Options, _ jobs: [Job], nonce: UInt64) {
        self.options = options
        self.jobs = jobs
        self.nonce = nonce
    }
}
