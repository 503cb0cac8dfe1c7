/// Decides which process may connect under a peer's name, and whether two of them run at once (S12, M20).
///
/// The first process keeps the name for as long as it sends frames. A timeout is needed because a
/// machine that is reset closes no connection. Times are on any monotonic clock.
package struct PeerNameClaim: Sendable {
    package enum Verdict: Sendable {
        case accepted
        /// Another process has the name, but may be dead.
        case inUse
        /// The process that has the name has outlived an earlier refusal of this one.
        case cloned
    }

    private static let rivalLimit = 16

    /// The random ID of the process whose connection is open.
    package private(set) var holder: UInt64?
    private var lastFrameNanoseconds: Int64 = 0
    /// The time of the first refusal of each other process, since the holder got the name.
    private var rivals: [UInt64: Int64] = [:]

    package init() {}

    /// Decides about the hello of a process.
    ///
    /// `silence` is how long the holder may send nothing. Its last frames arrive within that time
    /// of its death, so a later one proves that it lives.
    package mutating func admit(_ process: UInt64, silence: Duration, atNanoseconds now: Int64)
        -> Verdict
    {
        guard self.isHeld(against: process, silence: silence, atNanoseconds: now) else {
            if self.holder != process { self.rivals = [:] }
            (self.holder, self.lastFrameNanoseconds) = (process, now)
            return .accepted
        }
        if self.rivals[process] == nil, self.rivals.count >= Self.rivalLimit { self.rivals = [:] }
        let since = self.rivals[process] ?? now
        self.rivals[process] = since
        // mutant m20CloneNeedsProof: true
        let isProven = self.lastFrameNanoseconds - since >= silence.wholeNanoseconds
        return isProven ? .cloned : .inUse
    }

    /// Returns whether another process has the name.
    package func isHeld(against process: UInt64, silence: Duration, atNanoseconds now: Int64)
        -> Bool
    {
        self.holder != nil && self.holder != process
            && now - self.lastFrameNanoseconds < silence.wholeNanoseconds
    }

    package mutating func didReceiveFrame(atNanoseconds now: Int64) {
        self.lastFrameNanoseconds = now
    }

    package mutating func didClose() { self.holder = nil }
}
