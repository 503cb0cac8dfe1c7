package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The one move or deployment that may stop a ready instance of a pool, as stored in the pool's internal entry.
package struct PoolTurn: Codable, Equatable, Sendable {
    let instance: String
    let token: Token
    /// The number of the move, or else 1 for the revert of a deployment and 0 for its own change.
    let move: UInt64
    let deployment: UInt64?

    package init(_ instance: Key, token: Token, move: UInt64, deployment: UInt64? = nil) {
        self.instance = instance.text
        self.token = token
        self.move = move
        self.deployment = deployment
    }
}

/// Lets one instance of a template at a time be down for a move or a change (C32).
///
/// It has at most one request in flight for each pool, and any controller can continue another's turn.
struct PoolController: Controller {
    struct Tag: Sendable {
        let pool: Key
        /// The instance that the request reads, or `nil` for a write.
        let read: Key?
    }

    private struct Instance {
        let key: Key
        let record: KeyRecord
        let condition: ServiceCondition
    }

    /// A move or a change of a deployment that waits for the turn.
    private struct Waiter {
        let key: Key
        let record: KeyRecord
        let turn: PoolTurn
        /// The move, or `nil` for a deployment.
        var move: JobMove?
        /// How long the instances must have been ready, or `nil` if the deployment has moved on.
        var minimumHealthyTime: Duration? = ServiceCondition.minimumHealthyTime

        var start: NodeRequest {
            if let move { return .change(self.key, .decideMove(move.advanced(to: .started))) }
            let step = DeploymentStep(
                self.record.fence, isRevert: self.turn.move == 1, .takeTurn(self.turn.token))
            let isScheduled = self.record.mark?.target?.spec?.kind == .scheduled
            return .change(self.key, .deploy(step, needsClusterTime: isScheduled))
        }

        func refusal(_ reason: String) -> NodeRequest {
            let refused = self.move?.advanced(to: .refused, because: reason)
            return .change(
                self.key,
                refused.map { .decideMove($0) } ?? .deploy(.judge(self.record, .blocked, reason)))
        }
    }

    /// The result of a quorum read that began after a turn was known.
    private struct Confirmation {
        let turn: Token?
        var records: [Key: KeyRecord] = [:]
    }

    static var maxInFlight: Int { 32 }
    /// The time after which the entry of a pool without further moves is deleted.
    private static let retention = Duration.seconds(86_400)
    private static let proofLifetime = Duration.seconds(30)

    /// The pools in which an instance may be waiting.
    private var activePools = SortedKeySet<Key>()
    private var busyPools: Set<Key> = []
    private var confirmations: [Key: Confirmation] = [:]

    var interval: Duration? { self.activePools.isEmpty ? nil : .milliseconds(250) }

    mutating func observe(_ update: Learner.Update) -> Bool {
        guard case .key(let key, _, let now) = update, let pool = key.template else { return false }
        if now.record.waitsForTurn { self.activePools.insert(pool) }
        // A sibling that has become ready can give a waiter its turn.
        return self.activePools.contains(pool)
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        switch response {
        // The cache can lag behind a read.
        case .chosen, .changed, .entry(_, nil): .milliseconds(5)
        default: .milliseconds(250)
        }
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        self.busyPools.remove(tag.pool)
        if let key = tag.read, case .chosen(let record) = response {
            self.confirmations[tag.pool]?.records[key] = record ?? KeyRecord()
        }
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        var requests: [ControllerRequest<Tag>] = []
        let isInCharge = cache.isComplete && cache.isFirstVoter(at: now)
        for pool in self.activePools.all where !self.busyPools.contains(pool) {
            let keys = cache.index.pools[pool]?.all ?? []
            let turn = cache.entries[EntryID(bucket: .turns, key: pool)]?.record.token
            let confirmation = self.confirmations.removeValue(forKey: pool).flatMap {
                $0.turn == turn ? $0 : nil
            }
            guard keys.contains(where: { cache.keys[$0]?.record.waitsForTurn == true }) else {
                self.activePools.remove(pool)
                continue
            }
            guard isInCharge,
                let request = Self.nextStep(
                    in: pool, keys, confirmed: confirmation?.records ?? [:], cache, at: now)
            else { continue }
            var read: Key?
            if case .read(let key) = request {
                read = key
                self.confirmations[pool] = confirmation ?? Confirmation(turn: turn)
            }
            self.busyPools.insert(pool)
            requests.append(.node(request, Tag(pool: pool, read: read)))
        }
        return requests
    }

