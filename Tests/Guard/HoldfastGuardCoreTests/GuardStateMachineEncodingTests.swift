import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Encoding of the guard state machine")
struct GuardStateMachineEncodingTests {
    /// A guard state machine in one state, with a description of that state.
    struct StateCase: CustomTestStringConvertible {
        let testDescription: String
        let machine: GuardStateMachine
    }

    static let cases: [StateCase] = {
        var cases: [StateCase] = []
        func add(_ name: String, _ simulated: SimulatedGuard) {
            cases.append(StateCase(testDescription: name, machine: simulated.machine))
        }
        var simulated = SimulatedGuard(users: .only([0, 1000]))
        add("new", simulated)
        simulated.receive(.agentConnected)
        simulated.request(.adopt(GuardSamples.session))
        add("not renewed yet", simulated)
        simulated = .leased()
        simulated.launch()
        simulated.request(.control(GuardSamples.name, request: 5, .freeze(.seconds(3))))
        add("in a trial freeze", simulated)
        simulated = Self.busyGuard()
        add("busy", simulated)
        simulated.advance(by: .milliseconds(3700))
        add("past the soft deadline", simulated)
        simulated.advance(by: .milliseconds(400))
        add("fencing", simulated)
        for slot in simulated.children.keys.sorted() { simulated.confirmFrozen(slot) }
        add("frozen in part", simulated)
        simulated.renew(sequence: 2)
        add("thawed", simulated)
        simulated.receive(.clockDisrupted)
        add("distrusting its clock", simulated)
        simulated.request(.retire(epoch: 7))
        add("retiring", simulated)
        for slot in simulated.children.keys.sorted() { simulated.simulateExit(slot) }
        add("retired", simulated)
        simulated = Self.busyGuard()
        simulated.receive(.vmCloned)
        add("copied", simulated)
        simulated = Self.busyGuard()
        simulated.receive(.terminated)
        add("stopping", simulated)
        for slot in simulated.children.keys.sorted() { simulated.simulateExit(slot) }
        add("settling", simulated)
        simulated.advance(by: .seconds(3))
        add("ended", simulated)
        simulated = SimulatedGuard.leased()
        simulated.launch()
        simulated.advance(by: .seconds(5))
        simulated.confirmFrozen(0)
        add("fenced", simulated)
        return cases
    }()

    /// Returns a guard that has runs in every phase, free slots between them, unacknowledged exits
    /// and revoked tokens.
    static func busyGuard() -> SimulatedGuard {
        var simulated = SimulatedGuard.leased()
        let actions: [LeaseDeadlinePolicy] = [.freeze, .stop, .kill]
        for index in 0..<12 {
            let name = RunID(key: "job/\(index)", token: Token(100 + index))
            simulated.launch(
                GuardSamples.launchSpec(
                    name, onDeadline: actions[index % 3],
                    freezeLimit: index.isMultiple(of: 2) ? nil : .seconds(60)))
        }
        simulated.request(.stop(RunID(key: "job/1", token: 101), immediately: false))
        simulated.request(.stop(RunID(key: "job/2", token: 102), immediately: true))
        for token in [Token(110), 109, 103] {
            simulated.request(.revoke(RunID(key: "job/3", token: token)))
        }
        simulated.request(.revoke(RunID(key: "unknown", token: .max)))
        simulated.simulateExit(4, .exited(code: 3))
        simulated.simulateExit(5, .signaled(11, dumpedCore: true), outOfMemory: true)
        simulated.receive(
            .mainExited(
                slot: 6, .exited(code: 0), isEmpty: false,
                orphanCount: 3))
        simulated.receive(.emptied(slot: 7))
        var awaitingSpec = GuardSamples.launchSpec(RunID(key: "patient", token: 200))
        awaitingSpec.waitsForOrphans = true
        simulated.launch(awaitingSpec)
        return simulated
    }

    @Test("A state machine survives an encoding round trip", arguments: cases)
    func roundTrip(_ example: StateCase) throws {
        let bytes = try example.machine.encoded()
        #expect(try GuardStateMachine(decoding: bytes) == example.machine)
        #expect(try GuardStateMachine(decoding: bytes).encoded() == bytes)
    }

