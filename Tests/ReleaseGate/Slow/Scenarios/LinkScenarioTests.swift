import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Scenarios with buffering or flapping links, stalled disks, and duplicated or corrupted messages.
@Suite struct LinkScenarioTests {
    @Test(
        "A burst of messages that were buffered for a minute violates no invariant",
        arguments: 1...5)
    func bufferedMessageBurst(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        for host in 0..<3 where host != holder {
            scenario.simulation.setBuffering(true, holder, host)
            scenario.simulation.setBuffering(true, host, holder)
        }
        scenario.simulation.isolate(holder, for: .seconds(60))
        let moved = scenario.waitForFailover(from: holder, within: .seconds(8))
        #expect(moved)
        for host in 0..<3 {
            scenario.simulation.request(.change(scenario.key, .restart), on: host)
            scenario.simulation.run(for: .seconds(5))
        }
        let run = scenario.simulation.run(executing: scenario.key)
        scenario.simulation.run(for: .seconds(60))
        #expect(scenario.simulation.statistics.bufferedMessages > 100)
        #expect(scenario.simulation.run(executing: scenario.key)?.token ?? 0 >= run?.token ?? .max)
        scenario.expectConvergence()
    }

    @Test(
        "The cluster converges after links stall one by one and resume in another order",
        arguments: UInt64(1)...10)
    func swizzle(seed: UInt64) throws {
        var scenario = Scenario(seed: seed, hosts: 5)
        _ = try scenario.startJob()
        for round in 1...3 {
            scenario.simulation.swizzle(for: .seconds(10 * round))
            scenario.simulation.request(.change(scenario.key, .restart), on: round)
            scenario.simulation.run(for: .seconds(10 * round))
            let key = scenario.key
            let hasConverged = scenario.simulation.run(within: .seconds(12)) {
                $0.convergenceProblem(of: key) == nil
            }
            #expect(hasConverged, "I12: the cluster converges after the last link resumes")
        }
        scenario.expectConvergence()
    }

    @Test("The key stays on its host when another voter's disk stalls for a minute")
    func voterStalls() throws {
        var scenario = Scenario()
        let holder = try scenario.startJob()
        let run = scenario.simulation.run(executing: scenario.key)
        scenario.simulation.stallDisk(scenario.host(otherThan: holder), for: .seconds(60))
        for _ in 0..<6 {
            scenario.simulation.run(for: .seconds(10))
            #expect(scenario.simulation.run(executing: scenario.key) == run)
            #expect(scenario.simulation.chosenSession(of: holder)?.isOpen == true)
        }
        scenario.expectConvergence()
    }

    @Test("With a lease of 2 s, no job is frozen while all disks take 8 s for each write")
    func busyDisks() throws {
        var settings = SimulationSettings.faultFree()
        settings.lease = .defaults(leaseDuration: .seconds(2))
        var scenario = Scenario(settings)
        _ = try scenario.startJob()
        for _ in 0..<3 {
            for host in 0..<3 { scenario.simulation.stallDisk(host, for: .seconds(8)) }
            scenario.simulation.run(for: .milliseconds(8010))
        }
        #expect(!scenario.simulation.observed.contains { $0.event.kind == .frozen })
        scenario.expectConvergence()
    }

