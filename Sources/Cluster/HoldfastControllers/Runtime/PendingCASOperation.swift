import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The work that an `EntryCompareAndSwapController` has accepted and not yet replied to.
struct PendingCASOperation: Sendable {
    struct Item {
        var id: ControllerOperationID
        var entry: EntryID
        var work: ControllerOperation
    }

    /// A write, and the result that each item of a batch gets once the write is chosen.
    struct Plan {
        /// The write, or `nil` if the batch changes nothing.
        var put: EntryPut?
        var results: [ControllerOperationResult] = []
    }

    /// The items that share one write.
    struct Batch {
        var items: [Item]
        var plan = Plan()
        /// The number of writes that were sent.
        var attempts = 0
        /// Whether the request in flight is a write rather than a read.
        var isWriting = false
        /// Whether an earlier attempt of the planned write may still take effect.
        var isOutcomeUnknown = false
    }

    /// The next action for a batch.
    enum Step {
        case read, write, succeed
        case fail(ControllerOperationResult)
    }

    /// The items that arrived since the last reconciliation.
    var submitted: [Item] = []
    /// The responses that arrived since the last reconciliation.
    var responses: [(EntryID, NodeResponse)] = []
    /// The items that wait for the batch in flight on the same entry.
    var waiting: [EntryID: [Item]] = [:]
    var batches: [EntryID: Batch] = [:]
}
