import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastLinearizability
import HoldfastRecords
import HoldfastSpec

@testable import ClusterHarness

/// A load-test client that performs random operations on jobs that it shares with other clients.
///
/// It records each request and response for the linearizability check.
struct SharedJobWorker: Sendable {
    typealias Recorder = HistoryRecorder<Key, DesiredStateModel>

    struct Report: Sendable {
        var recorder = Recorder()
        var completed = 0
        var unknown = 0
        var rejected = 0
    }

    /// An upper bound on how long a request with an unknown outcome can still take effect.
    private static let settlingTime = Duration.seconds(3)

    private let name: String
    private let clients: [HoldfastClient]
    private let keys: [Key]
    private var generator: TestRandom
    private var versionCount = 0
    private var report = Report()

    init(_ name: String, _ clients: [HoldfastClient], _ keys: [Key], seed: UInt64) {
        self.name = name
        self.clients = clients
        self.keys = keys
        self.generator = TestRandom(seed: seed)
    }

    mutating func run(until deadline: Double) -> Report {
        while MonotonicClock.now() < deadline {
            let key = self.keys[Int.random(in: 0..<self.keys.count, using: &self.generator)]
            self.perform(self.randomOperation(), on: key)
            MonotonicClock.sleep(Double.random(in: 0...0.02, using: &self.generator))
        }
        return self.report
    }

    private mutating func randomOperation() -> DesiredStateModel.Operation {
        switch Int.random(in: 0..<10, using: &self.generator) {
        case 0..<2:
            self.versionCount += 1
            return .declare(version: "\(self.name).\(self.versionCount)")
        case 2..<4: return .start
        case 4..<6: return .stop
        case 6: return .delete
        default: return .read
        }
    }

    private static func now() -> Duration { .seconds(MonotonicClock.now()) }

    private mutating func perform(_ operation: DesiredStateModel.Operation, on key: Key) {
        let client = self.clients[Int.random(in: 0..<self.clients.count, using: &self.generator)]
        let requestTime = Self.now()
        let operationID = self.report.recorder.invoke(
            operation, on: key, by: self.name, at: requestTime)
        do throws(APIFailure) {
            switch operation {
            case .declare(let version):
                try Self.declare(key, version, client)
                self.report.completed += 1
                self.report.recorder.complete(operationID, .done, at: Self.now())
                return
            case .read:
                let document = try client.send(EndpointRequest(.getKey, key.text))
                self.report.completed += 1
                self.report.recorder.complete(
                    operationID, Self.readResponse(document), at: Self.now())
            case .start:
                self.recordChange(
                    try client.send(EndpointRequest(.startJob, key.text)), operationID, key,
                    since: requestTime)
            case .stop:
                self.recordChange(
                    try client.send(EndpointRequest(.stopJob, key.text)), operationID, key,
                    since: requestTime)
            // A delete waits for the process to exit, so the returned document may show a later
            // state.
            case .delete:
                self.recordChange(
                    try client.send(EndpointRequest(.deleteJob, key.text)), operationID, key,
                    since: requestTime)
            }
        } catch {
            self.recordFailure(error, operationID, key, since: requestTime)
        }
    }

    /// Applies a job definition that contains `version`.
    ///
    /// The job's command ignores the version, which only makes each definition unique.
    private static func declare(
        _ key: Key, _ version: String, _ client: HoldfastClient
    ) throws(APIFailure) {
        let spec = JobSpec(
            command: ["/bin/sh", "-c", "exec sleep 1000", version],
            stop: StopPolicy(grace: .milliseconds(100)))
        try client.deploy(ApplyRequest.Job(key: key.text, job: JobDocument(spec)))
    }

    /// Records a completed change, and records the job state in its response as a separate read.
    ///
    /// If another client had already made the same change, this one can be linearized at that point
    /// as a no-op.
    private mutating func recordChange(
        _ document: KeyDocument, _ operationID: Recorder.OperationID, _ key: Key,
        since requestTime: Duration
    ) {
        self.report.completed += 1
        self.report.recorder.complete(operationID, .done, at: Self.now())
        self.recordRead(Self.readResponse(document), key, since: requestTime)
    }

    private static func readResponse(_ document: KeyDocument) -> DesiredStateModel.Response {
        let version = (try? document.job?.spec())?.command.last ?? ""
        let job: DesiredStateModel.Job =
            switch document.desiredState {
            case .absent: .absent
            case .stopped: .declared(version: version, isWanted: false)
            case .running: .declared(version: version, isWanted: true)
            case .unknown: preconditionFailure("the agent has the version of this client")
            }
        return .found(job, token: document.token)
    }

    private mutating func recordRead(
        _ response: DesiredStateModel.Response, _ key: Key, since requestTime: Duration
    ) {
        let read = self.report.recorder.invoke(.read, on: key, by: self.name, at: requestTime)
        self.report.recorder.complete(read, response, at: Self.now())
    }

    private mutating func recordFailure(
        _ failure: APIFailure, _ operationID: Recorder.OperationID, _ key: Key,
        since requestTime: Duration
    ) {
        switch failure.status {
        case 404:
            self.report.completed += 1
            self.report.recorder.discard(operationID)
            self.recordRead(.found(.absent, token: nil), key, since: requestTime)
        case 503:
            // Status 503 guarantees that nothing was changed.
            self.report.rejected += 1
            self.report.recorder.discard(operationID)
        default:
            // A request that never reached an agent changed nothing.
            if failure.summary.hasPrefix("cannot reach the agent") {
                self.report.rejected += 1
                self.report.recorder.discard(operationID)
            } else {
                self.report.unknown += 1
                self.report.recorder.expire(operationID, at: Self.now() + Self.settlingTime)
            }
        }
    }
}
