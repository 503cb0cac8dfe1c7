import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation

/// The mutants of moves, readiness, dependencies and the order of a drain (C15 to C18).
extension MutationTest {
    static let supervisionTests: [MutationTest] = [
        Self.supervised(.g3HooksFreezeWithJob, "a host is cut off in a probe", .hooksStayInRun) {
            $0.declare(1, on: 0, .init(.hangs, on: [0])) {
                var health = HealthCheck(probe: .command(["probe"]))
                (health.interval, health.timeout) = (.milliseconds(100), .seconds(60))
                $0.plan.health = health
            }
            $0.simulation.isolate(0, for: .seconds(15))
            $0.simulation.run(for: .seconds(16))
        },
        Self.randomized(
            .supervision, .g3FrozenJobIsNotJudged, violates: [.truthfulSupervision]),
        Self.randomized(.supervision, .c16ReadyIsReported, violates: [.truthfulSupervision]),
        Self.randomized(
            .supervision, .c30JobCannotDenyItsStart, violates: [.truthfulSupervision]),
        Self.randomized(.drains, .c9DrainedHostIsLastResort, violates: [.dueWorkRuns, .liveness]),
        Self.randomized(.drains, .c17TickWaitsForLatest, violates: [.dependenciesAreMet]),
        Self.randomized(.pools, .c9DrainedRanksAboveAvoided, violates: [.jobFindsHost]),
        Self.randomized(.pools, .c32StopNeedsTurn, violates: [.stopsDoNotOverlap]),
        Self.randomized(.pools, .c32SiblingIsAwaited, violates: [.stopsDoNotOverlap]),
        Self.randomized(.pools, .c32LastInstanceStays, violates: [.stopsDoNotOverlap]),
        Self.randomized(.supervision, .c17StartWaits, violates: [.dependenciesAreMet]),
        Self.supervised(.c15FailingJobMoves, "a job fails on its preferred host", .jobFindsHost) {
            $0.declare(1, on: 0, .init(.exits, on: [0]))
        },
        Self.supervised(.c20PlacementIsObeyed, "a job without a delay fails", .jobFindsHost) {
            $0.declare(1, on: 0, .init(.exits, on: [0])) { $0.restart.delay = .zero }
        },
        Self.supervised(.c15OtherHostsAreTried, "a job reaches its restart limit", .jobFindsHost) {
            $0.declare(1, on: 0, .init(.exits, on: [0, 1])) {
                $0.restart.limit = .init(count: 2, within: .seconds(60))
            }
        },
        Self.unit(.c17PresentDefinition, "a migration changes", .dependenciesAreMet) {
            var (record, spec) = (KeyRecord(), JobSpec(command: ["migrate"]))
            spec.restart.condition = .never
            record.job = JobDefinition(
                spec: spec, generation: 2, isWanted: true, isTransient: false)
            record.totals = RunTotals(lastSuccessAt: WallTime(milliseconds: 1))
            return record.delaysChange(ofDependent: nil)
        },
        Self.supervised(.c17SuccessIsKept, "a second run of a migration is stopped", .liveness) {
            let (migration, client) = ($0.simulation.key(1), $0.simulation.key(2))
            $0.declare(1, on: 0, .init(exitCode: 0)) { $0.restart.condition = .never }
            $0.simulation.request(.change(migration, .start), on: 0)
            $0.require("the migration runs again", within: .seconds(1)) {
                $0.holder(of: migration) != nil
            }
            $0.simulation.request(.change(migration, .stop), on: 0)
            $0.simulation.run(for: .seconds(2))
            $0.declare(2, on: 0) { $0.dependencies = [migration] }
            $0.require("the dependent starts", within: .seconds(1)) { $0.holder(of: client) != nil }
        },
        Self.supervised(.c17DependentsAreWoken, "a dependency becomes ready", .liveness) {
            let (database, client) = ($0.simulation.key(1), $0.simulation.key(2))
            $0.declare(2, on: 0) { $0.dependencies = [database] }
            $0.declare(1, on: 0, for: .zero)
            $0.require("the dependent starts", within: .milliseconds(500)) {
                $0.holder(of: client) != nil
            }
        },
        Self.supervised(.c16StopIsFinal, "a start overtakes a stop", .truthfulSupervision) {
            $0.simulation.hangAgent($0.holder, for: .seconds(1))
            for change in [RequestedJobChange.stop, .start] {
                $0.simulation.request(.change($0.key, change), on: $0.others[0])
                $0.simulation.run(for: .milliseconds(400))
            }
        },
        Self.supervised(.c23StoppedJobStaysStopped, "a client connects after a stop", .liveness) {
            let key = $0.simulation.key(1)
            $0.declare(1, on: 0) { $0.start = .onDemand }
            for change in [RequestedJobChange.stop, .automatic(.startForConnection)] {
                $0.simulation.request(.change(key, change), on: 1)
                $0.simulation.run(for: .seconds(2))
            }
            $0.require("the job stays stopped") { $0.holder(of: key) == nil }
        },
        Self.supervised(
            .c16StoppingIsNotReady, "a host shuts down", .dependenciesAreMet, Self.shutDown),
        Self.supervised(.g27DependentsStopFirst, "a host shuts down", .liveness, Self.shutDown),
        Self.supervised(.c18DependentsGoFirst, "a host is drained", .liveness, Self.drain),
        Self.supervised(.c18NextMoveWaits, "a host is drained", .liveness, Self.drain),
    ]

