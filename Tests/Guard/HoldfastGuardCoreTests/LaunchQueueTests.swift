import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("The queue of launches (G12)")
struct LaunchQueueTests {
    private static let limit = Limits.concurrentLaunchCount

    /// A guard whose children stay between fork and exec until the test reports their result.
    private struct Burst {
        var machine = SimulatedGuard.leased().machine
        var now = SimulatedGuard.leased().now
        var deadlines: [String: ClockReading] = [:]
        var refused: [String] = []

        init(count: Int) {
            for number in 0..<count {
                self.receive(.request(.launch(GuardSamples.launchSpec(Self.name(number)))))
            }
        }

        static func name(_ number: Int) -> RunID { RunID(key: "j\(number)", token: 1) }

        mutating func receive(_ event: GuardEvent) {
            for effect in self.machine.receive(event, at: self.now) {
                switch effect {
                case .launch(let spec, let slot, let deadline):
                    self.deadlines[spec.name.key] = deadline
                    _ = self.machine.receive(.forked(slot: slot, processID: 9), at: self.now)
                case .report(.refused(let name, _)): self.refused.append(name.key)
                case .invariantViolated(let violation): Issue.record("\(violation)")
                default: break
                }
            }
            if self.machine.isLaunchDue(at: self.now) { self.receive(.launchTurn) }
        }
    }

    @Test("A queued launch gets the deadline that holds at its fork")
    func deadlineIsTakenAtFork() {
        var burst = Burst(count: Self.limit + 2)
        #expect(burst.deadlines.count == Self.limit)
        burst.now = burst.now.advanced(by: .seconds(3))
        let soft = burst.now.advanced(by: .seconds(3))
        burst.receive(.request(.renew(epoch: 7, sequence: 2, .init(soft: soft, hard: soft))))
        burst.receive(.launched(slot: 0, processID: 9))
        #expect(burst.deadlines.count == Self.limit + 1)
        #expect(burst.deadlines["j\(Self.limit)"] == soft)
        burst.receive(.launchBlocked(slot: 1))
        #expect(burst.deadlines.count == Self.limit + 2 && burst.refused.isEmpty)
    }

    @Test(
        "A queued launch never starts after a stop, a revocation, a retirement or a shutdown",
        arguments: [
            GuardEvent.request(.stop(Burst.name(limit), immediately: false)),
            .request(.revoke(Burst.name(limit))), .request(.retire(epoch: 7)), .terminated,
        ])
    func canceledLaunchIsRefused(_ event: GuardEvent) {
        var burst = Burst(count: Self.limit + 1)
        burst.receive(event)
        burst.receive(.launched(slot: 0, processID: 9))
        #expect(burst.deadlines.count == Self.limit && burst.refused == ["j\(Self.limit)"])
        #expect(burst.machine.isUsed(Burst.name(Self.limit)))
    }

    @Test("The queue is refused without a lease, and forgotten when another agent connects")
    func queueEnds() {
        var (late, replaced) = (Burst(count: Self.limit + 3), Burst(count: Self.limit + 3))
        late.now = late.now.advanced(by: .milliseconds(3700))
        late.receive(.enforced)
        #expect(late.refused.count == 3 && late.deadlines.count == Self.limit)
        replaced.receive(.agentConnected)
        replaced.receive(.launched(slot: 0, processID: 9))
        #expect(replaced.deadlines.count == Self.limit && !replaced.machine.hasQueuedLaunches)
    }
}
