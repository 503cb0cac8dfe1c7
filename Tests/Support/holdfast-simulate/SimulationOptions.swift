import ArgumentParser
import HoldfastPaxos
import HoldfastSimulation

/// The command-line options that apply to the simulation of every seed.
struct SimulationOptions: ParsableArguments {
    @Option(help: "The duration of fault injection in virtual seconds, 1 to 86400.")
    var seconds: Int = 60

    @Option(help: "The fault profile. Only 'mixed' uses --seconds.")
    var profile = FaultProfile.mixed

    @Option(help: "The engine: builtin, or etcd for a simulated external store.")
    var engine = Engine.builtin

    @Flag(help: "Let the third host join as a witness.")
    var witness = false

    func validate() throws {
        guard (1...86_400).contains(self.seconds) else {
            throw ValidationError("--seconds must be 1 to 86400, not \(self.seconds)")
        }
    }

    func settings(seed: UInt64) -> SimulationSettings {
        var settings = self.profile.settings(seed: seed)
        if self.profile == .mixed { settings.faultPhase = .seconds(self.seconds) }
        if self.witness { settings.hasWitness = true }
        return settings.on(self.engine)
    }

    /// Returns the command line that replays the simulation of `seed`.
    func replayCommand(_ seed: UInt64) -> String {
        "holdfast-simulate --seed \(seed) "
            + (self.profile == .mixed
                ? "--seconds \(self.seconds)" : "--profile \(self.profile)")
            + (self.engine == .builtin ? "" : " --engine \(self.engine)")
            + (self.witness ? " --witness" : "")
    }
}

extension FaultProfile: ExpressibleByArgument {}

extension Engine: ExpressibleByArgument {
    package init?(argument: String) {
        guard let engine = Self.allCases.first(where: { "\($0)" == argument }) else { return nil }
        self = engine
    }

    package static var allValueStrings: [String] { Self.allCases.map(\.description) }
}
