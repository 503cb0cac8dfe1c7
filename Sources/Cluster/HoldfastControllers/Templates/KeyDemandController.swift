package import HoldfastCore
import HoldfastNode
package import HoldfastRecords

/// The answer to a caller that waits for the run of a key.
package enum KeyLocation: Equatable, Sendable {
    case ready(Token, HostName)
    /// No run is ready yet. The caller asks again with this token, above which runs are its own.
    case pending(after: Token?)
    /// A run that the caller has waited for has ended before it served the caller.
    case ended(RunOutcome)
    /// Nothing will start the key, which has this record according to a quorum.
    case down(KeyRecord?)
    case templateIsStopped
    /// The key's template has as many keys as its `max_instances`.
    case templateIsFull(UInt32)
}

/// Finds the runs of keys for the callers that wait for them, and starts those that are on demand (C38, C39).
///
/// A voter counts only its own starts in flight, so all hosts pass the new keys of a template to the same one.
struct KeyDemandController: Controller {
    private struct Demand {
        let key: Key
        let mayStart: Bool
        var after: Token?
        var deadlineNanoseconds: Int64?
        var outstandingCount = 0
        /// Whether a quorum has confirmed the cached records since the last change was proposed.
        var isConfirmed = false
    }

    private enum Step {
        case wait
        /// Waits for the failed keys that other requests are forgetting.
        case awaitRoom
        case answer(KeyLocation)
        /// An answer that needs a quorum read, because it turns the caller away.
        case refuse(KeyLocation)
        case start(RequestedJobChange)
        /// Forgets a failed key, to make room for this one.
        case evict(Key, Token)
    }

    struct Tag: Sendable {
        let id: ControllerOperationID
        /// The key that the request starts, or `nil` for a read.
        var started: Key?
        /// The key that the request forgets.
        var evicted: Key?
    }

    /// How long a request waits before it is answered as pending, and may therefore outlive its caller.
    private static let lifetime = Duration.seconds(1)

