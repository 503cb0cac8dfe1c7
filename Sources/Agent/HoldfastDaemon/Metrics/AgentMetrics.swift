/// The agent's counters since startup and its current queue lengths, which are exported as
/// Prometheus metrics.
package struct AgentMetrics: Hashable, Sendable {
    /// The upper bounds of the `lateness` histogram buckets, in seconds.
    package static let latenessBounds: [Double] = [0.01, 0.05, 0.25, 1, 5, 30, 300]

    /// The number of events, by kind.
    package var events: [String: UInt64] = [:]
    /// The number of completed runs, by result.
    ///
    /// Every result starts at zero, so that its first occurrence shows as an increase.
    package var runs: [String: UInt64] = ["succeeded": 0, "failed": 0, "lost": 0, "stopped": 0]
    /// The cumulative histogram of how late scheduled runs started.
    ///
    /// It has one count for each bound, followed by the total.
    package private(set) var lateness = [UInt64](repeating: 0, count: latenessBounds.count + 1)
    /// The sum of all observations in the `lateness` histogram, in seconds.
    package private(set) var latenessSumSeconds = 0.0
    package var commits: UInt64 = 0
    /// The lengths of the agent's internal queues, by name.
    package var queueLengths: [String: Int] = [:]

    package init() {}

    package mutating func recordTickLateness(seconds: Double) {
        self.latenessSumSeconds += seconds
        let first = Self.latenessBounds.count { $0 < seconds }
        for index in first..<self.lateness.count { self.lateness[index] += 1 }
    }
}
