package import HoldfastCore
package import HoldfastLinearizability
package import HoldfastNode
import HoldfastRecords

/// The history of client requests and responses for key-value entries, as input for
/// `LinearizabilityChecker`.
///
/// An entry is modeled as a register with tokens. Its value is deleted by a client, or when its
/// binding ends. The proposed ends of bindings are the only input from `InvariantChecker`.
package struct EntryHistory: Sendable {
    package typealias Model = RegisterModel<[UInt8]>
    package typealias Recorder = HistoryRecorder<EntryID, Model>

    package private(set) var recorder = Recorder()
    private var pending: [RequestID: Recorder.OperationID] = [:]

    package init() {}

    package mutating func recordRequest(
        _ id: RequestID, _ request: NodeRequest, at time: Duration
    ) {
        let (entry, operation): (EntryID, Model.Operation)
        switch request {
        case .read, .change, .listKeys, .syncAll, .createCluster, .join, .admit, .remove, .drain,
            .rekey, .departure,
            .setVoters, .setReplacementDelay,
            .rebalance, .recover, .restore, .backup, .syncClock, .listUnlearned:
            return
        case .readEntry(let target, _): (entry, operation) = (target, .get)
        case .changeEntry(let target, .put(let put), _):
            (entry, operation) = (target, Self.operation(put))
        case .changeEntry(let target, .delete, _): (entry, operation) = (target, .delete)
        }
        self.pending[id] = self.recorder.invoke(
            operation, on: entry, by: "request \(id)", at: time)
    }

    private static func operation(_ put: EntryPut) -> Model.Operation {
        switch put.condition {
        case .absent: .putIfAbsent(put.value)
        case .any, .present: .replace(put.value)
        case .token(let token): .compareAndSwap(token: token, put.value)
        }
    }

    package mutating func recordResponse(
        _ id: RequestID, _ response: NodeResponse, at time: Duration
    ) {
        guard let operationID = self.pending.removeValue(forKey: id) else { return }
        switch response {
        case .entry(let record, let refusal):
            // A put whose binding had already ended was never applied.
            guard refusal != .bindingEnded else { return self.recorder.discard(operationID) }
            let operation = self.recorder.operation(of: operationID)
            self.recorder.complete(
                operationID, Self.modelResponse(operation, record, refusal), at: time)
        case .noQuorum, .unreadable: self.recorder.discard(operationID)
        case .unknown, .chosen, .changed, .keys, .synced, .refused, .membership, .backup: break
        }
    }

    private static func modelResponse(
        _ operation: Model.Operation?, _ record: EntryRecord?, _ refusal: EntryRecordChange.Refusal?
    ) -> Model.Response {
        let found: Model.Response =
            record?.value.map { .found($0, token: record?.token ?? 0) } ?? .absent
        switch operation {
        case .get, nil: return found
        case .delete: return refusal == nil ? .deleted : .absent
        case .putIfAbsent, .replace, .compareAndSwap:
            return refusal == nil ? .written(token: record?.token ?? 0) : found
        }
    }

    /// Records a proposed deletion of an entry whose binding has ended.
    ///
    /// The deletion may or may not take effect.
    package mutating func recordBindingEnd(of entry: EntryID, at time: Duration) {
        _ = self.recorder.invoke(.delete, on: entry, by: "the end of a binding", at: time)
    }
}