    private static func supervised(
        _ mutant: Mutant, _ name: String, _ rule: Violation.Rule,
        _ script: @escaping @Sendable (inout MutationScenario) -> Void
    ) -> MutationTest {
        Self.scenario(
            mutant, name, violates: [rule],
            configure: {
                ($0.keyCount, $0.hasSupervision, $0.isCalm) = (3, true, true)
                // The turn of a pool would keep the order by itself.
                $0.hasTemplate = mutant != .c18NextMoveWaits
            }, script)
    }

    /// Shuts down the host of a database and its client, which both take 2 s to stop.
    @Sendable private static func shutDown(_ scenario: inout MutationScenario) {
        let (database, client) = (scenario.simulation.key(1), scenario.simulation.key(2))
        scenario.simulation.plan.ignoredStopSignals = 1
        scenario.declare(1, on: 0) { $0.stop.grace = .seconds(2) }
        scenario.declare(2, on: 0) { ($0.stop.grace, $0.dependencies) = (.seconds(2), [database]) }
        scenario.simulation.terminateGuard(0)
        scenario.simulation.run(for: .seconds(3))
        scenario.require("only the database runs", within: .milliseconds(100)) {
            $0.holder(of: database) == 0 && $0.holder(of: client) == nil
        }
    }

    @Sendable private static func drain(_ scenario: inout MutationScenario) {
        let (database, client) = (scenario.simulation.key(1), scenario.simulation.key(2))
        scenario.declare(1, on: 0)
        scenario.declare(2, on: 0) {
            $0.dependencies = [database]
            $0.plan.ready = ReadinessCheck(waitsForNotification: true, after: .seconds(1))
        }
        let host = scenario.simulation.names[0]
        scenario.simulation.request(.drain(host, HostRecord.Drain(until: nil)), on: 0)
        scenario.require("the database leaves", within: .seconds(15)) {
            $0.holder(of: database) != 0
        }
        scenario.require("its client is ready elsewhere") {
            let holder = $0.chosen(client)?.holder
            return holder?.isReady == true && holder?.session.host != host
        }
    }
}

extension MutationScenario {
    /// Defines a job that prefers `host`, and lets the simulation run for `duration`.
    fileprivate mutating func declare(
        _ index: Int, on host: Int, _ behavior: SimulatedJobBehavior = .init(),
        for duration: Duration = .seconds(3), _ change: (inout JobSpec) -> Void = { _ in }
    ) {
        var spec = Self.spec
        spec.command = ["job", "\(index) on \(host)"]
        spec.environment = behavior.environment
        spec.placement.prefer = [Label(name: "host", value: self.simulation.names[host].text)]
        change(&spec)
        self.simulation.request(.change(self.simulation.key(index), .declare(spec)), on: 0)
        self.simulation.run(for: duration)
    }
}
