import HoldfastCore
import HoldfastSimulation
import Testing

@Suite("Sequence worlds")
struct SequenceWorldTests {
    @Test("no number is told twice because one agent restarts", arguments: 1...8)
    func restarts(seed: Int) {
        var world = SequenceWorld(.restarts(seed: UInt64(seed)))
        world.runToEnd()
        #expect(world.violation == nil, "\(seed)")
    }

    @Test(
        "a host that was down may have a number that the others gave, and they are renumbered",
        arguments: [
            148_257_777_063_501, 148_257_777_063_547, 148_257_777_063_720, 160_280_965_155_016,
        ] as [UInt64])
    func down(seed: UInt64) {
        var world = SequenceWorld(SequenceWorldSettings(seed: seed))
        world.runToEnd()
        #expect(world.violation == nil, "\(seed)")
        #expect(world.figures.splits == 0 && world.figures.renumberings > 0, "\(seed)")
    }

    @Test(
        "worlds in which a view is slow to form, or ends while a number is told",
        arguments: [186_173_218_439_558, 186_173_218_439_594, 186_173_218_440_694] as [UInt64])
    func views(seed: UInt64) {
        var world = SequenceWorld(SequenceWorldSettings(seed: seed))
        world.runToEnd()
        #expect(world.violation == nil, "\(seed)")
    }

    @Test("hosts that part and meet agree in the end on who has which number", arguments: 1...12)
    func worlds(seed: Int) {
        var world = SequenceWorld(SequenceWorldSettings(seed: UInt64(seed)))
        world.runToEnd()
        #expect(world.violation == nil, "\(seed)")
    }
}
