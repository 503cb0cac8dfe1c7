import HoldfastCore
import HoldfastPaxos

/// Merges the rows of the hosts that survived the loss of a majority into the newest state (R11).
///
/// Hosts with the newest version store everything that was chosen before that version. A row from a
/// host with an older version therefore counts only if its ballot shows that it was written later.
/// Any other such row may belong to a register that was deleted and garbage collected.
struct SurvivorRowMerger: Sendable {
    /// The versions that have started from a restored store, and the ceiling of that store (V7).
    struct Fork: Sendable {
        let versions: ClosedRange<UInt64>
        let floor: UInt64
    }

    private var versions: [UInt64: SortedMap<RegisterID, Accepted>] = [:]
    private var floors: [UInt64: UInt64] = [0: 0]
    /// The highest counter that any survivor has promised or accepted.
    private(set) var ceiling: UInt64 = 0
    /// The versions that may lack what an older one has chosen, and so never count as the newest.
    var fork: Fork?
    /// A register that the recovered cluster must not have.
    var dropped: RegisterID?

    /// Adds the rows of a host with the given completeness mark.
    ///
    /// Without a mark, the version of the rows is unknown.
    mutating func add(_ rows: [RegisterRow], mark: ReplicaFreshnessMark?, ceiling: UInt64 = 0) {
        self.ceiling = max(self.ceiling, ceiling)
        if let mark {
            self.floors[mark.version] = min(mark.floor, self.floors[mark.version] ?? .max)
        }
        for row in rows {
            Self.keepNewest(
                row.accepted, row.register, in: &self.versions[mark?.version ?? 0, default: .init()]
            )
        }
    }

    var merged: SortedMap<RegisterID, Accepted> {
        let newest = self.floors.keys.filter { self.fork?.versions.contains($0) != true }.max() ?? 0
        var merged = self.versions[newest] ?? SortedMap()
        for version in self.versions.keys.sorted() where version != newest {
            var floor = self.floors[newest] ?? 0
            if let fork = self.fork, fork.versions.contains(version) {
                floor = min(floor, fork.floor)
            }
            for (register, accepted) in self.versions[version] ?? SortedMap() {
                // mutant r11OldRowsAreExcluded: true
                guard accepted.ballot.counter > floor else { continue }
                Self.keepNewest(accepted, register, in: &merged)
            }
        }
        if let register = self.dropped { merged[register] = nil }
        return merged
    }

    private static func keepNewest(
        _ accepted: Accepted, _ register: RegisterID,
        in rows: inout SortedMap<RegisterID, Accepted>
    ) {
        if rows[register].map({ $0.ballot < accepted.ballot }) ?? true { rows[register] = accepted }
    }
}
