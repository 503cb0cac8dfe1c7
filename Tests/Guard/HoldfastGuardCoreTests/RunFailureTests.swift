import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Guard state machine: refused programs")
struct RunFailureTests {
    private static let name = GuardSamples.name
    private static let exit = GuardEvent.mainExited(slot: 0, .exited(code: 0), isEmpty: true)

    private static func launched(hasRunner: Bool) -> SimulatedGuard {
        var simulated = SimulatedGuard.leased()
        var spec = GuardSamples.launchSpec()
        spec.plan = hasRunner ? [1] : []
        simulated.launch(spec)
        _ = simulated.popReports()
        return simulated
    }

    /// Returns the failures that a new agent learns, after a reload of the guard.
    private static func failuresAfterReload(of simulated: SimulatedGuard) throws -> [String?] {
        var machine = try GuardStateMachine(decoding: simulated.machine.encoded())
        #expect(machine == simulated.machine)
        var decoder = GuardReportDecoder()
        var failures: [String?] = []
        for case .report(let report) in machine.receive(.agentConnected, at: simulated.now) {
            switch try decoder.receive(GuardFrame.encode(report)[0]) {
            case .status(_, let status)?: failures.append(status.failure)
            case .exited(_, let exit)?: failures.append(exit.failure)
            default: break
            }
        }
        return failures
    }

    @Test("G32: The first refusal is reported at once, stops nothing, and outlasts the exit")
    func refusal() throws {
        var simulated = Self.launched(hasRunner: false)
        for reason in ["first", "second"] {
            simulated.receive(.programRefused(slot: 0, reason: reason))
        }
        let status = RunStatus(processID: 100, isReady: true, failure: "first")
        #expect(simulated.popReports() == [.status(Self.name, status)])
        #expect(
            simulated.children[0]?.signalCount == 0 && simulated.children[0]?.isKilled == false)
        #expect(try Self.failuresAfterReload(of: simulated) == ["first"])
        simulated.receive(Self.exit)
        #expect(try Self.failuresAfterReload(of: simulated) == ["first"])
    }

    @Test("G32: A refusal in a hook makes no run ready, and every later status has it")
    func refusalInHook() {
        var simulated = Self.launched(hasRunner: true)
        simulated.receive(.programRefused(slot: 0, reason: "hook"))
        #expect(simulated.popReports() == [])
        simulated.receive(.runner(slot: 0, .status(RunStatus(processID: 200, isReady: false))))
        let status = RunStatus(processID: 200, isReady: false, failure: "hook")
        #expect(simulated.popReports() == [.status(Self.name, status)])
    }

    @Test(
        "G32: A run is killed if its helper dies, and has failed even if it exits by itself first")
    func helperDies() throws {
        var simulated = Self.launched(hasRunner: false)
        simulated.receive(.execHelperDied(slot: 0))
        #expect(simulated.children[0]?.isKilled == true)
        simulated.receive(Self.exit)
        #expect(
            try Self.failuresAfterReload(of: simulated).map { $0?.contains("hf-exec died") } == [
                true
            ])
    }
}
