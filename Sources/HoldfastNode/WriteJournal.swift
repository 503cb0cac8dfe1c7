import HoldfastCore
import HoldfastPaxos

/// The registers that this process wrote last, by the numbers of the writes.
///
/// A voter of the next version asks for what is new since its last question (M5). Without the journal
/// each answer would need a look at all registers.
struct WriteJournal: Sendable {
    private static let limit = 4096

    private var entries: [(write: UInt64, register: RegisterID)] = []
    /// Everything after this write is in the journal; `nil`: nothing was written yet.
    private var start: UInt64?
    /// How many entries were ever added: the position after the newest one.
    private(set) var end: UInt64 = 0

    mutating func note(_ writes: [DurableWrite], number: UInt64) {
        self.start = self.start ?? number - 1
        for write in writes {
            guard case .accepted(let register, _) = write else { continue }
            self.entries.append((number, register))
            self.end += 1
        }
        // Half of it is cut at once: each cut moves all that is left.
        guard self.entries.count > Self.limit else { return }
        let cut = self.entries[self.entries.count - Self.limit / 2 - 1].write
        self.start = cut
        self.entries.removeAll { $0.write <= cut }
    }

    /// At most `limit` entries from `position` on, oldest first; `nil` if that position was cut off.
    func registers(from position: UInt64, limit: Int) -> [RegisterID]? {
        guard position <= self.end, self.end - position <= self.entries.count else { return nil }
        return self.entries.suffix(Int(self.end - position)).prefix(limit).map(\.register)
    }

    /// The registers written after `write`, in order; `nil` if the journal begins later.
    func registers(after write: UInt64) -> [RegisterID]? {
        guard let start = self.start, write >= start else { return nil }
        let first = self.entries.partitioningIndex { $0.write > write }
        return Set(self.entries[first...].map(\.register)).sorted()
    }
}

extension Array {
    /// The first index whose element fulfils the condition, which all after it do as well.
    fileprivate func partitioningIndex(where isAfter: (Element) -> Bool) -> Int {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if isAfter(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
