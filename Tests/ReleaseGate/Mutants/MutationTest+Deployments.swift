import HoldfastCore
import HoldfastRecords
import HoldfastSimulation

/// The mutants of deployments (C25, C32 to C37).
extension MutationTest {
    static let deploymentTests: [MutationTest] = Self.simulatedDeployments + Self.deploymentSteps

    private static let simulatedDeployments: [MutationTest] =
        ([
            (.c25RevisionIsSaved, [.revisions]),
            (.c32DeploymentNeedsTurn, [.stopsDoNotOverlap]),
            (.c33LedgerCompareAndSwap, [.laterDeploymentWins]),
            (.c33OwnerEndsFirst, [.laterDeploymentWins]),
            (.c33RestartSupersedesNothing, [.laterDeploymentWins]),
            (.c33NoSkipBehindStaging, [.laterDeploymentWins, .successIsTrue]),
            (.c33OnlyConfirmedIsSkipped, [.successIsTrue, .stopsDoNotOverlap]),
            (.c33CommitIsAwaited, [.laterDeploymentWins]),
            (.c33AllMarksAreAwaited, [.successIsTrue]),
            (.c33StagingIsAbandoned, [.deploymentsEnd]),
            (.c34StepNamesDeployment, [.laterDeploymentWins, .successIsTrue]),
            (.c35MigrationIsNotRestarted, [.deploymentIsHarmless]),
            (.c35OnlyRestorationSkips, [.deploymentIsHarmless]),
            (.c35RestoredMigrationIsSkipped, [.deploymentIsHarmless]),
            (.c36MigrationIsAwaited, [.successIsTrue]),
            (.c36DependencyIsAwaited, [.successIsTrue]),
            (.c36MinimumHealthyTime, [.successIsTrue, .stopsDoNotOverlap]),
            (.c36FailureStopsAllSteps, [.successIsTrue]),
            (.c36StopNeedsHost, [.deploymentIsHarmless]),
            (.c36WaitHasTimeout, [.deploymentsEnd]),
            (.c37FailureUnconfirms, [.successIsTrue]),
            (.c37FallbackIsConfirmed, [.successIsTrue]),
            (.c37UndoTakesWholeRelease, [.successIsTrue]),
            (.c37RollbackRaisesNoRole, [.deploymentIsHarmless]),
            (.x2FenceOutlastsStaging, [.laterDeploymentWins]),
        ] as [(Mutant, Set<Violation.Rule>)]).map {
            Self.randomized(.deployments, $0, violates: $1)
        }

    /// The clauses that a controller also checks in its cache, or whose race is very narrow.
    private static let deploymentSteps: [MutationTest] = [
        Self.unit(.c25RevisionIsCompared, "staging compares the named revision", .revisions) {
            var staging = DeploymentStep.Staging()
            (staging.owner, staging.expectedRevision) = (1, 7)
            return Self.changed(Self.deployed(), by: 2, .stage(.delete, staging)) == nil
        },
        Self.unit(.c25DeletionNamesRevision, "a deletion compares the saved revision", .revisions) {
            Self.changed(Self.deployed(), .remove(request: Self.request, revision: 7)) == nil
        },
        Self.unit(.c33OwnerIsNamed, "staging names the mark that it replaces", .laterDeploymentWins)
        {
            Self.changed(Self.deployed(), by: 2, .stage(.delete, .init())) == nil
        },
        Self.unit(.c33DeletionClosesMark, "a deleted job is not promoted", .laterDeploymentWins) {
            let deleted = Self.changed(Self.staged(), .remove(request: Self.request))
            return Self.changed(deleted, by: 1, .promote(.init())) == nil
        },
        Self.unit(.c34StepNamesPhase, "a late promotion does not advance a revert", .successIsTrue)
        {
            Self.changed(
                Self.changed(Self.deployed(), by: 1, .revert(.delete)), by: 1, .promote(.init()))
                == nil
        },
        Self.unit(
            .c35MigrationIsNotReplaced, "a running migration refuses a promotion",
            .deploymentIsHarmless
        ) {
            guard let host = try? HostName("h0") else { return false }
            let claim = KeyRecordChange.claim(
                session: SessionID(host: host, epoch: 1), nonce: Self.request, at: Self.epoch)
            var staging = DeploymentStep.Staging()
            staging.owner = 1
            let staged = Self.changed(
                Self.changed(Self.deployed(), claim), by: 2, .stage(.delete, staging))
            return staged != nil && Self.changed(staged, by: 2, .promote(.init())) == nil
        },
        Self.unit(.x2OpenMarkIsKept, "a staged job is no tombstone", .successIsTrue) {
            Self.staged()?.isEmpty == false
        },
        Self.unit(
            .r8DeploymentIsAbandoned, "a recovery fences a late promotion", .noRepeatAfterRecovery
        ) {
            let promotion = KeyRecordChange.deploy(
                DeploymentStep(1, .promote(.init())), at: Self.epoch)
            return Self.changed(Self.staged(), promotion.afterRecovery(base: 1000)) == nil
        },
    ]

    private static let request = Nonce(high: 1, low: 1)
    private static let epoch = WallTime(milliseconds: 0)

    /// Returns a record in which deployment 1 has staged a migration.
    private static func staged() -> KeyRecord? {
        let spec = JobSpec(command: ["migrate"], restart: RestartPolicy(condition: .never))
        return Self.changed(nil, by: 1, .stage(DeploymentTarget(spec), .init()))
    }

    private static func deployed() -> KeyRecord? {
        Self.changed(Self.staged(), by: 1, .promote(.init()))
    }

    private static func changed(
        _ record: KeyRecord?, by number: UInt64, _ action: DeploymentStep.Action
    ) -> KeyRecord? {
        Self.changed(record, .deploy(DeploymentStep(number, action), at: Self.epoch))
    }

    /// Returns the record that a change writes, or `nil` if it is refused.
    private static func changed(_ record: KeyRecord?, _ change: KeyRecordChange) -> KeyRecord? {
        if case .write(let next) = change.apply(to: record, counter: 9, isClosed: { _ in false }) {
            next
        } else {
            nil
        }
    }
}
