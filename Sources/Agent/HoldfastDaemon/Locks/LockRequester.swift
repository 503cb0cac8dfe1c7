import HoldfastLinux
import HoldfastNode
import HoldfastRecords

/// The facts about a lock's client and its holding process that only a blocking call can find.
struct LockRequester: Sendable {
    /// The PID of the holding process, in the agent's PID namespace.
    let processID: Int32
    /// The start time of the holding process, in clock ticks since boot.
    let startTicks: UInt64
    let owner: LockOwner
    /// The PIDs of the client and its ancestors.
    let ancestors: [Int32]
    /// The pidfds of the client and the holding process, or `nil` if the facts serve one request.
    let pidfds: [OwnedDescriptor]?
    /// How far the client's `CLOCK_BOOTTIME` is ahead of the agent's, in another time namespace.
    var clockOffset = Duration.zero

    /// Returns `request` with these facts added.
    func complete(_ request: LockRequest) -> LockRequest {
        var request = request
        request.processID = self.processID
        request.startTime = self.startTicks
        request.owner = self.owner
        request.ancestors = self.ancestors
        return request
    }
}
