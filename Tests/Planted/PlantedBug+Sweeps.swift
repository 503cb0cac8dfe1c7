import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mistakes in forgetting what was deleted (X1 to X3).
extension PlantedBug {
    static var aboutSweeps: [PlantedBug] {
        [
            Self.core(
                .x1ChosenAtThatBallot, "a deletion that may not be chosen is not swept",
                .linearizable
            ) {
                let deleted = Self.deleted()
                // Others have a value between the two.
                let again = LoneNode.row(deleted.register, 9, deleted.accepted.value)
                return Self.sweeps(deleted) && !Self.sweeps(deleted, accepting: again)
            },
            Self.core(.x2FenceIsKept, "the fence of a deleted value is not swept", .tokensRise) {
                Self.sweeps(Self.deleted()) && !Self.sweeps(Self.deleted(fence: 3))
            },
            Self.core(.x2LastTickIsKept, "the last tick of a deleted job is not swept", .oneFate) {
                var record = KeyRecord()
                let plain = LoneNode.row(.key(Self.key), 5, record.bytes)
                record.schedule = ScheduleState(since: WallTime(milliseconds: 1))
                return Self.sweeps(plain)
                    && !Self.sweeps(LoneNode.row(.key(Self.key), 5, record.bytes))
            },
            Self.core(
                .x3ForgottenStaysSo, "who slept through a sweep is not believed", .linearizable
            ) {
                var host = LoneNode()
                host.seal(for: [0, 1, 2])
                host.fetch(from: 1)
                let old = LoneNode.value
                let new = LoneNode.row(old.register, 2000, old.accepted.value)
                let isKnown = [old, new].map { row in
                    host.hear(.chosen(row.register, row.accepted), from: 2)
                    return host.node.knowledge.entries[LoneNode.entry] != nil
                }
                return isKnown == [false, true]
            },
        ]
    }

    private static func deleted(fence: Token = 0) -> Row {
        var record = EntryRecord()
        (record.end, record.fence) = (.deleted, fence)
        return LoneNode.row(LoneNode.entry.register, 5, record.bytes)
    }

    /// Whether a change to the same voters takes a chosen record off the disk.
    private static func sweeps(_ chosen: Row, accepting later: Row? = nil) -> Bool {
        var host = LoneNode()
        host.accept(chosen)
        host.hear(.chosen(chosen.register, chosen.accepted), from: 1)
        if let later { host.accept(later) }
        host.seal(for: [0, 1, 2])
        host.fetch(from: 1)
        return host.disk.registers[chosen.register] == nil
    }
}
