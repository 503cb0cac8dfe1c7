import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Trial freezes (G23)")
struct TrialFreezeTests {
    private static let frozen = RunControl.Result.frozen(cpuMicroseconds: nil)

    /// Returns a guard whose only run has been asked to freeze.
    private static func freezing(
        for duration: Duration, _ spec: LaunchSpec = GuardSamples.launchSpec()
    ) -> SimulatedGuard {
        var simulated = SimulatedGuard.leased()
        simulated.launch(spec)
        simulated.control(.freeze(duration))
        return simulated
    }

    @Test("The request is answered once the freeze is verified, and a thaw ends the freeze")
    func freezeAndThaw() {
        var simulated = Self.freezing(for: .seconds(3))
        #expect(simulated.isFrozen && simulated.popResults() == [])
        simulated.confirmFrozen(0)
        simulated.control(.signal(1))
        simulated.control(.freeze(.seconds(3)))
        #expect(simulated.popResults() == [Self.frozen, .refused(.frozen), .refused(.frozen)])
        simulated.control(.thaw)
        #expect(!simulated.isFrozen && simulated.popResults() == [Self.frozen])
        #expect(simulated.killTimerDeadline != nil)
    }

    @Test(
        "The guard thaws the run after the duration or the freeze limit, but not on a renewal",
        arguments: [(2, 60), (60, 2)])
    func freezeIsBounded(seconds: Int, limit: Int) {
        var simulated = Self.freezing(
            for: .seconds(seconds), GuardSamples.launchSpec(freezeLimit: .seconds(limit)))
        simulated.confirmFrozen(0)
        simulated.advance(by: .milliseconds(1999))
        simulated.renew()
        simulated.receive(.agentConnected)
        #expect(simulated.isFrozen)
        simulated.advance(by: .milliseconds(1))
        #expect(!simulated.isFrozen && simulated.children[0]?.isKilled == false)
        simulated.control(.thaw)
        #expect(simulated.popResults() == [Self.frozen, .failed("the freeze has already ended")])
    }

    @Test(
        "A run stays frozen until the trial has ended and the lease is renewed, in either order",
        arguments: [3700, 5000, 9000])
    func leaseExpiresMeanwhile(milliseconds: Int) {
        var simulated = Self.freezing(for: .milliseconds(milliseconds))
        simulated.confirmFrozen(0)
        simulated.advance(by: .seconds(4))
        #expect(!simulated.popReports().contains(.fenced(epoch: 7)))
        simulated.confirmFrozen(0)
        #expect(simulated.popReports() == [.fenced(epoch: 7)])
        simulated.advance(by: .seconds(2))
        #expect(simulated.isFrozen)
        simulated.renew()
        #expect(simulated.isFrozen == (milliseconds > 6000))
        simulated.advance(by: .seconds(3))
        #expect(!simulated.isFrozen && simulated.children[0]?.isKilled == false)
    }

    @Test("A trial that ends after the soft deadline leaves the thaw to the next renewal")
    func endsAfterSoftDeadline() {
        var simulated = Self.freezing(for: .milliseconds(3700))
        simulated.confirmFrozen(0)
        simulated.advance(by: .milliseconds(3800))
        #expect(simulated.isFrozen)
        simulated.renew()
        #expect(!simulated.isFrozen)
    }

    @Test("A stop thaws the run, so that it gets its grace period")
    func stopThaws() {
        var simulated = Self.freezing(for: .seconds(3))
        simulated.confirmFrozen(0)
        simulated.request(.stop(GuardSamples.name, immediately: false))
        #expect(!simulated.isFrozen && simulated.children[0]?.signalCount == 1)
        #expect(simulated.children[0]?.isKilled == false)
    }

    @Test("A freeze that is incomplete or misses a process fails, and the run continues")
    func failures() {
        var slow = Self.freezing(for: .seconds(1))
        slow.advance(by: .seconds(1))
        #expect("\(slow.popResults())".contains("did not freeze") && !slow.isFrozen)
        var escaped = Self.freezing(for: .seconds(3))
        escaped.confirmFrozen(0)
        escaped.receive(.escaped(slot: 0))
        escaped.control(.thaw)
        #expect("\(escaped.popResults())".contains("has left the run") && !escaped.isFrozen)
        #expect(escaped.children[0]?.isKilled == false)
        var ended = Self.freezing(for: .seconds(3))
        ended.simulateExit(0)
        #expect(ended.popResults() == [.refused(.notRunning)])
    }

    @Test(
        "A job that is stopped or killed on a loss of quorum is never frozen",
        arguments: [LeaseDeadlinePolicy.stop, .kill])
    func policyIsRespected(policy: LeaseDeadlinePolicy) {
        var simulated = Self.freezing(for: .seconds(1), GuardSamples.launchSpec(onDeadline: policy))
        #expect(!simulated.isFrozen && "\(simulated.popResults())".contains("on_quorum_loss"))
    }
}

extension SimulatedGuard {
    fileprivate var isFrozen: Bool { self.children[0]?.isFreezeRequested == true }

    fileprivate mutating func control(_ control: RunControl) {
        self.request(.control(GuardSamples.name, request: 1, control))
    }

    fileprivate mutating func popResults() -> [RunControl.Result] {
        self.popReports().compactMap {
            if case .controlled(_, _, let result) = $0 { result } else { nil }
        }
    }
}
