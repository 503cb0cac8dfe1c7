import ArgumentParser
import HoldfastSimulation

/// Runs worlds by their seeds.
struct RunWorlds: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs worlds full of random faults, by their seeds.",
        discussion: """
            One seed stands for one world: its hosts, timers, faults and users. The same seed \
            gives the same trace, whose hash is printed. Hash and verdict of many worlds do not \
            depend on --jobs.

            With --seed, every event is printed as one line, in columns: virtual seconds; host \
            ('*' for the world); subject (agent, guard, child, disk, event, host, net, user, \
            world, end); what happened.

            With --seeds or --random, only worlds that broke a promise are printed, with the end \
            of their transcript and the command that replays them; then a summary: the virtual \
            time lived through, every fault by its kind, how many claims, launches and failovers \
            there were, the longest failover, the longest that a world took to come to order \
            after its last fault, and the hash of all. How far it has come is told on standard \
            error: in place on a terminal, elsewhere every ten seconds.

            Exit status: 0 if every promise was kept, 1 if one was broken, 64 for a wrong option.
            """)

    @OptionGroup var choice: SeedOptions

    @OptionGroup var world: WorldOptions

    @OptionGroup var sweep: SweepOptions

    func validate() throws {
        try self.choice.validate(with: self.sweep)
    }

    func run() async throws {
        if let seed = self.choice.seed {
            try self.runOne(seed)
        } else if let seeds = self.choice.range() {
            try await self.runMany(seeds)
        }
    }

    private func runOne(_ seed: UInt64) throws {
        var settings = self.world.settings(seed: seed)
        settings.keepsTranscript = true
        var world = World(settings)
        world.runToEnd()
        for line in world.transcript.lines { print(line) }
        Summary.print(world.figures)
        print("hash \(Summary.hexadecimal(world.transcript.hash))")
        guard let violation = world.violation else { return }
        print("seed \(seed): \(violation)")
        throw ExitCode.failure
    }

    private func runMany(_ seeds: SeedRange) async throws {
        let verdict = await Sweep(seeds.range, self.world, self.sweep).run()
        verdict.print()
        if verdict.brokenCount > 0 { throw ExitCode.failure }
    }
}
