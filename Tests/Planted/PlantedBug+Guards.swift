import HoldfastCore
import HoldfastGuardCore
import HoldfastSimulation

/// The guard's machine alone.
extension PlantedBug {
    static var inGuards: [PlantedBug] { Self.inServing + Self.inDeadlines + Self.inLaunches }

    // MARK: A guard with one run

    private static func session(_ epoch: Epoch) -> GuardSession {
        GuardSession(
            epoch: epoch, nonce: Self.nonce(epoch), owner: Self.nonce(99),
            fencingBudget: .milliseconds(4000), wakeUpDelay: .milliseconds(300))
    }

    private static func order(_ token: Token, epoch: Epoch = 7) -> LaunchOrder {
        LaunchOrder(
            name: RunName(key: "k", token: token), epoch: epoch, executable: "/bin/job",
            arguments: [], environment: [], directory: "/", userID: 0, groupID: 0,
            supplementaryGroups: [], stopSignal: 15, stopGrace: .seconds(1), onDeadline: .freeze,
            freezeLimit: nil)
    }

    private static func renewal(
        of epoch: Epoch, until hard: Int64, soft: Int64? = nil
    ) -> GuardRequest {
        .renew(
            epoch: epoch, sequence: 1,
            GuardDeadlines(soft: Self.moment(soft ?? hard - 400), hard: Self.moment(hard)))
    }

    /// Serves epoch 7 until 4,000 ms, launches until 3,600 ms; runs token 5, unless asked not to.
    private static func machine(running: Bool = true) -> GuardMachine {
        var machine = GuardMachine(
            GuardMachine.Settings(incarnation: 1, containment: .cgroup, allowedUsers: .any))
        _ = machine.receive(.agentConnected, at: Self.moment(0))
        _ = machine.receive(.request(.adopt(Self.session(7))), at: Self.moment(0))
        _ = machine.receive(.request(Self.renewal(of: 7, until: 4000)), at: Self.moment(0))
        guard running else { return machine }
        _ = machine.receive(.request(.launch(Self.order(5))), at: Self.moment(0))
        _ = machine.receive(.launched(slot: 0, processID: 100), at: Self.moment(0))
        return machine
    }

    private static func enforce(_ machine: inout GuardMachine, _ milliseconds: Int64)
        -> [DeadlineAct]
    {
        var acts: [DeadlineAct] = []
        _ = machine.enforce(at: Self.moment(milliseconds)) { act, _ in acts.append(act) }
        return acts
    }

    private static func isLaunch(_ effect: GuardEffect) -> Bool {
        if case .launch = effect { true } else { false }
    }

    private static func isThaw(_ effect: GuardEffect) -> Bool {
        if case .thaw = effect { true } else { false }
    }

    // MARK: Epochs

    private static var inServing: [PlantedBug] {
        [
            Self.core(
                .s10RetiredForEver, "what was retired is never served again", .closedIsOver
            ) {
                var machine = Self.machine(running: false)
                _ = machine.receive(.request(.retire(epoch: 7)), at: Self.moment(1))
                let effects = machine.receive(
                    .request(.adopt(Self.session(7))), at: Self.moment(2))
                return effects == [.disconnectAgent]
            },
            Self.core(
                .s10OneSession, "no session is served beside another", .closedIsOver
            ) {
                var machine = Self.machine()
                let effects = machine.receive(
                    .request(.adopt(Self.session(8))), at: Self.moment(1))
                return effects == [.disconnectAgent]
            },
            Self.core(
                .s11CopyVouchesForNothing, "the guard of a copied machine serves nobody",
                .onePerKey
            ) {
                var machine = Self.machine()
                let effects = machine.receive(.machineCopied, at: Self.moment(100))
                let greeting = machine.receive(.agentConnected, at: Self.moment(101))
                return effects.contains(.kill(slot: 0)) && greeting == [.disconnectAgent]
            },
            Self.core(
                .c8RevocationIsRemembered, "a revoked token is never launched", .tokensRise
            ) {
                var machine = Self.machine(running: false)
                let name = RunName(key: "k", token: 5)
                _ = machine.receive(.request(.revoke(name)), at: Self.moment(1))
                let effects = machine.receive(
                    .request(.launch(Self.order(5))), at: Self.moment(2))
                return !effects.contains(where: Self.isLaunch)
            },
            Self.core(
                .c8RevocationKills, "a revocation is answered when the run is gone", .closedIsOver
            ) {
                var machine = Self.machine()
                let name = RunName(key: "k", token: 5)
                let effects = machine.receive(.request(.revoke(name)), at: Self.moment(1))
                return effects == [.kill(slot: 0)]
            },
        ]
    }

    // MARK: Deadlines

