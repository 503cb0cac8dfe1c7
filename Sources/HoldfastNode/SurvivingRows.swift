import HoldfastCore
import HoldfastPaxos

/// Merges the rows of the hosts that survived a loss into the newest state (R11).
///
/// Hosts of the newest version have everything that was chosen before that version. A row of an older
/// host therefore counts only if its ballot shows that it was written later. Any other such row may
/// belong to a register that was deleted, and whose tombstone was collected.
struct SurvivingRows: Sendable {
    private var versions: [UInt64: OrderedMap<RegisterID, Accepted>] = [:]
    private var newest: (version: UInt64, floor: UInt64) = (0, 0)
    /// The greatest counter that a survivor has promised or accepted.
    private(set) var ceiling: UInt64 = 0

    /// Adds rows of a host with this mark; without a mark, their version is unknown.
    mutating func add(_ rows: [Row], mark: DataMark?, ceiling: UInt64 = 0) {
        self.ceiling = max(self.ceiling, ceiling)
        if let mark, mark.version >= self.newest.version {
            let isSame = mark.version == self.newest.version
            self.newest = (mark.version, isSame ? min(mark.floor, self.newest.floor) : mark.floor)
        }
        for row in rows {
            Self.keep(
                row.accepted, row.register, in: &self.versions[mark?.version ?? 0, default: .init()]
            )
        }
    }

    var merged: OrderedMap<RegisterID, Accepted> {
        var merged = self.versions[self.newest.version] ?? OrderedMap()
        for version in self.versions.keys.sorted() where version < self.newest.version {
            for (register, accepted) in self.versions[version] ?? OrderedMap() {
                // mutant r11OldRowsStayOut: true
                guard accepted.ballot.counter > self.newest.floor else { continue }
                Self.keep(accepted, register, in: &merged)
            }
        }
        return merged
    }

    private static func keep(
        _ accepted: Accepted, _ register: RegisterID,
        in rows: inout OrderedMap<RegisterID, Accepted>
    ) {
        if rows[register].map({ $0.ballot < accepted.ballot }) ?? true { rows[register] = accepted }
    }
}
