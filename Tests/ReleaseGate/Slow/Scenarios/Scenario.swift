import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// A simulated cluster with one key, into which a test injects faults by hand.
///
/// By default, the cluster has three hosts and no random faults.
struct Scenario {
    var simulation: Simulation
    let key: Key

    init(seed: UInt64 = 1, hosts: Int = 3) {
        self.init(.faultFree(seed: seed, hostCount: hosts))
    }

    init(_ settings: SimulationSettings) {
        self.simulation = Simulation(settings)
        self.key = self.simulation.key(0)
    }

    static var spec: JobSpec {
        JobSpec(
            command: ["job", "scenario"], restart: RestartPolicy(delay: .zero),
            stop: StopPolicy(grace: .seconds(1)))
    }

    /// Applies the job and waits until it runs.
    ///
    /// - Parameter spec: The job definition.
    /// - Returns: The index of the host that runs the job.
    /// - Throws: An expectation failure if no host runs the job within five seconds.
    mutating func startJob(_ spec: JobSpec = Scenario.spec) throws -> Int {
        self.simulation.run(for: .seconds(3))
        self.simulation.request(.change(self.key, .declare(spec)), on: 0)
        let key = self.key
        let isRunning = self.simulation.run(within: .seconds(5)) {
            $0.convergenceProblem(of: key) == nil && $0.holder(of: key) != nil
        }
        #expect(isRunning)
        return try #require(self.simulation.holder(of: self.key))
    }

    /// Ends all faults and expects the cluster to converge without an invariant violation.
    mutating func expectConvergence() {
        self.simulation.runToEnd()
        #expect(self.simulation.violation == nil)
    }

    /// Runs the simulation until exactly one host other than `host` runs the key.
    ///
    /// Returns `false` if `limit` elapses first.
    mutating func waitForFailover(from host: Int, within limit: Duration) -> Bool {
        let key = self.key
        return self.simulation.run(within: limit) { $0.holder(of: key).map { $0 != host } ?? false }
    }

    /// Returns the first of the hosts 0 to 2 that is not in `hosts`.
    func host(otherThan hosts: Int...) -> Int {
        (0..<3).first { !hosts.contains($0) } ?? 0
    }
}

extension PeerMessage {
    var isAccept: Bool {
        if case .accept = self { true } else { false }
    }

    var isAccepted: Bool {
        if case .accepted = self { true } else { false }
    }

    var isHeartbeat: Bool {
        if case .heartbeat = self { true } else { false }
    }

    var isHeartbeatAcknowledgment: Bool {
        if case .heartbeatAcknowledged = self { true } else { false }
    }

    /// Whether this message is an accept request for a key's register.
    var isAcceptForKey: Bool {
        switch self {
        case .accept(_, let register, _, _), .acceptChosen(_, let register, _):
            register.bucket == RegisterID.keyBucket
        default: false
        }
    }

    var isAcceptForSession: Bool {
        guard case .accept(_, let register, _, _) = self else { return false }
        return register.bucket == RegisterID.sessionBucket
    }
}