    @Test(
        "No job is frozen while disks take 8 s to store a version with the same voters",
        arguments: [Engine.builtin, .etcd], [[0], [0, 1], [1, 2], [3, 4], [0, 1, 2, 3, 4]])
    func busyDisksDuringCollection(engine: Engine, slowHosts: [Int]) throws {
        var settings = SimulationSettings.faultFree(hostCount: 5)
        settings.lease = .defaults(leaseDuration: .seconds(2))
        (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (20, .seconds(1))
        var scenario = Scenario(settings.on(engine))
        _ = try scenario.startJob()
        let eventCount = scenario.simulation.observed.count
        let stored = slowHosts.map { scenario.simulation.disk(of: $0).configuration }
        scenario.simulation.triggerTombstoneGC(on: 0, thenWait: .zero)
        for host in slowHosts { scenario.simulation.stallDisk(host, for: .seconds(8)) }
        scenario.simulation.run(for: .seconds(7))
        try #require(slowHosts.map { scenario.simulation.disk(of: $0).configuration } == stored)
        scenario.simulation.run(for: .seconds(15))
        let kinds = Set(scenario.simulation.observed.dropFirst(eventCount).map(\.event.kind))
        #expect(kinds.isDisjoint(with: [.hostDown, .frozen]))
        scenario.expectConvergence()
    }

    @Test("The key fails over when the holder's disk stalls for a minute")
    func holderStalls() throws {
        var scenario = Scenario()
        let holder = try scenario.startJob()
        scenario.simulation.stallDisk(holder, for: .seconds(60))
        let moved = scenario.waitForFailover(from: holder, within: .seconds(18))
        #expect(moved, "S11: the key moves after a stall of 10 s, plus T and a launch")
        let run = scenario.simulation.run(executing: scenario.key)
        scenario.simulation.run(for: .seconds(60))
        #expect(scenario.simulation.run(executing: scenario.key) == run)
        scenario.expectConvergence()
    }

    @Test("The job continues while all disks stall for a minute, because it cannot move (D6)")
    func allDisksStall() throws {
        var scenario = Scenario()
        _ = try scenario.startJob()
        let run = try #require(scenario.simulation.run(executing: scenario.key))
        for host in 0..<3 { scenario.simulation.stallDisk(host, for: .seconds(60)) }
        scenario.simulation.run(for: .seconds(18))
        for _ in 0..<4 {
            #expect(scenario.simulation.run(executing: scenario.key) == run)
            scenario.simulation.run(for: .seconds(10))
        }
        scenario.simulation.run(for: .seconds(2))
        let key = scenario.key
        let isBack = scenario.simulation.run(within: .seconds(10)) {
            $0.convergenceProblem(of: key) == nil
        }
        #expect(isBack)
        #expect(scenario.simulation.violation == nil)
        // The first host whose disk resumes may close the other sessions before they are renewed.
        #expect(scenario.simulation.holder(of: scenario.key) != nil)
        scenario.expectConvergence()
    }

    @Test(
        "No change is lost when hosts disagree about the primary of a key",
        arguments: UInt64(1)...5)
    func flappingPrimary(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        _ = try scenario.startJob()
        var requests: [RequestID] = []
        for round in 0..<60 {
            // Only one link is down at a time. Every host always reaches a majority, but rarely the
            // same one.
            let (one, other) = (round % 3, (round + 1) % 3)
            scenario.simulation.cut(one, other, for: .milliseconds(200))
            scenario.simulation.cut(other, one, for: .milliseconds(200))
            for host in 0..<3 where round % 4 == host {
                let change: RequestedJobChange = round % 8 < 4 ? .start : .stop
                if let id = scenario.simulation.request(.change(scenario.key, change), on: host) {
                    requests.append(id)
                }
            }
            scenario.simulation.run(for: .milliseconds(200))
        }
        scenario.simulation.run(for: .seconds(11))
        #expect(requests.count == 45)
        let responses = requests.compactMap { scenario.simulation.responses[$0] }
        #expect(responses.count == requests.count, "I12")
        // A request between two lost heartbeats may fail with no quorum. This must be rare.
        #expect(responses.count { $0 == .noQuorum } <= 2)
        scenario.expectConvergence()
        #expect(scenario.simulation.holder(of: scenario.key) != nil, "the last request was a start")
    }

    @Test(
        "Duplicated and corrupted messages violate no invariant",
        arguments: UInt64(1)...5)
    func duplicatedAndCorrupted(seed: UInt64) {
        var settings = SimulationSettings.faultFree(seed: seed, hostCount: 4, keyCount: 3)
        settings.faultPhase = .seconds(60)
        settings.plan.duplication = 1
        settings.plan.corruption = 0.01
        settings.plan.agentCrashes = 2
        settings.plan.restartDelay = .seconds(1)
        settings.plan.requests = 6
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
        #expect(simulation.statistics.duplicatedMessages > simulation.statistics.messages)
        #expect(simulation.statistics.corruptedMessages > 50)
    }
}
