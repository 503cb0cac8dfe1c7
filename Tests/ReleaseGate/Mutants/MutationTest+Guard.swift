import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for the guard's state machine.
extension MutationTest {
    static var guardTests: [MutationTest] {
        Self.epochTests + Self.deadlineTests + Self.launchTests + Self.runnerTests
            + Self.refusalTests
    }

    // MARK: Fixtures

    private static func guardSession(_ epoch: Epoch) -> GuardSession {
        GuardSession(
            epoch: epoch, nonce: Self.nonce(epoch), owner: Self.nonce(99),
            fencingBudget: .milliseconds(4000), wakeUpDelay: .milliseconds(300))
    }

    private static func launchSpec(_ token: Token, epoch: Epoch = 7) -> LaunchSpec {
        LaunchSpec(
            name: RunID(key: "k", token: token), epoch: epoch, executable: "/bin/job",
            arguments: [], environment: [], directory: "/", userID: 0, groupID: 0,
            supplementaryGroups: [], stopSignal: 15, stopGrace: .seconds(1), onDeadline: .freeze,
            freezeLimit: nil)
    }

    private static func renewal(
        of epoch: Epoch, until hard: Int64, soft: Int64? = nil
    ) -> GuardRequest {
        .renew(
            epoch: epoch, sequence: 1,
            GuardDeadlines(
                soft: Self.clockReading(soft ?? hard - 400), hard: Self.clockReading(hard)))
    }

    /// Returns a guard that serves epoch 7, with a soft deadline at 3,600 ms and a hard deadline at
    /// 4,000 ms.
    ///
    /// If `running` is true, the guard has a run with token 5.
    private static func guardMachine(running: Bool = true) -> GuardStateMachine {
        var machine = GuardStateMachine(
            GuardStateMachine.Settings(incarnation: 1, containment: .cgroup, allowedUsers: .any))
        _ = machine.receive(.agentConnected, at: Self.clockReading(0))
        _ = machine.receive(.request(.adopt(Self.guardSession(7))), at: Self.clockReading(0))
        _ = machine.receive(.request(Self.renewal(of: 7, until: 4000)), at: Self.clockReading(0))
        guard running else { return machine }
        _ = machine.receive(.request(.launch(Self.launchSpec(5))), at: Self.clockReading(0))
        _ = machine.receive(.launched(slot: 0, processID: 100), at: Self.clockReading(0))
        return machine
    }

    private static func enforce(_ machine: inout GuardStateMachine, _ milliseconds: Int64)
        -> [LeaseDeadlineEffect]
    {
        var effects: [LeaseDeadlineEffect] = []
        _ = machine.enforce(at: Self.clockReading(milliseconds)) { effect, _ in
            effects.append(effect)
        }
        return effects
    }

    private static func isLaunch(_ effect: GuardEffect) -> Bool {
        if case .launch = effect { true } else { false }
    }

    private static func isThaw(_ effect: GuardEffect) -> Bool {
        if case .thaw = effect { true } else { false }
    }

    // MARK: Runners and causes

    /// Launches a service with a plan as token 5, and returns the effects of the last of `events`.
    private static func runnerEffects(
        of events: [GuardEvent], at milliseconds: Int64 = 1
    ) -> [GuardEffect] {
        var machine = Self.guardMachine(running: false)
        var spec = Self.launchSpec(5)
        spec.plan = [1]
        spec.mustStayInForeground = true
        _ = machine.receive(.request(.launch(spec)), at: Self.clockReading(0))
        _ = machine.receive(.launched(slot: 0, processID: 100), at: Self.clockReading(0))
        return events.map { machine.receive($0, at: Self.clockReading(milliseconds)) }.last ?? []
    }

    private static func reportedExit(in effects: [GuardEffect]) -> RunExit? {
        for case .report(.exited(_, let exit)) in effects { return exit }
        return nil
    }

