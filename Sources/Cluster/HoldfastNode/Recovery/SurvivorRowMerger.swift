import HoldfastCore
import HoldfastPaxos

/// Merges the rows of the hosts that survived the loss of a majority into the newest state (R11).
///
/// Hosts with the newest version store everything that was chosen before that version. A row from a
/// host with an older version therefore counts only if its ballot shows that it was written later.
/// Any other such row may belong to a register that was deleted and garbage collected.
struct SurvivorRowMerger: Sendable {
    private var versions: [UInt64: SortedMap<RegisterID, Accepted>] = [:]
    private var newest: (version: UInt64, floor: UInt64) = (0, 0)
    /// The highest counter that any survivor has promised or accepted.
    private(set) var ceiling: UInt64 = 0
    /// Whether the newest version may lack what an older one has chosen, so that all rows count (V7).
    var hasDiverged = false

    /// Adds the rows of a host with the given completeness mark.
    ///
    /// Without a mark, the version of the rows is unknown.
    mutating func add(_ rows: [RegisterRow], mark: ReplicaFreshnessMark?, ceiling: UInt64 = 0) {
        self.ceiling = max(self.ceiling, ceiling)
        if let mark, mark.version >= self.newest.version {
            let isSame = mark.version == self.newest.version
            self.newest = (mark.version, isSame ? min(mark.floor, self.newest.floor) : mark.floor)
        }
        for row in rows {
            Self.keepNewest(
                row.accepted, row.register, in: &self.versions[mark?.version ?? 0, default: .init()]
            )
        }
    }

    var merged: SortedMap<RegisterID, Accepted> {
        var merged = self.versions[self.newest.version] ?? SortedMap()
        for version in self.versions.keys.sorted() where version < self.newest.version {
            let floor = self.hasDiverged ? 0 : self.newest.floor
            for (register, accepted) in self.versions[version] ?? SortedMap() {
                // mutant r11OldRowsAreExcluded: true
                guard accepted.ballot.counter > floor else { continue }
                Self.keepNewest(accepted, register, in: &merged)
            }
        }
        return merged
    }

    private static func keepNewest(
        _ accepted: Accepted, _ register: RegisterID,
        in rows: inout SortedMap<RegisterID, Accepted>
    ) {
        if rows[register].map({ $0.ballot < accepted.ballot }) ?? true { rows[register] = accepted }
    }
}
