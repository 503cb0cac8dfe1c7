package import HoldfastCore
import HoldfastPaxos

/// A message between a backup coordinator and a voter about the voter's snapshot (R5).
package enum BackupSnapshotMessage: Hashable, Sendable {
    /// Asks a voter to take a snapshot, and to reveal no newer state until the snapshot is read.
    case create(attempt: UInt64)
    /// Confirms a snapshot.
    ///
    /// The voter assigns `number`, because a duplicate request creates a second snapshot.
    case created(attempt: UInt64, number: UInt64)
    /// Requests a page of a snapshot.
    ///
    /// The voter responds with a page of rows, or with `gone`.
    case read(attempt: UInt64, number: UInt64, after: RegisterID?)
    /// Tells a voter that the coordinator no longer needs the snapshot.
    case drop(number: UInt64)
    /// Tells the coordinator that the voter no longer has the snapshot.
    case gone(number: UInt64)
}

extension ByteWriter {
    mutating func write(_ message: BackupSnapshotMessage) {
        let (kind, numbers): (UInt8, [UInt64]) =
            switch message {
            case .create(let attempt): (1, [attempt])
            case .created(let attempt, let number): (2, [attempt, number])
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
    mutating func snapshotMessage() throws(WireFormatError) -> BackupSnapshotMessage {
        switch try self.byte() {
        case 1: .create(attempt: try self.integer())
        case 2: .created(attempt: try self.integer(), number: try self.integer())
        case 3:
            .read(
                attempt: try self.integer(), number: try self.integer(),
                after: try self.optional { (r) throws(WireFormatError) in try r.register() })
        case 4: .drop(number: try self.integer())
        case 5: .gone(number: try self.integer())
        default: throw .unknown
        }
    }
}
