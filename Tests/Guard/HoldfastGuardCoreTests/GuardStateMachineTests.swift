import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Guard state machine")
struct GuardStateMachineTests {
    // MARK: - Sessions

    @Test("A session starts fenced, so no run is launched before the first renewal")
    func sessionStartsFenced() {
        var simulated = SimulatedGuard()
        simulated.receive(.agentConnected)
        simulated.request(.adopt(GuardSamples.session))
        _ = simulated.popReports()
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .fenced)])
        simulated.renew()
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 1, isFenced: false)])
        #expect(simulated.children.isEmpty)
    }

    @Test("Adopting the current session again gets the same response")
    func adoptIsIdempotent() {
        var simulated = SimulatedGuard.leased()
        simulated.request(.adopt(GuardSamples.session))
        #expect(simulated.popReports() == [.adopted(epoch: 7)])
        simulated.launch()
        #expect(simulated.popReports() == [.launched(GuardSamples.name, processID: 100)])
    }

    /// Sessions that the guard must reject while it serves epoch 7 and has retired no epoch.
    static let conflictingSessions = [
        GuardSession(
            epoch: 8, nonce: Nonce(high: 2, low: 2), owner: GuardSamples.session.owner,
            fencingBudget: .seconds(4), wakeUpDelay: .zero),
        GuardSession(
            epoch: 7, nonce: Nonce(high: 2, low: 2), owner: GuardSamples.session.owner,
            fencingBudget: .seconds(4), wakeUpDelay: .zero),
        GuardSession(
            epoch: 6, nonce: GuardSamples.session.nonce, owner: GuardSamples.session.owner,
            fencingBudget: .seconds(4), wakeUpDelay: .zero),
        GuardSession(
            epoch: 7, nonce: GuardSamples.session.nonce, owner: AcceptorID(high: 9, low: 9),
            fencingBudget: .seconds(4), wakeUpDelay: .zero),
    ]

    @Test(
        "S11: Adopting a session other than the current one closes the connection",
        arguments: conflictingSessions)
    func conflictingSessionClosesConnection(_ session: GuardSession) {
        var simulated = SimulatedGuard.leased()
        simulated.request(.adopt(session))
        #expect(simulated.isDisconnected)
        #expect(simulated.popReports() == [])
    }

    @Test("S10: A retired epoch cannot launch runs, be renewed or be adopted again")
    func retiredEpochIsNeverServed() {
        var simulated = SimulatedGuard.leased()
        simulated.request(.retire(epoch: 7))
        #expect(simulated.popReports() == [.retired(epoch: 7)])
        simulated.renew(sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 2, isFenced: true)])
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .wrongEpoch)])
        #expect(!simulated.isDisconnected)
        simulated.request(.adopt(GuardSamples.session))
        #expect(simulated.isDisconnected)
    }

    @Test("S10: An epoch is retired only when its last run has exited")
    func retirementWaitsForLastRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.request(.retire(epoch: 7))
        #expect(simulated.popReports() == [])
        #expect(simulated.children[0]?.isKilled == true)
        simulated.renew(sequence: 2)
        #expect(simulated.popReports() == [.renewed(epoch: 7, sequence: 2, isFenced: true)])
        let other = RunID(key: "other", token: 1)
        simulated.launch(GuardSamples.launchSpec(other))
        #expect(simulated.popReports() == [.refused(other, .wrongEpoch)])
        simulated.simulateExit(0)
        let runExit = RunExit(
            status: .signaled(9, dumpedCore: false), cause: .fenced, duration: .zero)
        #expect(
            simulated.popReports() == [.exited(GuardSamples.name, runExit), .retired(epoch: 7)])
        var next = GuardSamples.session
        next.epoch = 8
        simulated.request(.adopt(next))
        #expect(simulated.popReports() == [.adopted(epoch: 8)])
    }

    @Test("Retiring an earlier epoch is confirmed and does not affect the current runs")
    func retiringEarlierEpochIsHarmless() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.request(.retire(epoch: 6))
        #expect(simulated.popReports() == [.retired(epoch: 6)])
        #expect(simulated.children[0]?.isKilled == false)
    }

    // MARK: - Launching

    @Test("G5, C8: A token is launched only once, and lower tokens are rejected afterward")
    func usedAndLowerTokensAreRejected() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.simulateExit(0, .exited(code: 0))
        simulated.request(.acknowledge(GuardSamples.name))
        _ = simulated.popReports()
        for token in [GuardSamples.name.token, GuardSamples.name.token - 1] {
            let name = RunID(key: GuardSamples.name.key, token: token)
            simulated.launch(GuardSamples.launchSpec(name))
            #expect(simulated.popReports() == [.refused(name, .staleToken)])
        }
        let higher = RunID(key: GuardSamples.name.key, token: GuardSamples.name.token + 1)
        simulated.launch(GuardSamples.launchSpec(higher))
        #expect(simulated.popReports() == [.launched(higher, processID: 100)])
    }

    @Test("The token of a rejected or failed launch counts as revoked")
    func rejectedTokenCountsAsRevoked() {
        var simulated = SimulatedGuard.leased(users: .only([1]))
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .userNotAllowed)])
        simulated.launch(GuardSamples.launchSpec(userID: 1))
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .staleToken)])
        let other = RunID(key: "other", token: 1)
        simulated.launchResult = .launchFailed(slot: 0, .execute, errorNumber: 2)
        simulated.launch(GuardSamples.launchSpec(other, userID: 1))
        #expect(simulated.popReports() == [.launchFailed(other, step: .execute, errorNumber: 2)])
        #expect(simulated.killTimerDeadline == nil)
        simulated.launchResult = nil
        simulated.launch(GuardSamples.launchSpec(other, userID: 1))
        #expect(simulated.popReports() == [.refused(other, .staleToken)])
    }

    @Test("G5: A launch that reaches the deadline before its exec is rejected as fenced")
    func launchPastDeadlineIsRejected() {
        var simulated = SimulatedGuard.leased()
        simulated.launchResult = .launchTooLate(slot: 0)
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .fenced)])
    }

    @Test("G12: A revocation kills a pending launch, and is confirmed after the launch fails")
    func revokeKillsPendingLaunch() {
        var simulated = SimulatedGuard.leased()
        simulated.launchResult = .forked(slot: 0, processID: 100)
        simulated.launch()
        var machine = simulated.machine
        let now = simulated.now
        #expect(simulated.popReports() == [])
        #expect(machine.receive(.request(.revoke(GuardSamples.name)), at: now) == [.kill(slot: 0)])
        #expect(
            machine.receive(.launchTooLate(slot: 0), at: now) == [
                .release(slot: 0), .closeLogPipe(GuardSamples.name),
                .report(.refused(GuardSamples.name, .fenced)),
                .report(.revoked(GuardSamples.name)), .disarmKernelTimer,
            ])
    }

    @Test("G12: A pending launch survives encoding, and is reported once when its command executes")
    func pendingLaunchIsReportedOnce() throws {
        var simulated = SimulatedGuard.leased()
        simulated.launchResult = .forked(slot: 0, processID: 100)
        simulated.launch()
        var machine = try GuardStateMachine(decoding: simulated.machine.encoded())
        let (event, now) = (GuardEvent.launched(slot: 0, processID: 100), simulated.now)
        #expect(
            machine.receive(event, at: now) == [
                .report(.launched(GuardSamples.name, processID: 100))
            ])
        #expect(machine.receive(event, at: now) == [])
        #expect(machine.receive(.launchTooLate(slot: 0), at: now) == [])
    }

    @Test("A repeated launch request returns the run's current state and never runs twice")
    func repeatedLaunchIsIdempotent() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.launch()
        let launched = GuardReport.launched(GuardSamples.name, processID: 100)
        #expect(simulated.popReports() == [launched, launched])
        #expect(simulated.children.count == 1)
        simulated.simulateExit(0, .exited(code: 3))
        let first = simulated.popReports()
        simulated.launch()
        #expect(simulated.popReports() == first)
        #expect(simulated.children.isEmpty)
    }

    @Test("A key with a live run is not launched under a higher token")
    func keyWithLiveRunIsNotRelaunched() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        let higher = RunID(key: GuardSamples.name.key, token: GuardSamples.name.token + 1)
        simulated.launch(GuardSamples.launchSpec(higher))
        #expect(simulated.popReports() == [.refused(higher, .keyInUse)])
    }

    @Test("Keys are compared as bytes, so Unicode-equivalent keys run and stop independently")
    func equivalentUnicodeKeysAreDistinct() throws {
        var simulated = SimulatedGuard.leased()
        let names = ["caf\u{E9}", "cafe\u{301}"].map { key in RunID(key: key, token: 1) }
        for name in names { simulated.launch(GuardSamples.launchSpec(name)) }
        #expect(
            simulated.popReports() == [
                .launched(names[0], processID: 100), .launched(names[1], processID: 101),
            ])
        simulated.request(.stop(names[1], immediately: true))
        #expect(simulated.children[0]?.isKilled == false)
        #expect(simulated.children[1]?.isKilled == true)
        let bytes = try simulated.machine.encoded()
        #expect(try GuardStateMachine(decoding: bytes) == simulated.machine)
    }

    @Test("G5: No run is launched at or after the soft deadline")
    func softDeadlinePreventsLaunch() {
        var simulated = SimulatedGuard.leased()
        simulated.advance(by: .milliseconds(3600))
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .fenced)])
    }

    @Test("Live runs and unacknowledged exits count toward the same limit")
    func runLimitIncludesUnacknowledgedExits() {
        var simulated = SimulatedGuard.leased(runLimit: 2)
        for index in 0..<2 {
            simulated.launch(GuardSamples.launchSpec(RunID(key: "k\(index)", token: 1)))
        }
        simulated.simulateExit(0, .exited(code: 0))
        _ = simulated.popReports()
        let third = RunID(key: "k2", token: 1)
        simulated.launch(GuardSamples.launchSpec(third))
        #expect(simulated.popReports() == [.refused(third, .tooManyRuns)])
        simulated.request(.acknowledge(RunID(key: "k0", token: 1)))
        let fourth = RunID(key: "k2", token: 2)
        simulated.launch(GuardSamples.launchSpec(fourth))
        #expect(simulated.popReports() == [.launched(fourth, processID: 100)])
    }

    // MARK: - Exits

    @Test("G6: An exit is reported only when the whole process tree has exited")
    func exitIsReportedAfterWholeTree() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(
            .mainExited(slot: 0, .exited(code: 4), isEmpty: false))
        #expect(simulated.popReports() == [.stopping(GuardSamples.name)])
        #expect(simulated.children[0]?.signalCount == 1)
        simulated.advance(by: .seconds(2))
        simulated.renew()
        simulated.advance(by: .seconds(2))
        simulated.renew()
        simulated.advance(by: .seconds(2))
        simulated.renew()
        simulated.advance(by: .seconds(2))
        simulated.renew()
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .seconds(2))
        #expect(simulated.children[0]?.isKilled == true)
        _ = simulated.popReports()
        simulated.receive(.emptied(slot: 0))
        let runExit = RunExit(status: .exited(code: 4), cause: .natural, duration: .zero)
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit)])
    }

    @Test("G6: The exit report counts the surviving processes that the guard had to stop")
    func exitReportCountsSurvivors() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(
            .mainExited(
                slot: 0, .exited(code: 0), isEmpty: false,
                orphanCount: 3))
        simulated.receive(.emptied(slot: 0))
        let runExit = RunExit(
            status: .exited(code: 0), cause: .natural, duration: .zero,
            details: .init(orphanCount: 3))
        #expect(
            simulated.popReports() == [
                .stopping(GuardSamples.name), .exited(GuardSamples.name, runExit),
            ])
    }

    @Test(
        "G6: A run can wait for its last process, unless it is stopped meanwhile",
        arguments: [false, true])
    func runCanWaitForSurvivors(isStopped: Bool) {
        var simulated = SimulatedGuard.leased()
        var spec = GuardSamples.launchSpec()
        spec.waitsForOrphans = true
        simulated.launch(spec)
        _ = simulated.popReports()
        simulated.receive(
            .mainExited(
                slot: 0, .exited(code: 0), isEmpty: false,
                orphanCount: 1))
        #expect(simulated.children[0]?.signalCount == 0)
        if isStopped {
            simulated.request(.stop(GuardSamples.name, immediately: false))
            #expect(simulated.children[0]?.signalCount == 1)
        }
        simulated.receive(.emptied(slot: 0))
        let runExit = RunExit(
            status: .exited(code: 0), cause: isStopped ? .stopped : .natural, duration: .zero,
            details: .init(orphanCount: isStopped ? 1 : 0))
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit)])
    }

    @Test("A run with an empty process tree ends only when its main process is reaped")
    func emptyTreeWaitsForExitStatus() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.popReports() == [])
        simulated.advance(by: .milliseconds(5))
        simulated.receive(
            .mainExited(slot: 0, .exited(code: 0), isEmpty: true))
        let runExit = RunExit(status: .exited(code: 0), cause: .natural, duration: .milliseconds(5))
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit)])
    }

    @Test("G4, G6: A run with an empty cgroup is not ended or fenced while its main process lives")
    func escapedMainProcessKeepsRunAlive() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(.emptied(slot: 0))
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.popReports() == [])
        simulated.advance(by: .seconds(5))
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.popReports() == [])
        #expect(simulated.killTimerDeadline != nil)
        // An escaped process cannot be frozen, so the guard kills it.
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(simulated.popReports() == [])
        simulated.simulateExit(0)
        let runExit = RunExit(
            status: .signaled(9, dumpedCore: false), cause: .fenced, duration: .seconds(5))
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit), .fenced(epoch: 7)])
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("G3: A surviving process that cannot be frozen is killed with its run")
    func escapedSurvivorIsKilled() {
        var simulated = SimulatedGuard.leased()
        var spec = GuardSamples.launchSpec()
        spec.waitsForOrphans = true
        simulated.launch(spec)
        simulated.receive(
            .mainExited(slot: 0, .exited(code: 0), isEmpty: false))
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .seconds(5))
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
    }

    @Test("G6: A cgroup that was empty earlier is not assumed empty when the main process exits")
    func earlierEmptyCgroupDoesNotEndRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(.emptied(slot: 0))
        simulated.receive(
            .mainExited(slot: 0, .exited(code: 0), isEmpty: false))
        #expect(simulated.popReports() == [.stopping(GuardSamples.name)])
        #expect(simulated.children[0]?.signalCount == 1)
    }

    @Test("G7: An exit is reported to every new agent until it is acknowledged")
    func exitIsResentUntilAcknowledged() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.simulateExit(0, .exited(code: 9))
        let exited = simulated.popReports().last
        for number in UInt64(2)...3 {
            simulated.receive(.agentConnected)
            var hello = GuardSamples.hello(runs: [])
            hello.agentNumber = number
            hello.incarnation = 1
            hello.isFenced = false
            hello.retiredThrough = 0
            let expected = [.hello(hello), exited, .attachment(.endOfList)].compactMap { each in
                each
            }
            #expect(simulated.popReports() == expected)
        }
        simulated.request(.acknowledge(GuardSamples.name))
        #expect(simulated.forgotten == [GuardSamples.name])
        simulated.receive(.agentConnected)
        #expect(simulated.popReports().count == 2)
    }

    @Test("An exit report includes the cause of the exit")
    func exitReportIncludesCause() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.request(.stop(GuardSamples.name, immediately: false))
        #expect(simulated.children[0]?.signalCount == 1)
        simulated.simulateExit(0, .exited(code: 0))
        let second = RunID(key: "second", token: 1)
        simulated.launch(GuardSamples.launchSpec(second))
        simulated.simulateExit(0, outOfMemory: true)
        let causes = simulated.popReports().compactMap { report in
            if case .exited(_, let runExit) = report { runExit.cause } else { nil }
        }
        #expect(causes == [.stopped, .outOfMemory])
    }

    /// Events that can interrupt the surviving processes of a run whose main process has exited by
    /// itself.
    ///
    /// Each has the expected exit cause for a run that stops its survivors, and for a run that
    /// waits for them.
    static let survivorInterruptions:
        [(
            interrupt: @Sendable (inout SimulatedGuard) -> Void, ended: RunExit.Cause,
            awaited: RunExit.Cause
        )] = [
            ({ simulated in simulated.advance(by: .seconds(4)) }, .natural, .fenced),
            ({ simulated in simulated.request(.retire(epoch: 7)) }, .natural, .fenced),
            ({ simulated in simulated.receive(.terminated) }, .natural, .guardShutdown),
            (
                { simulated in simulated.request(.stop(GuardSamples.name, immediately: true)) },
                .stopped, .stopped
            ),
        ]

    @Test(
        "A run that exited by itself is reported as fenced only if it waits for its survivors",
        arguments: 0..<survivorInterruptions.count, [false, true])
    func finishedRunIsFencedOnlyIfAwaitingSurvivors(_ index: Int, awaitsLeftOvers: Bool) {
        var simulated = SimulatedGuard.leased()
        var spec = GuardSamples.launchSpec(onDeadline: .kill)
        spec.waitsForOrphans = awaitsLeftOvers
        simulated.launch(spec)
        simulated.receive(
            .mainExited(slot: 0, .exited(code: 0), isEmpty: false))
        let late = Self.survivorInterruptions[index]
        late.interrupt(&simulated)
        _ = simulated.popReports()
        simulated.receive(.emptied(slot: 0))
        let runExit = RunExit(
            status: .exited(code: 0), cause: awaitsLeftOvers ? late.awaited : late.ended,
            duration: .zero)
        #expect(simulated.popReports().first == .exited(GuardSamples.name, runExit))
    }

    @Test("A stop kills the process tree after the grace period, or immediately on request")
    func stopKillsAfterGracePeriod() {
        var simulated = SimulatedGuard.leased()
        var spec = GuardSamples.launchSpec()
        spec.stopGrace = .seconds(1)
        simulated.launch(spec)
        simulated.request(.stop(GuardSamples.name, immediately: false))
        simulated.request(.stop(GuardSamples.name, immediately: false))
        #expect(simulated.children[0]?.signalCount == 1)
        simulated.advance(by: .milliseconds(999))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.children[0]?.isKilled == true)
        let other = RunID(key: "other", token: 1)
        simulated.launch(GuardSamples.launchSpec(other))
        simulated.request(.stop(other, immediately: true))
        #expect(simulated.children[1]?.isKilled == true)
    }

    @Test("A stop request for a token other than the live run's has no effect")
    func stopForOtherTokenIsIgnored() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.request(
            .stop(RunID(key: GuardSamples.name.key, token: 40), immediately: true))
        #expect(simulated.children[0]?.isKilled == false)
    }

    // MARK: - Revoking

    @Test("C8: Revoking a token without a run is confirmed immediately and outlasts the agent")
    func revocationPersistsAcrossAgents() {
        var simulated = SimulatedGuard.leased()
        simulated.request(.revoke(GuardSamples.name))
        #expect(simulated.popReports() == [.revoked(GuardSamples.name)])
        simulated.receive(.agentConnected)
        _ = simulated.popReports()
        simulated.launch()
        #expect(simulated.popReports() == [.refused(GuardSamples.name, .staleToken)])
    }

    @Test("C8: Revoking a live run kills it, and is confirmed after its exit")
    func revokeKillsLiveRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        let higher = RunID(key: GuardSamples.name.key, token: 50)
        simulated.request(.revoke(higher))
        simulated.request(.revoke(GuardSamples.name))
        #expect(simulated.popReports() == [])
        #expect(simulated.children[0]?.isKilled == true)
        simulated.simulateExit(0)
        let reports = simulated.popReports()
        #expect(Array(reports.dropFirst()) == [.revoked(GuardSamples.name), .revoked(higher)])
    }

    @Test("Revoking an earlier token does not affect a live run")
    func revokingEarlierTokenSparesRun() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        let earlier = RunID(key: GuardSamples.name.key, token: 40)
        simulated.request(.revoke(earlier))
        #expect(simulated.popReports() == [.revoked(earlier)])
        #expect(simulated.children[0]?.isKilled == false)
    }

    // MARK: - Shutdown

    @Test("On shutdown the guard stops all runs, waits for acknowledgments, and retires its epoch")
    func shutdownWaitsForAcknowledgments() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        _ = simulated.popReports()
        simulated.receive(.terminated)
        #expect(simulated.popReports() == [.shuttingDown])
        #expect(simulated.children[0]?.signalCount == 1)
        simulated.simulateExit(0, .exited(code: 0))
        let runExit = RunExit(status: .exited(code: 0), cause: .guardShutdown, duration: .zero)
        #expect(simulated.popReports() == [.exited(GuardSamples.name, runExit)])
        #expect(!simulated.hasExited)
        simulated.request(.acknowledge(GuardSamples.name))
        #expect(simulated.popReports() == [.retired(epoch: 7)])
        #expect(simulated.hasExited)
    }

    @Test("On shutdown the guard waits only two seconds for an agent that is gone")
    func shutdownTimesOutWithoutAgent() {
        var simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.receive(.terminated)
        simulated.receive(.terminated)
        simulated.simulateExit(0, .exited(code: 0))
        simulated.advance(by: .milliseconds(1999))
        #expect(!simulated.hasExited)
        simulated.advance(by: .milliseconds(1))
        #expect(simulated.hasExited)
    }
}
