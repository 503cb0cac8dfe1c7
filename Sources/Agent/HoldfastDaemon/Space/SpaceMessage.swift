import HoldfastCore

/// A message between agents about the space that the cluster's data takes.
enum SpaceMessage: Equatable {
    /// The sender's current shortage. It is repeated every second until it ends.
    case shortage(Shortage?)
    /// Asks a voter for the number of bytes in a scope.
    case query(id: UInt64, Scope)
    case answer(id: UInt64, bytes: Int)
    /// The sender's data directory no longer has its store. It is repeated every second.
    case storeMissing

    /// A disk or an external store that is nearly full.
    struct Shortage: Equatable {
        /// Whether it also applies to operators and administrators.
        var isCritical: Bool
        /// Whether it concerns an external store, which keeps every write until a compaction.
        var isInStore: Bool
    }

    /// The entries that count toward the quota of one user.
    struct Scope: Hashable {
        /// The starts of the entries' `BUCKET/KEY` names.
        var prefixes: [String]
        /// The start of the IDs of the user's tasks, in any queue.
        var taskPrefix: String
        /// The number of bytes at which counting may stop.
        var limit: Int
        /// The patterns of the queues in which the tasks of all users without a role count, because a group has the grant.
        var sharedQueues: [String] = []
    }

    func write(to out: inout ByteWriter) {
        switch self {
        case .shortage(let shortage):
            out.write(UInt8(1))
            out.write(shortage) {
                $0.write($1.isCritical)
                $0.write($1.isInStore)
            }
        case .query(let id, let scope):
            out.write(UInt8(2))
            out.write(id)
            out.write(list: scope.prefixes) { $0.write($1) }
            out.write(scope.taskPrefix)
            out.write(Int64(scope.limit))
            out.write(list: scope.sharedQueues) { $0.write($1) }
        case .answer(let id, let bytes):
            out.write(UInt8(3))
            out.write(id)
            out.write(Int64(bytes))
        case .storeMissing: out.write(UInt8(4))
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        let sizes = 0...Int64(Limits.counter)
        switch try input.byte() {
        case 1:
            self = .shortage(
                try input.optional { (r) throws(WireFormatError) in
                    Shortage(isCritical: try r.bool(), isInStore: try r.bool())
                })
        case 2:
            self = .query(
                id: try input.integer(),
                Scope(
                    prefixes: try input.list(limit: 65_536) { (r) throws(WireFormatError) in
                        try r.text(limit: Limits.textBytes)
                    }, taskPrefix: try input.text(limit: Limits.textBytes),
                    limit: Int(try input.integer(in: sizes)),
                    sharedQueues: try input.list(limit: 65_536) { (r) throws(WireFormatError) in
                        try r.text(limit: Limits.textBytes)
                    }))
        case 3: self = .answer(id: try input.integer(), bytes: Int(try input.integer(in: sizes)))
        case 4: self = .storeMissing
        default: throw .unknown
        }
    }
}
