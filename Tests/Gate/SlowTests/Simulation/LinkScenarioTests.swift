import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Rows 4, 28 and 49 to 52 of the table: links, disks and messages that fail in ways of their own.
@Suite struct LinkScenarioTests {
    @Test("4: a minute of messages that arrive all at once changes nothing", arguments: 1...5)
    func everythingAtOnce(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        for host in 0..<3 where host != holder {
            scenario.world.setBuffering(true, holder, host)
            scenario.world.setBuffering(true, host, holder)
        }
        scenario.world.isolate(holder, for: .seconds(60))
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved)
        for host in 0..<3 {
            scenario.world.request(.change(scenario.key, .restart), on: host)
            scenario.world.run(for: .seconds(5))
        }
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.run(for: .seconds(60))
        #expect(scenario.world.figures.held > 100)
        #expect(scenario.world.run(executing: scenario.key)?.token ?? 0 >= run?.token ?? .max)
        scenario.conclude()
    }

    @Test("49: links stop one by one and go on in another order", arguments: UInt64(1)...10)
    func swizzle(seed: UInt64) throws {
        var scenario = Scenario(seed: seed, hosts: 5)
        _ = try scenario.begin()
        for round in 1...3 {
            scenario.world.swizzle(for: .seconds(10 * round))
            scenario.world.request(.change(scenario.key, .restart), on: round)
            scenario.world.run(for: .seconds(10 * round))
            let key = scenario.key
            let isInOrder = scenario.world.run(within: .seconds(12)) {
                $0.disorder(of: key) == nil
            }
            #expect(isInOrder, "I12: after the last link goes on")
        }
        scenario.conclude()
    }

    @Test("50: the disk of another voter stalls for a minute, and the key stays where it is")
    func voterStalls() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.stallDisk(scenario.other(than: holder), for: .seconds(60))
        for _ in 0..<6 {
            scenario.world.run(for: .seconds(10))
            #expect(scenario.world.run(executing: scenario.key) == run)
            #expect(scenario.world.chosenSession(of: holder)?.isOpen == true)
        }
        scenario.conclude()
    }

    @Test("50: the disk of the holder stalls for a minute, and the key moves")
    func holderStalls() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        scenario.world.stallDisk(holder, for: .seconds(60))
        let moved = scenario.moves(from: holder, within: .seconds(9))
        #expect(moved, "S11: within the second that the stall takes to notice, T and a launch")
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.run(for: .seconds(60))
        #expect(scenario.world.run(executing: scenario.key) == run)
        scenario.conclude()
    }

    @Test("50: all disks stall for a minute: all pauses, and comes back with them")
    func allStall() throws {
        var scenario = Scenario()
        _ = try scenario.begin()
        for host in 0..<3 { scenario.world.stallDisk(host, for: .seconds(60)) }
        scenario.world.run(for: .seconds(8))
        for _ in 0..<5 {
            #expect(scenario.world.hosts(executing: scenario.key).isEmpty)
            scenario.world.run(for: .seconds(10))
        }
        scenario.world.run(for: .seconds(2))
        let key = scenario.key
        let isBack = scenario.world.run(within: .seconds(10)) { $0.disorder(of: key) == nil }
        #expect(isBack)
        #expect(scenario.world.violation == nil)
        // Whoever's disk answers first may close the others' sessions before they are renewed.
        #expect(scenario.world.holder(of: scenario.key) != nil)
        scenario.conclude()
    }

    @Test(
        "51: hosts that disagree about who serialises a key lose no change",
        arguments: UInt64(1)...5)
    func flappingPrimary(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        _ = try scenario.begin()
        var asked: [RequestID] = []
        for round in 0..<60 {
            // One link at a time: every host always reaches a majority, and seldom the same one.
            let (one, other) = (round % 3, (round + 1) % 3)
            scenario.world.cut(one, other, for: .milliseconds(200))
            scenario.world.cut(other, one, for: .milliseconds(200))
            for host in 0..<3 where round % 4 == host {
                let change: RequestedChange = round % 8 < 4 ? .start : .stop
                if let id = scenario.world.request(.change(scenario.key, change), on: host) {
                    asked.append(id)
                }
            }
            scenario.world.run(for: .milliseconds(200))
        }
        scenario.world.run(for: .seconds(11))
        #expect(asked.count == 45)
        let answers = asked.compactMap { scenario.world.answers[$0] }
        #expect(answers.count == asked.count, "I12")
        // Who asks between two beats that got lost is told that there is no quorum: seldom.
        #expect(answers.count { $0 == .noQuorum } <= 2)
        scenario.conclude()
        #expect(scenario.world.holder(of: scenario.key) != nil, "the last wish was to start it")
    }

    @Test(
        "52: messages that come four times, or with a bit flipped, break no promise",
        arguments: UInt64(1)...5)
    func repeatedAndCorrupted(seed: UInt64) {
        var settings = WorldSettings.calm(seed: seed, hostCount: 4, keyCount: 3)
        settings.faultPhase = .seconds(60)
        settings.plan.repetition = 1
        settings.plan.corruption = 0.01
        settings.plan.agentCrashes = 2
        settings.plan.restartDelay = .seconds(1)
        settings.plan.requests = 6
        var world = World(settings)
        world.runToEnd()
        #expect(world.violation == nil)
        #expect(world.figures.repeated > world.figures.messages)
        #expect(world.figures.corrupted > 50)
    }
}
