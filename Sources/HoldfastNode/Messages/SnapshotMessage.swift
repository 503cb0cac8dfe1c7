package import HoldfastCore
import HoldfastPaxos

/// What a host that makes a backup and the voters say to each other (R5).
package enum SnapshotMessage: Hashable, Sendable {
    /// Keep what you hold now, and show nothing newer until that is read.
    case take(attempt: UInt64)
    /// The voter has chosen `number`: a question that comes twice makes two snapshots.
    case taken(attempt: UInt64, number: UInt64)
    /// The answer is `rows`, or `gone`.
    case read(attempt: UInt64, number: UInt64, after: RegisterID?)
    /// The sender needs this snapshot no longer.
    case drop(number: UInt64)
    /// The sender has this snapshot no longer.
    case gone(number: UInt64)
}

extension ByteWriter {
    mutating func write(_ message: SnapshotMessage) {
        let (kind, numbers): (UInt8, [UInt64]) =
            switch message {
            case .take(let attempt): (1, [attempt])
            case .taken(let attempt, let number): (2, [attempt, number])
            case .read(let attempt, let number, _): (3, [attempt, number])
            case .drop(let number): (4, [number])
            case .gone(let number): (5, [number])
            }
        self.write(kind)
        for number in numbers { self.write(number) }
        if case .read(_, _, let last) = message { self.write(last) { $0.write($1) } }
    }
}

extension ByteReader {
    mutating func snapshotMessage() throws(MalformedBytes) -> SnapshotMessage {
        switch try self.byte() {
        case 1: .take(attempt: try self.integer())
        case 2: .taken(attempt: try self.integer(), number: try self.integer())
        case 3:
            .read(
                attempt: try self.integer(), number: try self.integer(),
                after: try self.optional { (r) throws(MalformedBytes) in try r.register() })
        case 4: .drop(number: try self.integer())
        case 5: .gone(number: try self.integer())
        default: throw .unknown
        }
    }
}