    private static var runnerTests: [MutationTest] {
        let name = RunID(key: "k", token: 5)
        let stop = GuardEvent.request(.stop(name, immediately: false))
        return [
            Self.unit(.g16RootIsReplaced, "the host's policy decides about root", .defect) {
                var spec = Self.launchSpec(5)
                spec.allowsRoot = true
                let policy = LaunchPolicy(
                    groups: [0], allowsOtherGroups: false, programRules: ExecRestrictions())
                return policy.apply(to: spec)?.allowsRoot == false
            },
            Self.unit(.g19FirstCauseCounts, "the first failure is reported", .defect) {
                let effects = Self.runnerEffects(of: [
                    .runner(slot: 0, .failed(.unhealthy, RunDetails(message: "first"))),
                    .runner(slot: 0, .failed(.notReady, RunDetails(message: "second"))),
                    .mainExited(slot: 0, .exited(code: 0), isEmpty: true),
                ])
                return Self.reportedExit(in: effects)?.details.message == "first"
            },
            Self.unit(.g19StopSurvivesExec, "a stop during the exec reaches the job", .defect) {
                Self.runnerEffects(of: [stop, .runner(slot: 0, .executing), .runnerClosed(slot: 0)])
                    == [.signal(slot: 0)]
            },
            Self.unit(
                .g19NoCommandWhenFenced, "no stop command starts after the soft deadline",
                .noExecutionAfterClose
            ) {
                Self.runnerEffects(of: [stop], at: 3700)
                    == [.runner(slot: 0, .stop(isFenced: true))]
            },
            Self.unit(.g20ExactToken, "a signal never reaches a later run", .defect) {
                let older = RunID(key: "k", token: 4)
                return Self.runnerEffects(of: [.request(.control(older, request: 1, .signal(9)))])
                    == [.report(.controlled(older, request: 1, .refused(.notRunning)))]
            },
            Self.unit(.g20NotWhileFrozen, "a frozen run receives no SIGCONT", .mutualExclusion) {
                var machine = Self.guardMachine()
                _ = Self.enforce(&machine, 4000)
                let request = GuardRequest.control(name, request: 1, .signal(18))
                return machine.receive(.request(request), at: Self.clockReading(4001))
                    == [.report(.controlled(name, request: 1, .refused(.frozen)))]
            },
            Self.unit(.g21DaemonFails, "a service that detaches has failed", .defect) {
                let effects = Self.runnerEffects(of: [
                    .mainExited(slot: 0, .exited(code: 0), isEmpty: false, orphanCount: 1),
                    .emptied(slot: 0),
                ])
                return Self.reportedExit(in: effects)?.cause == .daemonExited
            },
            Self.unit(.g23ThawNeedsLease, "no trial thaws after the soft deadline", .defect) {
                var machine = Self.guardMachine()
                let freeze = GuardRequest.control(name, request: 1, .freeze(.seconds(10)))
                let thaw = GuardRequest.control(name, request: 2, .thaw)
                let started = machine.receive(.request(freeze), at: Self.clockReading(100))
                _ = machine.receive(.frozen(slot: 0), at: Self.clockReading(101))
                let ended = machine.receive(.request(thaw), at: Self.clockReading(3700))
                return started == [.freeze(slot: 0)]
                    && ended == [.reportFrozen(slot: 0, request: 2)]
            },
        ]
    }

    // MARK: Refused programs

    private static func heldRecord(token: Token, failure: String? = nil) -> KeyRecord? {
        guard let host = try? HostName("a") else { return nil }
        let now = WallTime(milliseconds: 0)
        var record = KeyRecord()
        record.token = token
        record.holder = Holder(
            session: SessionID(host: host, epoch: 1), nonce: Self.nonce(1), phase: .starting,
            generation: 1, since: now)
        record.holder?.failure = failure
        return record
    }