    private static var inDeadlines: [PlantedBug] {
        [
            Self.core(
                .s8DisruptionFences, "a lease from before a disruption of the clock is no lease",
                .closedIsOver
            ) {
                var machine = Self.machine()
                _ = machine.receive(.clockDisrupted, at: Self.moment(100))
                _ = Self.enforce(&machine, 100)
                let effects = machine.receive(
                    .request(Self.renewal(of: 7, until: 4000)), at: Self.moment(101))
                return !effects.contains(where: Self.isThaw)
            },
            Self.core(
                .g2WithinBudget, "no deadline is further away than the fencing budget",
                .closedIsOver
            ) {
                var machine = Self.machine()
                _ = machine.receive(
                    .request(Self.renewal(of: 7, until: 60_000)), at: Self.moment(100))
                return Self.enforce(&machine, 4200).contains(.freeze)
            },
            Self.core(
                .g2PresentEpoch, "a renewal of another epoch moves no deadline", .closedIsOver
            ) {
                var machine = Self.machine()
                _ = machine.receive(
                    .request(Self.renewal(of: 6, until: 7000)), at: Self.moment(3500))
                return Self.enforce(&machine, 4001).contains(.freeze)
            },
            Self.core(
                .g3HardDeadline, "at the hard deadline what runs is frozen", .closedIsOver
            ) {
                var machine = Self.machine()
                return Self.enforce(&machine, 4001) == [.freeze]
            },
            Self.core(
                .g4QuietBeforeDisarm, "the kernel's timer stands until all is read back as quiet",
                .closedIsOver
            ) {
                var machine = Self.machine()
                _ = Self.enforce(&machine, 4001)
                let early = machine.receive(.enforced, at: Self.moment(4002))
                let late = machine.receive(.frozen(slot: 0), at: Self.moment(4003))
                return !early.contains(.disarmKernelTimer) && late.contains(.disarmKernelTimer)
            },
        ]
            + [
                Mutant.g11TimerIsExtended,
                .g11UnfrozenIsKilled,
                .g11HaltedIsQuiet,
            ].map { mutant in
                Self.schedule(
                    mutant, "a job takes all of K to freeze or die",
                    prepare: { ($0.plan.undying, $0.plan.undyingLength) = (1, $0.lease.kill) },
                    { stage in
                        stage.world.isolate(stage.holder, for: .seconds(8))
                        stage.world.run(for: .seconds(8))
                        stage.require("the guard lives") { $0.figures.guardsKilledByTimer == 0 }
                    })
            }
    }

    // MARK: Launches

    private static func refuses(
        _ order: LaunchOrder, at milliseconds: Int64, by machine: GuardMachine
    ) -> Bool {
        var machine = machine
        let effects = machine.receive(.request(.launch(order)), at: Self.moment(milliseconds))
        return !effects.contains(where: Self.isLaunch)
    }

    private static var inLaunches: [PlantedBug] {
        [
            Self.core(
                .g5PresentEpoch, "nothing of another epoch is launched", .launchOnlyWhatIsChosen
            ) {
                Self.refuses(
                    Self.order(5, epoch: 6), at: 1,
                    by: Self.machine(running: false))
            },
            Self.core(
                .g5LaunchDeadline, "nothing is launched after the launch deadline",
                .launchOnlyWhatIsChosen
            ) {
                Self.refuses(
                    Self.order(5), at: 3700, by: Self.machine(running: false))
            },
            Self.core(
                .g5TokenRises, "no token is launched twice, and no lower one", .tokensRise
            ) {
                var machine = Self.machine()
                let status = GuardEvent.mainEnded(
                    slot: 0, .exited(code: 0), ranOutOfMemory: false, isEmpty: true)
                _ = machine.receive(status, at: Self.moment(1))
                return Self.refuses(Self.order(4), at: 2, by: machine)
            },
            Self.core(
                .g6MainProcess, "who left its control group and lives on holds on", .onePerKey
            ) {
                var machine = Self.machine(running: false)
                let attachment = Self.nonce(3)
                let order = AttachmentOrder(
                    attachment: attachment, key: "k", processID: 100, started: 1, hold: .treeAtOnce,
                    onDeadline: .kill)
                let events: [GuardEvent] = [
                    .request(.attachment(.enter(order))), .attachment(.entered(slot: 0, .cgroup)),
                    .request(.attachment(.grant(attachment, epoch: 7, 5))),
                    .attachment(.granted(slot: 0, .cgroup)),
                ]
                for event in events { _ = machine.receive(event, at: Self.moment(1)) }
                return machine.receive(.emptied(slot: 0), at: Self.moment(2)).isEmpty
            },
            Self.core(
                .g5OneRunPerKey, "a key is not launched while a run of it is alive", .onePerKey
            ) {
                Self.refuses(Self.order(6), at: 1, by: Self.machine())
            },
        ]
    }
}
