import HoldfastCore

/// A message that follows the wait-for graph of locks from host to host to detect a cycle.
///
/// This is the edge-chasing algorithm of Chandy, Misra and Haas, "Distributed Deadlock Detection"
/// (1983). Here, the probe carries its path, which has at most `maxPathLength` locks.
struct DeadlockProbe: Equatable {
    struct Holding: Hashable {
        var key: Key
        var token: Token
    }

    static let maxPathLength = 8

    /// The lock holdings visited so far.
    ///
    /// A process inside each holder is waiting for the next lock.
    var path: [Holding]
    /// When the youngest waiter on the path started to wait.
    ///
    /// Only the youngest waiter in a cycle is rejected.
    var youngestWaiterMicroseconds: Int64 = 0

    init(from holding: Holding) { self.path = [holding] }

    func write(to out: inout ByteWriter) {
        out.write(list: self.path) {
            $0.write($1.key.text)
            $0.write($1.token)
        }
        out.write(self.youngestWaiterMicroseconds)
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        self.path = try input.list(limit: Self.maxPathLength) { (r) throws(WireFormatError) in
            Holding(key: try r.key(), token: try r.counter())
        }
        self.youngestWaiterMicroseconds = try input.integer()
    }
}
