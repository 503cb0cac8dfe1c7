/// A bounded set of recently seen message IDs, used to detect duplicate messages.
struct DedupWindow: Equatable, Sendable {
    private let limit: Int
    private var ring: [UInt64] = []
    private var next = 0
    private var known: Set<UInt64> = []

    /// Creates a window that remembers the last `limit` IDs.
    ///
    /// - Precondition: `limit` is greater than 0.
    init(limit: Int) {
        self.limit = limit
    }

    /// Adds an ID, and returns `false` if the window already contains it.
    mutating func insert(_ number: UInt64) -> Bool {
        guard self.known.insert(number).inserted else { return false }
        if self.ring.count < self.limit {
            self.ring.append(number)
        } else {
            self.known.remove(self.ring[self.next])
            self.ring[self.next] = number
        }
        self.next = (self.next + 1) % self.limit
        return true
    }
}
