import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// A controller that performs clients' work by compare-and-swap on the entries of one bucket.
///
/// A conforming type only computes the new value. Each entry has at most one request in flight, and
/// the work that arrives meanwhile forms the next batch. A batch that loses a race is planned again.
protocol EntryCompareAndSwapController: Controller where Tag == EntryID {
    static var bucket: BucketName { get }
    /// The maximum number of writes for one batch.
    static var maxAttempts: Int { get }
    /// Whether a write with an unknown outcome is resolved with `isApplied` instead of failing.
    static var resolvesUnknownOutcomes: Bool { get }

    var pending: PendingCASOperation { get set }

    /// Returns the result of work that needs no quorum, or `nil` for any other work.
    mutating func localResult(
        of work: ControllerOperation, _ cache: ClusterCache, at now: EventTime
    )
        -> ControllerOperationResult?

    /// Returns the write that performs `batch`, provided that `record` is the entry's current state.
    mutating func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan

    /// Returns whether `record` proves that `put` took effect.
    ///
    /// Work that is safe to plan twice need not implement it.
    func isApplied(_ put: EntryPut, in record: EntryRecord?, on host: HostName) -> Bool
}

extension EntryCompareAndSwapController {
    static var maxAttempts: Int { 50 }
    static var resolvesUnknownOutcomes: Bool { false }

    func localResult(of work: ControllerOperation, _ cache: ClusterCache, at now: EventTime)
        -> ControllerOperationResult?
    {
        nil
    }

    func isApplied(_ put: EntryPut, in record: EntryRecord?, on host: HostName) -> Bool { false }

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        guard let entry = work.entry, entry.bucket == Self.bucket else { return false }
        self.pending.submitted.append(
            PendingCASOperation.Item(id: id, entry: entry, work: work))
        return true
    }

    mutating func receive(_ response: NodeResponse, for entry: EntryID) -> Bool {
        self.pending.responses.append((entry, response))
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        var requests: [ControllerRequest<Tag>] = []
        var changed: [EntryID] = []
        for (entry, response) in exchange(&self.pending.responses, with: []) {
            guard var batch = self.pending.batches[entry] else { continue }
            let step = self.step(after: response, &batch, on: cache.host, at: now.wall)
            requests += self.perform(step, batch, entry)
            changed.append(entry)
        }
        for item in exchange(&self.pending.submitted, with: []) {
            if let result = self.localResult(of: item.work, cache, at: now) {
                requests.append(.effect(.reply(item.id, result)))
            } else {
                self.pending.waiting[item.entry, default: []].append(item)
                changed.append(item.entry)
            }
        }
        for entry in changed where self.pending.batches[entry] == nil {
            guard let items = self.pending.waiting.removeValue(forKey: entry) else { continue }
            var batch = PendingCASOperation.Batch(items: items)
            batch.plan = self.plan(
                items.map(\.work), over: cache.entries[entry]?.record, on: cache.host, at: now.wall)
            // No write will verify the cached record, so a quorum read must.
            requests += self.perform(batch.plan.put == nil ? .read : .write, batch, entry)
        }
        return requests
    }

    /// Returns the next step of a batch, given the response to its latest request.
    private mutating func step(
        after response: NodeResponse, _ batch: inout PendingCASOperation.Batch,
        on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Step {
        guard case .entry(let found, let refusal) = response, refusal != .tooLarge else {
            if batch.isWriting, response == .unknown, Self.resolvesUnknownOutcomes {
                batch.isOutcomeUnknown = true
                return .read
            }
            return .fail(.failed(batch.isOutcomeUnknown ? .unknown : response))
        }
        if batch.isWriting, refusal == nil { return .succeed }
        if let put = batch.plan.put {
            if self.isApplied(put, in: found, on: host) { return .succeed }
            // The earlier write can take effect as long as the entry has the value that it names.
            if !batch.isWriting, put.condition == .unchanged(found) { return .write }
        }
        batch.isOutcomeUnknown = false
        batch.plan = self.plan(batch.items.map(\.work), over: found, on: host, at: now)
        return batch.plan.put == nil ? .succeed : .write
    }

    private mutating func perform(
        _ step: PendingCASOperation.Step, _ batch: PendingCASOperation.Batch,
        _ entry: EntryID
    ) -> [ControllerRequest<Tag>] {
        var (batch, results) = (batch, batch.plan.results)
        switch step {
        case .read:
            batch.isWriting = false
            self.pending.batches[entry] = batch
            return [.node(.readEntry(entry, within: nil), entry)]
        case .write:
            guard let put = batch.plan.put, batch.attempts < Self.maxAttempts else {
                let result: ControllerOperationResult =
                    batch.isOutcomeUnknown ? .failed(.unknown) : .contention
                return self.perform(.fail(result), batch, entry)
            }
            batch.isWriting = true
            batch.attempts += 1
            self.pending.batches[entry] = batch
            return [.node(.changeEntry(entry, .put(put), within: nil), entry)]
        case .fail(let result): results = batch.items.map { _ in result }
        case .succeed: break
        }
        self.pending.batches[entry] = nil
        return zip(batch.items, results).map { .effect(.reply($0.id, $1)) }
    }
}