    /// Returns the request that brings a waiting move closer to its answer, or `nil` to wait.
    private static func nextStep(
        in pool: Key, _ keys: [Key], confirmed: [Key: KeyRecord], _ cache: ClusterCache,
        at now: EventTime
    ) -> NodeRequest? {
        let entry = EntryID(bucket: .turns, key: pool)
        let stored = cache.entries[entry]?.record
        let turn = stored?.decodeValue(PoolTurn.self)
        let waiting = keys.flatMap { Self.waiters(of: $0, cache) }
        func condition(of key: Key, _ record: KeyRecord, for waiter: Waiter) -> ServiceCondition? {
            // A run that a deployment has watched need not prove itself to the next one.
            let isProven = waiter.move == nil && record.mark?.provenToken == record.token
            return waiter.minimumHealthyTime.map {
                cache.condition(of: key, record, minimum: isProven ? .zero : $0, at: now)
            }
        }
        // A ready run that does not work yet either will, or ends and then changes without a turn.
        let chosen =
            waiting.first { $0.turn == turn }
            ?? waiting.first { condition(of: $0.key, $0.record, for: $0) == .works }
        // A change that has the turn may still be made, until its mark is closed.
        guard let next = chosen, next.minimumHealthyTime != nil else { return nil }
        let others = keys.filter { $0 != next.key }.compactMap { key -> Instance? in
            guard let record = cache.keys[key]?.record else { return nil }
            return condition(of: key, record, for: next).map {
                Instance(key: key, record: record, condition: $0)
            }
        }
        func confirm(_ key: Key?) -> NodeRequest? {
            guard let key else { return nil }
            let cached = cache.keys[key]?.record
            return confirmed[key].map { $0 == cached || ($0.job == nil && cached?.job == nil) }
                == true ? nil : .read(key)
        }
        let refuse = next.refusal
        if cache.unreadable.contains(entry.register)
            || cache.firstUnreadable(under: .key(pool)) != nil
        {
            return refuse(
                "only a newer version of Holdfast than that of \(cache.host) can read all records of \(pool)"
            )
        }
        // `DeploymentController` withdraws the change.
        if next.move == nil,
            others.contains(where: { Self.hasFailed($0.record, beside: next.record) })
        {
            return nil
        }
        if next.move == nil, cache.obstacle(toChanging: next.key, next.record) != nil { return nil }
        if let move = next.move,
            let failed = others.first(where: { Self.hasEndedDrain($0, of: move, cache) })
        {
            let reason = failed.record.move?.reason ?? "it did not start in time"
            return confirm(failed.key) ?? refuse("\(failed.key) moved first, and \(reason)")
        }
        // mutant c32SiblingIsAwaited: true
        guard Self.window(of: next, beside: others, cache, at: now).isOpen else { return nil }
        let working = others.first { $0.condition == .works }
        // mutant c32LastInstanceStays: false
        let isLast = working == nil
        if isLast, let broken = others.first(where: { $0.condition == .broken }) {
            // After a single failure, a ready run is likely to work in a moment.
            if others.contains(where: { $0.record.isServing && $0.record.restarts <= 1 }) {
                return nil
            }
            if next.move == nil,
                others.contains(where: {
                    $0.condition == .broken
                        && Self.isBeingReplaced($0.record, beside: next.record, cache, at: now)
                })
            {
                return nil
            }
            return confirm(broken.key)
                ?? refuse("it is the last instance that works; repair or stop \(broken.key)")
        }
        if next.turn == turn { return confirm(working?.key) ?? next.start }
        // The owner of the previous turn no longer waits, so no delayed request can start it.
        return confirm(turn.flatMap { try? Key($0.instance) })
            ?? .write(
                EntryRecord.encode(next.turn, replacing: stored), to: entry,
                if: .unchanged(stored),
                keep: Self.retention, at: cache.clusterTime(at: now))
    }

    /// Returns the siblings that have yet to work, for the operation that `next` belongs to.
    private static func window(
        of next: Waiter, beside others: [Instance], _ cache: ClusterCache, at now: EventTime
    ) -> ObservationWindow {
        var window = ObservationWindow(groupSize: 1 + others.count { $0.condition != .idle })
        for other in others {
            let record = other.record
            // A sibling that ended meanwhile has changed without a turn, and must also prove the release.
            // mutant c36ChangedSiblingIsAwaited: false
            let isWatched =
                next.move == nil && Self.phase(of: record, beside: next.record) == .started
            let readyTime = cache.readyTime(of: other.key, record, at: now)
            if isWatched || other.condition == .pending {
                window.addUnproven(isReady: readyTime != nil)
            }
            if let readyTime, Self.proves(record, readyFor: readyTime, next) {
                window.hasProof = true
            }
        }
        return window
    }

