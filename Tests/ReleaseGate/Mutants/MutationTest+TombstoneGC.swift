import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for the garbage collection of tombstones (X1 to X3, C5).
extension MutationTest {
    static var tombstoneTests: [MutationTest] {
        [
            Self.unit(
                .x1ChosenAtThatBallot, "a tombstone that may not be chosen is kept",
                .linearizable
            ) {
                let deleted = Self.tombstone()
                // Other voters may store a value at a ballot between the two tombstones.
                let again = SingleNodeHarness.row(deleted.register, 9, deleted.accepted.value)
                return Self.isCollected(deleted) && !Self.isCollected(deleted, accepting: again)
            },
            Self.unit(
                .x1LeftoverIsWrittenBack, "a tombstone that only this voter has is written back",
                .deletionsAreSeen
            ) {
                var host = SingleNodeHarness()
                let leftover = Self.tombstone()
                host.accept(leftover)
                host.seal(for: [0, 1, 2])
                host.transfer(from: 1)
                host.handle(.requested(1, .readEntry(SingleNodeHarness.entry, within: nil)))
                let attempt = host.lastSent(to: 1) {
                    if case .read(let attempt, leftover.register) = $0 { attempt } else { nil }
                }
                for other in 1...2 {
                    host.receive(.readResponse(attempt: attempt ?? 0, accepted: nil), from: other)
                }
                return (host.messages(to: 1) + host.messages(to: 2)).contains {
                    if case .prepare(_, leftover.register, _) = $0 { true } else { false }
                }
            },
            Self.unit(.x2FenceIsKept, "the fence of a deleted value is kept", .tokensIncrease) {
                Self.isCollected(Self.tombstone()) && !Self.isCollected(Self.tombstone(fence: 3))
            },
            Self.unit(
                .x2LastTickIsKept, "the last tick of a deleted job is kept", .oneOutcomePerTick
            ) {
                var record = KeyRecord()
                let plain = SingleNodeHarness.row(.key(Self.key), 5, record.bytes)
                record.schedule = ScheduleState(since: WallTime(milliseconds: 1))
                return Self.isCollected(plain)
                    && !Self.isCollected(SingleNodeHarness.row(.key(Self.key), 5, record.bytes))
            },
            Self.unit(
                .x3CollectedStaysDeleted, "a record from before a collection is ignored",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                host.seal(for: [0, 1, 2])
                host.transfer(from: 1)
                let old = SingleNodeHarness.valueRow
                let new = SingleNodeHarness.row(old.register, 2000, old.accepted.value)
                let isKnown = [old, new].map { row in
                    host.receive(.chosen(row.register, row.accepted), from: 2)
                    return host.node.value.cache.entries[SingleNodeHarness.entry] != nil
                }
                return isKnown == [false, true]
            },
            Self.unit(.c5CollectedHoldingHasEnded, "a value is bound to a collected key", .liveness)
            {
                var host = SingleNodeHarness()
                var record = EntryRecord()
                (record.value, record.token) = ([1], 5)
                record.bindings = EntryLifetimeBindings(
                    key: EntryBoundKeyHolding(key: Self.key, token: 3))
                let row = SingleNodeHarness.row(SingleNodeHarness.entry.register, 5, record.bytes)
                func proposesDeletion() -> Bool {
                    host.messages(to: 1).contains {
                        if case .prepare(_, row.register, _) = $0 { true } else { false }
                    }
                }
                host.receive(.chosen(row.register, row.accepted), from: 1)
                host.advance(milliseconds: 1000)
                let attempt = host.lastSent(to: 1) {
                    if case .read(let attempt, .key(Self.key)) = $0 { attempt } else { nil }
                }
                let isEarly = proposesDeletion()
                host.receive(.readResponse(attempt: attempt ?? 0, accepted: nil), from: 1)
                host.advance(milliseconds: 300)
                return !isEarly && proposesDeletion()
            },
            Self.unit(
                .c5TransferStartsTTL, "a value with a TTL is copied in a collection",
                .noEarlyDeletion
            ) {
                var host = SingleNodeHarness()
                var record = EntryRecord()
                (record.value, record.token) = ([1], 5)
                record.bindings = EntryLifetimeBindings(timeToLive: .seconds(1))
                host.advance(milliseconds: 2000)
                host.seal(for: [0, 1, 2])
                host.transfer(
                    [SingleNodeHarness.row(SingleNodeHarness.entry.register, 5, record.bytes)],
                    from: 1)
                host.receive(.preExpire(attempt: 7, SingleNodeHarness.entry, 5), from: 1)
                return host.messages(to: 1).contains(.preExpireResponse(attempt: 7, false))
            },
        ]
    }

    private static func tombstone(fence: Token = 0) -> RegisterRow {
        var record = EntryRecord()
        (record.deletionCause, record.fence) = (.deleted, fence)
        return SingleNodeHarness.row(SingleNodeHarness.entry.register, 5, record.bytes)
    }

    /// Returns whether a reconfiguration to the same voters removes the chosen record from the
    /// disk.
    private static func isCollected(_ chosen: RegisterRow, accepting later: RegisterRow? = nil)
        -> Bool
    {
        var host = SingleNodeHarness()
        host.accept(chosen)
        host.receive(.chosen(chosen.register, chosen.accepted), from: 1)
        if let later { host.accept(later) }
        host.seal(for: [0, 1, 2])
        host.transfer(from: 1)
        return host.disk.registers[chosen.register] == nil
    }
}
