import Glibc
import Holdfast
import HoldfastAPI
import HoldfastLinearizability

@testable import ClusterHarness

/// A test client that requests a connection-scoped lock and records its requests and responses for
/// the linearizability check.
///
/// The test polls each client, so many clients can run without threads.
final class RecordingLockClient {
    typealias Model = LockModel<String>
    typealias Recorder = HistoryRecorder<String, Model>

    /// How the client gives up the lock, or its position in the queue, when its time is up.
    private enum ExitMode: CaseIterable {
        case release, disconnect, crash
    }

    let host: TestHost
    private let name: String
    private let key: String
    private let permits: Int
    private let process: ChildProcess
    private let connection: LockConnection
    private let exitMode: ExitMode
    private let requestTime: Duration
    private let joinOperation: Recorder.OperationID
    private let holdSeconds: Double
    private var exitTime: Double
    /// The last time at which the connection was known to be open.
    ///
    /// The agent kept the client's request at least until then.
    private var lastConnectedTime: Duration
    private var handledCount = 0
    private var queuePosition: Int?
    private var id: String?
    private(set) var isHolding = false

    /// Requests the lock, and picks a random wait timeout and hold time.
    ///
    /// Fails if the agent is unreachable.
    init?(
        _ name: String, _ key: String, of permits: Int, at host: TestHost,
        _ recorder: inout Recorder, _ generator: inout TestRandom
    ) throws {
        self.name = name
        self.key = key
        self.permits = permits
        self.host = host
        self.process = try ChildProcess(["/bin/sleep", "100"], output: "/dev/null")
        self.exitMode = ExitMode.allCases.randomElement(using: &generator) ?? .crash
        self.holdSeconds = Double.random(in: 0...0.05, using: &generator)
        self.exitTime = MonotonicClock.now() + Double.random(in: 0.05...2, using: &generator)
        self.requestTime = Self.now()
        self.lastConnectedTime = self.requestTime
        self.joinOperation = recorder.invoke(
            .join(name, permits: UInt32(permits), waits: true), on: key, by: name,
            at: self.requestTime)
        let request = AcquireLockRequest(
            pid: self.process.processID, scope: .connection, permits: permits)
        guard let connection = try? LockConnection(key, request, at: host) else {
            recorder.discard(self.joinOperation)
            return nil
        }
        self.connection = connection
    }

    private static func now() -> Duration { .seconds(MonotonicClock.now()) }

    /// Records the responses that have arrived, and exits if the client's time is up.
    ///
    /// Returns `false` once the client has finished.
    func poll(_ recorder: inout Recorder) -> Bool {
        let before = Self.now()
        self.connection.readUpdates()
        for document in self.connection.documents.dropFirst(self.handledCount) {
            self.handledCount += 1
            guard self.handle(document, &recorder) else { return false }
        }
        if self.connection.isClosedByAgent {
            // The agent is gone. Kill the process so that the next agent releases the lock without
            // waiting several seconds for a reconnect.
            self.recordLeave(&recorder, since: self.lastConnectedTime)
            self.process.kill()
            return false
        }
        self.lastConnectedTime = before
        guard MonotonicClock.now() >= self.exitTime else { return true }
        self.finish(&recorder)
        return false
    }

    private func handle(_ document: LockDocument, _ recorder: inout Recorder) -> Bool {
        let now = Self.now()
        switch document.state {
        case .unknown: preconditionFailure("the agent has the version of this client")
        case .renewed, .expiring: return true
        case .queued:
            if self.queuePosition == nil {
                recorder.complete(self.joinOperation, .joined(nil), at: now)
            }
            // The client moved back in the queue, so its session ended and it joined the queue
            // again.
            if let ahead = self.queuePosition, let other = document.ahead, other > ahead {
                self.recordLeave(&recorder, since: self.requestTime)
                _ = recorder.invoke(
                    .join(self.name, permits: UInt32(self.permits), waits: true), on: self.key,
                    by: self.name, at: self.requestTime)
            }
            self.queuePosition = document.ahead ?? 0
            return true
        case .held:
            if self.queuePosition == nil {
                recorder.complete(self.joinOperation, .joined(nil), at: now)
            }
            let hold = recorder.invoke(
                .hold(self.name), on: self.key, by: self.name, at: self.requestTime)
            recorder.complete(hold, .granted(token: document.token ?? 0), at: now)
            self.isHolding = true
            self.id = document.id
            self.exitTime = MonotonicClock.now() + self.holdSeconds
            return true
        case .inside, .refused, .lost, .released:
            self.recordLeave(&recorder, since: self.lastConnectedTime)
            self.process.kill()
            return false
        }
    }

    @discardableResult
    private func recordLeave(_ recorder: inout Recorder, since time: Duration)
        -> Recorder.OperationID
    {
        recorder.invoke(.leave(self.name), on: self.key, by: self.name, at: time)
    }

    private func finish(_ recorder: inout Recorder) {
        let leaving = self.recordLeave(&recorder, since: Self.now())
        defer { self.process.kill() }
        switch self.exitMode {
        case .crash: self.process.kill()
        case .release where self.isHolding:
            let response = try? self.host.api.send(
                EndpointRequest(.releaseLock, "\(self.key)").with(.lockID, text: self.id))
            guard response != nil, (try? self.connection.wait(for: .released, within: 1)) != nil
            else { break }
            recorder.complete(leaving, .left, at: Self.now())
        case .release, .disconnect: break
        }
        self.connection.disconnect()
    }
}