    /// Returns whether a sibling works that the operation of `next` has stopped.
    ///
    /// Only a drain names itself in its moves. Other moves count as one operation if they follow each other closely.
    private static func proves(_ sibling: KeyRecord, readyFor time: Duration, _ next: Waiter)
        -> Bool
    {
        guard let move = next.move else {
            return sibling.hasProvenChange && sibling.fence == next.record.fence
                && sibling.mark?.isRevert == next.record.mark?.isRevert
        }
        return sibling.hasProvenMove && sibling.move?.drain == move.drain
            && (move.drain == nil ? time < Self.proofLifetime : sibling.move?.origin == move.origin)
    }

    private static func waiters(of key: Key, _ cache: ClusterCache) -> [Waiter] {
        guard let record = cache.keys[key]?.record, record.waitsForTurn else { return [] }
        var waiters: [Waiter] = []
        if let move = record.move, move.phase == .waiting {
            let turn = PoolTurn(key, token: record.token, move: move.number)
            waiters.append(Waiter(key: key, record: record, turn: turn, move: move))
        }
        if let mark = record.mark, mark.isPending, mark.attempt.phase == .waiting {
            let turn = PoolTurn(
                key, token: record.token, move: mark.isRevert ? 1 : 0, deployment: mark.number)
            let row = cache.deployments[mark.number].flatMap {
                $0.state == (mark.isRevert ? .reverting : .rolling) ? $0 : nil
            }
            let minimum = row.map {
                min($0.options.minimumHealthyTime, ServiceCondition.minimumHealthyTime)
            }
            waiters.append(
                Waiter(key: key, record: record, turn: turn, minimumHealthyTime: minimum))
        }
        return waiters
    }

    /// Returns the phase of a sibling that the deployment of `record` has yet to change or to judge.
    private static func phase(of sibling: KeyRecord, beside record: KeyRecord) -> DeploymentMark
        .Phase?
    {
        guard let mark = sibling.mark, mark.number == record.fence, mark.isInProgress,
            mark.isRevert == record.mark?.isRevert, mark.attempt.change != .delete
        else { return nil }
        return mark.attempt.phase
    }

    /// Returns whether the deployment that has marked `record` is about to change a sibling.
    ///
    /// Other dependencies could hold the sibling's change back permanently, and one without a host comes last.
    private static func isBeingReplaced(
        _ sibling: KeyRecord, beside record: KeyRecord, _ cache: ClusterCache, at now: EventTime
    ) -> Bool {
        func dependencies(_ record: KeyRecord) -> [Key]? {
            (record.mark?.target?.spec ?? record.job?.spec)?.dependencies
        }
        return Self.phase(of: sibling, beside: record) != nil
            && dependencies(sibling) == dependencies(record)
            && !cache.isStranded(sibling, among: cache.candidates(at: now))
    }

    /// Returns whether a sibling has failed in the deployment that has marked `record`.
    private static func hasFailed(_ sibling: KeyRecord, beside record: KeyRecord) -> Bool {
        guard let mark = sibling.mark, mark.number == record.fence else { return false }
        return mark.isRevert == record.mark?.isRevert
            && (mark.attempt.phase == .failed || mark.attempt.hasRelapsed)
    }

    /// Returns whether the operation that asks for `move` has already broken `sibling`.
    ///
    /// All drains that continue because a host has become available are one operation.
    private static func hasEndedDrain(_ sibling: Instance, of move: JobMove, _ cache: ClusterCache)
        -> Bool
    {
        guard let other = sibling.record.move, other.wasReady, move.drain != nil,
            other.isFailure || (other.phase == .started && sibling.condition == .broken)
        else { return false }
        guard other.origin != move.origin else { return other.drain == move.drain }
        return move.wasBlocked && other.wasBlocked
            && other.drain == cache.hostRecords[other.origin]?.drainCount
    }
}

extension KeyRecord {
    fileprivate var waitsForTurn: Bool {
        self.move?.phase == .waiting
            || self.mark.map { !$0.isClosed && $0.attempt.phase == .waiting } == true
    }
}
