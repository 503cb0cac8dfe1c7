import HoldfastCore

/// The last ballot in which each of the most recent proposers applied a user's request to a record (P9).
///
/// A proposer runs one ballot at a time for a register. The list therefore tells it whether a record
/// descends from a proposal that it could not complete, however many changes have followed.
package struct RecentWriters: Hashable, Sendable {
    struct Write: Hashable, Sendable {
        /// The incarnation of the proposer's agent.
        var proposer: UInt64
        var counter: UInt64
    }

    package static let limit = 16

    /// The writes, newest first.
    var writes: [Write] = []

    package init() {}

    /// Records that a proposer applies a request in its ballot with `counter`.
    package mutating func record(_ proposer: UInt64, counter: UInt64) {
        self.writes.removeAll { $0.proposer == proposer }
        if self.writes.count == Self.limit { self.writes.removeLast() }
        self.writes.insert(Write(proposer: proposer, counter: counter), at: 0)
    }

    /// Returns the counter of a proposer's last write, or a number that no such write exceeds.
    package func lastCounter(of proposer: UInt64) -> (counter: UInt64, isExact: Bool) {
        if let write = self.writes.first(where: { $0.proposer == proposer }) {
            return (write.counter, true)
        }
        return (self.writes.count == Self.limit ? self.writes[Self.limit - 1].counter : 0, false)
    }
}

extension ByteWriter {
    mutating func write(_ writers: RecentWriters) {
        self.write(list: writers.writes) {
            $0.write($1.proposer)
            $0.write($1.counter)
        }
    }
}

extension ByteReader {
    mutating func recentWriters() throws(WireFormatError) -> RecentWriters {
        var writers = RecentWriters()
        writers.writes = try self.list(limit: RecentWriters.limit) { (r) throws(WireFormatError) in
            RecentWriters.Write(proposer: try r.integer(), counter: try r.integer())
        }
        return writers
    }
}
