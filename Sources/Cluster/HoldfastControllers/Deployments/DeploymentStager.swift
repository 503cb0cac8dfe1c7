import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Opens, stages and commits the deployments that this agent accepts (C33).
///
/// It decides only on records that a quorum has returned, so it also works on a non-voter. All of its
/// deployments share each write to the ledger.
struct DeploymentStager: Controller {
    enum Tag {
        /// A read or write of the ledger for these requests.
        case ledger([ControllerOperationID], isWrite: Bool)
        case job(ControllerOperationID, index: Int)
        case survey(ControllerOperationID, NodeRequest)
    }

    private var submissions: [ControllerOperationID: DeploymentSubmission] = [:]
    private var responses: [(NodeResponse, Tag)] = []
    private var cancellations: [(id: ControllerOperationID, nonce: UInt64)] = []
    private var isLedgerBusy = false
    /// The highest number up to which the cache has seen the marks of all deployments.
    private var horizon: UInt64?

    var interval: Duration? { self.submissions.isEmpty ? nil : .milliseconds(100) }

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        switch work {
        case .deploy(let request): self.submissions[id] = DeploymentSubmission(request)
        case .cancelDeployment(let nonce): self.cancellations.append((id, nonce))
        default: return false
        }
        return true
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        response.isTimeout ? .milliseconds(100) : nil
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        self.responses.append((response, tag))
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        var requests: [ControllerRequest<Tag>] = []
        let ids = self.submissions.keys.sorted()
        for (id, nonce) in exchange(&self.cancellations, with: []) {
            for id in ids where self.submissions[id]?.request.nonce == nonce {
                self.submissions[id]?.refuse(.canceled)
            }
            requests.append(.effect(.reply(id, .done)))
        }
        var record = cache.entries[DeploymentLedger.entry]?.record
        for (response, tag) in exchange(&self.responses, with: []) {
            switch (tag, response) {
            case (.job(let id, let index), _):
                self.submissions[id]?.receive(response, forJob: index, cache, at: now)
            case (.survey(let id, let request), _):
                self.submissions[id]?.receive(response, toSurvey: request, at: now)
            case (.ledger(let ids, _), .entry(let found, _)):
                (self.isLedgerBusy, record) = (false, found)
                let ledger = DeploymentLedger(in: found)
                for id in ids { self.submissions[id]?.receive(ledger, cache, at: now) }
            case (.ledger(let ids, let isWrite), _):
                self.isLedgerBusy = false
                for id in ids { self.submissions[id]?.ledgerFailed(response, isWrite, at: now) }
            }
        }
        if !cache.isComplete { self.horizon = nil }
        for id in ids {
            for request in self.submissions[id]?.plan(cache, &self.horizon, at: now) ?? [] {
                requests.append(.node(request, .survey(id, request)))
            }
            for (index, request) in self.submissions[id]?.nextRequests(cache, at: now) ?? [] {
                requests.append(.node(request, .job(id, index: index)))
            }
            guard let result = self.submissions[id]?.result else { continue }
            let superseded = self.submissions.removeValue(forKey: id)?.superseded.sorted() ?? []
            requests.append(.effect(.reply(id, .deployment(result, superseded: superseded))))
        }
        let writers = ids.filter { self.submissions[$0]?.needsLedger(at: now) == true }
        guard !self.isLedgerBusy, !writers.isEmpty else { return requests }
        self.isLedgerBusy = true
        let known = DeploymentLedger(in: record)
        var ledger = known
        for id in writers { self.submissions[id]?.edit(&ledger, cache, at: now) }
        let request: NodeRequest =
            ledger == known
            ? .readEntry(DeploymentLedger.entry, within: nil)
            : .write(ledger, replacing: record, at: cache.clusterTime(at: now))
        return requests + [.node(request, .ledger(writers, isWrite: ledger != known))]
    }
}

extension NodeRequest {
    /// Returns the compare-and-swap that replaces the ledger in `record`.
    static func write(_ ledger: DeploymentLedger, replacing record: EntryRecord?, at now: WallTime)
        -> Self
    {
        // mutant c33LedgerCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        return .write(ledger.bytes, to: DeploymentLedger.entry, if: condition, keep: nil, at: now)
    }
}
