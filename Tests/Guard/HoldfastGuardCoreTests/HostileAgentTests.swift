import HoldfastCore
import TestSupport
import Testing

@testable import HoldfastGuardCore

/// Checks that no frame makes the guard crash or report a broken rule.
///
/// `SimulatedGuard` fails the test on a reported violation.
@Suite("Hostile input to the guard")
struct HostileAgentTests {
    @Test("No decodable request triggers an assertion, in any order of kernel events")
    func arbitraryFrames() throws {
        var launchCount = 0
        for seed in 1...UInt64(ReleaseGate.isRunning ? 600 : 40) {
            var random = SeededRandom(seed: seed)
            var simulated = SimulatedGuard.leased(runLimit: 8)
            for step in 0..<UInt64(150) {
                let request = Self.request(at: simulated.now, step, &random)
                var frame = try GuardFrame.encode(request)
                if random.next() % 2 == 0 { frame = frame.mutated(using: &random) }
                if let decoded = try? GuardFrame.decodeRequest(frame) { simulated.request(decoded) }
                simulated.receive(Self.event(&random))
                simulated.advance(by: .milliseconds(random.choose([0, 1, 100, 250, 2000])))
            }
            launchCount += simulated.popReports().count {
                if case .launched = $0 { true } else { false }
            }
        }
        #expect(launchCount > 100)
    }

    @Test("A broken rule is reported after the other effects, and the guard continues")
    func reportsViolation() {
        let simulated = SimulatedGuard.leased()
        var machine = simulated.machine
        _ = machine.receive(.request(.launch(GuardSamples.launchSpec())), at: simulated.now)
        machine.isKernelTimerArmed = false
        let effects = machine.receive(
            .request(.stop(GuardSamples.name, immediately: true)), at: simulated.now)
        let rule = "G4: the kernel timer is armed while a run may execute"
        #expect(effects == [.kill(slot: 0), .invariantViolated(InvariantViolation(rule: rule))])
    }

    private static func request(
        at now: ClockReading, _ step: UInt64, _ random: inout SeededRandom
    ) -> GuardRequest {
        let name = RunID(key: random.choose(["a", "b"]), token: step / 4 + random.next() % 3)
        let epoch = 7 + step / 50
        var session = GuardSamples.session
        session.epoch = epoch
        let deadlines = GuardDeadlines(
            soft: now.advanced(by: .seconds(3)),
            hard: now.advanced(by: .seconds(random.choose([0, 4, 4, 60]))))
        let launch = GuardSamples.launchSpec(
            name, epoch: epoch, onDeadline: random.choose([.freeze, .stop, .kill]))
        let requests: [GuardRequest] = [
            .renew(epoch: epoch, sequence: step, deadlines), .launch(launch),
            .renew(epoch: epoch, sequence: step, deadlines), .launch(launch),
            .adopt(session), .retire(epoch: epoch - 1), .revoke(name), .acknowledge(name),
            .stop(name, immediately: false), .attachment(.attach(GuardSamples.attachSpec())),
            .attachment(.grant(GuardSamples.nonce, epoch: epoch, name.token)),
        ]
        return random.choose(random.next() % 20 == 0 ? GuardSamples.requests : requests)
    }

    private static func event(_ random: inout SeededRandom) -> GuardEvent {
        guard random.next() % 150 != 0 else {
            return random.choose([.clockDisrupted, .clockDisrupted, .vmCloned, .terminated])
        }
        let (slot, isEmpty) = (random.choose([0, 1, 2]), random.choose([true, true, false]))
        return random.choose([
            .agentConnected, .frozen(slot: slot), .emptied(slot: slot), .escaped(slot: slot),
            .halted(slot: slot), .attachment(.mainExited(slot: slot, isEmpty: isEmpty)),
            .mainExited(slot: slot, .exited(code: 0), isEmpty: isEmpty),
        ])
    }
}
