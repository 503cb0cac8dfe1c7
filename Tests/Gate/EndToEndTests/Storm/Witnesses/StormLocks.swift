import Synchronization

@testable import ClusterHarness

/// `holdfast lock` on every host, again and again, for one counter: never two at once, and the
/// status of a command that came to its end is never lost.
final class StormLocks: StormWitness {
    private struct Attempt: Sendable {
        var name: String
        var host: String
        var began: Double
        var ended: Double
        var end: String
        var status: Int32?
    }

    private struct State {
        var attempts: [Attempt] = []
        var isOver = false
    }

    private final class Shared: Sendable {
        let state = Mutex(State())
    }

    private static let key = "storm-lock"
    /// EX_UNAVAILABLE, EX_IOERR and EX_TEMPFAIL: no agent, the hold was lost, the outcome unknown;
    /// and 128 and SIGKILL, by which a guard ends what may no longer hold.
    private static let losses: Set<Int32> = [69, 74, 75, 137]
    /// 128 and SIGTERM, by which a guard that is being stopped ends a holder: the status of the command
    /// itself, where the agent has ended before it could say why.
    private static let stopped: Int32 = 143

    private let shared = Shared()
    private let crowd: Crowd<Void>
    private let hosts: [String]
    private var counter: LockedCounter
    private var moment = 0.0
    private var held: [String: Double] = [:]
    private var judged = 0.0
    private var lost = 0

    init(_ cluster: Cluster) throws {
        let counter = try LockedCounter(in: cluster.scratch.path)
        self.counter = counter
        self.hosts = cluster.hosts.map(\.name)
        let places = cluster.hosts.map { (name: $0.name, socket: $0.socket) }
        let output = cluster.scratch.path + "/lockers.log"
        let shared = self.shared
        self.crowd = Crowd(places.count) { number in
            var count = 0
            while !shared.state.withLock(\.isOver) {
                count += 1
                let name = "\(places[number].name)-\(count)"
                let began = Instant.now()
                let locker = try? ChildProcess(
                    [Programs.command, "lock", Self.key, "--"] + counter.command(name),
                    output: output, environment: ["HOLDFAST_SOCKET=\(places[number].socket)"])
                while let locker, locker.waitForEnd(0.5) == nil, !shared.state.withLock(\.isOver) {}
                guard let end = locker?.end else { continue }
                var attempt = Attempt(
                    name: name, host: places[number].name, began: began, ended: Instant.now(),
                    end: "\(end)")
                if case .exited(let status) = end { attempt.status = status }
                shared.state.withLock { $0.attempts.append(attempt) }
                Instant.pause(0.4)
            }
        }
    }

    func beginAnew() { self.moment = Instant.now() }

    func absence() throws -> String? {
        try self.look(isCalm: false)
        let late = self.hosts.first { self.held[$0, default: 0] < self.moment }
        return late.map { "\($0) gets no lock" }
    }

    func judge(isCalm: Bool) throws {
        try self.look(isCalm: isCalm)
        self.judged = Instant.now()
    }

    private func look(isCalm: Bool) throws {
        let attempts = self.shared.state.withLock { state in
            defer { state.attempts = [] }
            return state.attempts
        }
        // Read later than the attempts: what has ended has written all it will.
        try self.counter.look()
        for attempt in attempts {
            let expected = self.counter.takeStatus(of: attempt.name)
            if let expected, attempt.status == expected {
                self.held[attempt.host] = attempt.ended
                continue
            }
            // What was killed between its last line and its end looks just so.
            let isStruck = !isCalm || attempt.began < self.judged
            let isLoss =
                attempt.status.map { Self.losses.contains($0) || $0 == Self.stopped && isStruck }
                ?? false
            guard isLoss, expected == nil || isStruck else {
                let truth = expected.map { "exited with \($0)" } ?? "did not come to its end"
                throw Trouble(
                    "'holdfast lock' on \(attempt.host) tells of \(attempt.end), and its command "
                        + truth)
            }
            self.lost += expected == nil ? 0 : 1
        }
    }

    var summary: String {
        "\(self.counter.count) commands held the lock, \(self.lost) of them killed at their end"
    }

    func end() {
        self.shared.state.withLock { $0.isOver = true }
        _ = self.crowd.join()
    }
}
