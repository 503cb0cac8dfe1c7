/// What an agent has counted since its start, and what waits there now.
package struct HostFigures: Hashable, Sendable {
    /// The upper bounds of the buckets of `lateness`, in seconds.
    package static let latenessBounds: [Double] = [0.01, 0.05, 0.25, 1, 5, 30, 300]

    /// By kind.
    package var events: [String: UInt64] = [:]
    /// By how they ended; each is there from the start, so that the first one is a rise.
    package var runs: [String: UInt64] = ["succeeded": 0, "failed": 0, "lost": 0, "stopped": 0]
    /// How many ticks began at most so late as each bound says, and how many in all.
    package private(set) var lateness = [UInt64](repeating: 0, count: latenessBounds.count + 1)
    /// In seconds.
    package private(set) var latenessSum = 0.0
    package var commits: UInt64 = 0
    /// Their lengths, by name.
    package var queues: [String: Int] = [:]

    package init() {}

    package mutating func countTick(late seconds: Double) {
        self.latenessSum += seconds
        let first = Self.latenessBounds.count { $0 < seconds }
        for index in first..<self.lateness.count { self.lateness[index] += 1 }
    }
}
