import HoldfastCore
import HoldfastPaxos

/// An in-memory journal of the registers that this agent wrote most recently, ordered by write
/// number.
///
/// A voter of the next version requests the changes since its last request (M5). Without the
/// journal, each response would need a scan of all registers.
struct RecentRegisterWriteJournal: Sendable {
    private static let limit = 4096

    private var entries: [(write: UInt64, register: RegisterID)] = []
    /// The write number after which the journal is complete, or `nil` if nothing was written yet.
    private var start: UInt64?
    /// The position after the newest entry, which equals the number of entries ever added.
    private(set) var end: UInt64 = 0

    mutating func record(_ writes: [DurableAcceptorWrite], number: UInt64) {
        self.start = self.start ?? number - 1
        for write in writes {
            guard case .accepted(let register, _) = write else { continue }
            self.entries.append((number, register))
            self.end += 1
        }
        // Half of the journal is truncated at once, because each truncation moves all remaining
        // entries.
        guard self.entries.count > Self.limit else { return }
        let cut = self.entries[self.entries.count - Self.limit / 2 - 1].write
        self.start = cut
        self.entries.removeAll { $0.write <= cut }
    }

    /// Returns at most `limit` entries from `position` on, oldest first, or `nil` if that position
    /// was truncated.
    func registers(from position: UInt64, limit: Int) -> [RegisterID]? {
        guard position <= self.end, self.end - position <= self.entries.count else { return nil }
        return self.entries.suffix(Int(self.end - position)).prefix(limit).map(\.register)
    }

    /// Returns the sorted registers that were written after `write`, or `nil` if the journal starts
    /// later.
    func registers(after write: UInt64) -> [RegisterID]? {
        guard let start = self.start, write >= start else { return nil }
        let first = self.entries.dropSortedPrefix { $0.write <= write }.startIndex
        return Set(self.entries[first...].map(\.register)).sorted()
    }
}
