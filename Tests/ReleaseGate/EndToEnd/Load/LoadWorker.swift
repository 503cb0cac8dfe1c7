import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec

@testable import ClusterHarness

/// A load-test client that changes its own jobs at random and tracks the acknowledged state of
/// each.
///
/// No other client writes these jobs, so a quorum read must always return the last acknowledged
/// state.
struct LoadWorker: Sendable {
    enum ExpectedState: String, Sendable {
        case absent, stopped, running
    }

    /// A job that this worker owns, with its last acknowledged state.
    struct TrackedJob: Sendable {
        let key: Key
        let job: JobDocument
        var expectedState: ExpectedState
    }

    struct Report: Sendable {
        var acknowledged = 0
        var unknown = 0
        var rejected = 0
        var checks = 0
        var violations: [String] = []
        /// The state that each job must be in when the worker has finished.
        var expected: [Key: ExpectedState] = [:]
    }

    private enum JobCommand: String {
        case run, apply, start, stop, restart, delete
    }

    private let clients: [HoldfastClient]
    private var jobs: [TrackedJob]
    private var generator: TestRandom
    private var report = Report()

    /// An upper bound, in seconds, on how long a request with an unknown outcome can still take
    /// effect.
    private static let settlingSeconds = 3.0

    init(_ clients: [HoldfastClient], _ keys: [(key: Key, job: JobDocument)], seed: UInt64) {
        self.clients = clients
        self.jobs = keys.map { TrackedJob(key: $0.key, job: $0.job, expectedState: .absent) }
        self.generator = TestRandom(seed: seed)
    }

    /// Makes random changes until `deadline` or the first violation.
    ///
    /// The report contains the expected final state of every job.
    mutating func run(until deadline: Double) -> Report {
        while MonotonicClock.now() < deadline, self.report.violations.isEmpty {
            self.makeRandomChange(Int.random(in: 0..<self.jobs.count, using: &self.generator))
        }
        for tracked in self.jobs { self.report.expected[tracked.key] = tracked.expectedState }
        return self.report
    }

    private mutating func makeRandomChange(_ index: Int) {
        let tracked = self.jobs[index]
        let transitions: [(JobCommand, ExpectedState)] =
            switch tracked.expectedState {
            case .absent: [(.run, .running), (.apply, .running)]
            case .stopped: [(.start, .running), (.delete, .absent)]
            case .running: [(.stop, .stopped), (.restart, .running), (.delete, .absent)]
            }
        let (command, target) = transitions[
            Int.random(in: 0..<transitions.count, using: &self.generator)]
        let client = self.clients[Int.random(in: 0..<self.clients.count, using: &self.generator)]
        do {
            try Self.perform(command, tracked, client)
            self.report.acknowledged += 1
            self.jobs[index].expectedState = target
            self.check(index, after: command)
        } catch {
            self.handleFailure(index, command, target, error)
        }
    }

    private static func perform(
        _ command: JobCommand, _ tracked: TrackedJob, _ client: HoldfastClient
    ) throws(APIFailure) {
        switch command {
        case .run: try client.send(EndpointRequest(.runJob, tracked.key.text, body: tracked.job))
        case .apply:
            let job = ApplyRequest.Job(key: tracked.key.text, job: tracked.job)
            try client.deploy(job)
        case .start: try client.send(EndpointRequest(.startJob, tracked.key.text))
        case .stop: try client.send(EndpointRequest(.stopJob, tracked.key.text))
        case .restart: try client.send(EndpointRequest(.restartJob, tracked.key.text))
        case .delete: try client.send(EndpointRequest(.deleteJob, tracked.key.text))
        }
    }

    /// Handles a change that was not acknowledged.
    ///
    /// The job must be in either its previous state or the requested state.
    private mutating func handleFailure(
        _ index: Int, _ command: JobCommand, _ target: ExpectedState, _ failure: APIFailure
    ) {
        let before = self.jobs[index].expectedState
        if failure.status == 404, before != .absent {
            self.recordViolation(
                index, "\(command) says that it does not exist, and it was \(before)")
            return
        }
        if failure.status == 503 {
            self.report.rejected += 1
        } else {
            self.report.unknown += 1
        }
        // A request that never reached an agent cannot take effect later, so there is no need to
        // wait.
        if !failure.summary.hasPrefix("cannot reach the agent") {
            MonotonicClock.sleep(Self.settlingSeconds)
        }
        guard let actual = self.readStateWithRetries(index) else { return }
        guard actual == before || actual == target else {
            self.recordViolation(
                index, "\(actual) after an unknown \(command) of what was \(before)")
            return
        }
        if failure.status == 503, actual != before {
            self.recordViolation(index, "'nothing was changed' by \(command), and it is \(actual)")
        }
        self.jobs[index].expectedState = actual
    }

    /// Checks that an acknowledged change is immediately visible on a random host (P4, P8).
    private mutating func check(_ index: Int, after command: JobCommand) {
        let client = self.clients[Int.random(in: 0..<self.clients.count, using: &self.generator)]
        guard let actual = Self.readState(self.jobs[index].key, client) else { return }
        self.report.checks += 1
        guard actual != self.jobs[index].expectedState else { return }
        self.recordViolation(
            index,
            "\(command) made it \(self.jobs[index].expectedState), and a quorum says \(actual)")
    }

    /// Returns a job's state from a quorum read, retrying on all hosts.
    ///
    /// Records a violation and returns `nil` if no host responds within 20 seconds.
    private mutating func readStateWithRetries(_ index: Int) -> ExpectedState? {
        let deadline = MonotonicClock.now() + 20
        while MonotonicClock.now() < deadline {
            for client in self.clients {
                if let found = Self.readState(self.jobs[index].key, client) { return found }
            }
            MonotonicClock.sleep(0.05)
        }
        self.recordViolation(index, "no host answers for 20 s")
        return nil
    }

    /// Returns a job's desired state from a quorum read on one host, or `nil` if the read fails.
    static func readState(_ key: Key, _ client: HoldfastClient) -> ExpectedState? {
        do {
            let document = try client.send(EndpointRequest(.getKey, key.text))
            switch document.desiredState {
            case .absent: return .absent
            case .stopped: return .stopped
            case .running: return .running
            case .unknown: preconditionFailure("the agent has the version of this client")
            }
        } catch {
            return error.status == 404 ? .absent : nil
        }
    }

    private mutating func recordViolation(_ index: Int, _ text: String) {
        self.report.violations.append("'\(self.jobs[index].key)': \(text)")
    }
}

extension HoldfastClient {
    /// Applies one job, and waits until it has its definition.
    ///
    /// - Throws: `APIFailure`, whose outcome is unknown if the deployment was committed.
    func deploy(_ job: ApplyRequest.Job) throws(APIFailure) {
        let request = ApplyRequest(jobs: [job], options: .init(minHealthySeconds: 0))
        let started = try self.send(EndpointRequest(.applyJobs, body: request)).deployment
        let ended = try? self.send(
            EndpointRequest(.getDeployment, "\(started.number)").with(.wait, .seconds(2)))
        guard ![.succeeded, .failed].contains(ended?.state), ended?.waitingFor == nil else {
            return
        }
        throw .outcomeUnknown("cannot apply", why: (ended ?? started).summary)
    }
}
