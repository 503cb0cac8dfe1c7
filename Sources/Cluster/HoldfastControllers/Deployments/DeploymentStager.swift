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
    }

    private var stagings: [ControllerOperationID: DeploymentStaging] = [:]
    private var responses: [(NodeResponse, Tag)] = []
    private var cancellations: [(id: ControllerOperationID, nonce: UInt64)] = []
    private var isLedgerBusy = false

    var interval: Duration? { self.stagings.isEmpty ? nil : .milliseconds(100) }

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        switch work {
        case .deploy(let request): self.stagings[id] = DeploymentStaging(request)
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
        let ids = self.stagings.keys.sorted()
        for (id, nonce) in exchange(&self.cancellations, with: []) {
            for id in ids where self.stagings[id]?.request.nonce == nonce {
                self.stagings[id]?.refuse(.canceled)
            }
            requests.append(.effect(.reply(id, .done)))
        }
        var record = cache.entries[DeploymentLedger.entry]?.record
        for (response, tag) in exchange(&self.responses, with: []) {
            switch (tag, response) {
            case (.job(let id, let index), _):
                self.stagings[id]?.receive(response, forJob: index, cache, at: now)
            case (.ledger(let ids, _), .entry(let found, _)):
                (self.isLedgerBusy, record) = (false, found)
                let ledger = DeploymentLedger(in: found)
                for id in ids { self.stagings[id]?.receive(ledger, cache, at: now) }
            case (.ledger(let ids, let isWrite), _):
                self.isLedgerBusy = false
                for id in ids { self.stagings[id]?.ledgerFailed(response, isWrite, at: now) }
            }
        }
        for id in ids {
            for (index, request) in self.stagings[id]?.nextRequests(cache, at: now) ?? [] {
                requests.append(.node(request, .job(id, index: index)))
            }
            guard let result = self.stagings[id]?.result else { continue }
            let superseded = self.stagings.removeValue(forKey: id)?.superseded.sorted() ?? []
            requests.append(.effect(.reply(id, .deployment(result, superseded: superseded))))
        }
        let writers = ids.filter { self.stagings[$0]?.needsLedger(at: now) == true }
        guard !self.isLedgerBusy, !writers.isEmpty else { return requests }
        self.isLedgerBusy = true
        let known = DeploymentLedger(in: record)
        var ledger = known
        for id in writers { self.stagings[id]?.edit(&ledger, cache, at: now) }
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
