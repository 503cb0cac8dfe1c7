import Glibc
import Holdfast
import HoldfastAPI
import HoldfastHistory

@testable import ClusterHarness

/// One that wants a lock by a connection, and takes down what it asked and was told.
///
/// It is looked at again and again, so that many of them need no threads.
final class RecordedLocker {
    typealias Model = LockModel<String>
    typealias Recorder = HistoryRecorder<String, Model>

    /// How it goes, once it holds or timed out.
    private enum Farewell: CaseIterable {
        case givesBack, hangsUp, dies
    }

    let host: TestHost
    private let name: String
    private let key: String
    private let permits: Int
    private let process: ChildProcess
    private let connection: LockConnection
    private let farewell: Farewell
    private let asked: Duration
    private let join: Recorder.Ticket
    private let span: Double
    private var goesAt: Double
    /// When the connection was last seen to be there: what its agent had, it had until then.
    private var lastSeen: Duration
    private var heard = 0
    private var ahead: Int?
    private var id: String?
    private(set) var isHolding = false

    /// Asks; waits as long as it may, and then holds for as long as it may.
    ///
    /// - Returns: `nil`: nobody was there to be asked.
    init?(
        _ name: String, _ key: String, of permits: Int, at host: TestHost,
        _ recorder: inout Recorder, _ chance: inout Chance
    ) throws {
        self.name = name
        self.key = key
        self.permits = permits
        self.host = host
        self.process = try ChildProcess(["/bin/sleep", "100"], output: "/dev/null")
        self.farewell = Farewell.allCases.randomElement(using: &chance) ?? .dies
        self.span = Double.random(in: 0...0.05, using: &chance)
        self.goesAt = Instant.now() + Double.random(in: 0.05...2, using: &chance)
        self.asked = Self.now()
        self.lastSeen = self.asked
        self.join = recorder.invoke(
            .join(name, permits: UInt32(permits), waits: true), on: key, by: name, at: self.asked)
        let question = LockQuestion(
            pid: self.process.processID, scope: .connection, permits: permits)
        guard let connection = try? LockConnection(key, question, at: host) else {
            recorder.deny(self.join)
            return nil
        }
        self.connection = connection
    }

    private static func now() -> Duration { .seconds(Instant.now()) }

    /// Takes in what it was told.
    ///
    /// - Returns: Whether it goes on.
    func goesOn(_ recorder: inout Recorder) -> Bool {
        let before = Self.now()
        self.connection.look()
        for document in self.connection.documents.dropFirst(self.heard) {
            self.heard += 1
            guard self.take(document, &recorder) else { return false }
        }
        if self.connection.isOver {
            // The next agent sets it free, or it would hold on for some seconds: it dies.
            self.leave(&recorder, since: self.lastSeen)
            self.process.kill()
            return false
        }
        self.lastSeen = before
        guard Instant.now() >= self.goesAt else { return true }
        self.go(&recorder)
        return false
    }

    private func take(_ document: LockDocument, _ recorder: inout Recorder) -> Bool {
        let now = Self.now()
        switch document.state {
        case .queued:
            if self.ahead == nil { recorder.complete(self.join, .joined(nil), at: now) }
            // It has lost its place with a session, and has another.
            if let ahead = self.ahead, let other = document.ahead, other > ahead {
                self.leave(&recorder, since: self.asked)
                _ = recorder.invoke(
                    .join(self.name, permits: UInt32(self.permits), waits: true), on: self.key,
                    by: self.name, at: self.asked)
            }
            self.ahead = document.ahead ?? 0
            return true
        case .held:
            if self.ahead == nil { recorder.complete(self.join, .joined(nil), at: now) }
            let hold = recorder.invoke(
                .hold(self.name), on: self.key, by: self.name, at: self.asked)
            recorder.complete(hold, .granted(token: document.token ?? 0), at: now)
            self.isHolding = true
            self.id = document.id
            self.goesAt = Instant.now() + self.span
            return true
        case .inside, .refused, .lost, .released:
            self.leave(&recorder, since: self.lastSeen)
            self.process.kill()
            return false
        }
    }

    @discardableResult
    private func leave(_ recorder: inout Recorder, since time: Duration) -> Recorder.Ticket {
        recorder.invoke(.leave(self.name), on: self.key, by: self.name, at: time)
    }

    private func go(_ recorder: inout Recorder) {
        let leaving = self.leave(&recorder, since: Self.now())
        defer { self.process.kill() }
        switch self.farewell {
        case .dies: self.process.kill()
        case .givesBack where self.isHolding:
            let answer = try? self.host.api.send(
                Request("DELETE", "locks", "\(self.key)").with("id", self.id))
            guard answer != nil, (try? self.connection.wait(for: .released, within: 1)) != nil
            else { break }
            recorder.complete(leaving, .left, at: Self.now())
        case .givesBack, .hangsUp: break
        }
        self.connection.end()
    }
}
