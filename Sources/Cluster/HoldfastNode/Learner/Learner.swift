package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// The Paxos learner: a cache of the chosen record with the highest ballot for each register (P10).
///
/// The cache serves listings, hints and `--stale` reads. It never serves a linearizable read and
/// never justifies a claim. Its only permanent fact is that the close of a session was chosen (C1).
@usableFromInline
package struct Learner: Sendable {
    /// A chosen record with its ballot.
    ///
    /// Copies share their storage, because the agent's API keeps a second index of all records.
    @usableFromInline
    package struct Chosen<Record: Sendable & Equatable>: Sendable, Equatable {
        @usableFromInline
        final class Storage: Sendable {
            @usableFromInline let record: Record
            let ballot: Ballot
            let learnedAt: ClockReading

            init(_ record: Record, _ ballot: Ballot, _ learned: ClockReading) {
                self.record = record
                self.ballot = ballot
                self.learnedAt = learned
            }
        }

        @usableFromInline let storage: Storage

        package init(record: Record, ballot: Ballot, learnedAt: ClockReading) {
            self.storage = Storage(record, ballot, learnedAt)
        }

        /// The record, whose accessor other modules specialize.
        @inlinable package var record: Record { self.storage.record }
        package var ballot: Ballot { self.storage.ballot }
        /// The time at which the record's restart delay started (C3).
        ///
        /// This is when the record was learned, or when an earlier record with the same delay was
        /// learned.
        package var learnedAt: ClockReading { self.storage.learnedAt }

        @usableFromInline
        package static func == (left: Self, right: Self) -> Bool {
            left.storage === right.storage
                || left.ballot == right.ballot && left.learnedAt == right.learnedAt
                    && left.record == right.record
        }
    }

    static let bucketCount = 64
    /// The digest buckets of the host and session records, which every host needs.
    static let commonBuckets = 0..<4

    /// The cached record of a register, in one word.
    fileprivate enum Slot: Sendable {
        /// An entry, whose record already contains its encoding.
        case entry(Chosen<EntryRecord>)
        /// The encoding of any other record, which `keys`, `sessions` or `hosts` has decoded if it is readable.
        indirect case encoded(Accepted)

        var entry: Chosen<EntryRecord>? { if case .entry(let entry) = self { entry } else { nil } }

        var ballot: Ballot {
            switch self {
            case .entry(let entry): entry.ballot
            case .encoded(let accepted): accepted.ballot
            }
        }

        var accepted: Accepted {
            switch self {
            case .entry(let entry): Accepted(ballot: entry.ballot, value: entry.record.bytes)
            case .encoded(let accepted): accepted
            }
        }
    }

    /// The chosen records, grouped by digest bucket.
    private var slots = [BucketedMap<RegisterID, Slot>](
        repeating: BucketedMap(), count: Learner.bucketCount)
    private(set) var keyDecoder = KeyRecordDecoder()
    package private(set) var keys = SortedMap<Key, Chosen<KeyRecord>>()
    package private(set) var sessions: [HostName: Chosen<SessionRecord>] = [:]
    package private(set) var hosts: [HostName: Chosen<HostRecord>] = [:]
    package var entries: Entries { Entries(slots: self.slots) }
    /// The registers whose newest record this release cannot decode, which `keys` and `entries` lack (P20).
    package private(set) var unreadable: Set<RegisterID> = []
    /// The keys and entries to reconcile when a session, holding or process ends.
    private(set) var dependencies = DependencyIndex()
    /// The registers whose record is a tombstone (X2).
    private(set) var tombstones = SortedKeySet<RegisterID>()
    /// The holdings that are known to have ended because their key's record was garbage collected
    /// (X1).
    private var collectedHoldings: Set<EntryBoundKeyHolding> = []
    /// For each bucket, the XOR of the hashes of all its (register, ballot) pairs.
    private(set) var digest = [UInt64](repeating: 0, count: Learner.bucketCount)

    /// A newly learned record, with the cached record that it replaces.
    ///
    /// The large cases are boxed, because every effect and notification has room for an update.
    package enum Update: Sendable, Equatable {
        indirect case key(Key, before: KeyRecord?, now: Chosen<KeyRecord>)
        indirect case session(HostName, before: SessionRecord?, now: Chosen<SessionRecord>)
        case entry(EntryID, before: EntryRecord?, now: Chosen<EntryRecord>)
        indirect case host(HostName, before: HostRecord?, now: Chosen<HostRecord>)
        /// The next configuration of the cluster (M1).
        indirect case nextConfiguration(ClusterConfiguration)
        /// The new record is unreadable, so the cached one is no longer current (P20).
        indirect case unreadable(RegisterID)
    }

    /// Adds a chosen record to the cache.
    ///
    /// - Returns: The update, or `nil` if the record is already cached or is older than the cached one.
    mutating func learn(_ register: RegisterID, _ accepted: Accepted, at now: ClockReading)
        -> Update?
    {
        let hash = register.stableHash
        let bucket = Self.bucket(of: register, hash: hash)
        let existing = self.slots[bucket][register]
        if let existing,
            // mutant p10NewestIsKept: existing.ballot == accepted.ballot
            existing.ballot >= accepted.ballot
        {
            return nil
        }
        let update: Update
        do {
            update = try self.decode(register, accepted, over: existing, at: now)
            if !self.unreadable.isEmpty { self.unreadable.remove(register) }
        } catch {
            // mutant p20UnreadableIsLearned: if register.isKeyOrEntry { return nil }
            self.removeDecoded(register, existing)
            self.unreadable.insert(register)
            update = .unreadable(register)
        }
        if let existing { self.digest[bucket] ^= Self.mix(hash, existing.ballot) }
        self.digest[bucket] ^= Self.mix(hash, accepted.ballot)
        self.slots[bucket][register] =
            if case .entry(_, _, let entry) = update { .entry(entry) } else { .encoded(accepted) }
        if update.isTombstone {
            invariant(register.isKeyOrEntry, "X2: only keys and entries have tombstones")
            self.tombstones.insert(register)
        } else if update.replacesTombstone {
            self.tombstones.remove(register)
        }
        return update
    }

    /// Removes a tombstone that the voters have garbage collected.
    ///
    /// - Returns: Whether the tombstone was cached.
    mutating func evictTombstone(_ register: RegisterID) -> Bool {
        self.tombstones.contains(register) && self.evict(register)
    }

    /// Removes a key or entry from the cache, even if it still exists in the cluster.
    ///
    /// - Returns: Whether the record was cached.
    mutating func evict(_ register: RegisterID) -> Bool {
        let bucket = Self.bucket(of: register)
        guard let existing = self.slots[bucket][register] else { return false }
        self.digest[bucket] ^= Self.mix(register.stableHash, existing.ballot)
        self.slots[bucket][register] = nil
        self.unreadable.remove(register)
        self.removeDecoded(register, existing)
        return true
    }

    private mutating func removeDecoded(_ register: RegisterID, _ existing: Slot?) {
        self.tombstones.remove(register)
        if let entry = EntryID(register) {
            self.dependencies.update(
                entry, existing?.entry?.record.bindings, EntryLifetimeBindings())
        } else if let key = register.jobKey {
            self.dependencies.remove(key, self.keys[key]?.record)
            self.keys[key] = nil
        }
    }

    /// Returns the update for a deletion whose tombstone was collected before this host learned it
    /// (X4).
    ///
    /// - Returns: `nil` if the register is not cached, or is already known to be deleted.
    func deletion(of register: RegisterID, at now: EventTime) -> Update? {
        guard !self.tombstones.contains(register) else { return nil }
        if let entry = EntryID(register) {
            guard let learned = self.entries[entry] else { return nil }
            let tombstone = learned.record.tombstone(at: now.wall)
            return .entry(
                entry, before: learned.record,
                now: Chosen(record: tombstone, ballot: learned.ballot, learnedAt: now.clocks))
        }
        guard let key = register.jobKey, let learned = self.keys[key] else { return nil }
        var tombstone = KeyRecord()
        tombstone.token = learned.record.token
        return .key(
            key, before: learned.record,
            now: Chosen(record: tombstone, ballot: learned.ballot, learnedAt: now.clocks))
    }

    /// The number of cached registers.
    var count: Int { self.slots.reduce(0) { $0 + $1.count } }

    private mutating func decode(
        _ register: RegisterID, _ accepted: Accepted, over existing: Slot?, at now: ClockReading
    ) throws -> Update {
        switch register.bucket {
        case RegisterID.keyBucket:
            let (key, record) = (
                try Key(register.key), try self.keyDecoder.decodeAndCache(accepted.value)
            )
            let before = self.keys[key]
            let learned = Chosen(
                record: record, ballot: accepted.ballot,
                learnedAt: before.flatMap { $0.sharesDelay(with: record) ? $0.learnedAt : nil }
                    ?? now)
            self.keys[key] = learned
            self.dependencies.update(key, before?.record, record)
            return .key(key, before: before?.record, now: learned)
        case RegisterID.sessionBucket:
            let (host, record) = (
                try HostName(register.key), try SessionRecord(bytes: accepted.value)
            )
            let before = self.sessions[host]?.record
            let learned = Chosen(record: record, ballot: accepted.ballot, learnedAt: now)
            self.sessions[host] = learned
            self.dependencies.services.update(host, record)
            return .session(host, before: before, now: learned)
        case RegisterID.hostBucket:
            let (host, record) = (try HostName(register.key), try HostRecord(bytes: accepted.value))
            let before = self.hosts[host]?.record
            let learned = Chosen(record: record, ballot: accepted.ballot, learnedAt: now)
            self.hosts[host] = learned
            return .host(host, before: before, now: learned)
        case RegisterID.configurationBucket:
            return .nextConfiguration(try ClusterConfiguration(bytes: accepted.value))
        default:
            guard let entry = EntryID(register) else { throw WireFormatError.unknown }
            let record = try EntryRecord(bytes: accepted.value, of: register)
            let before = existing?.entry?.record
            let learned = Chosen(record: record, ballot: accepted.ballot, learnedAt: now)
            if record.hasBindings || before?.hasBindings == true {
                self.dependencies.update(entry, before?.bindings, record.bindings)
            }
            return .entry(entry, before: before, now: learned)
        }
    }

    /// Decodes any key record, and reuses what the learner has already decoded of it.
    func keyRecord(_ accepted: Accepted?) -> Stored<KeyRecord> {
        self.keyDecoder.read(accepted?.value)
    }

    func ballot(of register: RegisterID) -> Ballot? {
        self.slots[Self.bucket(of: register)][register]?.ballot
    }

    func value(of register: RegisterID) -> Accepted? {
        self.slots[Self.bucket(of: register)][register]?.accepted
    }

    /// Returns whether the close of a session is known to be chosen (C1).
    func isClosed(_ session: SessionID) -> Bool {
        self.sessions[session.host]?.record.proves(closed: session.epoch) ?? false
    }

    /// Returns whether a session has ended.
    ///
    /// Only a chosen close proves this (C1).
    func isOver(_ session: SessionID, _ voter: VoterLeaseTracker, at now: ClockReading) -> Bool {
        // mutant c1OnlyChosenCounts: self.isClosed(session)
        //   || !voter.refusesExpiry(of: session.host, epoch: session.epoch, at: now)
        self.isClosed(session)
    }

    /// Returns whether a chosen record proves that the holding has ended.
    func isOver(_ bound: EntryBoundKeyHolding) -> Bool {
        guard self.knows(bound) else { return self.collectedHoldings.contains(bound) }
        return self.keys[bound.key]?.record.hasHoldingEnded(bound.token) ?? false
    }

    /// Returns whether the cached record of the key is at least as new as the holding.
    func knows(_ bound: EntryBoundKeyHolding) -> Bool {
        self.keys[bound.key].map { $0.record.token >= bound.token } ?? false
    }

    /// Records that a holding's key was garbage collected.
    ///
    /// The set is cleared when it is full, and later reads rebuild it.
    mutating func recordCollected(_ bound: EntryBoundKeyHolding) {
        if self.collectedHoldings.count >= 4096 { self.collectedHoldings = [] }
        self.collectedHoldings.insert(bound)
    }

    static func bucket(of register: RegisterID) -> Int {
        Self.bucket(of: register, hash: register.stableHash)
    }

    private static func bucket(of register: RegisterID, hash: UInt64) -> Int {
        let common = Self.commonBuckets.count
        guard register.isKeyOrEntry else { return Int(hash % UInt64(common)) }
        return common + Int(hash % UInt64(Self.bucketCount - common))
    }

    func count(of bucket: Int) -> Int { self.slots[bucket].count }

    /// Returns the first `limit` registers of a digest bucket with their ballots, in order.
    func inventory(of bucket: Int, limit: Int) -> [RegisterBallot] {
        guard self.slots.indices.contains(bucket) else { return [] }
        return self.slots[bucket].prefix(limit).map {
            RegisterBallot(register: $0.key, ballot: $0.value.ballot)
        }
    }

    /// Returns a page of cached records for a non-voter.
    ///
    /// - Parameters:
    ///   - cursor: The end of the previous page, or `nil` to start at the beginning.
    ///   - host: Restricts keys and entries to those that involve this host. `nil` selects all
    ///     records.
    ///   - count: The maximum number of records.
    ///   - bytes: The total size of values at which the page is full.
    /// - Returns: The records, and the cursor of the next page if there is one.
    func page(
        after cursor: LearnerCursor?, for host: HostName?, count: Int, bytes: Int
    ) -> (rows: [RegisterRow], next: LearnerCursor?) {
        var (rows, size) = ([RegisterRow](), 0)
        var cursor = cursor ?? LearnerCursor(bucket: 0)
        let bucketLimit = host == nil ? Self.bucketCount : Self.commonBuckets.count
        func add(_ register: RegisterID, _ accepted: Accepted) -> Bool {
            guard rows.count < count, size < bytes else { return false }
            rows.append(RegisterRow(register: register, accepted: accepted))
            size += accepted.value.count
            cursor.last = register
            return true
        }
        while Int(cursor.bucket) < bucketLimit {
            var isLast = true
            self.slots[Int(cursor.bucket)].walk(after: cursor.last) { register, slot in
                isLast = add(register, slot.accepted)
                return isLast
            }
            guard isLast else { return (rows, cursor) }
            cursor = LearnerCursor(bucket: cursor.bucket + 1)
        }
        guard let host else { return (rows, nil) }
        for register in self.registers(concerning: host, after: cursor.last, limit: count + 1) {
            guard let accepted = self.value(of: register) else { continue }
            guard add(register, accepted) else { return (rows, cursor) }
        }
        return (rows, nil)
    }

    /// Returns the ballots of the records between two cursors.
    ///
    /// A `nil` cursor leaves that end unbounded.
    func ballots(after first: LearnerCursor?, through last: LearnerCursor?) -> [RegisterBallot] {
        var found: [RegisterBallot] = []
        let (first, last) = (
            first ?? LearnerCursor(bucket: 0),
            last ?? LearnerCursor(bucket: UInt8(Self.bucketCount))
        )
        for bucket in self.slots.indices where bucket >= first.bucket && bucket <= last.bucket {
            self.slots[bucket].walk(after: bucket == first.bucket ? first.last : nil) {
                register, slot in
                guard bucket < last.bucket || last.last.map({ register <= $0 }) ?? false else {
                    return false
                }
                found.append(RegisterBallot(register: register, ballot: slot.ballot))
                return true
            }
        }
        return found
    }

    /// Returns at most `limit` registers after `last` that involve a host's sessions.
    ///
    /// Keys come before entries.
    func registers(concerning host: HostName, after last: RegisterID?, limit: Int) -> [RegisterID] {
        let lastEntry = last.flatMap { EntryID($0) }
        var keys: [Key] = []
        if lastEntry == nil {
            let lastKey = last.flatMap { try? Key($0.key) }
            keys = self.dependencies.keysByHost[host]?.keys(after: lastKey, limit: limit) ?? []
        }
        let entries = self.dependencies.entriesByHost[host]?.keys(
            after: lastEntry, limit: limit - keys.count)
        return keys.map { .key($0) } + (entries ?? []).map(\.register)
    }

    private static func mix(_ registerHash: UInt64, _ ballot: Ballot) -> UInt64 {
        StableHash.mix(
            registerHash ^ StableHash.mix(ballot.counter)
                ^ StableHash.mix(ballot.incarnation &+ 1))
    }
}

