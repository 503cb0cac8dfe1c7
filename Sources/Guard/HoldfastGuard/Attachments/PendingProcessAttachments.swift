import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The attachment requests that wait while a helper process inspects or moves a process (G12).
///
/// The state machine receives a request only after its helper has finished, as if the request had
/// arrived later. Requests for the same attachment keep their order. Each process has at most one
/// helper.
struct PendingProcessAttachments {
    /// The outcome of a helper process's work.
    enum Result {
        case refused(ProcessAttachmentRefusal)
        /// The identity of the process was verified.
        ///
        /// If a cgroup is given, the process was moved into it. If a token is given, the process
        /// runs inside the holder of the same lock that has this token.
        case ready(pidfd: OwnedDescriptor, ChildCgroup?, inside: Token? = nil)
    }

    /// A running helper process and the requests that wait for it.
    struct Pending {
        let helper: HelperProcess
        let pidfd: OwnedDescriptor
        /// The sequence number in the name of the lock's cgroup.
        ///
        /// See `LockCgroups.name`.
        let number: UInt32
        let deadline: ClockReading
        /// The request being prepared, or `nil` if its agent has disconnected.
        var request: ProcessAttachmentRequest?
        /// The later requests that wait for this helper.
        var queue: [ProcessAttachmentRequest] = []
    }

    /// The running helper processes, keyed by the PID that each one works on.
    var pending: [Int32: Pending] = [:]
    /// Maps each attachment that has waiting requests to its key in `pending`.
    var waiting: [Nonce: Int32] = [:]
    /// The total number of requests in all queues.
    var queuedCount = 0
    /// When the next failed cgroup move may be logged, or `nil` if none has been logged.
    var nextLogTime: ClockReading?
    /// The helper's result for the request that the state machine is currently handling.
    var result: Result?

    /// Returns and clears `result`.
    ///
    /// If no helper could be started, it returns a rejection.
    mutating func popResult() -> Result {
        defer { self.result = nil }
        return self.result ?? .refused(.tooMany)
    }

    /// Discards the requests of an agent that the guard no longer obeys (S11).
    mutating func dropRequests() {
        for key in self.pending.keys {
            self.pending[key]?.request = nil
            self.pending[key]?.queue = []
        }
        (self.waiting, self.queuedCount) = ([:], 0)
    }
}

extension ProcessAttachmentRequest {
    /// The nonce of the attachment that the request refers to.
    var nonce: Nonce {
        switch self {
        case .attach(let spec): spec.attachment
        case .grant(let nonce, _, _), .detach(let nonce, _), .evict(let nonce),
            .abandonWork(let nonce):
            nonce
        }
    }
}
