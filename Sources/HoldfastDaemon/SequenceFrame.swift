import Synchronization

/// What the sequences of two hosts say to each other, marked so that nobody takes it for a frame of
/// logs.
enum SequenceFrame {
    /// In the place of `RelayFrame`'s version, which is 1.
    private static let mark: UInt8 = 2
    /// Short frames go before what users read, because hosts tell by them who sees whom.
    private static let shortBytes = 4096

    static func frame(_ content: [UInt8]) -> [UInt8] { [Self.mark] + content }

    /// - Returns: `nil` for a frame of logs.
    static func content(_ frame: [UInt8]) -> [UInt8]? {
        frame.first == Self.mark ? Array(frame.dropFirst()) : nil
    }

    static func isUrgent(_ frame: [UInt8]) -> Bool {
        frame.first == Self.mark && frame.count <= Self.shortBytes
    }
}

/// How much of one kind may be on its way to the loop that renews the lease.
///
/// What is above is dropped, as a network would.
package final class RelayRoom: Sendable {
    private let left: Atomic<Int>

    package init(bytes: Int) { self.left = Atomic(bytes) }

    /// - Returns: Whether there was room.
    func take(_ count: Int) -> Bool {
        guard self.left.subtract(count, ordering: .relaxed).newValue < 0 else { return true }
        self.give(count)
        return false
    }

    func give(_ count: Int) { self.left.add(count, ordering: .relaxed) }
}
