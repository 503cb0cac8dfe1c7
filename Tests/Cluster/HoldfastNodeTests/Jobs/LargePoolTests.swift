import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Simulates a pool of twelve, whose stops the checker compares with I40.
@Suite("C32: The observation of a large pool overlaps")
struct LargePoolTests {
    private typealias Jobs = DeploymentScenario

    private var scenario = DeploymentScenario(seed: 1)

    init() {
        self.scenario.options.minimumHealthyTime = ServiceCondition.minimumHealthyTime
        self.scenario.apply(Jobs.release(1, of: Jobs.largePool))
        self.scenario.awaitEnd(as: .succeeded)
    }

    private func count(ofVersion version: String) -> Int {
        Jobs.largePool.count {
            self.scenario.simulation.chosen($0)?.job?.spec.command.last == version
        }
    }

    @Test("The first instance changes alone, and then a quarter in each healthy time")
    mutating func release() {
        self.scenario.apply(Jobs.release(2, of: Jobs.largePool))
        for (seconds, count) in [(4, 1), (5, 4), (5, 7)] {
            self.scenario.simulation.run(for: .seconds(seconds))
            #expect(self.count(ofVersion: "2") == count)
        }
        self.scenario.awaitEnd(as: .succeeded)
        #expect(self.scenario.simulation.violation == nil)
    }

    @Test("A failure of an instance that is being watched halts the rest")
    mutating func failure() {
        self.scenario.apply(Jobs.release(2, of: Jobs.largePool))
        self.scenario.simulation.run(for: .seconds(8))
        self.scenario.simulation.endChild(of: Jobs.largePool[2], code: 1)
        self.scenario.awaitEnd(as: .failed)
        #expect(self.count(ofVersion: "2") == 4)
        #expect(self.scenario.simulation.violation == nil)
    }

    @Test("A drain and a rebalance have the same pace")
    mutating func moves() {
        func localCount() -> Int {
            Jobs.largePool.count { self.scenario.simulation.holder(of: $0) == 2 }
        }
        let host = self.scenario.simulation.names[2]
        let before = localCount()
        self.scenario.simulation.request(.drain(host, HostRecord.Drain(until: nil)), on: 0)
        for (seconds, moved) in [(4, 1), (4, 4), (12, before)] {
            self.scenario.simulation.run(for: .seconds(seconds))
            #expect(localCount() == before - moved)
        }
        self.scenario.simulation.request(.drain(host, nil), on: 0)
        self.scenario.simulation.run(for: .seconds(3))
        self.scenario.simulation.request(.rebalance(isDryRun: false), on: 0)
        // The database may move first.
        for _ in 0..<80 where localCount() == 0 {
            self.scenario.simulation.run(for: .milliseconds(100))
        }
        self.scenario.simulation.run(for: .seconds(4))
        #expect(localCount() == 1)
        self.scenario.simulation.run(for: .seconds(3))
        #expect(localCount() >= 3)
        #expect(self.scenario.simulation.violation == nil)
    }

    @Test("A failure after the first move halts a rebalance, whose next move has no turn yet")
    mutating func failingRebalance() throws {
        func local() -> [Key] {
            Jobs.largePool.filter { self.scenario.simulation.holder(of: $0) == 2 }
        }
        let names = self.scenario.simulation.names
        // Half of the pool must move when the two hosts return.
        for host in names[1...] {
            self.scenario.simulation.request(.drain(host, HostRecord.Drain(until: nil)), on: 0)
        }
        self.scenario.simulation.run(for: .seconds(50))
        self.scenario.simulation.request(.drain(names[2], nil), on: 0)
        self.scenario.simulation.run(for: .seconds(3))
        self.scenario.simulation.request(.rebalance(isDryRun: false), on: 0)
        for _ in 0..<200 where local().count < 4 {
            self.scenario.simulation.run(for: .milliseconds(100))
        }
        self.scenario.simulation.run(for: .seconds(1))
        let tokens = Jobs.largePool.map { self.scenario.simulation.chosen($0)?.token }
        let unproven = local().filter {
            self.scenario.simulation.chosen($0)?.move?.phase == .started
        }
        try #require(unproven.count == 3)
        self.scenario.simulation.endChild(of: unproven[0], code: 1)
        self.scenario.simulation.run(for: .seconds(30))
        let restarted = zip(Jobs.largePool, tokens).filter {
            self.scenario.simulation.chosen($0)?.token != $1
        }
        #expect(restarted.map(\.0) == [unproven[0]])
    }
}