    private static var refusalTests: [MutationTest] {
        [
            Self.unit(.g32FailureOutlastsExit, "an exit carries the run's refusal", .defect) {
                let effects = Self.runnerEffects(of: [
                    .programRefused(slot: 0, reason: "refused"),
                    .mainExited(slot: 0, .exited(code: 0), isEmpty: true),
                ])
                return Self.reportedExit(in: effects)?.failure == "refused"
            },
            Self.unit(.g32RunEndsWithHelper, "a run is killed with its helper", .defect) {
                Self.runnerEffects(of: [.execHelperDied(slot: 0)]).contains(.kill(slot: 0))
            },
            Self.unit(.g32RefusalFailsRun, "a refusal outweighs the exit code", .defect) {
                let report = KeyRecordChange.ExitReport(
                    termination: .exited(code: 0), cause: .spontaneous,
                    endedAt: WallTime(milliseconds: 1), duration: .zero, failure: "refused")
                let result = KeyRecordChange.free(nonce: Self.nonce(1), report)
                    .apply(to: Self.heldRecord(token: 5), counter: 9) { _ in false }
                guard case .write(let record) = result else { return false }
                return record.lastOutcome?.status == .failed
            },
            Self.unit(.g32FailureNamesItsRun, "a stale failure is dropped", .defect) {
                guard let failed = Self.heldRecord(token: 5, failure: "refused"),
                    let next = Self.heldRecord(token: 6)
                else { return false }
                let kept = next.bytes + failed.bytes.dropFirst(next.bytes.count)
                return (try? KeyRecord(bytes: kept)) == next
            },
        ]
    }

    // MARK: Epochs

    private static var epochTests: [MutationTest] {
        [
            Self.unit(
                .s10RetiredForever, "a retired epoch is never served again", .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine(running: false)
                _ = machine.receive(.request(.retire(epoch: 7)), at: Self.clockReading(1))
                let effects = machine.receive(
                    .request(.adopt(Self.guardSession(7))), at: Self.clockReading(2))
                return effects == [.disconnectAgent]
            },
            Self.unit(
                .s10OneSession, "a second session is rejected", .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                let effects = machine.receive(
                    .request(.adopt(Self.guardSession(8))), at: Self.clockReading(1))
                return effects == [.disconnectAgent]
            },
            Self.unit(
                .s11CloneServesNoSession, "the guard of a cloned machine serves no agent",
                .mutualExclusion
            ) {
                var machine = Self.guardMachine()
                let effects = machine.receive(.vmCloned, at: Self.clockReading(100))
                let hello = machine.receive(.agentConnected, at: Self.clockReading(101))
                return effects.contains(.kill(slot: 0)) && hello == [.disconnectAgent]
            },
            Self.unit(
                .c8RevocationIsRemembered, "a revoked token is never launched", .tokensIncrease
            ) {
                var machine = Self.guardMachine(running: false)
                let name = RunID(key: "k", token: 5)
                _ = machine.receive(.request(.revoke(name)), at: Self.clockReading(1))
                let effects = machine.receive(
                    .request(.launch(Self.launchSpec(5))), at: Self.clockReading(2))
                return !effects.contains(where: Self.isLaunch)
            },
            Self.unit(
                .c8RevocationKills, "a revocation is confirmed only after the run has exited",
                .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                let name = RunID(key: "k", token: 5)
                let effects = machine.receive(.request(.revoke(name)), at: Self.clockReading(1))
                return effects == [.kill(slot: 0)]
            },
        ]
    }

    // MARK: Deadlines

