import HoldfastCore
import HoldfastLinearizability
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Checks that the linearizability check at the end of every simulation detects invalid responses
/// to job requests.
@Suite struct JobRequestHistoryTests {
    private let key: Key
    private let spec = JobSpec(command: ["job", "1"])
    private let otherSpec = JobSpec(command: ["job", "2"])

    init() throws {
        self.key = try Key("job-0")
    }

    private func record(
        _ spec: JobSpec?, generation: UInt64 = 1, isWanted: Bool = true, request: UInt64,
        token: Token = 0
    ) -> KeyRecord {
        var record = KeyRecord()
        record.job = spec.map {
            JobDefinition(
                spec: $0, generation: generation, isWanted: isWanted, isTransient: false)
        }
        record.lastRequest = Nonce(high: 0, low: request)
        record.token = token
        return record
    }

    /// Returns whether a sequence of requests and responses is linearizable.
    ///
    /// Each request takes one second and overlaps no other. A `nil` change is a read.
    private func isLinearizable(_ exchanges: [(RequestedJobChange?, NodeResponse)]) -> Bool {
        var history = JobRequestHistory()
        for (index, (change, response)) in exchanges.enumerated() {
            let request = change.map { NodeRequest.change(self.key, $0) } ?? .read(self.key)
            history.recordRequest(UInt64(index), request, at: .seconds(2 * index))
            history.recordResponse(UInt64(index), response, at: .seconds(2 * index + 1))
        }
        return history.recorder.failures(by: JobDefinitionModel()).isEmpty
    }

    private static func changed(_ record: KeyRecord) -> NodeResponse { .changed(.init(record)) }

    @Test("A valid sequence of changes and reads is accepted")
    func sequentialRequests() {
        #expect(
            self.isLinearizable([
                (nil, .chosen(nil)),
                (.start, .refused(.unknownKey, nil)),
                (.declare(self.spec), Self.changed(self.record(self.spec, request: 1))),
                (.start, .refused(.already, self.record(self.spec, request: 1, token: 7))),
                (
                    .restart,
                    Self.changed(self.record(self.spec, generation: 2, request: 2, token: 7))
                ),
                (.stop, .unknown),
                (
                    nil,
                    Self.changed(
                        self.record(
                            self.spec, generation: 2, isWanted: false, request: 3, token: 9))
                ),
                (.remove, .noQuorum),
                (.remove, Self.changed(self.record(nil, request: 4, token: 9))),
                (nil, .chosen(self.record(nil, request: 4, token: 9))),
            ]))
    }

    @Test("A read that misses an acknowledged change is rejected")
    func staleRead() {
        let first = self.record(self.spec, request: 1)
        let second = self.record(self.otherSpec, generation: 2, request: 2)
        let changes: [(RequestedJobChange?, NodeResponse)] = [
            (.declare(self.spec), Self.changed(first)),
            (.declare(self.otherSpec), Self.changed(second)),
        ]
        #expect(self.isLinearizable(changes + [(nil, .chosen(second))]))
        #expect(!self.isLinearizable(changes + [(nil, .chosen(first))]))
        #expect(!self.isLinearizable(changes + [(nil, .chosen(nil))]))
    }

    @Test("A restart that was requested once and applied twice is rejected (P9)")
    func restartAppliedTwice() {
        let declared = self.record(self.spec, request: 1)
        for (generation, isValid) in [(UInt64(2), true), (3, false)] {
            let restarted = self.record(self.spec, generation: generation, request: 2)
            #expect(
                self.isLinearizable([
                    (.declare(self.spec), Self.changed(declared)),
                    (.restart, Self.changed(restarted)),
                ]) == isValid)
            #expect(
                self.isLinearizable([
                    (.declare(self.spec), Self.changed(declared)), (.restart, .unknown),
                    (nil, .chosen(restarted)),
                ]) == isValid)
        }
    }

    @Test("A change that was reported as not applied but is later read is rejected (P9)")
    func failedChangeTakesEffect() {
        let declared = self.record(self.spec, request: 1)
        let stopped = self.record(self.spec, isWanted: false, request: 2)
        for (response, isValid) in [(NodeResponse.unknown, true), (.noQuorum, false)] {
            #expect(
                self.isLinearizable([
                    (.declare(self.spec), Self.changed(declared)), (.stop, response),
                    (nil, .chosen(stopped)),
                ]) == isValid)
        }
    }

    @Test("A decreasing token and a request nonce that no client sent are rejected")
    func tokensAndRequests() {
        let declared = self.record(self.spec, request: 1, token: 5)
        let start: [(RequestedJobChange?, NodeResponse)] = [
            (.declare(self.spec), Self.changed(declared))
        ]
        #expect(
            self.isLinearizable(
                start + [(nil, .chosen(self.record(self.spec, request: 1, token: 5)))]))
        #expect(
            !self.isLinearizable(
                start + [(nil, .chosen(self.record(self.spec, request: 1, token: 4)))]))
        #expect(
            !self.isLinearizable(
                start + [(nil, .chosen(self.record(self.spec, request: 2, token: 5)))]))
    }

    @Test("One forged response in the history of a simulation is detected", arguments: 1...8)
    func forgedResponse(seed: UInt64) throws {
        var settings = SimulationSettings.faultFree(seed: seed)
        settings.faultPhase = .seconds(40)
        settings.plan.requests = 2
        settings.plan.agentCrashes = 2
        settings.plan.restartDelay = .seconds(1)
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
        #expect(simulation.statistics.histories == 1)
        #expect(simulation.statistics.undecidedHistories == 0)
        var recorder = simulation.jobHistory.recorder
        let end = simulation.now - .zero
        let newest = try #require(simulation.chosen(simulation.key(0)))
        for (record, isValid) in [(newest, true), (KeyRecord(), false)] {
            var copy = recorder
            let read = copy.invoke(.read, on: simulation.key(0), by: "a liar", at: end)
            copy.complete(read, .found(record), at: end)
            #expect(copy.failures(by: JobDefinitionModel()).isEmpty == isValid)
        }
        // The same response is valid for a read before the job was applied.
        let early = recorder.invoke(.read, on: simulation.key(0), by: "nobody", at: .zero)
        recorder.complete(early, .found(KeyRecord()), at: .zero)
        #expect(recorder.failures(by: JobDefinitionModel()).isEmpty)
    }
}
