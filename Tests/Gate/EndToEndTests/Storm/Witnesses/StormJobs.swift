import HoldfastAPI

@testable import ClusterHarness

/// One job for each thing that can happen at the deadline (G3), each at home on another host.
///
/// Never two of a key at once, tokens rise, and what nobody struck stays the same process.
final class StormJobs: StormWitness {
    private static let actions = ["freeze", "kill", "stop", StormJobs.tree]
    /// A job whose witness is a child of the main process, in a session of its own.
    private static let tree = "tree"

    private let cluster: Cluster
    private var logs: [String: WitnessLog] = [:]
    private var moment = 0.0
    /// The runs when all was looked at last.
    private var known: [String: UInt64] = [:]

    init(_ cluster: Cluster) throws {
        self.cluster = cluster
        for (index, action) in Self.actions.enumerated() {
            let (command, log) = cluster.witness(action, "--every 20")
            self.logs[action] = log
            let home = cluster.hosts[index % cluster.hosts.count].name
            let isTree = action == Self.tree
            let script = "setsid \(Programs.witness) \(log.path) --every 20 & wait"
            try cluster.apply(
                """
                  \(action):
                    command: \(isTree ? "[sh, -c, '\(script)']" : command)
                    hosts: {prefer: {host: \(home)}}
                    on_quorum_loss: \(isTree ? "kill" : action)
                    restart: {delay: 20ms, max_delay: 100ms}
                    stop: {grace: 300ms}
                """)
        }
    }

    func beginAnew() { self.moment = Instant.now() }

    func absence() throws -> String? {
        try self.look()
        for action in Self.actions {
            guard let newest = self.logs[action]?.newest, newest.last > self.moment,
                Instant.now() - newest.last < 1
            else { return "job '\(action)' does not act" }
            guard let document = try? self.cluster.whereis(action, at: self.cluster.hosts[0]),
                document.state == .running, document.token == newest.token
            else { return "job '\(action)' acts, and is not said to run" }
            guard action == Self.tree || document.pid == newest.processID else {
                throw Trouble("'\(action)' runs as \(document.pid ?? 0), which is not \(newest)")
            }
        }
        return nil
    }

    /// Without a majority nothing executes once the deadline has passed (S6).
    func requireSilence() throws {
        try self.look()
        let before = self.logs.mapValues(\.newest)
        Instant.pause(0.25)
        try self.look()
        for (action, log) in self.logs where log.newest != before[action] {
            throw Trouble("job '\(action)' executes without a quorum")
        }
    }

    func judge(isCalm: Bool) throws {
        try self.look()
        for action in Self.actions {
            guard let newest = self.logs[action]?.newest else { continue }
            if isCalm, let old = self.known[action], old != newest.token {
                throw Trouble("job '\(action)' was started anew, and nothing had struck it")
            }
            self.known[action] = newest.token
        }
    }

    private func look() throws {
        for action in Self.actions {
            self.logs[action]?.look()
            guard let log = self.logs[action] else { continue }
            guard log.violations.isEmpty else {
                throw Trouble("two of job '\(action)': \(log.violations.prefix(5))")
            }
            // Only what is frozen may even exist beside another.
            let overlaps = log.runs.suffix(50).filter { $0.unlockedCount > 0 }
            guard action == "freeze" || overlaps.isEmpty else {
                throw Trouble("job '\(action)' started beside another: \(overlaps)")
            }
        }
    }

    var summary: String {
        "jobs ran \(Self.actions.map { "\(self.logs[$0]?.runs.count ?? 0)" }.joined(separator: ", "))"
            + " times"
    }
}
