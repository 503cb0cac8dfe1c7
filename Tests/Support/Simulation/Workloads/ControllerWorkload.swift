import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The state of the agents' controllers and of their simulated clients (C14).
struct ControllerWorkload: Sendable {
    enum Event: Sendable {
        case wake
        /// The agent re-executes after `leave`.
        case restart(isEmptied: Bool)
        /// A client's work reaches the controllers.
        case submit(ControllerOperation)
        /// A request reaches the node.
        ///
        /// The ID is the controller manager's, or `nil` for a client that ignores the response.
        case send(NodeRequest, RequestID?)
    }

    /// The API loop of one agent process.
    struct Agent: Sendable {
        var cache: ClusterCache
        var manager: ControllerManager
        var wakesAt: VirtualTime?
        /// The work that has no reply yet.
        var pending: [ControllerOperationID: ControllerOperation] = [:]
    }

    /// The first request ID of this workload, far above those of the queue workload.
    static let firstRequest: RequestID = 1 << 50
    static let hookPrefix = "alerts/"

    /// The jobs that have alert hooks, a run history and revisions.
    let jobs = ["report", "backup"].compactMap { try? Key($0) }
    let sequences = ["orders", "invoices"].compactMap { try? IDSequenceName($0) }
    var agents: [Int: Agent] = [:]
    /// The controller manager's ID for each request that a node has received.
    var requests: [RequestID: (id: RequestID, entry: EntryID?)] = [:]
    var lastRequest = Self.firstRequest
    var lastWork: ControllerOperationID = 0
    /// The ID of the latest invitation.
    var lastInvitation: UInt64 = 0
    var hasStartedFinalRuns = false

    /// The guests that were told that they may join, by invitation.
    var guests: [UInt64: Set<Identifier128>] = [:]
    /// The numbers that clients have received, each with the host if it is a host number.
    var numbers: [IDSequenceName: [(range: ClosedRange<UInt64>, owner: Int?)]] = [:]
    /// The revisions that were reported as saved.
    var revisions: [Key: [JobRevision]] = [:]

    /// Returns the hooks of a key, which are distinct so that its alerts delay no others.
    static func hooks(of key: Key) -> AlertHooks {
        AlertHooks(onFailure: ["page", key.text], onRecovery: ["resolve", key.text])
    }

    /// Returns the number of hosts that may join with an invitation.
    static func maxUses(of invitation: UInt64) -> Int { 1 + Int(invitation % 3) }
}
