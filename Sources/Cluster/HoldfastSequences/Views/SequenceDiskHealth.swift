/// Tracks whether a host's disk is healthy enough for the host to join sequence views.
///
/// The other members would have to wait for a slow disk (N10).
///
/// After a failed or slow write, the host backs off and then probes its disk. The backoff doubles
/// if the problem recurs soon, because each recurrence forces a new view. Time is measured in
/// heartbeat intervals.
struct SequenceDiskHealth: Sendable {
    private enum Stage {
        case healthy(since: UInt64)
        case backingOff(until: UInt64)
        case probing(write: UInt64, since: UInt64)
    }

    private struct PendingWrite {
        var write: UInt64
        var since: UInt64
    }

    /// The number of heartbeat intervals after which a write counts as slow.
    private static let writeTimeoutHeartbeats: UInt64 = 16
    /// The timeout of a probe write, in heartbeat intervals.
    ///
    /// It is shorter than the normal timeout, so that a marginal disk stays excluded.
    private static let probeTimeoutHeartbeats: UInt64 = 8
    private static let backoffRange: ClosedRange<UInt64> = 8...128
    /// The number of healthy heartbeat intervals after which a new failure starts with the minimum
    /// backoff again.
    private static let backoffResetHeartbeats: UInt64 = 250

    /// Whether a write has failed and no probe has succeeded since.
    private(set) var hasFailed = false
    private var stage = Stage.healthy(since: 0)
    private var backoffHeartbeats = Self.backoffRange.lowerBound
    /// The oldest write that is still in flight.
    private var pendingWrite: PendingWrite?

    var isHealthy: Bool {
        if case .healthy = self.stage { true } else { false }
    }

    mutating func recordFailure(at heartbeatCount: UInt64) {
        self.hasFailed = true
        self.pendingWrite = nil
        self.backOff(at: heartbeatCount)
    }

    mutating func recordWrite(through number: UInt64, at heartbeatCount: UInt64) {
        guard case .probing(let write, _) = self.stage, write <= number else { return }
        self.hasFailed = false
        self.stage = .healthy(since: heartbeatCount)
    }

    /// Checks how long the oldest pending write has been in flight, and backs off if it is too
    /// slow.
    ///
    /// - Returns: Whether the disk should be probed now.
    mutating func check(_ write: UInt64?, at heartbeatCount: UInt64) -> Bool {
        if self.pendingWrite?.write != write {
            self.pendingWrite = write.map { PendingWrite(write: $0, since: heartbeatCount) }
        }
        let isSlow =
            self.pendingWrite.map { heartbeatCount - $0.since > Self.writeTimeoutHeartbeats }
            ?? false
        switch self.stage {
        case .healthy:
            if isSlow { self.backOff(at: heartbeatCount) }
            return false
        case .backingOff(let end): return heartbeatCount >= end && !isSlow
        case .probing(_, let start):
            if heartbeatCount - start > Self.probeTimeoutHeartbeats {
                self.backOff(at: heartbeatCount)
            }
            return false
        }
    }

    mutating func recordProbe(_ write: UInt64, at heartbeatCount: UInt64) {
        self.stage = .probing(write: write, since: heartbeatCount)
    }

    private mutating func backOff(at heartbeatCount: UInt64) {
        if case .healthy(let start) = self.stage {
            let isRecurrence = heartbeatCount - start <= Self.backoffResetHeartbeats
            self.backoffHeartbeats =
                isRecurrence
                ? min(2 * self.backoffHeartbeats, Self.backoffRange.upperBound)
                : Self.backoffRange.lowerBound
        }
        self.stage = .backingOff(until: heartbeatCount + self.backoffHeartbeats)
    }
}
