internal import HoldfastAPI

/// An eviction queue of connections that are waiting for their client, longest idle first.
///
/// Entries are deleted lazily. A connection that becomes active stays in the queue and is skipped
/// because its tag no longer matches, so a request does not have to search the queue.
struct IdleConnections {
    private var queue: [(connection: APIConnection, tag: UInt64)] = []
    /// The index of the first queue entry that has not been consumed.
    private var start = 0
    /// The length at which the outdated entries are removed from the queue.
    private var limit = 64

    mutating func add(_ connection: APIConnection, _ tag: UInt64) {
        if self.queue.count > self.limit {
            self.queue = self.queue[self.start...].filter { $0.connection.idleTag == $0.tag }
            (self.start, self.limit) = (0, 2 * self.queue.count + 64)
        }
        self.queue.append((connection, tag))
    }

    /// Removes and returns the connection that has been idle for the longest time.
    mutating func removeFirst() -> APIConnection? {
        while self.start < self.queue.count {
            let (connection, tag) = self.queue[self.start]
            self.start += 1
            if connection.idleTag == tag { return connection }
        }
        self.queue = []
        self.start = 0
        return nil
    }
}
