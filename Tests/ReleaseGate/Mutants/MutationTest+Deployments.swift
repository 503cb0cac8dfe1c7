import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation

/// The mutants of deployments (C25, C32 to C37, C41, C45, C46).
extension MutationTest {
    static let deploymentTests: [MutationTest] =
        Self.simulatedDeployments + Self.scriptedDeployments + Self.largePoolTests
        + Self.deploymentSteps + Self.setTests

    private static let setTests: [MutationTest] =
        ([
            (.c41DeletionComesFirst, [.droppedJobEndsFirst]),
            (.c41ExitIsAwaited, [.droppedJobEndsFirst]),
            (.c41MigrationComesFirst, [.droppedJobEndsFirst]),
            (.c41PruningIsProtected, [.droppedJobEndsFirst]),
            (.c41PlanAwaitsStaging, [.droppedJobEndsFirst, .setIsExact]),
            (.c41CacheCatchesUp, [.droppedJobEndsFirst, .setIsExact]),
            (.c37SuccessorIsFound, [.droppedJobEndsFirst]),
            (.c41OwnerIsChecked, [.setsAreSeparate, .droppedJobEndsFirst]),
            (.c41OnlyCommitMovesSet, [.refusalChangesNothing]),
            (.c41SetIsExact, [.setIsExact]),
            (.c41DroppedJobReturns, [.setIsExact]),
            (.c41SuspensionIsKept, [.workIsNotRepeated]),
            (.c41WorkIsNotRenamed, [.workIsNotRepeated]),
            (.c35SuccessOutlastsSettings, [.workIsNotRepeated]),
            (.c35UnknownOutcomeLasts, [.workIsNotRepeated]),
        ] as [(Mutant, Set<Violation.Rule>)]).map { Self.randomized(.sets, $0, violates: $1) }

    private static let simulatedDeployments: [MutationTest] =
        ([
            (.c25RevisionIsSaved, [.revisions]),
            (.c33LedgerCompareAndSwap, [.laterDeploymentWins]),
            (.c33OwnerEndsFirst, [.laterDeploymentWins]),
            (.c33RestartSupersedesNothing, [.laterDeploymentWins]),
            (.c33CommitIsAwaited, [.laterDeploymentWins]),
            (.c33StagingIsAbandoned, [.deploymentsEnd]),
            (.c35OnlyRestorationSkips, [.deploymentIsHarmless]),
            (.c35RetrySkips, [.deploymentIsHarmless]),
            (.c35OlderWorkRuns, [.deploymentIsHarmless]),
            (.c45TypeOnceCounts, [.deploymentIsHarmless]),
            (.c45TypeServiceCounts, [.deploymentsEnd, .successIsTrue]),
            (.c36DependencyIsAwaited, [.successIsTrue]),
            (.c36MinimumHealthyTime, [.successIsTrue, .stopsDoNotOverlap]),
        ] as [(Mutant, Set<Violation.Rule>)]).map {
            Self.randomized(.deployments, $0, violates: $1)
        }

    private typealias Jobs = DeploymentScenario

    private static let largePoolTests: [MutationTest] =
        ([
            .c32FirstIsAlone,
            .c32ReadinessIsAwaited,
            .c32QuarterIsUnproven,
        ] as [Mutant]).map {
            let rules: Set<Violation.Rule> = [.stopsDoNotOverlap, .oneInstanceAtATime]
            return MutationTest(
                $0, .scenario("a large pool changes"), violates: rules, maxSeeds: 20
            ) { seed in
                var scenario = DeploymentScenario(seed: seed)
                for version in 1...2 {
                    scenario.apply(Jobs.release(version, of: Jobs.largePool))
                    scenario.awaitEnd(as: .succeeded)
                }
                return scenario.simulation.violation
            }
        }

