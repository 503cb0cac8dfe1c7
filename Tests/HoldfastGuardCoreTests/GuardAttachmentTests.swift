import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Attachments at the guard")
struct GuardAttachmentTests {
    private static let nonce = Samples.nonce

    private static func begun(
        _ hold: AttachmentHold = .treeAtOnce, onDeadline: DeadlineAction = .kill
    ) -> SimulatedGuard {
        var simulated = SimulatedGuard.leased()
        simulated.request(
            .attachment(.enter(Samples.attachment(hold: hold, onDeadline: onDeadline))))
        return simulated
    }

    private static func held(
        _ hold: AttachmentHold = .treeAtOnce, onDeadline: DeadlineAction = .kill
    ) -> SimulatedGuard {
        var simulated = Self.begun(hold, onDeadline: onDeadline)
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        _ = simulated.take()
        return simulated
    }

    @Test("G3: who only waits is none of the deadline's business")
    func waiting() {
        var simulated = Self.begun()
        _ = simulated.take()
        simulated.pass(.seconds(60))
        #expect(simulated.children[0]?.isKilled == false)
        #expect(simulated.children[0]?.signals == 0)
        #expect(simulated.take().contains(.fenced(epoch: 7)))
        #expect(simulated.kernelTimer == nil)
    }

    @Test("G3, G4: who holds is killed at the deadline, with the kernel behind it")
    func killed() {
        var simulated = Self.held()
        #expect(simulated.kernelTimer != nil)
        simulated.pass(.seconds(60))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(!simulated.take().contains(.fenced(epoch: 7)))
        simulated.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(
            simulated.take() == [.attachment(.left(Self.nonce, .fenced)), .fenced(epoch: 7)])
        #expect(simulated.kernelTimer == nil)
    }

    @Test("G3: who holds is frozen at the deadline, or signalled before it, as was asked")
    func otherActions() {
        var frozen = Self.held(onDeadline: .freeze)
        frozen.pass(.seconds(4))
        frozen.becomeFrozen(0)
        frozen.pass(.seconds(60))
        #expect(frozen.children[0]?.isAskedToFreeze == true)
        #expect(frozen.children[0]?.isKilled == false)
        var signalled = Self.held(onDeadline: .stop)
        signalled.pass(.milliseconds(3700))
        #expect(signalled.children[0]?.signals == 1)
        signalled.pass(.seconds(60))
        #expect(signalled.children[0]?.isKilled == true)
    }

    @Test("G5: nothing is granted at or after the launch deadline, or for another epoch")
    func tooLate() {
        var late = Self.begun()
        _ = late.take()
        late.pass(.milliseconds(3700))
        late.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(late.take().contains(.attachment(.denied(Self.nonce, .fenced))))
        var foreign = Self.begun()
        _ = foreign.take()
        foreign.request(.attachment(.grant(Self.nonce, epoch: 6, 41)))
        #expect(foreign.take() == [.attachment(.denied(Self.nonce, .wrongEpoch))])
    }

