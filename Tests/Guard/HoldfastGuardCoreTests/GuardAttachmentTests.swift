import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Guard attachments")
struct GuardAttachmentTests {
    private static let nonce = GuardSamples.nonce

    private static func guardWithWaiter(
        _ hold: ProcessAttachmentMode = .treeImmediately, onDeadline: LeaseDeadlinePolicy = .kill
    ) -> SimulatedGuard {
        var simulated = SimulatedGuard.leased()
        simulated.request(
            .attachment(.attach(GuardSamples.attachSpec(hold: hold, onDeadline: onDeadline))))
        return simulated
    }

    private static func guardWithHolder(
        _ hold: ProcessAttachmentMode = .treeImmediately, onDeadline: LeaseDeadlinePolicy = .kill
    ) -> SimulatedGuard {
        var simulated = Self.guardWithWaiter(hold, onDeadline: onDeadline)
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        _ = simulated.popReports()
        return simulated
    }

    @Test("G3: The deadline does not affect a process that only waits for a lock")
    func deadlineIgnoresWaiter() {
        var simulated = Self.guardWithWaiter()
        _ = simulated.popReports()
        simulated.advance(by: .seconds(60))
        #expect(simulated.children[0]?.isKilled == false)
        #expect(simulated.children[0]?.signalCount == 0)
        #expect(simulated.popReports().contains(.fenced(epoch: 7)))
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("G3, G4: A holder is killed at the deadline, and the kill timer is armed until it exits")
    func holderIsKilledAtDeadline() {
        var simulated = Self.guardWithHolder()
        #expect(simulated.killTimerDeadline != nil)
        simulated.advance(by: .seconds(60))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(!simulated.popReports().contains(.fenced(epoch: 7)))
        simulated.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(
            simulated.popReports() == [
                .attachment(.detached(Self.nonce, .fenced)), .fenced(epoch: 7),
            ])
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("G3: A holder is frozen at the deadline or signaled before it, as requested")
    func holderIsFrozenOrSignaledAsRequested() {
        var frozen = Self.guardWithHolder(onDeadline: .freeze)
        frozen.advance(by: .seconds(4))
        frozen.confirmFrozen(0)
        frozen.advance(by: .seconds(60))
        #expect(frozen.children[0]?.isFreezeRequested == true)
        #expect(frozen.children[0]?.isKilled == false)
        var signalled = Self.guardWithHolder(onDeadline: .stop)
        signalled.advance(by: .milliseconds(3700))
        #expect(signalled.children[0]?.signalCount == 1)
        signalled.advance(by: .seconds(60))
        #expect(signalled.children[0]?.isKilled == true)
    }

    @Test("G5: No lock is granted after the soft deadline or for another epoch")
    func lateOrWrongEpochGrantIsDenied() {
        var late = Self.guardWithWaiter()
        _ = late.popReports()
        late.advance(by: .milliseconds(3700))
        late.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(late.popReports().contains(.attachment(.denied(Self.nonce, .fenced))))
        var foreign = Self.guardWithWaiter()
        _ = foreign.popReports()
        foreign.request(.attachment(.grant(Self.nonce, epoch: 6, 41)))
        #expect(foreign.popReports() == [.attachment(.denied(Self.nonce, .wrongEpoch))])
    }

    @Test("C8: An attachment gets no grant under a second token or after it has left")
    func grantIsDeniedAfterLeavingOrForSecondToken() {
        var simulated = Self.guardWithHolder()
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 42)))
        #expect(simulated.popReports() == [.attachment(.denied(Self.nonce, .staleToken))])
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(simulated.popReports() == [.attachment(.granted(Self.nonce, .cgroup))])
        simulated.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(simulated.popReports() == [.attachment(.detached(Self.nonce, .exited))])
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 43)))
        #expect(simulated.popReports() == [.attachment(.detached(Self.nonce, .unknown))])
    }

    @Test("C8: A process that presents the nonce of another attachment is rejected")
    func reusedNonceIsRejected() {
        var simulated = Self.guardWithHolder()
        var spec = GuardSamples.attachSpec()
        simulated.request(.attachment(.attach(spec)))
        #expect(simulated.popReports() == [.attachment(.attached(Self.nonce, .cgroup))])
        spec.processID += 1
        simulated.request(.attachment(.attach(spec)))
        #expect(simulated.popReports() == [.attachment(.refused(Self.nonce, .notPermitted))])
    }

    @Test(
        "C8: A holder leaves only when all its processes have exited, unless it releases the lock")
    func holderLeavesAfterExitUnlessReleased() {
        var revoked = Self.guardWithHolder()
        revoked.request(.attachment(.detach(Self.nonce, kills: true)))
        #expect(revoked.popReports() == [])
        #expect(revoked.children[0]?.isKilled == true)
        revoked.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(revoked.popReports() == [.attachment(.detached(Self.nonce, .requested))])
        var alone = Self.guardWithHolder(.processOnly)
        alone.request(.attachment(.detach(Self.nonce, kills: false)))
        #expect(alone.popReports() == [.attachment(.detached(Self.nonce, .requested))])
        #expect(alone.children[0] == nil)
    }

    @Test(
        "G26: A release after the soft deadline waits for the children, also after a renewal",
        arguments: [false, true])
    func releaseAfterWarning(isRenewed: Bool) {
        var simulated = Self.guardWithHolder(.processOnly)
        simulated.advance(by: .milliseconds(3700))
        if isRenewed { simulated.renew() }
        _ = simulated.popReports()
        simulated.request(.attachment(.detach(Self.nonce, kills: false)))
        #expect(simulated.popReports() == [] && simulated.machine.isKillingChildren(0))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.receive(.attachment(.childrenEnded(slot: 0)))
        #expect(simulated.popReports() == [.attachment(.detached(Self.nonce, .requested))])
    }

    @Test("G26: A holder whose children do not end is killed after its grace period")
    func releaseIsBounded() {
        var simulated = Self.guardWithHolder(.processOnly)
        simulated.advance(by: .milliseconds(3700))
        simulated.renew()
        simulated.request(.attachment(.detach(Self.nonce, kills: false)))
        for _ in 0..<11 {
            simulated.advance(by: .seconds(1))
            simulated.renew()
        }
        #expect(simulated.children[0]?.isKilled == true)
    }

    @Test(
        "G28: A broken holder is warned, and survives only if it releases in time",
        arguments: [false, true])
    func eviction(releases: Bool) throws {
        var simulated = Self.guardWithHolder(.processOnly)
        for _ in 0..<2 { simulated.request(.attachment(.evict(Self.nonce))) }
        #expect(simulated.popReports() == [.attachment(.warned(Self.nonce, .requested))])
        #expect(try GuardStateMachine(decoding: simulated.machine.encoded()) == simulated.machine)
        simulated.advance(by: .milliseconds(900))
        #expect(simulated.children[0]?.isKilled == false)
        if releases { simulated.request(.attachment(.detach(Self.nonce, kills: false))) }
        simulated.advance(by: .milliseconds(200))
        #expect(simulated.children[0]?.isKilled == !releases)
        #expect(simulated.machine.isKillingChildren(0) == releases)
    }

    @Test("G28: A shutdown warns a holder before it sends the stop signal")
    func shutdownWarns() {
        var simulated = Self.guardWithHolder(.processOnly)
        #expect(simulated.machine.shutdownDeadline == nil)
        simulated.receive(.terminated)
        #expect(simulated.popReports().contains(.attachment(.warned(Self.nonce, .guardShutdown))))
        #expect(simulated.children[0]?.signalCount == 0)
        simulated.advance(by: .milliseconds(1100))
        #expect(simulated.machine.shutdownDeadline != nil)
        #expect(simulated.children[0]?.signalCount == 1)
        simulated.request(.attachment(.abandonWork(Self.nonce)))
        simulated.request(.attachment(.detach(Self.nonce, kills: false)))
        #expect(simulated.children[0]?.isKilled == false)
    }

    @Test("G26: The release of a holder that has abandoned its work waits for the children")
    func abandonedWork() {
        var simulated = Self.guardWithHolder(.processOnly)
        simulated.request(.attachment(.abandonWork(Self.nonce)))
        simulated.request(.attachment(.detach(Self.nonce, kills: false)))
        #expect(simulated.popReports() == [] && simulated.machine.isKillingChildren(0))
    }

    @Test("G29: An uncontained holder is never stopped, and delays no fence")
    func uncontainedHolderSurvivesDeadline() {
        var simulated = Self.guardWithHolder(.uncontained)
        simulated.advance(by: .seconds(60))
        #expect(simulated.popReports() == [.fenced(epoch: 7)] && simulated.killTimerDeadline == nil)
        #expect(simulated.children[0]?.isKilled == false && simulated.children[0]?.signalCount == 0)
        simulated.request(.retire(epoch: 7))
        #expect(
            simulated.popReports() == [
                .attachment(.detached(Self.nonce, .fenced)), .retired(epoch: 7),
            ])
    }

    @Test(
        "G28, G29: An uncontained holder loses its lock only after the warning",
        arguments: [false, true])
    func uncontainedHolderIsWarned(isShutdown: Bool) {
        var simulated = Self.guardWithHolder(.uncontained)
        let reason: ProcessDetachReason = isShutdown ? .guardShutdown : .requested
        simulated.receive(isShutdown ? .terminated : .request(.attachment(.evict(Self.nonce))))
        #expect(simulated.popReports().last == .attachment(.warned(Self.nonce, reason)))
        simulated.advance(by: .milliseconds(1100))
        #expect(simulated.popReports().first == .attachment(.detached(Self.nonce, reason)))
        #expect(simulated.hasExited == isShutdown && simulated.killTimerDeadline == nil)
    }

    @Test("C8: A release does not shorten the wait for a killed holder")
    func releaseAfterKill() {
        var simulated = Self.guardWithHolder(.processOnly)
        for kills in [true, false] {
            simulated.request(.attachment(.detach(Self.nonce, kills: kills)))
        }
        #expect(simulated.popReports() == [])
    }

    @Test("G6: A holder that leaves its cgroup keeps the lock until it exits")
    func escapedHolderKeepsLockUntilExit() {
        var simulated = Self.guardWithHolder()
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.popReports() == [])
        #expect(simulated.killTimerDeadline != nil)
        simulated.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(simulated.popReports() == [.attachment(.detached(Self.nonce, .exited))])
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("G6: The descendants of a holder keep the lock after the holder exits")
    func descendantsKeepLockAfterHolderExits() {
        var simulated = Self.guardWithHolder()
        simulated.receive(.attachment(.mainExited(slot: 0, isEmpty: false)))
        #expect(simulated.popReports() == [])
        #expect(simulated.children[0]?.isKilled == false)
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.popReports() == [.attachment(.detached(Self.nonce, .exited))])
    }

    @Test("G3: A holder outside its cgroup at the deadline is killed before the fence is reported")
    func escapedHolderIsKilledAtDeadline() {
        var simulated = Self.guardWithHolder(onDeadline: .freeze)
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.advance(by: .seconds(5))
        #expect(simulated.children[0]?.isFreezeRequested == true)
        simulated.receive(.emptied(slot: 0))
        simulated.receive(.escaped(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(simulated.popReports() == [])
        #expect(simulated.killTimerDeadline != nil)
        simulated.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(
            simulated.popReports() == [
                .attachment(.detached(Self.nonce, .fenced)), .fenced(epoch: 7),
            ])
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("G4: The kill timer is disarmed when the last holder releases its lock")
    func lastReleaseDisarmsKillTimer() {
        var simulated = Self.guardWithHolder(.processOnly)
        #expect(simulated.killTimerDeadline != nil)
        simulated.request(.attachment(.detach(Self.nonce, kills: false)))
        #expect(simulated.killTimerDeadline == nil)
    }

    @Test("S10: An epoch is retired when it has no holders, and waiters are not killed")
    func retirementKillsHoldersButNotWaiters() {
        var waiting = Self.guardWithWaiter()
        _ = waiting.popReports()
        waiting.request(.retire(epoch: 7))
        #expect(waiting.popReports() == [.retired(epoch: 7)])
        #expect(waiting.children[0]?.isKilled == false)
        var holding = Self.guardWithHolder()
        holding.request(.retire(epoch: 7))
        #expect(holding.popReports() == [])
        #expect(holding.children[0]?.isKilled == true)
        holding.receive(.attachment(.mainExited(slot: 0, isEmpty: true)))
        #expect(
            holding.popReports() == [
                .attachment(.detached(Self.nonce, .fenced)), .retired(epoch: 7),
            ])
    }

    @Test("G7: A new agent receives every attachment, followed by an end-of-list report")
    func newAgentReceivesAllAttachments() {
        var simulated = Self.guardWithHolder()
        simulated.receive(.agentConnected)
        let reports = simulated.popReports()
        #expect(
            reports.suffix(2) == [
                .attachment(
                    .live(
                        LiveProcessAttachment(
                            attachment: Self.nonce, key: "shop/billing", token: 41, processID: 4711,
                            mode: .treeImmediately, containment: .cgroup))),
                .attachment(.endOfList),
            ])
        guard case .hello(let hello) = reports.first else {
            Issue.record("a hello comes first")
            return
        }
        #expect(hello.runs == [])
    }

    @Test("A guard that shuts down detaches waiters and stops holders")
    func shutdownReleasesWaitersAndStopsHolders() {
        var waiting = Self.guardWithWaiter()
        _ = waiting.popReports()
        waiting.receive(.terminated)
        #expect(waiting.popReports().contains(.attachment(.detached(Self.nonce, .guardShutdown))))
        #expect(waiting.children[0] == nil)
        var holding = Self.guardWithHolder()
        holding.receive(.terminated)
        #expect(holding.children[0]?.signalCount == 1)
        #expect(!holding.hasExited)
    }

    @Test("A denied grant leaves the process waiting, with no kill timer armed")
    func deniedGrantLeavesProcessWaiting() {
        var simulated = Self.guardWithWaiter()
        _ = simulated.popReports()
        simulated.attachmentResult = .grantFailed(slot: 0, .tooManyRuns)
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(simulated.popReports() == [.attachment(.denied(Self.nonce, .tooManyRuns))])
        #expect(simulated.killTimerDeadline == nil)
        simulated.attachmentResult = nil
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 44)))
        #expect(simulated.popReports() == [.attachment(.granted(Self.nonce, .cgroup))])
    }

    @Test("G7: A state machine with attachments survives an encoding round trip")
    func attachmentsSurviveEncoding() throws {
        var ended = Self.guardWithHolder()
        ended.receive(.attachment(.mainExited(slot: 0, isEmpty: false)))
        for simulated in [
            Self.guardWithWaiter(), Self.guardWithHolder(.processOnly, onDeadline: .stop), ended,
        ] {
            let bytes = try simulated.machine.encoded()
            #expect(try GuardStateMachine(decoding: bytes) == simulated.machine)
        }
    }
}
