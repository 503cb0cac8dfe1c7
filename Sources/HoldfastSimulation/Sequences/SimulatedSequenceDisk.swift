import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// The store of a simulated host: rows, and writes that are on their way to them.
struct SimulatedSequenceDisk: Sendable {
    struct Pending: Sendable {
        var number: UInt64
        var writes: [SequenceWrite]
    }

    struct Span: Sendable {
        var range: ClosedRange<UInt64>
        var ballot: Ballot
    }

    private(set) var rows: [[UInt8]: [UInt8]] = [:]
    /// Those that are the same on all hosts in the end.
    private(set) var shared: [[UInt8]: [UInt8]] = [:]
    private(set) var pending: [Pending] = []
    var isFull = false
    var latency: Duration = Self.quick
    static let quick: Duration = .microseconds(200)

    /// Until when nobody can expect quick answers.
    var troubledUntil = VirtualTime.zero

    /// Which numbers were ever this host's own, and which of them turned out not to be.
    private(set) var owned: [SequenceName: Set<UInt64>] = [:]
    private(set) var lost: [SequenceName: Set<UInt64>] = [:]
    /// Chunks with numbers that are still to be replaced.
    private(set) var losing: Set<[UInt8]> = []
    /// What it knows to be given, by the key of the row.
    private(set) var given: [SequenceName: [[UInt8]: Span]] = [:]

    mutating func submit(_ writes: [SequenceWrite], _ number: UInt64) {
        self.pending.append(Pending(number: number, writes: writes))
    }

    /// Makes the oldest write durable.
    mutating func commitFirst() {
        guard !self.pending.isEmpty else { return }
        for write in self.pending.removeFirst().writes {
            self.rows[write.key] = write.value
            if StoredNumbers.isShared(key: write.key) { self.shared[write.key] = write.value }
            self.note(write)
        }
    }

    /// Everything on its way is gone.
    mutating func dropPending() { self.pending = [] }

    /// Rows in an order that depends on nothing but them.
    var memory: [SequenceWrite] {
        self.rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { SequenceWrite(key: $0.key, value: $0.value) }
    }

    /// Under which ballot a number was given first, as far as it knows; `nil`: it was not.
    func ballot(of number: UInt64, in name: SequenceName) -> Ballot? {
        self.given[name]?.values.first { $0.range.contains(number) }?.ballot
    }

    private mutating func note(_ write: SequenceWrite) {
        switch StoredNumbers(write) {
        case .given(let name, let range, let ballot):
            self.given[name, default: [:]][write.key] = Span(range: range, ballot: ballot)
        case .own(let name, _, let numbers): self.owned[name, default: []].formUnion(numbers)
        case .lost(let name, _, let numbers):
            self.lost[name, default: []].formUnion(numbers)
            if numbers.isEmpty {
                self.losing.remove(write.key)
            } else {
                self.losing.insert(write.key)
            }
        case nil:
            // Without a value a span can't be read: it is gone.
            for name in self.given.keys { self.given[name]?[write.key] = nil }
        }
    }
}
