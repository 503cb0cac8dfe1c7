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
            Self.core(.c5SweptHoldingIsOver, "a value is bound to a key that was swept", .liveness)
            {
                var host = LoneNode()
                var record = EntryRecord()
                (record.value, record.token) = ([1], 5)
                record.bindings = Bindings(key: BoundKey(key: Self.key, token: 3))
                let row = LoneNode.row(LoneNode.entry.register, 5, record.bytes)
                func isEnding() -> Bool {
                    host.said(to: 1).contains {
                        if case .prepare(_, row.register, _) = $0 { true } else { false }
                    }
                }
                host.hear(.chosen(row.register, row.accepted), from: 1)
                host.wait(milliseconds: 1000)
                let attempt = host.last(to: 1) {
                    if case .read(let attempt, .key(Self.key)) = $0 { attempt } else { nil }
                }
                let isEarly = isEnding()
                host.hear(.report(attempt: attempt ?? 0, accepted: nil), from: 1)
                host.wait(milliseconds: 300)
                return !isEarly && isEnding()
            },
            Self.core(.c5CopyBeginsCount, "a value with a time is copied in a sweep", .boundIsKept)
            {
                var host = LoneNode()
                var record = EntryRecord()
                (record.value, record.token) = ([1], 5)
                record.bindings = Bindings(until: .seconds(1))
                host.wait(milliseconds: 2000)
                host.seal(for: [0, 1, 2])
                host.fetch([LoneNode.row(LoneNode.entry.register, 5, record.bytes)], from: 1)
                host.hear(.wouldExpire(attempt: 7, LoneNode.entry, 5), from: 1)
                return host.said(to: 1).contains(.wouldExpireAnswer(attempt: 7, false))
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
