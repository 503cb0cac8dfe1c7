import HoldfastSimulation

/// Many worlds, each on whatever thread is free, judged in the order of their seeds.
///
/// So what is said of them does not depend on how many ran at the same time.
struct Sweep {
    private let seeds: ClosedRange<UInt64>
    private let world: WorldOptions
    private let options: SweepOptions

    init(_ seeds: ClosedRange<UInt64>, _ world: WorldOptions, _ options: SweepOptions) {
        self.seeds = seeds
        self.world = world
        self.options = options
    }

    /// On the main thread, which has little to do: the worlds are on others.
    @MainActor
    func run() async -> Findings {
        var findings = Findings(self.seeds, self.world, stops: self.options.stop)
        let clock = ContinuousClock()
        let end = self.options.limit.map { clock.now + $0 }
        await withTaskGroup(of: Outcome.self) { [world, options] group in
            var waiting = self.seeds.makeIterator()
            func begin() {
                if let end, clock.now >= end { return }
                guard let seed = waiting.next() else { return }
                group.addTask { Outcome(of: seed, world, runsTwice: options.check) }
            }
            for _ in 0..<options.jobCount { begin() }
            while let outcome = await group.next() {
                findings.take(outcome)
                if findings.isOver { break }
                begin()
            }
            group.cancelAll()
        }
        findings.finish()
        return findings
    }
}
