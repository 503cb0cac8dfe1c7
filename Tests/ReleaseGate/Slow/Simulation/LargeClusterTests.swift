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
/// Set `HOLDFAST_HOSTS` and `HOLDFAST_KEYS` to change the size, as `run-long-simulation` does.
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
        let workers = Self.environmentValue("HOLDFAST_HOSTS", or: 115)
        let keys = Self.environmentValue("HOLDFAST_KEYS", or: 1200)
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

        var loads = [Int](repeating: 0, count: Self.voterCount + workers)
        for index in 0..<keys {
            loads[try #require(simulation.holder(of: simulation.key(index)))] += 1
        }
        print("figure: each host runs \(loads.min() ?? 0) to \(loads.max() ?? 0) keys")
        // The hash alone would give some host about twice the mean of ten.
        #expect(loads.max() ?? 0 <= keys / loads.count * 3 / 2)

        simulation.run(for: .seconds(20))
        let known = (Self.voterCount..<Self.voterCount + workers).map {
            simulation.knownKeyCount(of: $0)
        }
        print("figure: a non-voter knows \(known.max() ?? 0) keys at most")
        #expect((known.max() ?? 0) < keys / 2)

        let dead = stride(from: Self.voterCount, to: Self.voterCount + workers, by: 10)
        let survivors = (0..<Self.voterCount + workers).filter { !dead.contains($0) }
        let sessions = survivors.map(simulation.chosenSession)
        for host in dead { simulation.cutPower(host) }
        let failoverSeconds = try Self.waitForConvergence(&simulation, keys, within: 60)
        print("figure: all run again \(failoverSeconds) s after \(Array(dead).count) hosts died")
        simulation.run(for: .seconds(10))
        #expect(survivors.map(simulation.chosenSession) == sessions)
    }

    @Test("An idle voter's messages and work per host do not grow with the number of hosts")
    func idleCostPerHost() throws {
        let small = try Self.idleCost(workers: 5)
        let large = try Self.idleCost(workers: Self.environmentValue("HOLDFAST_HOSTS", or: 60))
        #expect(large.messages <= 2 * small.messages && large.visits <= 2 * small.visits)
    }

    /// Returns a voter's messages and visited records per host and second, with two keys per host.
    private static func idleCost(workers: Int) throws -> (messages: Double, visits: Double) {
        let (hosts, seconds) = (Self.voterCount + workers, 30)
        var simulation = try Self.makeCluster(workers: workers, keys: 2 * hosts)
        for index in 0..<2 * hosts {
            simulation.request(
                .change(simulation.key(index), .declare(Scenario.spec)), on: index % hosts)
        }
        _ = try Self.waitForConvergence(&simulation, 2 * hosts, within: 120)
        simulation.run(for: .seconds(20))
        let messages = Atomic(0)
        let visits = simulation.visitCount(of: 0)
        simulation.intercept = { _, from, to in
            if from == 0 || to == 0 { messages.add(1, ordering: .relaxed) }
            return .pass
        }
        simulation.run(for: .seconds(seconds))
        let cost = (
            messages: Double(messages.load(ordering: .relaxed)) / Double(hosts * seconds),
            visits: Double(simulation.visitCount(of: 0) - visits) / Double(hosts * seconds)
        )
        print("figure: an idle voter of \(hosts) hosts, per host and second: \(cost)")
        return cost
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