extension Learner {
    /// A view of the cached entries, ordered by digest bucket and then by ID.
    package struct Entries: Sequence, Sendable {
        fileprivate let slots: [BucketedMap<RegisterID, Slot>]

        package subscript(entry: EntryID) -> Chosen<EntryRecord>? { self[entry.register] }

        subscript(register: RegisterID) -> Chosen<EntryRecord>? {
            self.slots[Learner.bucket(of: register)][register]?.entry
        }

        /// Returns up to `limit` IDs that follow `last` in the order of this view.
        func keys(after last: EntryID?, limit: Int) -> [EntryID] {
            var found: [EntryID] = []
            let first = last.map { Learner.bucket(of: $0.register) } ?? Learner.commonBuckets.count
            let keyBucket = ByteEqualString(RegisterID.keyBucket)
            for bucket in first..<Learner.bucketCount where found.count < limit {
                let cursor = bucket == first ? last?.register : nil
                self.slots[bucket].walk(after: cursor, skipping: keyBucket) { register, _ in
                    if let entry = EntryID(register) { found.append(entry) }
                    return found.count < limit
                }
            }
            return found
        }

        /// The number of entries, which takes linear time to count.
        package var count: Int { self.count { _ in true } }

        package func makeIterator() -> AnyIterator<(key: EntryID, value: Chosen<EntryRecord>)> {
            let entries = self.slots.joined().lazy.compactMap { register, slot in
                slot.entry.flatMap { value in EntryID(register).map { (key: $0, value: value) } }
            }
            return AnyIterator(entries.makeIterator())
        }
    }
}