    private static var deadlineTests: [MutationTest] {
        [
            Self.unit(
                .s8DisruptionFences, "a lease from before a clock disruption is invalid",
                .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                _ = machine.receive(.clockDisrupted, at: Self.clockReading(100))
                _ = Self.enforce(&machine, 100)
                let effects = machine.receive(
                    .request(Self.renewal(of: 7, until: 4000)), at: Self.clockReading(101))
                return !effects.contains(where: Self.isThaw)
            },
            Self.unit(
                .g2WithinBudget, "a deadline is capped at the fencing budget",
                .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                _ = machine.receive(
                    .request(Self.renewal(of: 7, until: 60_000)), at: Self.clockReading(100))
                return Self.enforce(&machine, 4200).contains(.freeze)
            },
            Self.unit(
                .g2CurrentEpoch, "a renewal for another epoch is ignored", .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                _ = machine.receive(
                    .request(Self.renewal(of: 6, until: 7000)), at: Self.clockReading(3500))
                return Self.enforce(&machine, 4001).contains(.freeze)
            },
            Self.unit(
                .g3HardDeadline, "runs are frozen at the hard deadline", .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                return Self.enforce(&machine, 4001) == [.freeze]
            },
            Self.unit(
                .g4StoppedBeforeDisarm, "the kernel timer stays armed until all runs have stopped",
                .noExecutionAfterClose
            ) {
                var machine = Self.guardMachine()
                _ = Self.enforce(&machine, 4001)
                let early = machine.receive(.enforced, at: Self.clockReading(4002))
                let late = machine.receive(.frozen(slot: 0), at: Self.clockReading(4003))
                return !early.contains(.disarmKernelTimer) && late.contains(.disarmKernelTimer)
            },
        ]
            + [
                Mutant.g11TimerIsExtended,
                .g11UnfrozenIsKilled,
                .g11HaltedDisarmsTimer,
            ].map { mutant in
                Self.scenario(
                    mutant, "a job takes all of K to freeze or die",
                    configure: {
                        $0.plan.slowKills = 1
                        $0.plan.slowKillDuration = $0.lease.killDuration
                    },
                    { scenario in
                        scenario.simulation.isolate(scenario.holder, for: .seconds(8))
                        scenario.simulation.run(for: .seconds(8))
                        scenario.require("the guard survives") {
                            $0.statistics.guardsKilledByTimer == 0
                        }
                    })
            }
    }

    // MARK: Launches

    private static func rejectsLaunch(
        _ spec: LaunchSpec, at milliseconds: Int64, by machine: GuardStateMachine
    ) -> Bool {
        var machine = machine
        let effects = machine.receive(.request(.launch(spec)), at: Self.clockReading(milliseconds))
        return !effects.contains(where: Self.isLaunch)
    }

    private static var launchTests: [MutationTest] {
        [
            Self.unit(
                .g5CurrentEpoch, "a launch for another epoch is rejected", .launchRequiresClaim
            ) {
                Self.rejectsLaunch(
                    Self.launchSpec(5, epoch: 6), at: 1,
                    by: Self.guardMachine(running: false))
            },
            Self.unit(
                .g5LaunchDeadline, "a launch after the soft deadline is rejected",
                .launchRequiresClaim
            ) {
                Self.rejectsLaunch(
                    Self.launchSpec(5), at: 3700, by: Self.guardMachine(running: false))
            },
            Self.unit(
                .g5TokenRises, "a launch with a lower token is rejected", .tokensIncrease
            ) {
                var machine = Self.guardMachine()
                let status = GuardEvent.mainExited(
                    slot: 0, .exited(code: 0), isEmpty: true)
                _ = machine.receive(status, at: Self.clockReading(1))
                return Self.rejectsLaunch(Self.launchSpec(4), at: 2, by: machine)
            },
            Self.unit(
                .g6MainProcess, "a holder that left its cgroup keeps its lock", .mutualExclusion
            ) {
                var machine = Self.guardMachine(running: false)
                let attachment = Self.nonce(3)
                let spec = ProcessAttachmentSpec(
                    attachment: attachment, key: "k", processID: 100, startTicks: 1,
                    mode: .treeImmediately,
                    onDeadline: .kill)
                let events: [GuardEvent] = [
                    .request(.attachment(.attach(spec))), .attachment(.attached(slot: 0, .cgroup)),
                    .request(.attachment(.grant(attachment, epoch: 7, 5))),
                    .attachment(.granted(slot: 0, .cgroup)),
                ]
                for event in events { _ = machine.receive(event, at: Self.clockReading(1)) }
                return machine.receive(.emptied(slot: 0), at: Self.clockReading(2)).isEmpty
            },
            Self.unit(
                .g5OneRunPerKey, "a key is not launched while a run of it is alive",
                .mutualExclusion
            ) {
                Self.rejectsLaunch(Self.launchSpec(6), at: 1, by: Self.guardMachine())
            },
        ]
    }
}
