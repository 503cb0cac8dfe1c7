import HoldfastCore

/// The log of a host's numbers that were lost to another host, and of their replacements.
///
/// The log is run-length encoded. A run is a range of consecutive numbers that another such range
/// replaced at the same time.
struct RenumberingLog: Hashable, Sendable {
    struct Run: Hashable, Sendable {
        var first: Renumbering
        var count: UInt64 = 1

        var last: Renumbering { self[self.count - 1] }

        subscript(offset: UInt64) -> Renumbering {
            Renumbering(
                position: self.first.position + offset, old: self.first.old + offset,
                new: self.first.new + offset, time: self.first.time)
        }
    }

    /// The runs, keyed by their last log position.
    private var runs = SortedMap<UInt64, Run>()
    /// Maps the last replaced number of each run to the run's last log position.
    private var replaced = SortedMap<UInt64, UInt64>()

    /// The position of the latest renumbering, which equals the length of the log.
    private(set) var lastPosition: UInt64 = 0

    /// The run that ends at `position`, if any.
    subscript(through position: UInt64) -> Run? { self.runs[position] }

    mutating func insert(_ run: Run) {
        let last = run.last
        self.runs[last.position] = run
        self.replaced[last.old] = last.position
        self.lastPosition = max(self.lastPosition, last.position)
    }

    /// Returns up to `limit` renumberings after `position` and through `end`, oldest first.
    func between(_ position: UInt64, _ end: UInt64, limit: Int) -> [Renumbering] {
        var found: [Renumbering] = []
        self.runs.walk(after: position) { _, run in
            let start = max(position + 1, run.first.position) - run.first.position
            for offset in start..<run.count {
                let renumbering = run[offset]
                guard renumbering.position <= end, found.count < limit else { return false }
                found.append(renumbering)
            }
            return true
        }
        return found
    }

    /// Returns the renumbering that replaced `number`, or `nil` if the number was not replaced.
    func successor(of number: UInt64) -> Renumbering? {
        var found: Renumbering?
        self.replaced.walk(after: number - 1) { _, position in
            if let run = self.runs[position], run.first.old <= number {
                found = run[number - run.first.old]
            }
            return false
        }
        return found
    }
}