    @Test("A state of any other version is rejected", arguments: [UInt8(9), 11])
    func otherVersionIsRejected(_ version: UInt8) throws {
        let bytes = try SimulatedGuard.leased().machine.encoded()
        #expect(throws: GuardFrameError.unknownVersion(version)) {
            try GuardStateMachine(decoding: [version] + bytes.dropFirst())
        }
    }

    @Test("A decoded state machine produces the same effects as the original", arguments: cases)
    func decodedMachineProducesSameEffects(_ example: StateCase) throws {
        var original = example.machine
        var restored = try GuardStateMachine(decoding: original.encoded())
        let now = GuardSamples.clockReading(milliseconds: 1_100_000)
        let events: [GuardEvent] =
            [.agentConnected, .enforced] + GuardSamples.requests.map(GuardEvent.request)
            + (0..<12).flatMap { slot -> [GuardEvent] in
                [
                    .frozen(slot: slot), .halted(slot: slot),
                    .mainExited(slot: slot, .exited(code: 1), isEmpty: true),
                ]
            }
        for event in events {
            #expect(original.receive(event, at: now) == restored.receive(event, at: now))
        }
        #expect(original == restored)
    }

    @Test("C8: Revoked tokens stay revoked after decoding")
    func revokedTokensSurviveEncoding() throws {
        var simulated = Self.busyGuard()
        simulated.request(.revoke(RunID(key: "revoked", token: 500)))
        var restored = try GuardStateMachine(decoding: simulated.machine.encoded())
        for (key, token, isUsed) in [("revoked", Token(500), true), ("revoked", 501, false)] {
            let spec = GuardSamples.launchSpec(RunID(key: key, token: token))
            let effects = restored.receive(.request(.launch(spec)), at: simulated.now)
            #expect((effects == [.report(.refused(spec.name, .staleToken))]) == isUsed)
        }
    }

    @Test("A state that is truncated at any byte is rejected", arguments: cases)
    func truncatedStateIsRejected(_ example: StateCase) throws {
        let bytes = try example.machine.encoded()
        for count in 0..<bytes.count {
            #expect(throws: GuardFrameError.self, "cut to \(count)") {
                try GuardStateMachine(decoding: Array(bytes[..<count]))
            }
        }
    }

    @Test("A state with a trailing byte or an old version is rejected")
    func trailingByteOrOldVersionIsRejected() throws {
        let bytes = try Self.busyGuard().machine.encoded()
        #expect(throws: GuardFrameError.trailingBytes(1)) {
            try GuardStateMachine(decoding: bytes + [0])
        }
        #expect(throws: GuardFrameError.unknownVersion(1)) {
            try GuardStateMachine(decoding: [1] + bytes.dropFirst())
        }
    }

    /// Checks that no input crashes the state machine, during decoding or later.
    ///
    /// The test corrupts a few bytes of valid states. A state that decodes must encode back to the
    /// same bytes and handle events without crashing.
    @Test(
        "A corrupted state is either rejected or decoded as a usable state",
        arguments: 0..<40 as Range<UInt64>)
    func corruptStateIsRejectedOrValid(_ seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let example = Self.cases[Int(seed) % Self.cases.count]
        let bytes = try example.machine.encoded()
        for _ in 0..<100 {
            var corrupted = bytes
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                let index = Int.random(in: 0..<corrupted.count, using: &random)
                corrupted[index] = [
                    0, 1, 0x7F, 0x80, 0xFF, UInt8.random(in: 0...255, using: &random),
                ].randomElement(using: &random)!
            }
            guard var machine = try? GuardStateMachine(decoding: corrupted) else { continue }
            #expect(try machine.encoded() == corrupted)
            Self.exercise(&machine)
        }
    }

    private static func exercise(_ machine: inout GuardStateMachine) {
        for milliseconds in [Int64(1_000_000), 1_004_100, 2_000_000] {
            let now = GuardSamples.clockReading(milliseconds: milliseconds)
            _ = machine.enforce(at: now) { _, _ in }
            _ = machine.nextWakeUp(after: now)
            for request in GuardSamples.requests { _ = machine.receive(.request(request), at: now) }
            for slot in -1...13 {
                _ = machine.receive(.frozen(slot: slot), at: now)
                _ = machine.receive(.emptied(slot: slot), at: now)
            }
            for event in [GuardEvent.agentConnected, .clockDisrupted, .enforced, .terminated] {
                _ = machine.receive(event, at: now)
            }
        }
    }

    /// Each field of this state is well-formed, but the combination violates an invariant.
    @Test("G4: A state with a run that may execute and no armed kill timer is rejected")
    func liveRunWithoutKillTimerIsRejected() throws {
        let busy = try Self.busyGuard().machine.encoded()
        // The timer flag precedes the last two flags, which record a clock disruption and a cloned
        // VM.
        var bytes = busy
        #expect(bytes[bytes.count - 3] == 1)
        bytes[bytes.count - 3] = 0
        #expect(throws: GuardFrameError.invalid(.state)) { try GuardStateMachine(decoding: bytes) }
    }
}

/// A deterministic random number generator (SplitMix64) that produces the same numbers for the same
/// seed.
struct SeededGenerator: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { self.state = seed }

    mutating func next() -> UInt64 {
        self.state &+= 0x9E37_79B9_7F4A_7C15
        return StableHash.mix(self.state)
    }
}
