import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuard
import HoldfastGuardCore
import HoldfastLinux
import Testing

@Suite("Serialized guard state")
struct SerializedGuardStateTests {
    static let session = GuardSession(
        epoch: 3, nonce: Nonce(high: 1, low: 2), owner: AcceptorID(high: 1, low: 1),
        fencingBudget: .seconds(4), wakeUpDelay: .milliseconds(100))

    static func clockReading(seconds: Int64) -> ClockReading {
        ClockReading(boot: 0, monotonic: 0, raw: 0).advanced(by: .seconds(seconds))
    }

    /// Returns a state machine with two live runs and one unacknowledged exit, built from the
    /// events that the guard's loop would send.
    static func machine(_ containment: Containment) -> GuardStateMachine {
        var machine = GuardStateMachine(
            .init(incarnation: 9, containment: containment, allowedUsers: .any))
        let now = Self.clockReading(seconds: 100)
        let deadlines = GuardDeadlines(
            soft: Self.clockReading(seconds: 102), hard: Self.clockReading(seconds: 103))
        var events: [GuardEvent] = [
            .agentConnected, .request(.adopt(Self.session)),
            .request(.renew(epoch: 3, sequence: 1, deadlines)),
        ]
        for (slot, key) in ["a", "b", "c"].enumerated() {
            events.append(.request(.launch(LaunchSpecs.shell(key, "exit 0", epoch: 3))))
            events.append(.launched(slot: slot, processID: Int32(100 + slot)))
        }
        events.append(
            .mainExited(slot: 1, .exited(code: 4), isEmpty: true))
        for event in events { _ = machine.receive(event, at: now) }
        return machine
    }

    static func sampleState(_ containment: Containment = .cgroup) -> SerializedGuardState {
        let hasGroups = containment == .cgroup
        let children = [0, 2].map { slot in
            SerializedGuardState.Child(
                slot: slot, generation: UInt32(slot + 1), cgroup: "abc.3.\(slot + 1)",
                cgroupNumber: Int32(slot + 1), group: hasGroups ? Int32(20 + slot) : nil,
                cgroupPath: slot == 2 ? "/sys/fs/cgroup/a b" : nil, pidfd: Int32(30 + slot),
                stopSignal: 15, hasExited: false, isKilled: slot == 2, isFreezePending: false,
                isFreezeRequested: slot == 0, wasSignaled: slot == 2)
        }
        let pipes = ["a", "b", "c"].enumerated().map { index, key in
            SerializedGuardState.Pipe(
                name: RunID(key: key, token: 1), descriptor: Int32(40 + index))
        }
        var options = GuardOptions(
            containment: containment, socketPath: "/run/x/guard.sock", name: "x",
            allowedUsers: .only([]))
        options.exitsWithParent = true
        return SerializedGuardState(
            options: options, parentID: 1, openFileLimits: .init(soft: 1024, hard: 4096),
            latencies: .init(launch: .milliseconds(1), freeze: .zero, kill: .milliseconds(2)),
            listener: 5, lock: 6,
            strategy: hasGroups
                ? .cgroup(parent: 7, lock: 8, runs: 9, usesSelfMove: true) : .procScan,
            launchCount: 3, badFrameCount: 2, vmReading: .init(disruptionMarker: 77, generation: 3),
            kernelDeadline: Self.clockReading(seconds: 104),
            reexecTimer: ReexecKillTimer(processID: 4321), children: children, pipes: pipes,
            machine: Self.machine(containment))
    }

    @Test("The state survives an encoding round trip", arguments: Containment.allCases)
    func roundTrip(_ containment: Containment) throws {
        let saved = Self.sampleState(containment)
        #expect(try SerializedGuardState(decoding: saved.encoded()) == saved)
    }

