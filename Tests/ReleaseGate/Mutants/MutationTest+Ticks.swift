import HoldfastCore
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for the ticks of scheduled jobs, their outcomes, and the cluster time (C7).
extension MutationTest {
    static var tickTests: [MutationTest] {
        [
            Self.randomized(.schedules, .c7TickAfterLast, violates: [.oneOutcomePerTick]),
            Self.randomized(.schedules, .c7MissedTickIsRecorded, violates: [.oneOutcomePerTick]),
            Self.randomized(.schedules, .c7SkippedTickIsReported, violates: [.oneOutcomePerTick]),
            Self.randomized(
                .schedules, .c7LostTickObeysPolicy, violates: [.oneOutcomePerTick]),
            Self.randomized(.ticks, .c7ManualRunWaits, violates: [.oneOutcomePerTick]),
            Self.randomized(.ticks, .c7BackfillChangesNoAlert, violates: [.backfillIsInvisible]),
            Self.randomized(
                .ticks, .c17BackfillReleasesNothing,
                violates: [.backfillIsInvisible, .dependenciesAreMet]),
            Self.randomized(.ticks, .c7TickOutlastsBackfill, violates: [.backfillIsInvisible]),
            Self.randomized(.ticks, .c40OwnPauseStays, violates: [.windowKeepsOwnState]),
            Self.randomized(.ticks, .c40OwnStopStays, violates: [.windowKeepsOwnState]),
            Self.randomized(.ticks, .c40WindowHolds, violates: [.oneOutcomePerTick]),
            Self.randomized(.ticks, .c7LateTickRuns, violates: [.lateTickRuns]),
            Self.randomized(.ticks, .c17TickOutlastsDependency, violates: [.lateTickRuns]),
            Self.randomized(.ticks, .c17ChainStaysOnHost, violates: [.chainStaysOnHost]),
            Self.randomized(.together, .c17StepFollowsItsTick, violates: [.chainStaysOnHost]),
            Self.randomized(
                .together, .c47EndingScheduleWaits, violates: [.deploymentsEnd, .noTickIsLost]),
            Self.randomized(.together, .c47WaitingTickRefuses, violates: [.noTickIsLost]),
            Self.randomized(.together, .c47GivenUpTicksAreListed, violates: [.noTickIsLost]),
            Self.randomized(.together, .c47SchedulesCountFromStart, violates: [.noTickIsLost]),
            Self.randomized(.together, .c47SuccessorFollowsLastTick, violates: [.tickHasOneName]),
            Self.randomized(.together, .c40NewJobJoinsWindow, violates: [.windowHolds]),
            Self.randomized(
                .together, .c40ReadingIsFenced, violates: [.windowHolds, .windowKeepsOwnState]),
            Self.randomized(.ticks, .g24ArgumentsLimitRights, violates: [.argumentsLimitRights]),
            Self.tickScenario(
                .c7PauseHolds, "a job is paused at the moment of a tick",
                Self.pauseRacesWithTick(_:)),
            Self.tickScenario(
                .c7TicksStartAtApply, "a deleted job is applied again with a schedule",
                Self.reappliedJob(_:)),
            Self.tickScenario(
                .c7MedianClock, "a wall clock steps forward by an hour", Self.clockStepsForward(_:)),
        ]
    }

    private static let scheduledSpec = JobSpec(
        command: ["job", "tick"],
        schedule: JobSchedule(
            .every(.seconds(5), anchor: WallTime(milliseconds: 0)), historyLimit: 1000))

    private static func tickScenario(
        _ mutant: Mutant, _ name: String,
        _ script: @escaping @Sendable (inout MutationScenario) -> Void
    ) -> MutationTest {
        MutationTest(
            mutant, .scenario(name), violates: [.oneOutcomePerTick, .liveness], maxSeeds: 3
        ) { seed in
            MutationScenario.run(seed, script)
        }
    }

    /// Pauses and resumes a job repeatedly, so that a pause races with a tick.
    private static func pauseRacesWithTick(_ scenario: inout MutationScenario) {
        var spec = Self.scheduledSpec
        spec.schedule = JobSchedule(
            .every(.seconds(1), anchor: WallTime(milliseconds: 0)), historyLimit: 1000)
        scenario.alignClocks()
        scenario.simulation.request(.change(scenario.key, .declare(spec)), on: 0)
        scenario.simulation.run(for: .seconds(3))
        scenario.simulation.plan.delay = .milliseconds(40)
        var random = SeededRandom(seed: scenario.simulation.settings.seed)
        for _ in 0..<40 {
            scenario.simulation.request(
                .change(scenario.key, .schedule(.pause(for: nil, note: ""))), on: random.below(3))
            scenario.simulation.run(for: .seconds(1) + random.duration(upTo: .seconds(1)))
            scenario.simulation.request(
                .change(scenario.key, .schedule(.resume)), on: random.below(3))
            scenario.simulation.run(for: .seconds(1) + random.duration(upTo: .seconds(1)))
        }
        scenario.simulation.plan = .faultFree
    }

    /// Applies a schedule to a deleted job, and requires that no tick from before that time is
    /// decided.
    private static func reappliedJob(_ scenario: inout MutationScenario) {
        scenario.alignClocks()
        scenario.simulation.request(.change(scenario.key, .remove), on: 0)
        scenario.simulation.run(for: .seconds(5))
        let key = scenario.key
        let before = scenario.simulation.clusterTime
        scenario.simulation.request(.change(key, .declare(Self.scheduledSpec)), on: 0)
        scenario.require("ticks are decided", within: .seconds(12)) {
            $0.chosen(key)?.schedule?.outcomes.isEmpty == false
        }
        scenario.require("no tick predates the job definition") { simulation in
            simulation.chosen(key)?.schedule?.outcomes.allSatisfy { $0.first >= before } ?? false
        }
    }

    /// Steps the wall clock of each host forward in turn.
    ///
    /// Ticks must follow the clocks of the other two hosts.
    private static func clockStepsForward(_ scenario: inout MutationScenario) {
        scenario.alignClocks()
        scenario.simulation.request(.change(scenario.key, .declare(Self.scheduledSpec)), on: 0)
        scenario.simulation.run(for: .seconds(12))
        for host in scenario.simulation.names.indices {
            scenario.simulation.stepWallClock(of: host, by: .seconds(3600))
            scenario.simulation.run(for: .seconds(8))
            let key = scenario.key
            scenario.require("no tick is decided early") { simulation in
                let decided = simulation.chosen(key)?.schedule?.decidedThrough.milliseconds ?? 0
                return decided <= simulation.clusterTime.milliseconds + 500
            }
            scenario.simulation.stepWallClock(of: host, by: .zero - .seconds(3600))
            scenario.simulation.run(for: .seconds(8))
        }
    }
}

extension MutationScenario {
    /// Sets the wall clocks of all hosts to the same time.
    fileprivate mutating func alignClocks() {
        let first = self.simulation.wallTime(of: 0).milliseconds
        for host in self.simulation.names.indices {
            let current = self.simulation.wallTime(of: host).milliseconds
            self.simulation.stepWallClock(of: host, by: .milliseconds(first - current))
        }
    }
}
