import HoldfastAPI
import Synchronization

@testable import ClusterHarness

/// One user who puts values through all hosts: whatever was acknowledged is there afterwards,
/// whichever host is asked.
final class StormValues: StormWitness {
    private struct State {
        /// When the last look at all values began that every host answered.
        var complete = 0.0
        var wanted = 0.0
        var trouble: Trouble?
        var puts = 0
        /// The number of data losses that have begun.
        var generation = 0
        var isPaused = false
        var isOver = false
    }

    private final class Shared: Sendable {
        let state = Mutex(State())
    }

    private let shared = Shared()
    private let crowd: Crowd<Void>

    init(_ cluster: Cluster, seed: UInt64) {
        let clients = cluster.hosts.map(\.api)
        let shared = self.shared
        self.crowd = Crowd(1) { _ in
            var user = ValueUser(clients, seed: seed)
            do throws(Trouble) {
                while !shared.state.withLock(\.isOver) {
                    let (generation, isPaused) = shared.state.withLock {
                        ($0.generation, $0.isPaused)
                    }
                    guard !isPaused else {
                        Instant.pause(0.03)
                        continue
                    }
                    user.use(generation: generation)
                    let now = Instant.now()
                    let (wanted, complete) = shared.state.withLock { ($0.wanted, $0.complete) }
                    if complete < wanted, try user.readAll() {
                        shared.state.withLock { $0.complete = now }
                    }
                    try user.putOne()
                    shared.state.withLock { $0.puts = user.count }
                    Instant.pause(0.03)
                }
            } catch {
                shared.state.withLock { $0.trouble = error }
            }
        }
    }

    func beginAnew() {
        let now = Instant.now()
        self.shared.state.withLock { $0.wanted = now }
    }

    func absence() throws -> String? {
        let state = self.shared.state.withLock { $0 }
        if let trouble = state.trouble { throw trouble }
        return state.complete >= state.wanted ? nil : "values cannot be read everywhere"
    }

    func judge(isCalm: Bool) throws { _ = try self.absence() }

    func dataLossBegins() {
        self.shared.state.withLock {
            $0.generation += 1
            $0.isPaused = true
        }
    }

    func dataLossEnded() { self.shared.state.withLock { $0.isPaused = false } }

    var summary: String { "\(self.shared.state.withLock(\.puts)) values acknowledged" }

    func end() {
        self.shared.state.withLock { $0.isOver = true }
        _ = self.crowd.join()
    }
}
