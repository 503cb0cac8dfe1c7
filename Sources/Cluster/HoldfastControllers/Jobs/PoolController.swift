package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The one move that may stop a ready instance of a pool, as stored in the pool's internal entry.
package struct PoolTurn: Codable, Equatable, Sendable {
    let instance: String
    let token: Token
    let move: UInt64

    package init(_ instance: Key, token: Token, move: UInt64) {
        (self.instance, self.token, self.move) = (instance.text, token, move)
    }
}

/// Lets the instances of a template move one at a time (C32).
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

    /// The result of a quorum read that began after a turn was known.
    private struct Confirmation {
        let turn: Token?
        var records: [Key: KeyRecord] = [:]
    }

    static var maxInFlight: Int { 32 }
    /// The time after which the entry of a pool without further moves is deleted.
    private static let retention = Duration.seconds(86_400)

    private var instances: [Key: SortedKeySet<Key>] = [:]
    /// The pools in which an instance may be waiting.
    private var activePools = SortedKeySet<Key>()
    private var busyPools: Set<Key> = []
    private var confirmations: [Key: Confirmation] = [:]

    var interval: Duration? { self.activePools.isEmpty ? nil : .milliseconds(250) }

    mutating func observe(_ update: Learner.Update) -> Bool {
        guard case .key(let key, _, let now) = update, now.record.task == nil,
            let pool = key.template
        else { return false }
        guard now.record.job != nil else {
            self.instances[pool]?.remove(key)
            if self.instances[pool]?.isEmpty == true { self.instances[pool] = nil }
            return false
        }
        self.instances[pool, default: SortedKeySet()].insert(key)
        guard now.record.move?.phase == .waiting else { return false }
        self.activePools.insert(pool)
        return true
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        switch response {
        // The cache can lag behind a read.
        case .chosen, .entry(_, nil): .milliseconds(5)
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
            let keys = self.instances[pool]?.all ?? []
            let turn = cache.entries[EntryID(bucket: .turns, key: pool)]?.record.token
            let confirmation = self.confirmations.removeValue(forKey: pool).flatMap {
                $0.turn == turn ? $0 : nil
            }
            guard keys.contains(where: { cache.keys[$0]?.record.move?.phase == .waiting }) else {
                self.activePools.remove(pool)
                continue
            }
            guard isInCharge,
                let request = Self.nextStep(
                    in: pool, keys, confirmed: confirmation?.records ?? [:], cache, at: now)
            else { continue }
            var read: Key?
            if case .read(let key) = request {
                (read, self.confirmations[pool]) = (key, confirmation ?? Confirmation(turn: turn))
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
        let all = keys.compactMap { key in
            cache.keys[key].map {
                Instance(
                    key: key, record: $0.record,
                    condition: cache.condition(of: key, $0.record, at: now))
            }
        }
        func turnOf(_ instance: Instance) -> PoolTurn {
            PoolTurn(
                instance.key, token: instance.record.token, move: instance.record.move?.number ?? 0)
        }
        // A ready run that does not work yet either will, or ends and then moves without a turn.
        let waiting = all.filter { $0.record.move?.phase == .waiting }
        guard
            let next = waiting.first(where: { turnOf($0) == turn })
                ?? waiting.first(where: { $0.condition == .works }),
            let move = next.record.move
        else { return nil }
        func confirm(_ key: Key?) -> NodeRequest? {
            guard let key else { return nil }
            let cached = cache.keys[key]?.record
            return confirmed[key].map { $0 == cached || $0.job == nil && cached?.job == nil }
                == true ? nil : .read(key)
        }
        func refuse(_ reason: String) -> NodeRequest {
            .change(next.key, .decideMove(move.advanced(to: .refused, because: reason)))
        }
        if cache.unreadable.contains(entry.register)
            || cache.firstUnreadable(under: .key(pool)) != nil
        {
            return refuse(
                "only a newer version of Holdfast than that of \(cache.host) can read all records of \(pool)"
            )
        }
        let others = all.filter { $0.key != next.key }
        if let failed = others.first(where: { Self.hasEndedDrain($0, of: move, cache) }) {
            let reason = failed.record.move?.reason ?? "it did not start in time"
            return confirm(failed.key) ?? refuse("\(failed.key) moved first, and \(reason)")
        }
        // mutant c32SiblingIsAwaited: true
        guard !others.contains(where: { $0.condition == .pending }) else { return nil }
        let working = others.first { $0.condition == .works }
        // mutant c32LastInstanceStays: false
        let isLast = working == nil
        if isLast, let broken = others.first(where: { $0.condition == .broken }) {
            // After a single failure, a ready run is likely to work in a moment.
            if others.contains(where: { $0.record.isServing && $0.record.restarts <= 1 }) {
                return nil
            }
            return confirm(broken.key)
                ?? refuse("it is the last instance that works; repair or stop \(broken.key)")
        }
        if turnOf(next) == turn {
            return confirm(working?.key)
                ?? .change(next.key, .decideMove(move.advanced(to: .started)))
        }
        // The move of the previous turn no longer waits, so no delayed request can start it.
        return confirm(turn.flatMap { try? Key($0.instance) })
            ?? .write(
                EntryRecord.encode(turnOf(next), replacing: stored), to: entry,
                if: .unchanged(stored),
                keep: Self.retention, at: cache.clusterTime(at: now))
    }

    /// Returns whether the operation that asks for `move` has already broken `sibling`.
    ///
    /// All drains that continue because a host has become available are one operation.
    private static func hasEndedDrain(_ sibling: Instance, of move: JobMove, _ cache: ClusterCache)
        -> Bool
    {
        guard let other = sibling.record.move, other.wasReady, move.drain != nil,
            other.isFailure || other.phase == .started && sibling.condition == .broken
        else { return false }
        guard other.origin != move.origin else { return other.drain == move.drain }
        return move.wasBlocked && other.wasBlocked
            && other.drain == cache.hostRecords[other.origin]?.drainCount
    }
}