/// A position in the learner's cache, used to paginate its records.
@usableFromInline
package struct LearnerCursor: Hashable, Sendable {
    package var bucket: UInt8
    /// The last register that was returned from the bucket.
    package var last: RegisterID?

    package init(bucket: UInt8, last: RegisterID? = nil) {
        self.bucket = bucket
        self.last = last
    }
}

extension RegisterID {
    /// Whether the register stores a key or an entry, even of a later release, and not membership or leases.
    ///
    /// Only the voters and the hosts involved need such a record.
    var isKeyOrEntry: Bool {
        self.bucket == Self.keyBucket || self.isEntry
            || self.bucket != Self.sessionBucket && self.bucket != Self.hostBucket
                && self.bucket != Self.configurationBucket
    }
}

extension Learner.Update {
    /// Whether the new record is a tombstone that may be garbage collected (X2).
    fileprivate var isTombstone: Bool {
        switch self {
        case .key(_, _, let now): now.record.isEmpty
        case .entry(_, _, let now): now.record.isEmpty
        // These records are permanent: a removed host must not return, and epochs must not restart.
        case .session, .host, .nextConfiguration, .unreadable: false
        }
    }

    fileprivate var replacesTombstone: Bool {
        switch self {
        case .key(_, let before, _): before?.isEmpty == true
        case .entry(_, let before, _): before?.isEmpty == true
        case .session, .host, .nextConfiguration, .unreadable: false
        }
    }
}

extension Learner.Chosen where Record == KeyRecord {
    /// Returns whether a newer record continues the restart delay of this record (C3).
    ///
    /// A record that only decides ticks must not restart the delay. Otherwise the delay would never
    /// end if ticks are more frequent than the delay. A record keeps its delay during the next run,
    /// whose age must not include it (C32).
    fileprivate func sharesDelay(with newer: KeyRecord) -> Bool {
        newer.delay > .zero && newer.delay == self.record.delay && newer.holder == nil
            && newer.lastOutcome == self.record.lastOutcome
            && newer.schedule?.run == self.record.schedule?.run
    }
}

extension EntryRecord {
    /// Returns a local substitute for this record's collected tombstone, with the token of the last
    /// value.
    fileprivate func tombstone(at time: WallTime) -> EntryRecord {
        var tombstone = EntryRecord()
        tombstone.token = self.token
        tombstone.version = self.version + 1
        tombstone.modifiedAt = time
        tombstone.deletionCause = .deleted
        return tombstone
    }
}
