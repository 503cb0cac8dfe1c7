import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Guard deadlines")
struct GuardDeadlineTests {
    @Test("G3: A run is frozen at the hard deadline, and the fence is reported once it is frozen")
    func runIsFrozenAtHardDeadline() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.advance(by: .milliseconds(3999))
        #expect(simulated.children[0]?.isFreezeRequested == false)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.isFreezeRequested == true)
        #expect(simulated.popReports() == [])
        simulated.confirmFrozen(0)
        #expect(simulated.popReports() == [.fenced(epoch: 7)])
    }

    /// The expected effects of the soft and hard deadlines on a run with one deadline action.
    struct DeadlineCase: CustomTestStringConvertible {
        let action: LeaseDeadlinePolicy
        let signalsAtSoft: Int
        let isFrozenAtHard: Bool
        let isKilledAtHard: Bool
        var testDescription: String { "\(self.action)" }
    }

    static let deadlineCases = [
        DeadlineCase(
            action: .freeze, signalsAtSoft: 0, isFrozenAtHard: true, isKilledAtHard: false),
        DeadlineCase(action: .stop, signalsAtSoft: 1, isFrozenAtHard: false, isKilledAtHard: true),
        DeadlineCase(action: .kill, signalsAtSoft: 0, isFrozenAtHard: false, isKilledAtHard: true),
    ]

    @Test(
        "G3: Each run is frozen, signaled or killed according to its deadline action",
        arguments: deadlineCases)
    func deadlineActionIsApplied(_ testCase: DeadlineCase) {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(onDeadline: testCase.action))
        simulated.advance(by: .milliseconds(3599))
        #expect(simulated.children[0]?.signalCount == 0)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.signalCount == testCase.signalsAtSoft)
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .milliseconds(400))
        #expect(simulated.children[0]?.isFreezeRequested == testCase.isFrozenAtHard)
        #expect(simulated.children[0]?.isKilled == testCase.isKilledAtHard)
    }

    @Test("A renewal whose soft deadline has already passed still signals the run")
    func pastSoftDeadlineSignalsRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(onDeadline: .stop))
        simulated.renew(soft: -1, hard: 1000)
        #expect(simulated.children[0]?.signalCount == 1)
    }

    @Test("G2: The guard caps every deadline at the fencing budget")
    func deadlineIsCappedAtFencingBudget() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.renew(soft: 1_000_000, hard: 1_000_000)
        simulated.advance(by: .milliseconds(3999))
        #expect(simulated.children[0]?.isFreezeRequested == false)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.isFreezeRequested == true)
    }

    @Test("G3: A renewal thaws a frozen run and arms the kill timer for the new deadline")
    func renewalThawsRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        #expect(simulated.killTimerDeadline == nil)
        _ = simulated.popReports()
        simulated.renew(sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 2, isFenced: false)])
        #expect(simulated.children[0]?.isFrozen == false)
        #expect(simulated.killTimerDeadline == simulated.now.advanced(by: .milliseconds(4100)))
        simulated.advance(by: .milliseconds(4000))
        #expect(simulated.children[0]?.isFreezeRequested == true)
    }

    @Test("G3: The kill timer is armed before any run is thawed")
    func killTimerIsArmedBeforeThaw() throws {
        var machine = GuardStateMachine(
            .init(incarnation: 1, containment: .cgroup, allowedUsers: .any))
        let start = GuardSamples.clockReading(milliseconds: 1000)
        _ = machine.receive(.request(.adopt(GuardSamples.session)), at: start)
        func deadlines(_ now: ClockReading) -> GuardDeadlines {
            GuardDeadlines(soft: now.advanced(by: .seconds(3)), hard: now.advanced(by: .seconds(4)))
        }
        _ = machine.receive(
            .request(.renew(epoch: 7, sequence: 1, deadlines(start))), at: start)
        _ = machine.receive(.request(.launch(GuardSamples.launchSpec())), at: start)
        _ = machine.receive(.launched(slot: 0, processID: 5), at: start)
        let late = start.advanced(by: .seconds(4))
        #expect(machine.enforce(at: late) { _, _ in })
        _ = machine.receive(.frozen(slot: 0), at: late)
        let hard = deadlines(late).hard
        let effects = machine.receive(
            .request(.renew(epoch: 7, sequence: 2, deadlines(late))), at: late)
        #expect(
            effects == [
                .armKernelTimer(hard.advanced(by: .milliseconds(100))),
                .thaw(slot: 0, before: hard),
                .report(.renewed(epoch: 7, sequence: 2, isFenced: false)),
            ])
    }

    @Test("A renewal that has expired on arrival does not lift the fence")
    func expiredRenewalDoesNotThaw() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        _ = simulated.popReports()
        simulated.renew(soft: -2, hard: 0, sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 2, isFenced: true)])
        #expect(simulated.children[0]?.isFrozen == true)
    }

    @Test("A renewal for another epoch does not lift the fence")
    func renewalForOtherEpochDoesNotThaw() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.advance(by: .milliseconds(4000))
        _ = simulated.popReports()
        simulated.renew(epoch: 8, sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 8, sequence: 2, isFenced: true)])
        #expect(simulated.children[0]?.isFreezeRequested == true)
    }

    @Test("G4: The kill timer stays armed until every run is verified as frozen or dead")
    func killTimerStaysArmedUntilVerified() {
        var simulated = SimulatedGuard.leased()
        #expect(simulated.killTimerDeadline == nil)
        simulated.launch()
        simulated.launch(GuardSamples.launchSpec(RunID(key: "b", token: 1), onDeadline: .kill))
        let armed = simulated.now.advanced(by: .milliseconds(4100))
        #expect(simulated.killTimerDeadline == armed)
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        #expect(simulated.killTimerDeadline == simulated.now.advanced(by: .milliseconds(600)))
        simulated.simulateExit(1)
        #expect(simulated.killTimerDeadline == nil)
        #expect(simulated.popReports().last == .fenced(epoch: 7))
    }

    @Test("G4: The kill timer is armed while the guard kills a process that escaped the freeze")
    func killTimerIsArmedWhileKillingEscapedProcess() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.launch(GuardSamples.launchSpec(RunID(key: "b", token: 1)))
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        simulated.confirmFrozen(1)
        #expect(simulated.killTimerDeadline == nil)
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(simulated.killTimerDeadline == simulated.now.advanced(by: .milliseconds(600)))
        simulated.receive(.frozen(slot: 0))
        #expect(simulated.killTimerDeadline != nil)
        simulated.simulateExit(0)
        #expect(simulated.killTimerDeadline == nil)
    }

    /// The scan for escaped processes takes longer on a host with many processes, and the frozen
    /// runs must survive it.
    ///
    /// The test reports one escaped process during the scan and another long after it. The wake-up
    /// delay G is 200 ms.
    @Test("G4: Finding and killing escaped processes share one time limit, 3G after the freeze")
    func scanAndKillShareOneLimit() {
        var simulated = SimulatedGuard.leased()
        for key in ["a", "b", "c"] {
            simulated.launch(GuardSamples.launchSpec(RunID(key: key, token: 1)))
        }
        simulated.advance(by: .milliseconds(4000))
        let frozenAt = simulated.now
        let limit = frozenAt.advanced(by: .milliseconds(600))
        simulated.advanceWhileDescheduled(by: .milliseconds(10))
        simulated.receive(.escaped(slot: 0))
        simulated.confirmFrozen(1)
        #expect(simulated.killTimerDeadline == limit)
        simulated.confirmFrozen(2)
        #expect(simulated.killTimerDeadline == limit)
        simulated.simulateExit(0)
        #expect(simulated.killTimerDeadline == nil)
        #expect(simulated.machine.escapeScanDeadline(at: simulated.now) == limit)
        simulated.advanceWhileDescheduled(by: .seconds(10))
        simulated.receive(.escaped(slot: 1))
        let later = simulated.now.advanced(by: .milliseconds(600))
        #expect(simulated.killTimerDeadline == later)
        // Finding the same escaped process again does not extend the limit.
        simulated.advanceWhileDescheduled(by: .milliseconds(100))
        simulated.receive(.escaped(slot: 1))
        #expect(simulated.killTimerDeadline == later)
    }

    @Test("G11: A run that has not frozen after G is killed, and the others stay frozen")
    func runThatIsSlowToFreezeIsKilled() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.launch(GuardSamples.launchSpec(RunID(key: "b", token: 1)))
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(1)
        simulated.advance(by: .milliseconds(199))
        #expect(
            simulated.children[0]?.isKilled == false && simulated.machine.unverifiedKill() == nil)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.isKilled == true && simulated.machine.unverifiedKill() == 0)
        #expect(simulated.machine.unverifiedKill(from: 1) == nil)
        #expect(simulated.children[1]?.isKilled == false)
        #expect(simulated.killTimerDeadline == simulated.now.advanced(by: .milliseconds(400)))
    }

    @Test("G11: A halted run needs no kill timer, and keeps its key until it exits")
    func haltedRunKeepsKeyWithoutKillTimer() throws {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(onDeadline: .kill))
        // Only a killed run can be halted.
        simulated.receive(.halted(slot: 0))
        simulated.advance(by: .milliseconds(4000))
        simulated.advance(by: .milliseconds(200))
        _ = simulated.popReports()
        #expect(simulated.killTimerDeadline != nil)
        simulated.receive(.halted(slot: 0))
        #expect(simulated.killTimerDeadline == nil)
        #expect(try GuardStateMachine(decoding: simulated.machine.encoded()) == simulated.machine)
        simulated.receive(.request(.revoke(GuardSamples.name)))
        simulated.receive(.request(.retire(epoch: 7)))
        #expect(simulated.popReports() == [.fenced(epoch: 7)])
        simulated.simulateExit(0)
        #expect(
            simulated.popReports().suffix(2) == [.revoked(GuardSamples.name), .retired(epoch: 7)])
    }

    @Test("G4: The kill timer is disarmed after the last run and armed again for the next")
    func killTimerIsArmedOnlyWithRuns() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.simulateExit(0, .exited(code: 0))
        #expect(simulated.killTimerDeadline == nil)
        simulated.renew()
        #expect(simulated.killTimerDeadline == nil)
        simulated.launch(GuardSamples.launchSpec(RunID(key: "b", token: 1)))
        #expect(simulated.killTimerDeadline != nil)
    }

    @Test("A frozen event that arrives after a thaw is ignored")
    func lateFrozenEventIsIgnored() {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(freezeLimit: .seconds(1)))
        simulated.advance(by: .milliseconds(4000))
        simulated.renew(sequence: 2)
        _ = simulated.popReports()
        simulated.receive(.frozen(slot: 0))
        #expect(simulated.popReports() == [])
        #expect(simulated.killTimerDeadline != nil)
        // The late event does not count toward the freeze limit either.
        simulated.advance(by: .milliseconds(3999))
        #expect(simulated.children[0]?.isKilled == false)
    }

    @Test("A frozen run is killed at its freeze limit, and not before")
    func frozenRunIsKilledAtFreezeLimit() {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(freezeLimit: .seconds(5)))
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        simulated.advance(by: .milliseconds(4999))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.isKilled == true)
        _ = simulated.popReports()
        simulated.simulateExit(0)
        let runExit = RunExit(
            status: .signaled(9, dumpedCore: false), cause: .fenced, duration: .seconds(9))
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit)])
    }

    @Test("Stopping a frozen run kills it, because it cannot handle a signal")
    func stoppingFrozenRunKillsIt() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.advance(by: .milliseconds(4000))
        simulated.confirmFrozen(0)
        simulated.request(.stop(GuardSamples.name, immediately: false))
        #expect(simulated.children[0]?.isKilled == true)
    }

    @Test("G3: A guard that wakes long after both deadlines enforces both")
    func lateWakeUpEnforcesBothDeadlines() {
        var simulated = SimulatedGuard.leased()
        simulated.launch(GuardSamples.launchSpec(onDeadline: .stop))
        simulated.advanceWhileDescheduled(by: .seconds(100))
        simulated.receive(.agentConnected)
        #expect(simulated.children[0]?.isKilled == true)
    }

    @Test("S8: The deadline is reached when either clock reaches it")
    func eitherClockTriggersDeadline() {
        var machine = GuardStateMachine(
            .init(incarnation: 1, containment: .cgroup, allowedUsers: .any))
        let start = GuardSamples.clockReading(milliseconds: 1000)
        _ = machine.receive(.request(.adopt(GuardSamples.session)), at: start)
        let deadline = start.advanced(by: .seconds(4))
        _ = machine.receive(
            .request(
                .renew(epoch: 7, sequence: 1, GuardDeadlines(soft: deadline, hard: deadline))),
            at: start)
        var suspended = start
        suspended.rawNanoseconds += 1_000_000
        suspended.bootNanoseconds += 4_000_000_000
        var copy = machine
        #expect(copy.enforce(at: suspended) { _, _ in })
        #expect(machine.nextWakeUp(after: suspended) == .zero)
    }

    @Test("S8: After a clock disruption, only a lease that began later is valid")
    func clockDisruptionInvalidatesEarlierLeases() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.receive(.clockDisrupted)
        #expect(simulated.children[0]?.isFreezeRequested == true)
        _ = simulated.popReports()
        simulated.renew(soft: 3000, hard: 3999, sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 2, isFenced: true)])
        simulated.renew(soft: 3000, hard: 4000, sequence: 3)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 3, isFenced: false)])
    }

    @Test("S11, S10: In a cloned VM the guard kills all runs, serves no agent and retires no epoch")
    func clonedVMKillsRunsAndConfirmsNothing() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.receive(.vmCloned)
        #expect(simulated.isDisconnected)
        #expect(simulated.children[0]?.isKilled == true)
        simulated.simulateExit(0)
        // Neither the previous agent nor a newly started agent gets a confirmation.
        simulated.request(.retire(epoch: 7))
        simulated.renew(soft: 7600, hard: 8000, sequence: 2)
        simulated.receive(.agentConnected)
        simulated.request(.adopt(GuardSamples.session))
        let isRetired = simulated.popReports().contains { report in
            switch report {
            case .retired, .hello, .adopted, .renewed: true
            default: false
            }
        }
        #expect(!isRetired)
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("S8: The guard polls the VM clock every G while a process may be running")
    func vmClockIsPolledWhileLeased() {
        var simulated = SimulatedGuard()
        func pollDelay(_ hasVMClock: Bool) -> Duration? {
            simulated.machine.nextClockCheck(after: simulated.now, hasVMClock: hasVMClock)
        }
        #expect(pollDelay(true) == nil)
        simulated = .leased()
        #expect(pollDelay(true) == GuardSamples.session.wakeUpDelay)
        #expect(pollDelay(false) == .milliseconds(3600))
        simulated.advance(by: .milliseconds(3550))
        #expect(pollDelay(true) == .milliseconds(50))
        simulated.launch()
        simulated.advance(by: .milliseconds(450))
        #expect(simulated.children[0]?.isFreezeRequested == true)
        // The run is not yet confirmed as frozen, so polling continues.
        #expect(pollDelay(true) == GuardSamples.session.wakeUpDelay)
        simulated.confirmFrozen(0)
        #expect(pollDelay(true) == simulated.machine.nextWakeUp(after: simulated.now))
    }

    @Test("S8: A wake-up delay of zero does not make the guard spin")
    func vmClockPollingHasMinimumInterval() {
        var simulated = SimulatedGuard()
        var session = GuardSamples.session
        session.wakeUpDelay = .zero
        simulated.request(.adopt(session))
        simulated.renew()
        let pollDelay = simulated.machine.nextClockCheck(after: simulated.now, hasVMClock: true)
        #expect(pollDelay == .milliseconds(10))
    }

    @Test("A guard that is shutting down kills at the deadline instead of freezing")
    func deadlineKillsDuringShutdown() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.receive(.terminated)
        simulated.advance(by: .milliseconds(4000))
        #expect(simulated.children[0]?.isKilled == true)
    }

    /// Applies 400 seeded random requests, exits and delays, and checks three invariants after each
    /// step.
    ///
    /// No run is unfenced after the hard deadline, no key has two runs, and the kill timer is armed
    /// while any run may execute.
    @Test(
        "No sequence of requests leaves a run executing past its deadline",
        arguments: UInt64(1)...40)
    func randomRequestsPreserveInvariants(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var simulated = SimulatedGuard()
        var hard = simulated.now
        for step in 0..<400 {
            let slot = Int(random.next() % 4)
            let epoch = 1 + random.next() % 3
            let name = RunID(key: "k\(random.next() % 3)", token: random.next() % 60)
            switch random.next() % 13 {
            case 0: simulated.receive(.agentConnected)
            case 1:
                var session = GuardSamples.session
                session.epoch = epoch
                simulated.request(.adopt(session))
            case 2, 3:
                let leaseMilliseconds = Int64(random.next() % 6000)
                simulated.renew(
                    epoch: epoch, soft: leaseMilliseconds - 500, hard: leaseMilliseconds)
                let capped = simulated.now.advanced(by: .milliseconds(min(leaseMilliseconds, 4000)))
                if capped.hasReached(hard) { hard = capped }
            case 4, 5, 6:
                let action = LeaseDeadlinePolicy.allCases[Int(random.next() % 3)]
                simulated.launch(GuardSamples.launchSpec(name, epoch: epoch, onDeadline: action))
            case 7: simulated.request(.stop(name, immediately: random.next() % 2 == 0))
            case 8: simulated.request(.revoke(name))
            case 9: if random.next() % 8 == 0 { simulated.request(.retire(epoch: epoch)) }
            case 10: if simulated.children[slot] != nil { simulated.simulateExit(slot) }
            case 11:
                if simulated.children[slot]?.isFreezeRequested == true {
                    simulated.confirmFrozen(slot)
                }
            default: simulated.advance(by: .milliseconds(Int64(random.next() % 3000)))
            }
            let live = simulated.children.values
            let keys = Set(live.map { child in child.name.key })
            #expect(keys.count == live.count, "seed \(seed), step \(step)")
            let unfenced = live.filter { child in !child.isFreezeRequested && !child.isKilled }
            if simulated.now.hasReached(hard) {
                #expect(unfenced.isEmpty, "seed \(seed), step \(step)")
            }
            let unfrozen = live.filter { child in !child.isFrozen }
            let isCovered =
                unfrozen.isEmpty || simulated.killTimerDeadline != nil
                || unfrozen.allSatisfy { child in child.isKilled && child.isFreezeRequested }
            #expect(isCovered, "seed \(seed), step \(step)")
        }
    }
}
