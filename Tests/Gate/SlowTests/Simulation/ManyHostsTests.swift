import Glibc
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Synchronization
import Testing

/// Five hosts vote, and many others only run jobs: those hear of their own keys (P10).
///
/// `HOLDFAST_HOSTS=500 HOLDFAST_KEYS=50000` tries it with so many; that takes half an hour.
@Suite struct ManyHostsTests {
    private static let voterCount = 5

    private static func number(_ name: String, or usual: Int) -> Int {
        getenv(name).flatMap { Int(String(cString: $0)) } ?? usual
    }

    private static func grown(workers: Int, keys: Int) throws -> World {
        var settings = WorldSettings.calm(hostCount: Self.voterCount + workers, keyCount: keys)
        settings.founderCount = Self.voterCount
        var world = World(settings)
        try #require(world.chosenConfiguration?.voters.count == Self.voterCount)
        for host in Self.voterCount..<settings.hostCount { world.join(host) }
        for _ in 0..<60 {
            world.run(for: .seconds(1))
            let areUp = (0..<settings.hostCount).allSatisfy {
                world.chosenSession(of: $0)?.isOpen == true
            }
            if areUp { return world }
        }
        throw Missing(text: "\(workers) hosts have not joined in a minute")
    }

    private struct Missing: Error { var text: String }

    /// Waits until every key runs, on one host.
    private static func settle(
        _ world: inout World, _ keys: Int, within seconds: Int
    ) throws -> Int {
        for second in 0..<seconds {
            world.run(for: .seconds(1))
            try #require(world.violation == nil, "\(String(describing: world.violation))")
            guard let disorder = Self.disorder(in: world, keys) else { return second + 1 }
            if second == seconds - 1 { throw Missing(text: disorder) }
        }
        return seconds
    }

    private static func disorder(in world: World, _ keys: Int) -> String? {
        for index in 0..<keys {
            if let disorder = world.disorder(of: world.key(index)) { return disorder }
        }
        return nil
    }

    @Test(
        "all keys run, also after a tenth of the hosts has died, and no host hears of all of them")
    func running() throws {
        let workers = Self.number("HOLDFAST_HOSTS", or: 25)
        let keys = Self.number("HOLDFAST_KEYS", or: 200)
        var world = try Self.grown(workers: workers, keys: keys)
        let spec = Scenario.spec
        let began = world.figures.messages
        for index in 0..<keys {
            world.request(.change(world.key(index), .declare(spec)), on: index % (workers + 5))
            if index % 500 == 499 { world.run(for: .milliseconds(100)) }
        }
        let start = try Self.settle(&world, keys, within: 120)
        let messages = world.figures.messages - began
        print("figure: \(keys) keys run after \(start) s, with \(messages / keys) messages each")

        world.run(for: .seconds(20))
        let known = (Self.voterCount..<Self.voterCount + workers).map { world.knownKeys(of: $0) }
        print("figure: a host without a vote knows \(known.max() ?? 0) keys at most")
        #expect((known.max() ?? 0) < keys / 2)

        let dead = stride(from: Self.voterCount, to: Self.voterCount + workers, by: 10)
        for host in dead { world.cutPower(host) }
        let moved = try Self.settle(&world, keys, within: 60)
        print("figure: all run again \(moved) s after \(Array(dead).count) hosts died")
    }

    @Test("what is sent for one change does not grow with the number of hosts")
    func oneChange() throws {
        var counts: [Int] = []
        for workers in [5, 30] {
            var world = try Self.grown(workers: workers, keys: 1)
            world.run(for: .seconds(10))
            let key = world.key(0)
            let messages = Atomic(0)
            world.intercept = { envelope, _, _ in
                if case .chosen(.key(key), _) = envelope.message {
                    messages.add(1, ordering: .relaxed)
                }
                return .pass
            }
            var spec = Scenario.spec
            spec.start = .onDemand
            world.request(.change(key, .declare(spec)), on: 1)
            world.run(for: .seconds(2))
            counts.append(messages.load(ordering: .relaxed))
        }
        #expect(counts[0] == counts[1] && counts[0] >= Self.voterCount - 1)
    }
}
