package import HoldfastCore
package import HoldfastLinearizability
package import HoldfastNode
import HoldfastRecords

/// The history of client requests and responses for job keys, as input for
/// `LinearizabilityChecker`.
///
/// It cross-checks `ResponseChecker`, which knows the chosen records and checks each response
/// separately. This history contains no ballots, and all responses are checked together.
///
/// Hosts batch the changes of several clients into one ballot, and return the final record to all
/// of them. A response therefore counts as two operations within the request's interval: the
/// change, and a read of the returned record.
package struct JobRequestHistory: Sendable {
    package typealias Recorder = HistoryRecorder<Key, JobDefinitionModel>

    private struct PendingRequest: Sendable {
        var key: Key
        var client: String
        var requestedAt: Duration
        /// The recorded change, or `nil` if the request is a read.
        var change: Recorder.OperationID?
    }

    package private(set) var recorder = Recorder()
    private var pending: [RequestID: PendingRequest] = [:]

    package init() {}

    package mutating func recordRequest(_ id: RequestID, _ request: NodeRequest, at time: Duration)
    {
        let client = "request \(id)"
        switch request {
        case .read(let key):
            self.pending[id] = PendingRequest(key: key, client: client, requestedAt: time)
        case .change(let key, let change):
            let operationID = self.recorder.invoke(.change(change), on: key, by: client, at: time)
            self.pending[id] = PendingRequest(
                key: key, client: client, requestedAt: time, change: operationID)
        case .readEntry, .changeEntry, .listKeys, .syncAll, .createCluster, .join, .admit, .remove,
            .drain, .rekey, .departure, .setVoters, .setReplacementDelay,
            .rebalance, .recover, .restore, .backup, .syncClock, .listUnlearned:
            break
        }
    }

    package mutating func recordResponse(
        _ id: RequestID, _ response: NodeResponse, at time: Duration
    ) {
        guard let request = self.pending.removeValue(forKey: id) else { return }
        switch response {
        case .chosen(let record): self.recordRead(record, request, at: time)
        case .changed(let later):
            if let change = request.change { self.recorder.complete(change, .done, at: time) }
            self.recordRead(later.current, request, at: time)
        case .refused(.unknownKey, let record):
            if let change = request.change {
                self.recorder.complete(change, .unknownKey, at: time)
            }
            self.recordRead(record, request, at: time)
        case .refused(.already, let record):
            // The key is already in the requested state. This change may have caused that (P9 °),
            // so its outcome is unknown, but it cannot take effect later.
            if let change = request.change { self.recorder.expire(change, at: time) }
            self.recordRead(record, request, at: time)
        case .refused(_, let record):
            if let change = request.change { self.recorder.discard(change) }
            self.recordRead(record, request, at: time)
        case .unknown, .entry, .keys, .synced, .membership, .backup: break
        case .noQuorum, .unreadable:
            if let change = request.change { self.recorder.discard(change) }
        }
    }

    private mutating func recordRead(
        _ record: KeyRecord?, _ request: PendingRequest, at time: Duration
    ) {
        let read = self.recorder.invoke(
            .read, on: request.key, by: request.client, at: request.requestedAt)
        self.recorder.complete(read, .found(record ?? KeyRecord()), at: time)
    }
}
