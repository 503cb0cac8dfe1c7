import Glibc
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Synchronization
import Testing

/// Simulates a large cluster of five voters and many non-voters.
///
/// Each non-voter must learn only the keys that concern it (P10).
///
/// Set `HOLDFAST_HOSTS` and `HOLDFAST_KEYS` to change the size. A run with 500 hosts and 50,000
/// keys takes half an hour.
@Suite struct LargeClusterTests {
    private static let voterCount = 5

    private static func environmentValue(_ name: String, or defaultValue: Int) -> Int {
        getenv(name).flatMap { Int(String(cString: $0)) } ?? defaultValue
    }

    private static func makeCluster(workers: Int, keys: Int) throws -> Simulation {
        var settings = SimulationSettings.faultFree(
            hostCount: Self.voterCount + workers, keyCount: keys)
        settings.initialMemberCount = Self.voterCount
        var simulation = Simulation(settings)
        try #require(simulation.chosenConfiguration?.voters.count == Self.voterCount)
        for host in Self.voterCount..<settings.hostCount { simulation.join(host) }
        for _ in 0..<60 {
            simulation.run(for: .seconds(1))
            let areUp = (0..<settings.hostCount).allSatisfy {
                simulation.chosenSession(of: $0)?.isOpen == true
            }
            if areUp { return simulation }
        }
        throw ConvergenceTimeout(text: "\(workers) hosts have not joined in a minute")
    }

    private struct ConvergenceTimeout: Error { var text: String }

    /// Runs the simulation until every key runs on exactly one host, and returns the number of
    /// seconds that it took.
    private static func waitForConvergence(
        _ simulation: inout Simulation, _ keys: Int, within seconds: Int
    ) throws -> Int {
        for second in 0..<seconds {
            simulation.run(for: .seconds(1))
            try #require(simulation.violation == nil, "\(String(describing: simulation.violation))")
            guard let problem = Self.convergenceProblem(in: simulation, keys) else {
                return second + 1
            }
            if second == seconds - 1 { throw ConvergenceTimeout(text: problem) }
        }
        return seconds
    }

    private static func convergenceProblem(in simulation: Simulation, _ keys: Int) -> String? {
        for index in 0..<keys {
            if let problem = simulation.convergenceProblem(of: simulation.key(index)) {
                return problem
            }
        }
        return nil
    }

    @Test(
        "All keys run, even after a tenth of the hosts die, and no non-voter learns them all")
    func keysRunAndFailOver() throws {
        let workers = Self.environmentValue("HOLDFAST_HOSTS", or: 25)
        let keys = Self.environmentValue("HOLDFAST_KEYS", or: 200)
        var simulation = try Self.makeCluster(workers: workers, keys: keys)
        let spec = Scenario.spec
        let initialMessages = simulation.statistics.messages
        for index in 0..<keys {
            simulation.request(
                .change(simulation.key(index), .declare(spec)), on: index % (workers + 5))
            if index % 500 == 499 { simulation.run(for: .milliseconds(100)) }
        }
        let startupSeconds = try Self.waitForConvergence(&simulation, keys, within: 120)
        let messages = simulation.statistics.messages - initialMessages
        print(
            "figure: \(keys) keys run after \(startupSeconds) s, with \(messages / keys) messages each"
        )

        simulation.run(for: .seconds(20))
        let known = (Self.voterCount..<Self.voterCount + workers).map {
            simulation.knownKeyCount(of: $0)
        }
        print("figure: a non-voter knows \(known.max() ?? 0) keys at most")
        #expect((known.max() ?? 0) < keys / 2)

        let dead = stride(from: Self.voterCount, to: Self.voterCount + workers, by: 10)
        for host in dead { simulation.cutPower(host) }
        let failoverSeconds = try Self.waitForConvergence(&simulation, keys, within: 60)
        print("figure: all run again \(failoverSeconds) s after \(Array(dead).count) hosts died")
    }

    @Test("The number of messages for one change does not grow with the number of hosts")
    func messagesPerChange() throws {
        var counts: [Int] = []
        for workers in [5, 30] {
            var simulation = try Self.makeCluster(workers: workers, keys: 1)
            simulation.run(for: .seconds(10))
            let key = simulation.key(0)
            let messages = Atomic(0)
            simulation.intercept = { envelope, _, _ in
                switch envelope.message {
                case .chosen(.key(key), _), .chosenBallot(.key(key), _),
                    .acceptChosen(_, .key(key), _):
                    messages.add(1, ordering: .relaxed)
                default: break
                }
                return .pass
            }
            var spec = Scenario.spec
            spec.start = .onDemand
            simulation.request(.change(key, .declare(spec)), on: 1)
            simulation.run(for: .seconds(2))
            counts.append(messages.load(ordering: .relaxed))
        }
        #expect(counts[0] == counts[1] && counts[0] >= Self.voterCount - 1)
    }
}
