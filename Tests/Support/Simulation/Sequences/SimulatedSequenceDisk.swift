import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// The sequence store of a simulated host: its durable rows and its pending writes.
struct SimulatedSequenceDisk: Sendable {
    struct PendingBatch: Sendable {
        var number: UInt64
        var writes: [IDSequenceStoreWrite]
    }

    struct AllocatedRange: Sendable {
        var range: ClosedRange<UInt64>
        var ballot: Ballot
    }

    private(set) var rows: [[UInt8]: [UInt8]] = [:]
    /// The replicated rows, which must eventually be equal on all hosts.
    private(set) var shared: [[UInt8]: [UInt8]] = [:]
    private(set) var pending: [PendingBatch] = []
    var isFull = false
    var latency: Duration = Self.normalLatency
    static let normalLatency: Duration = .microseconds(200)

    /// The time until which a disk fault excuses slow responses.
    var degradedUntil = VirtualTime.zero

    /// All numbers that this host has ever owned, by sequence.
    private(set) var owned: [IDSequenceName: Set<UInt64>] = [:]
    /// The owned numbers that turned out to be duplicates, by sequence.
    private(set) var lost: [IDSequenceName: Set<UInt64>] = [:]
    /// The keys of the rows that list duplicates that have not been replaced yet.
    private(set) var chunksWithDuplicates: Set<[UInt8]> = []
    /// The number ranges that this host knows to be allocated, by sequence and row key.
    private(set) var allocated: [IDSequenceName: [[UInt8]: AllocatedRange]] = [:]

    mutating func submit(_ writes: [IDSequenceStoreWrite], _ number: UInt64) {
        self.pending.append(PendingBatch(number: number, writes: writes))
    }

    /// Makes the oldest pending batch durable.
    mutating func commitFirst() {
        guard !self.pending.isEmpty else { return }
        for write in self.pending.removeFirst().writes {
            self.rows[write.key] = write.value
            if DecodedSequenceRow.isShared(key: write.key) {
                self.shared[write.key] = write.value
            }
            self.index(write)
        }
    }

    /// Discards all pending writes.
    mutating func dropPending() { self.pending = [] }

    /// The durable rows, sorted by key for determinism.
    var sortedRows: [IDSequenceStoreWrite] {
        self.rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { IDSequenceStoreWrite(key: $0.key, value: $0.value) }
    }

    /// Returns the lowest ballot under which this host knows `number` to be allocated, or `nil` if
    /// there is none.
    func ballot(of number: UInt64, in name: IDSequenceName) -> Ballot? {
        self.allocated[name]?.values.first { $0.range.contains(number) }?.ballot
    }

    private mutating func index(_ write: IDSequenceStoreWrite) {
        switch DecodedSequenceRow(write) {
        case .allocated(let name, let range, let ballot):
            self.allocated[name, default: [:]][write.key] = AllocatedRange(
                range: range, ballot: ballot)
        case .owned(let name, _, let numbers): self.owned[name, default: []].formUnion(numbers)
        case .lost(let name, _, let numbers):
            self.lost[name, default: []].formUnion(numbers)
            if numbers.isEmpty {
                self.chunksWithDuplicates.remove(write.key)
            } else {
                self.chunksWithDuplicates.insert(write.key)
            }
        case nil:
            // A write without a value cannot be decoded. It deletes the range with that key.
            for name in self.allocated.keys { self.allocated[name]?[write.key] = nil }
        }
    }
}
