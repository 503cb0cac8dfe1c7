import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Hosts that join, leave and are replaced, and votes that go from some to others (M1 to M11).
@Suite struct MemberScenarioTests {
    /// The first host has founded the cluster, the others have joined, and three of them vote.
    private func grown(hosts: Int = 3, seed: UInt64 = 1) throws -> Scenario {
        var settings = WorldSettings.calm(seed: seed, hostCount: hosts)
        settings.founderCount = 1
        settings.entryCount = 2
        var scenario = Scenario(settings)
        _ = try scenario.begin()
        for host in 1..<hosts { scenario.world.join(host) }
        try self.expect(voters: min(hosts, 3), scenario: &scenario)
        return scenario
    }

    private func expect(voters count: Int, scenario: inout Scenario) throws {
        let came = scenario.world.run(within: .seconds(20)) {
            $0.chosenConfiguration?.voters.count == count
        }
        try #require(came, "\(String(describing: scenario.world.violation))")
    }

    @Test("a world begins with an odd number of voters", arguments: zip(1...5, [1, 1, 3, 3, 5]))
    func initialVoters(hosts: Int, voters: Int) {
        let world = World(.calm(hostCount: hosts))
        #expect(world.violation == nil)
        #expect(world.chosenConfiguration?.voters.count == voters)
        #expect(world.names.dropFirst().allSatisfy { world.chosenHost($0)?.isMember == true })
    }

    /// Three voters, and a fourth machine that has not joined.
    private func formed() throws -> Scenario {
        var settings = WorldSettings.calm(hostCount: 4)
        settings.founderCount = 3
        settings.quietPhase = .seconds(20)
        var scenario = Scenario(settings)
        _ = try scenario.begin()
        return scenario
    }

    private static func directory(_ number: UInt64) -> AcceptorID {
        AcceptorID(high: 5, low: number)
    }

    @Test("M15: a removed directory stays out when another one has had its name since")
    func removedDirectory() throws {
        var scenario = try self.formed()
        let name = scenario.world.names[3]
        for number in [UInt64(1), 2] {
            scenario.world.admit(Self.directory(number), as: 3, isReplacement: false, on: 0)
            scenario.world.run(for: .seconds(1))
            scenario.world.request(.remove(name), on: 0)
            scenario.world.run(for: .seconds(1))
        }
        let request = scenario.world.admit(Self.directory(1), as: 3, isReplacement: false, on: 0)
        scenario.world.run(for: .seconds(1))
        let answer = request.flatMap { scenario.world.answers[$0] }
        #expect(answer == .membership(.refused(.wasRemoved(name))))
        scenario.conclude()
    }

    @Test("M16: a replaced voter that returns does not get its absent successor elected")
    func replacedVoterReturns() throws {
        var scenario = try self.formed()
        scenario.world.loseDisk(0)
        scenario.world.run(for: .seconds(8))
        let successor = scenario.world.disk(of: 0).acceptor
        scenario.world.admit(successor, as: 0, isReplacement: true, on: 1)
        scenario.world.run(for: .seconds(1))
        scenario.world.findDisk()
        scenario.world.run(for: .seconds(2))
        let before = scenario.world.chosenConfiguration
        scenario.world.request(.seats(1, [scenario.world.names[0]]), on: 2)
        // Without h1, h2 needs the vote of the old h0, and sends all messages for h0 to it.
        scenario.world.killAgent(1)
        scenario.world.run(for: .seconds(10))
        #expect(scenario.world.chosenConfiguration == before)

        // The successor repeats its `join`, which succeeds although the old h0 is heard.
        scenario.world.join(0, replacing: scenario.world.names[0])
        scenario.conclude()
        #expect(scenario.world.disk(of: 0).configuration != nil)
    }

    @Test("one host founds a cluster, and the third brings the votes from one to three")
    func growing() throws {
        var scenario = try self.grown()
        #expect(scenario.world.chosenConfiguration?.version == 2)
        scenario.conclude()
    }

    @Test("M13: spare hosts replace two voters that are cut off one after the other")
    func spareHosts() throws {
        var scenario = try self.grown(hosts: 5)
        scenario.world.run(for: .seconds(7))
        scenario.world.request(.replacementDelay(.seconds(5)), on: 0)
        scenario.world.run(for: .seconds(1))
        let names = scenario.world.names
        let voters = try #require(scenario.world.chosenConfiguration).voters.map(\.host)
        for voter in voters.prefix(2) {
            scenario.world.isolate(try #require(names.firstIndex(of: voter)), for: .seconds(60))
            scenario.world.run(for: .seconds(20))
            #expect(scenario.world.chosenConfiguration?.voter(voter) == nil)
        }
        let replaced = scenario.world.chosenConfiguration
        #expect(replaced?.voters.count == 3 && scenario.world.holder(of: scenario.key) != nil)
        scenario.conclude()
        #expect(scenario.world.chosenConfiguration == replaced)
    }
}