    /// The clauses that need a sequence of requests which random clients rarely send.
    private static let scriptedDeployments: [MutationTest] = [
        Self.scripted(.c32DeploymentNeedsTurn, "an instance is moving", .stopsDoNotOverlap) {
            let target = (($0.simulation.holder(of: Jobs.pool[2]) ?? 0) + 1) % 3
            $0.simulation.request(
                .change(Jobs.pool[2], .move(to: $0.simulation.names[target])), on: 0)
            let token = $0.simulation.chosen(Jobs.pool[2])?.token
            _ = $0.simulation.run(within: .seconds(20)) {
                $0.chosen(Jobs.pool[2])?.token != token
                    && $0.chosen(Jobs.pool[2])?.isServing == true
            }
            $0.apply(Jobs.release(2, of: Jobs.pool))
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(
            .c33NoSkipBehindStaging, "an unchanged file overtakes a batch", .laterDeploymentWins
        ) {
            $0.open([])
            $0.apply(Jobs.release(1, of: [Jobs.database]))
            $0.commit(Jobs.release(2, of: [Jobs.database]))
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c36CycleHasTimeout, "two jobs wait for each other", .deploymentsEnd) {
            // The API refuses such a file, but two simultaneous requests can each add half of a cycle.
            let waiting = Jobs.release(1, of: [Jobs.otherJob], after: Jobs.newJob)
            $0.apply(waiting + Jobs.release(1, of: [Jobs.newJob], hasHost: false))
            $0.awaitEnd(as: .failed)
            $0.apply(waiting + Jobs.release(2, of: [Jobs.newJob], after: Jobs.otherJob))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(
            .c36ChangedSiblingIsAwaited, "an instance ends out of turn", .oneInstanceAtATime
        ) {
            let target = (($0.simulation.holder(of: Jobs.pool[2]) ?? 0) + 1) % 3
            $0.simulation.request(
                .change(Jobs.pool[2], .move(to: $0.simulation.names[target])), on: 0)
            $0.simulation.run(for: .seconds(2))
            $0.options.minimumHealthyTime = .seconds(20)
            $0.apply(Jobs.release(2, of: Array(Jobs.pool.prefix(2))))
            $0.simulation.run(for: .seconds(1))
            guard $0.simulation.chosen(Jobs.pool[0])?.mark?.attempt.phase == .waiting else {
                return
            }
            // A broken instance changes beside a waiting one only if that is the last that is ready.
            $0.interfere(with: Jobs.pool[2], .stop)
            $0.simulation.endChild(of: Jobs.pool[1], code: 1)
            $0.expectUnchanged(Jobs.pool[0], for: .seconds(18))
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c33OnlyWorkingIsSkipped, "a bad release is repeated", .successIsTrue) {
            for _ in 0..<2 {
                $0.apply(Jobs.release(2, of: [Jobs.database], isGood: false))
                $0.awaitEnd(as: .failed)
            }
        },
        Self.scripted(.c33AllMarksAreAwaited, "the controller misses a batch", .successIsTrue) {
            $0.simulation.cut(1, 0, for: .seconds(10))
            $0.open(Jobs.release(1, of: [Jobs.newJob]))
            $0.simulation.run(for: .milliseconds(50))
            $0.simulation.healNetwork()
            $0.commit([])
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c35MigrationIsNotRestarted, "a migration is running", .deploymentIsHarmless)
        {
            $0.simulation.request(.change(Jobs.migration, .start), on: 0)
            _ = $0.simulation.run(within: .seconds(5)) { $0.holder(of: Jobs.migration) != nil }
            $0.simulation.request(.change(Jobs.migration, .restart), on: 0)
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(
            .c35RestoredMigrationIsSkipped, "a migration is undone", .deploymentIsHarmless
        ) {
            Self.deployAndUndo([Jobs.migration], &$0)
        },
        Self.scripted(.c36MigrationIsAwaited, "another file's migration has failed", .successIsTrue)
        {
            $0.apply(Jobs.release(2, of: [Jobs.migration], isGood: false))
            $0.awaitEnd(as: .failed)
            $0.apply(Jobs.release(2, of: Jobs.pool))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c36FailureStopsAllSteps, "a job fails beside a pool", .successIsTrue) {
            $0.apply(
                Jobs.release(2, of: [Jobs.database], isGood: false) + Jobs.release(2, of: Jobs.pool)
            )
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c36StopNeedsHost, "no host can run a change", .deploymentIsHarmless) {
            $0.apply(Jobs.release(2, of: [Jobs.database], hasHost: false))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c36WaitHasTimeout, "no host can run a new job", .deploymentsEnd) {
            $0.apply(Jobs.release(1, of: [Jobs.newJob], hasHost: false))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c37FailedIsPassedOver, "a failed release is retried", .failedReleaseStaysOut)
        {
            for version in [2, 2, 3] {
                $0.apply(Jobs.release(version, of: [Jobs.database], isGood: false))
                $0.awaitEnd(as: .failed)
            }
            $0.undo(Jobs.database)
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c37CutShortHasFailed, "a watch is superseded", .failedReleaseStaysOut) {
            for version in 2...3 { $0.apply(Jobs.release(version, of: [Jobs.database])) }
            $0.awaitEnd(as: .succeeded)
            $0.undo(Jobs.database)
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c37BehindIsPassedOver, "a pool is left mixed", .rollbackIsWhole) {
            var release = Jobs.release(2, of: Jobs.pool)
            release[2] = Jobs.release(2, of: [Jobs.pool[2]], hasHost: false)[0]
            $0.apply(release)
            $0.awaitEnd(as: .failed)
            Self.deployAndUndo(Jobs.pool, version: 3, &$0)
        },
        Self.scripted(.c37SoundReleaseIsPoint, "two releases work", .workingReleaseReturns) {
            $0.apply(Jobs.release(2, of: [Jobs.database]))
            $0.awaitEnd(as: .succeeded)
            Self.deployAndUndo([Jobs.database], version: 3, &$0)
        },
        Self.scripted(.c37RollbackKeepsPoint, "undo is repeated", .undoIsRepeatable) {
            Self.deployAndUndo([Jobs.database], &$0)
            $0.undo(Jobs.database)
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(
            .c37PointsAreCompared, "two jobs have different points", .workingReleaseReturns
        ) {
            for (version, keys) in zip(2..., [[Jobs.database], Jobs.pool, Jobs.pool]) {
                $0.apply(Jobs.release(version, of: keys))
                $0.awaitEnd(as: .succeeded)
            }
            $0.undo(Jobs.database, Jobs.pool[0])
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c33RevertIsProtected, "a pipeline overlaps another", .revertIsKept) {
            $0.options.revertsOnFailure = true
            for version in 2...3 { $0.apply(Jobs.release(version, of: [Jobs.database])) }
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c36OneInstanceAtATime, "an old instance crashes", .oneInstanceAtATime) {
            $0.apply(Jobs.release(2, of: Jobs.pool))
            _ = $0.simulation.run(within: .seconds(20)) {
                $0.chosen(Jobs.pool[0])?.mark?.attempt.phase == .started
            }
            $0.simulation.endChild(of: Jobs.pool[2], code: 1)
            $0.awaitEnd(as: .succeeded)
        },
        Self.scripted(.c36StopNeedsDependencies, "a revert needs a deleted job", .stopCanBeFollowed)
        {
            $0.apply(Jobs.release(1, of: [Jobs.newJob], after: Jobs.database))
            $0.awaitEnd(as: .succeeded)
            $0.interfere(with: Jobs.database, .remove)
            $0.simulation.run(for: .seconds(3))
            $0.options.revertsOnFailure = true
            $0.apply(
                Jobs.release(2, of: [Jobs.newJob])
                    + Jobs.release(2, of: [Jobs.pool[0]], isGood: false, after: Jobs.newJob))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c37RevertKeepsScope, "an unchanged job is marked", .revertKeepsScope) {
            $0.apply(Jobs.release(2, of: [Jobs.database]))
            $0.options.revertsOnFailure = true
            $0.apply(
                Jobs.release(2, of: [Jobs.database])
                    + Jobs.release(1, of: [Jobs.newJob], isGood: false))
            $0.awaitEnd(as: .failed)
        },
        Self.scripted(.c37RollbackRaisesNoRole, "an operator rolls back", .deploymentIsHarmless) {
            Self.deployAndUndo([Jobs.database], as: .operator, &$0)
        },
        Self.scripted(.c41StagedCreationIsMember, "a new job awaits a migration", .setIsExact) {
            var waiting = Jobs.release(2, of: [Jobs.otherJob])
            waiting[0].1.set = "shop:jobs.yaml"
            $0.apply(waiting + Jobs.release(2, of: [Jobs.migration], hasHost: false))
            $0.simulation.run(for: .seconds(1))
            $0.expectDroppedBeforeCreation(Jobs.otherJob, from: "shop:jobs.yaml")
        },
        Self.scripted(.x2FenceOutlastsStaging, "a deletion overtakes a batch", .laterDeploymentWins)
        {
            $0.open([])
            $0.apply([(Jobs.newJob, .delete)])
            $0.simulation.run(for: .seconds(2))
            $0.simulation.triggerTombstoneGC(on: 0)
            $0.commit(Jobs.release(1, of: [Jobs.newJob]))
            $0.awaitEnd(as: .succeeded)
        },
    ]

    private static func scripted(
        _ mutant: Mutant, _ name: String, _ rule: Violation.Rule,
        _ script: @escaping @Sendable (inout DeploymentScenario) -> Void
    ) -> MutationTest {
        MutationTest(mutant, .scenario(name), violates: [rule], maxSeeds: 20) { seed in
            var scenario = DeploymentScenario(seed: seed)
            script(&scenario)
            return scenario.simulation.violation
        }
    }

    private static func deployAndUndo(
        _ keys: [Key], version: Int = 2, as role: JobRole = .administrator,
        _ scenario: inout DeploymentScenario
    ) {
        scenario.apply(Jobs.release(version, of: keys))
        scenario.awaitEnd(as: .succeeded)
        scenario.options.role = role
        scenario.undo(keys[0])
        scenario.awaitEnd(as: .succeeded)
    }

    /// The clauses that a controller also checks in its cache, or whose race is very narrow.
    private static let deploymentSteps: [MutationTest] = [
        Self.unit(.c25RevisionIsCompared, "staging compares the named revision", .revisions) {
            var staging = DeploymentStep.MarkParameters()
            staging.owner = 1
            staging.expectedRevision = 7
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
        Self.unit(
            .c34StepNamesDeployment, "a late promotion meets a later mark", .laterDeploymentWins
        ) {
            var staging = DeploymentStep.MarkParameters()
            staging.owner = 1
            let staged = Self.changed(Self.deployed(), by: 2, .stage(.delete, staging))
            return staged != nil && Self.changed(staged, by: 1, .promote(.init())) == nil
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
            var staging = DeploymentStep.MarkParameters()
            staging.owner = 1
            let staged = Self.changed(
                Self.changed(Self.deployed(), claim), by: 2, .stage(.delete, staging))
            return staged != nil && Self.changed(staged, by: 2, .promote(.init())) == nil
        },
        Self.unit(
            .c42StricterLaunchRepeatsNothing, "a new default spares a migration", .workIsNotRepeated
        ) {
            let stored = JobSpec(command: ["migrate"], restart: RestartPolicy(condition: .never))
            var stricter = stored
            stricter.refusesOutsideWork = true
            return !stored.isInterrupted(by: stricter)
        },
        Self.unit(.c45TypeRestartsNothing, "'type' spares a migration", .workIsNotRepeated) {
            let stored = JobSpec(command: ["migrate"], restart: RestartPolicy(condition: .never))
            var typed = stored
            typed.type = .once
            return !stored.isInterrupted(by: typed)
        },
        Self.unit(.c35ServiceReplacesItsRun, "a migration becomes a service", .deploymentsEnd) {
            var staging = DeploymentStep.MarkParameters()
            staging.owner = 1
            let service = DeploymentTarget(JobSpec(command: ["migrate"]))
            let staged = Self.changed(
                Self.running(Self.deployed()), by: 2, .stage(service, staging))
            return Self.changed(staged, by: 2, .promote(.init())) != nil
        },
        Self.unit(.c45LoopFailsDeployment, "a new service succeeds at once", .successIsTrue) {
            let running = Self.running(Self.deployed(JobSpec(command: ["report"])))
            let exit = KeyRecordChange.ExitReport(
                termination: .exited(code: 0), cause: .spontaneous, endedAt: Self.epoch,
                duration: .zero)
            return Self.changed(running, .free(nonce: Self.request, exit))?.shouldRun == false
        },
        Self.unit(.c46UsedStateIsRequired, "a pinned job has run", .workIsNotRepeated) {
            var spec = JobSpec(
                command: ["billing"],
                placement: Placement(require: [Label(name: "host", value: "h0")]))
            spec.plan[.state] = ["billing"]
            return Self.running(Self.deployed(spec))?.withUsedState(spec).usedStateDirectories == [
                "billing"
            ]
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

    private static func deployed(_ spec: JobSpec) -> KeyRecord? {
        Self.changed(
            Self.changed(nil, by: 1, .stage(DeploymentTarget(spec), .init())), by: 1,
            .promote(.init()))
    }

    private static func running(_ record: KeyRecord?) -> KeyRecord? {
        guard let host = try? HostName("h0") else { return nil }
        let claimed = Self.changed(
            record,
            .claim(session: SessionID(host: host, epoch: 1), nonce: Self.request, at: Self.epoch))
        return Self.changed(
            claimed, .started(nonce: Self.request, processID: 2, at: Self.epoch, isReady: true))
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
