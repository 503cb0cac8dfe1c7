import HoldfastCore
import HoldfastGuardCore
import HoldfastNode

/// A simulated client that requests a lock for one process.
struct SimulatedLockClient: Sendable {
    /// The ID of the request.
    ///
    /// A client gets a new ID when it retries with a restarted agent.
    var id: LockID
    let host: Int
    /// The incarnation of the agent that received the request.
    var agentIncarnation: UInt64
    var request: LockRequest
    /// The lock holder that started the client's process, if the request is nested.
    let parentID: Int32?
    /// The number of failed attempts to reach a restarted agent.
    var failedReconnects = 0
    /// The nonce of the holding that was granted to the client, if any.
    var holding: Nonce?
    /// The incarnation of the agent that reported the grant.
    var grantingIncarnation: UInt64?
    /// Whether the request was permanently rejected.
    var isRejected = false
}
