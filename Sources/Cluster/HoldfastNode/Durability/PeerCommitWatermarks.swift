import HoldfastCore
import HoldfastPaxos

/// The highest commit number that this host has seen from each peer's disk (D4).
///
/// The watermarks are lower bounds. A lost or outdated watermark can hide a rollback, but never
/// causes a false alarm. They are persisted only together with other writes. Otherwise each write
/// on one host would trigger a write on another, indefinitely.
struct PeerCommitWatermarks: Equatable, Sendable {
    /// The minimum interval between two writes of the watermarks.
    private static let persistInterval = Duration.seconds(1)

    private var current: [AcceptorID: UInt64]
    private var persisted: [AcceptorID: UInt64]
    private var persistedAtNanoseconds: Int64?

    init(restoring watermarks: [AcceptorID: UInt64]) {
        self.current = watermarks
        self.persisted = watermarks
    }

    /// Records a commit number that a peer reported for its disk.
    mutating func record(_ commitNumber: UInt64, of acceptor: AcceptorID) {
        self.current[acceptor] = max(self.current[acceptor] ?? 0, commitNumber)
    }

    func watermark(of acceptor: AcceptorID) -> UInt64 { self.current[acceptor] ?? 0 }

    /// Returns the writes for the watermarks of `voters` that have advanced, at most once per
    /// persist interval.
    mutating func popWrites(
        of voters: [ClusterConfiguration.Voter], at now: ClockReading
    ) -> [DurableAcceptorWrite] {
        let interval = Self.persistInterval.wholeNanoseconds
        if let last = self.persistedAtNanoseconds, now.monotonicNanoseconds - last < interval {
            return []
        }
        var writes: [DurableAcceptorWrite] = []
        for acceptor in voters.map(\.acceptor) {
            let commitNumber = self.watermark(of: acceptor)
            guard commitNumber > self.persisted[acceptor] ?? 0 else { continue }
            self.persisted[acceptor] = commitNumber
            writes.append(.peerWatermark(acceptor, commitNumber: commitNumber))
        }
        if !writes.isEmpty { self.persistedAtNanoseconds = now.monotonicNanoseconds }
        return writes
    }
}
