import HoldfastCore
import HoldfastHistory
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// The search at the end of every world: whether it would notice.
@Suite struct UserHistoryTests {
    private let key: Key
    private let spec = JobSpec(command: ["job", "1"])
    private let other = JobSpec(command: ["job", "2"])

    init() throws {
        self.key = try Key("job-0")
    }

    private func record(
        _ spec: JobSpec?, generation: UInt64 = 1, isWanted: Bool = true, request: UInt64,
        token: Token = 0
    ) -> KeyRecord {
        var record = KeyRecord()
        record.job = spec.map {
            Declaration(
                spec: $0, generation: generation, isWanted: isWanted, isTransient: false)
        }
        record.lastRequest = Nonce(high: 0, low: request)
        record.token = token
        return record
    }

    /// Questions one after the other, a second each.
    private func isRight(_ exchanges: [(RequestedChange?, NodeResponse)]) -> Bool {
        var history = UserHistory()
        for (index, (change, response)) in exchanges.enumerated() {
            let request = change.map { NodeRequest.change(self.key, $0) } ?? .read(self.key)
            history.asked(UInt64(index), request, at: .seconds(2 * index))
            history.answered(UInt64(index), response, at: .seconds(2 * index + 1))
        }
        return history.recorder.complaints(by: DeclarationModel()).isEmpty
    }

    @Test("what users change and read one after the other is explained")
    func right() {
        #expect(
            self.isRight([
                (nil, .chosen(nil)),
                (.start, .refused(.unknownKey, nil)),
                (.declare(self.spec), .chosen(self.record(self.spec, request: 1))),
                (.start, .refused(.already, self.record(self.spec, request: 1, token: 7))),
                (
                    .restart,
                    .chosen(self.record(self.spec, generation: 2, request: 2, token: 7))
                ),
                (.stop, .unknown),
                (
                    nil,
                    .chosen(
                        self.record(
                            self.spec, generation: 2, isWanted: false, request: 3, token: 9))
                ),
                (.remove, .noQuorum),
                (.remove, .chosen(self.record(nil, request: 4, token: 9))),
                (nil, .chosen(self.record(nil, request: 4, token: 9))),
            ]))
    }

    @Test("a read that goes back behind an acknowledged change is refused")
    func staleRead() {
        let first = self.record(self.spec, request: 1)
        let second = self.record(self.other, generation: 2, request: 2)
        let changes: [(RequestedChange?, NodeResponse)] = [
            (.declare(self.spec), .chosen(first)), (.declare(self.other), .chosen(second)),
        ]
        #expect(self.isRight(changes + [(nil, .chosen(second))]))
        #expect(!self.isRight(changes + [(nil, .chosen(first))]))
        #expect(!self.isRight(changes + [(nil, .chosen(nil))]))
    }

    @Test("a restart that was asked for once and done twice is refused (P9)")
    func doneTwice() {
        let declared = self.record(self.spec, request: 1)
        for (generation, isRight) in [(UInt64(2), true), (3, false)] {
            let restarted = self.record(self.spec, generation: generation, request: 2)
            #expect(
                self.isRight([
                    (.declare(self.spec), .chosen(declared)), (.restart, .chosen(restarted)),
                ]) == isRight)
            #expect(
                self.isRight([
                    (.declare(self.spec), .chosen(declared)), (.restart, .unknown),
                    (nil, .chosen(restarted)),
                ]) == isRight)
        }
    }

    @Test("a change that was answered with \"it did not happen\" and is seen is refused (P9)")
    func denied() {
        let declared = self.record(self.spec, request: 1)
        let stopped = self.record(self.spec, isWanted: false, request: 2)
        for (answer, isRight) in [(NodeResponse.unknown, true), (.noQuorum, false)] {
            #expect(
                self.isRight([
                    (.declare(self.spec), .chosen(declared)), (.stop, answer),
                    (nil, .chosen(stopped)),
                ]) == isRight)
        }
    }

    @Test("a token that falls, and one request that is overtaken by nobody's, are refused")
    func tokensAndRequests() {
        let declared = self.record(self.spec, request: 1, token: 5)
        let start: [(RequestedChange?, NodeResponse)] = [
            (.declare(self.spec), .chosen(declared))
        ]
        #expect(
            self.isRight(start + [(nil, .chosen(self.record(self.spec, request: 1, token: 5)))]))
        #expect(
            !self.isRight(start + [(nil, .chosen(self.record(self.spec, request: 1, token: 4)))]))
        #expect(
            !self.isRight(start + [(nil, .chosen(self.record(self.spec, request: 2, token: 5)))]))
    }

    @Test("in the history of a real world, one answer made up is found out", arguments: 1...8)
    func realWorld(seed: UInt64) throws {
        var settings = WorldSettings.calm(seed: seed)
        settings.faultPhase = .seconds(40)
        settings.plan.requests = 2
        settings.plan.agentCrashes = 2
        settings.plan.restartDelay = .seconds(1)
        var world = World(settings)
        world.runToEnd()
        #expect(world.violation == nil)
        #expect(world.figures.histories == 1)
        #expect(world.figures.undecidedHistories == 0)
        var recorder = world.userHistory.recorder
        let end = world.now - .zero
        let newest = try #require(world.chosen(world.key(0)))
        for (record, isRight) in [(newest, true), (KeyRecord(), false)] {
            var copy = recorder
            let read = copy.invoke(.read, on: world.key(0), by: "a liar", at: end)
            copy.complete(read, .found(record), at: end)
            #expect(copy.complaints(by: DeclarationModel()).isEmpty == isRight)
        }
        // Asked before anything was declared, it is the truth.
        let early = recorder.invoke(.read, on: world.key(0), by: "nobody", at: .zero)
        recorder.complete(early, .found(KeyRecord()), at: .zero)
        #expect(recorder.complaints(by: DeclarationModel()).isEmpty)
    }
}