    private var demands: [ControllerOperationID: Demand] = [:]
    /// The requests for each key.
    private var idsByKey: [Key: Set<ControllerOperationID>] = [:]
    /// The requests that must be evaluated again.
    private var due: Set<ControllerOperationID> = []
    /// The keys whose start is in flight, by template.
    private var starting: [Key: Set<Key>] = [:]
    /// The failed keys that are being forgotten.
    private var evicting: Set<Key> = []
    /// The requests that wait for a failed key to be forgotten.
    private var awaitingRoom: Set<ControllerOperationID> = []
    /// The time from the last reconciliation until the next request reaches its lifetime.
    private(set) var interval: Duration?

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        guard case .locate(let key, let question) = work else { return false }
        self.demands[id] = Demand(key: key, mayStart: question.mayStart, after: question.after)
        self.idsByKey[key, default: []].insert(id)
        self.due.insert(id)
        return true
    }

    mutating func observe(_ update: Learner.Update) -> Bool {
        switch update {
        case .key(let key, _, let now) where !now.record.isTemplate: self.wake(key)
        case .key, .session: self.due = Set(self.demands.keys)
        default: break
        }
        return !self.due.isEmpty
    }

    private mutating func wake(_ key: Key) {
        guard !self.demands.isEmpty else { return }
        self.due.formUnion(self.idsByKey[key] ?? [])
        self.due.formUnion(exchange(&self.awaitingRoom, with: []))
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        response.isChosen ? nil : .milliseconds(50)
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        if let key = tag.started, let template = key.template {
            self.starting[template]?.remove(key)
            if self.starting[template]?.isEmpty == true { self.starting[template] = nil }
        }
        if let key = tag.evicted { self.evicting.remove(key) }
        if let key = tag.started ?? tag.evicted { self.wake(key) }
        self.demands[tag.id]?.outstandingCount -= 1
        if !response.isChosen { self.demands[tag.id]?.isConfirmed = false }
        self.due.insert(tag.id)
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        let time = now.clocks.monotonicNanoseconds
        let expired = self.demands.filter { $1.deadlineNanoseconds ?? .max <= time }.keys
        let requests = exchange(&self.due, with: []).union(expired).sorted().flatMap {
            self.advance($0, cache, at: now)
        }
        let deadlines = self.demands.values.lazy.compactMap(\.deadlineNanoseconds)
        self.interval = deadlines.filter { $0 > time }.min().map { .nanoseconds($0 - time) }
        return requests
    }

    private mutating func advance(
        _ id: ControllerOperationID, _ cache: ClusterCache, at now: EventTime
    ) -> [ControllerRequest<Tag>] {
        guard var demand = self.demands[id] else { return [] }
        let (key, time) = (demand.key, now.clocks.monotonicNanoseconds)
        let deadline = demand.deadlineNanoseconds ?? time + Self.lifetime.wholeNanoseconds
        let isFirstAttempt = demand.after == nil && cache.isComplete
        demand.deadlineNanoseconds = deadline
        var requests: [ControllerRequest<Tag>] = []
        switch self.nextStep(for: &demand, cache) {
        case .answer(let location),
            .refuse(let location) where demand.isConfirmed && demand.outstandingCount == 0:
            return self.finish(id, key, location)
        case .wait where time >= deadline, .awaitRoom where time >= deadline:
            return self.finish(id, key, .pending(after: demand.after))
        // The reads of a distant quorum can take longer than the lifetime.
        case _ where demand.outstandingCount > 0: break
        case .wait: demand.isConfirmed = false
        case .awaitRoom: self.awaitingRoom.insert(id)
        case .start(let change) where isFirstAttempt || demand.isConfirmed:
            demand.after = demand.after ?? cache.keys[key]?.record.token ?? 0
            demand.isConfirmed = false
            if case .run = change, let template = key.template {
                self.starting[template, default: []].insert(key)
            }
            requests = [.node(.change(key, change), Tag(id: id, started: key))]
        case _ where time >= deadline: return self.finish(id, key, .pending(after: demand.after))
        case .evict(let failed, let token):
            self.evicting.insert(failed)
            requests = [
                .node(.change(failed, .automatic(.forget(token))), Tag(id: id, evicted: failed))
            ]
        case .start, .refuse:
            demand.isConfirmed = true
            requests = [key, key.storedTemplate].compactMap(\.self).map {
                .node(.read($0), Tag(id: id))
            }
        }
        demand.outstandingCount += requests.count
        self.demands[id] = demand
        return requests
    }

    private mutating func finish(_ id: ControllerOperationID, _ key: Key, _ location: KeyLocation)
        -> [ControllerRequest<Tag>]
    {
        self.demands[id] = nil
        self.idsByKey[key]?.remove(id)
        if self.idsByKey[key]?.isEmpty == true { self.idsByKey[key] = nil }
        return [.effect(.reply(id, .location(location)))]
    }

    private func nextStep(for demand: inout Demand, _ cache: ClusterCache) -> Step {
        let (key, record) = (demand.key, cache.keys[demand.key]?.record ?? KeyRecord())
        if cache.unreadable.contains(.key(key)) { return .answer(.down(nil)) }
        guard cache.port(of: key) != nil else {
            return .refuse(.down(record.isInUse ? record : nil))
        }
        if let host = cache.readyHost(of: record) { return .answer(.ready(record.token, host)) }
        guard demand.mayStart else { return .answer(.pending(after: nil)) }
        let isStartable = AutomaticJobChange.startForConnection.affects(record)
        if let last = record.lastOutcome, last.token > demand.after ?? .max, record.holder == nil,
            record.isFailedTemplateKey || isStartable && record.idleReason == .finished,
            last.status == .failed || last.status == .succeeded,
            // Another host is about to try a program that was not executed.
            !(last.failedBeforeCommand && record.shouldRun && record.delay == .zero)
        {
            return .answer(.ended(last))
        }
        if isStartable { return .start(.automatic(.startForConnection)) }
        if record.holder != nil || record.shouldRun || record.isScheduled {
            let isStarting = record.holder?.isReady == false
            demand.after = demand.after ?? record.token - (isStarting ? min(record.token, 1) : 0)
            return .wait
        }
        guard !record.awaitsUser, let template = cache.template(of: key), let name = key.template,
            let spec = template.specForKeys, let limit = template.job?.spec.maxInstances
        else { return .refuse(.down(record.isInUse ? record : nil)) }
        guard template.job?.isWanted == true else { return .refuse(.templateIsStopped) }
        guard record.job == nil else { return .start(.run(spec)) }
        guard cache.isComplete, self.starting[name]?.contains(key) != true else { return .wait }
        let unseen = self.starting[name]?.count { cache.keys[$0]?.record.job == nil } ?? 0
        guard unseen + (cache.templateKeys[name]?.activeCount ?? 0) < limit else {
            return self.makeRoom(in: name, cache) ?? .answer(.templateIsFull(limit))
        }
        return .start(.run(spec))
    }

    /// Returns the step that forgets the oldest failed key for which nobody waits, or `nil` if there is none.
    private func makeRoom(in template: Key, _ cache: ClusterCache) -> Step? {
        let unused = (cache.templateKeys[template]?.failed ?? []).compactMap {
            key -> (endedAt: WallTime, key: Key, token: Token)? in
            guard let record = cache.keys[key]?.record, record.holder == nil, !record.shouldRun
            else { return nil }
            return record.lastOutcome.map { ($0.endedAt, key, record.token) }
        }
        guard !unused.isEmpty else { return nil }
        let oldest = unused.filter { !self.evicting.contains($0.key) }.min { $0 < $1 }
        return oldest.map { .evict($0.key, $0.token) } ?? .awaitRoom
    }
}