    @Test("C8: what has left can't be granted anything, nor under a second token")
    func once() {
        var simulated = Self.held()
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 42)))
        #expect(simulated.take() == [.attachment(.denied(Self.nonce, .staleToken))])
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(simulated.take() == [.attachment(.granted(Self.nonce, .cgroup))])
        simulated.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(simulated.take() == [.attachment(.left(Self.nonce, .itself))])
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 43)))
        #expect(simulated.take() == [.attachment(.left(Self.nonce, .unknown))])
    }

    @Test("C8: who comes in under the nonce of another one is not taken for it")
    func foreignNonce() {
        var simulated = Self.held()
        var order = Samples.attachment()
        simulated.request(.attachment(.enter(order)))
        #expect(simulated.take() == [.attachment(.entered(Self.nonce, .cgroup))])
        order.processID += 1
        simulated.request(.attachment(.enter(order)))
        #expect(simulated.take() == [.attachment(.refused(Self.nonce, .notPermitted))])
    }

    @Test("C8: who holds leaves only when all of it is gone, unless it gives back")
    func leaving() {
        var revoked = Self.held()
        revoked.request(.attachment(.leave(Self.nonce, kills: true)))
        #expect(revoked.take() == [])
        #expect(revoked.children[0]?.isKilled == true)
        revoked.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(revoked.take() == [.attachment(.left(Self.nonce, .asked))])
        var alone = Self.held(.processAlone)
        alone.request(.attachment(.leave(Self.nonce, kills: false)))
        #expect(alone.take() == [.attachment(.left(Self.nonce, .asked))])
        #expect(alone.children[0] == nil)
    }

    @Test("G6: who leaves its control group and lives on holds on, until it has ended as well")
    func leavesGroup() {
        var simulated = Self.held()
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.take() == [])
        #expect(simulated.kernelTimer != nil)
        simulated.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(simulated.take() == [.attachment(.left(Self.nonce, .itself))])
        #expect(simulated.kernelTimer == nil)
    }

    @Test("G6: what a holder started holds on when it has ended itself")
    func outlives() {
        var simulated = Self.held()
        simulated.receive(.attachment(.mainEnded(slot: 0, isEmpty: false)))
        #expect(simulated.take() == [])
        #expect(simulated.children[0]?.isKilled == false)
        simulated.receive(.emptied(slot: 0))
        #expect(simulated.take() == [.attachment(.left(Self.nonce, .itself))])
    }

    @Test("G3: who is outside of its group at the deadline is killed, and not fenced before")
    func strayed() {
        var simulated = Self.held(onDeadline: .freeze)
        simulated.receive(.strayed(slot: 0))
        #expect(simulated.children[0]?.isKilled == false)
        simulated.pass(.seconds(5))
        #expect(simulated.children[0]?.isAskedToFreeze == true)
        simulated.receive(.emptied(slot: 0))
        simulated.receive(.strayed(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
        #expect(simulated.take() == [])
        #expect(simulated.kernelTimer != nil)
        simulated.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(simulated.take() == [.attachment(.left(Self.nonce, .fenced)), .fenced(epoch: 7)])
        #expect(simulated.kernelTimer == nil)
    }

    @Test("G4: with the last one that gives back, the kernel stands behind the guard no longer")
    func givingBack() {
        var simulated = Self.held(.processAlone)
        #expect(simulated.kernelTimer != nil)
        simulated.request(.attachment(.leave(Self.nonce, kills: false)))
        #expect(simulated.kernelTimer == nil)
    }

    @Test("S10: an epoch is retired when nothing of it holds; who waits is not killed for it")
    func retiring() {
        var waiting = Self.begun()
        _ = waiting.take()
        waiting.request(.retire(epoch: 7))
        #expect(waiting.take() == [.retired(epoch: 7)])
        #expect(waiting.children[0]?.isKilled == false)
        var holding = Self.held()
        holding.request(.retire(epoch: 7))
        #expect(holding.take() == [])
        #expect(holding.children[0]?.isKilled == true)
        holding.receive(.attachment(.mainEnded(slot: 0, isEmpty: true)))
        #expect(holding.take() == [.attachment(.left(Self.nonce, .fenced)), .retired(epoch: 7)])
    }

    @Test("G7: the next agent is told of every attachment, and that those were all")
    func greeting() {
        var simulated = Self.held()
        simulated.receive(.agentConnected)
        let reports = simulated.take()
        #expect(
            reports.suffix(2) == [
                .attachment(
                    .present(
                        PresentAttachment(
                            attachment: Self.nonce, key: "shop/billing", token: 41, processID: 4711,
                            hold: .treeAtOnce, containment: .cgroup))), .attachment(.listed),
            ])
        guard case .hello(let hello) = reports.first else {
            Issue.record("a hello comes first")
            return
        }
        #expect(hello.runs == [])
    }

    @Test("a guard that ends lets go of who waits and stops who holds")
    func ending() {
        var waiting = Self.begun()
        _ = waiting.take()
        waiting.receive(.terminated)
        #expect(waiting.take().contains(.attachment(.left(Self.nonce, .guardEnding))))
        #expect(waiting.children[0] == nil)
        var holding = Self.held()
        holding.receive(.terminated)
        #expect(holding.children[0]?.signals == 1)
        #expect(!holding.hasEnded)
    }

    @Test("a refused grant leaves it waiting, with no deadline for it")
    func notGranted() {
        var simulated = Self.begun()
        _ = simulated.take()
        simulated.nextAttachment = .notGranted(slot: 0, .tooManyRuns)
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 41)))
        #expect(simulated.take() == [.attachment(.denied(Self.nonce, .tooManyRuns))])
        #expect(simulated.kernelTimer == nil)
        simulated.nextAttachment = nil
        simulated.request(.attachment(.grant(Self.nonce, epoch: 7, 44)))
        #expect(simulated.take() == [.attachment(.granted(Self.nonce, .cgroup))])
    }

    @Test("G7: the machine as bytes comes back equal, attachments and all")
    func bytes() throws {
        var ended = Self.held()
        ended.receive(.attachment(.mainEnded(slot: 0, isEmpty: false)))
        for simulated in [Self.begun(), Self.held(.processAlone, onDeadline: .stop), ended] {
            let bytes = try simulated.machine.encoded()
            #expect(try GuardMachine(decoding: bytes) == simulated.machine)
        }
    }
}