    @Test("G32: The helpers follow the fields of an earlier guard, and serve only live runs")
    func execHelpers() throws {
        var saved = Self.sampleState()
        saved.execHelpers = [.init(socket: 50, processID: 77, slots: [0, 2])]
        #expect(try SerializedGuardState(decoding: saved.encoded()) == saved)
        #expect(try saved.encoded().starts(with: Self.sampleState().encoded() + [128]))
        #expect(saved.descriptors.contains(50))
        saved.execHelpers[0].slots = [1]
        #expect(throws: GuardStateDecodingError.inconsistent(.children)) {
            try SerializedGuardState(decoding: saved.encoded())
        }
    }

    @Test("A state that is truncated at any byte or has a trailing byte is rejected")
    func truncatedOrExtendedStateIsRejected() throws {
        let bytes = try Self.sampleState().encoded()
        for count in 0..<bytes.count {
            #expect(throws: GuardStateDecodingError.self, "cut to \(count)") {
                try SerializedGuardState(decoding: Array(bytes[..<count]))
            }
        }
        #expect(throws: GuardStateDecodingError.malformed(.trailing)) {
            try SerializedGuardState(decoding: bytes + [0])
        }
    }

    @Test("Foreign data and other versions are rejected with distinct errors")
    func wrongMagicOrVersionIsRejected() throws {
        let bytes = try Self.sampleState().encoded()
        #expect(throws: GuardStateDecodingError.notGuardState) {
            try SerializedGuardState(decoding: [0] + bytes)
        }
        var other = bytes
        for version in [SerializedGuardState.version - 1, SerializedGuardState.version + 1] {
            other[4] = UInt8(version)
            #expect(throws: GuardStateDecodingError.unsupportedVersion(version)) {
                try SerializedGuardState(decoding: other)
            }
        }
    }

    /// A change that makes two individually valid parts of the state contradict each other.
    struct InconsistencyCase: CustomTestStringConvertible {
        let testDescription: String
        let part: InconsistentGuardStatePart
        let modify: @Sendable (inout SerializedGuardState) -> Void
    }

    static let inconsistencies = [
        InconsistencyCase(testDescription: "a run without a child", part: .children) { saved in
            saved.children.removeLast()
        },
        InconsistencyCase(testDescription: "a child without a run", part: .children) { saved in
            saved.children[1].slot = 3
        },
        InconsistencyCase(testDescription: "a run without a pipe", part: .pipes) { saved in
            saved.pipes.removeFirst()
        },
        InconsistencyCase(testDescription: "a pipe of nobody", part: .pipes) { saved in
            saved.pipes[2].name.token = 2
        },
        InconsistencyCase(testDescription: "one descriptor for two things", part: .descriptors) {
            saved in saved.pipes[0].descriptor = saved.listener
        },
        InconsistencyCase(testDescription: "a standard stream", part: .descriptors) { saved in
            saved.lock = 2
        },
        InconsistencyCase(testDescription: "a negative descriptor", part: .descriptors) { saved in
            saved.children[0].pidfd = -1
        },
        InconsistencyCase(testDescription: "runs without a deadline", part: .kernelTimer) { saved in
            saved.kernelDeadline = nil
        },
        InconsistencyCase(testDescription: "a deadline that nobody keeps", part: .kernelTimer) {
            saved in saved.reexecTimer = nil
        },
        InconsistencyCase(testDescription: "a child without a group", part: .containment) { saved in
            saved.children[0].group = nil
        },
        InconsistencyCase(testDescription: "groups of another class", part: .containment) { saved in
            saved.strategy = .procScan
        },
    ]

    @Test("A state whose parts contradict each other is rejected", arguments: inconsistencies)
    func inconsistentStateIsRejected(_ testCase: InconsistencyCase) throws {
        var saved = Self.sampleState()
        testCase.modify(&saved)
        let bytes = try saved.encoded()
        #expect(throws: GuardStateDecodingError.inconsistent(testCase.part)) {
            try SerializedGuardState(decoding: bytes)
        }
    }

    /// Checks that no input crashes the guard before it can kill its runs.
    ///
    /// The test replaces each byte of a valid state with several other values, one at a time.
    @Test("A corrupted state is either rejected or decoded as a valid state")
    func corruptStateIsRejectedOrValid() throws {
        let bytes = try Self.sampleState().encoded()
        for index in bytes.indices {
            for value in [0, 1, 0x7F, 0x80, 0xFF] as [UInt8] where value != bytes[index] {
                var corrupted = bytes
                corrupted[index] = value
                guard let saved = try? SerializedGuardState(decoding: corrupted) else { continue }
                #expect(try SerializedGuardState(decoding: saved.encoded()) == saved)
            }
        }
    }

    @Test("A memory file that is unsealed or too large is not read")
    func unsealedOrOversizedMemoryIsRejected() throws {
        let sealed = try SealedMemfd.make("test", [1, 2, 3])
        #expect(try SealedMemfd.read(sealed, upTo: 3) == [1, 2, 3])
        #expect(throws: SystemCallFailure(call: "fstat", errorNumber: EFBIG)) {
            try SealedMemfd.read(sealed, upTo: 2)
        }
        let number = try #require(sealed.rawValue)
        var byte: UInt8 = 9
        #expect(pwrite(number, &byte, 1, 0) == -1)
        let file = OwnedDescriptor(open("/dev/null", O_RDONLY | O_CLOEXEC))
        #expect(throws: SystemCallFailure.self) { try SealedMemfd.read(file, upTo: 3) }
    }
}
