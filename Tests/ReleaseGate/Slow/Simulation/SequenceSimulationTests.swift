import HoldfastCore
import HoldfastSimulation
import Testing

@Suite("Sequence simulation")
struct SequenceSimulationTests {
    @Test("The restart of one agent causes no duplicate number", arguments: 1...8)
    func restarts(seed: Int) {
        var simulation = SequenceSimulation(.restarts(seed: UInt64(seed)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "\(seed)")
    }

    @Test(
        "Numbers that were reallocated while their owner was down are renumbered",
        arguments: [
            148_257_777_063_501, 148_257_777_063_547, 148_257_777_063_720, 160_280_965_155_016,
        ] as [UInt64])
    func hostWasDown(seed: UInt64) {
        var simulation = SequenceSimulation(SequenceSimulationSettings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "\(seed)")
        #expect(
            simulation.statistics.partitions == 0 && simulation.statistics.renumberings > 0,
            "\(seed)")
    }

    @Test("Hosts agree on the owner of each number after the partitions heal", arguments: 1...12)
    func partitionsConverge(seed: Int) {
        var simulation = SequenceSimulation(SequenceSimulationSettings(seed: UInt64(seed)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "\(seed)")
    }
}
