import HoldfastCore

/// The size, workload and fault rates of a sequence simulation.
package struct SequenceSimulationSettings: Sendable {
    package var seed: UInt64
    package var hostCount: Int
    /// The duration of the phase with faults and client requests.
    package var faultPhase: Duration = .seconds(20)
    package var recordsTrace = false

    /// The probability that a message is lost.
    package var loss = 0.0
    /// The probability that a message is delivered twice.
    package var duplication = 0.0
    /// The probability that a message is delayed by up to four seconds.
    package var longDelays = 0.0
    /// The maximum normal latency of a message.
    package var delay: Duration = .milliseconds(2)

    /// The mean time between partitions, or `nil` for none.
    ///
    /// The next five fields specify other faults in the same way.
    package var partitions: Duration?
    package var oneWayCuts: Duration?
    package var restarts: Duration?
    package var fullDisks: Duration?
    package var slowDisks: Duration?
    package var lostDisks: Duration?

    /// The probability that an agent crashes immediately after a step.
    package var crashAfterStep = 0.0
    /// The mean time between two client requests on one host.
    package var thinkTime: Duration = .milliseconds(100)
    /// The time before clients start to send requests, during which the hosts may sleep (N13).
    package var idlePhase: Duration = .zero
    package var sequenceCount = 1
    /// The maximum count of numbers in one request.
    package var maximumCount = 3

    /// Creates settings without faults.
    package init(faultFree seed: UInt64, hostCount: Int) {
        self.seed = seed
        self.hostCount = hostCount
    }

    /// Returns settings in which agent restarts are the only faults.
    package static func restarts(seed: UInt64) -> SequenceSimulationSettings {
        var settings = SequenceSimulationSettings(faultFree: seed, hostCount: 3 + Int(seed % 3))
        settings.restarts = .milliseconds(1500)
        settings.thinkTime = .milliseconds(20)
        return settings
    }

    /// Whether running hosts always reach each other without long delays.
    var keepsHostsConnected: Bool {
        self.partitions == nil && self.oneWayCuts == nil && self.slowDisks == nil
            && self.fullDisks == nil && self.lostDisks == nil && self.loss == 0
            && self.longDelays == 0
    }

    /// Derives settings from a seed, with a random subset of the fault kinds enabled.
    package init(seed: UInt64) {
        var random = SeededRandom(seed: seed ^ 0x5E9)
        self.init(faultFree: seed, hostCount: 2 + random.below(6))
        func maybe(_ low: Duration, _ high: Duration, _ chance: Double) -> Duration? {
            let duration = random.between(low, high)
            return random.chance(chance) ? duration : nil
        }
        self.partitions = maybe(.seconds(1), .seconds(8), 0.85)
        self.oneWayCuts = maybe(.seconds(2), .seconds(10), 0.4)
        self.restarts = maybe(.seconds(1), .seconds(10), 0.5)
        self.fullDisks = maybe(.seconds(3), .seconds(10), 0.25)
        self.slowDisks = maybe(.seconds(3), .seconds(10), 0.25)
        self.lostDisks = maybe(.seconds(5), .seconds(20), 0.2)
        self.loss = random.pick([0, 0, 0.01, 0.1])
        self.duplication = random.pick([0, 0.01, 0.1])
        self.longDelays = random.pick([0, 0, 0.01, 0.05])
        self.delay = random.pick([.milliseconds(1), .milliseconds(5), .milliseconds(40)])
        self.crashAfterStep = random.pick([0, 0, 0.0005, 0.002])
        self.thinkTime = random.pick([.milliseconds(50), .milliseconds(150), .milliseconds(500)])
        self.sequenceCount = random.pick([1, 1, 2, 10])
        self.maximumCount = random.pick([1, 3, 20])
        // The seeds of the regression tests have none of these remainders.
        self.idlePhase = [3: .seconds(3), 5: .seconds(10)][seed % 7] ?? .zero
    }
}
