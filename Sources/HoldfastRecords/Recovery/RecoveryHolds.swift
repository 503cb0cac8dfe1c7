package import HoldfastCore

/// Rewrites the surviving records so that no work of the lost hosts is repeated (R8).
///
/// `recover` and `init --from` pass every row through `apply`, once to tell the operator what will
/// be held and once to write the result.
package struct RecoveryHolds: Sendable {
    /// What happens to one row.
    package enum Change: Equatable, Sendable {
        case keep
        case replace([UInt8])
        case drop
    }

    /// The kinds of records that are held; each has its own way of release.
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        case tasks, jobs, schedules, sequences, fences, invitations
    }

    /// The held records of one kind.
    package struct Group: Equatable, Sendable {
        package fileprivate(set) var count = 0
        /// The first `nameLimit` distinct names; tasks are named by their queue.
        package fileprivate(set) var names: [String] = []
        /// Whether there are more names than `names` lists.
        package fileprivate(set) var hasMoreNames = false
    }

    private static let nameLimit = 20

    private let base: Token
    private let time: WallTime
    package private(set) var groups: [Kind: Group] = [:]
    /// The hosts whose sessions hold a key or a lock, or have a value bound to them.
    package private(set) var sessionHosts: Set<HostName> = []

    /// - Parameters:
    ///   - base: A counter above every token of the lost cluster (R7).
    ///   - time: The latest time at which the lost hosts can have started anything.
    package init(base: Token, time: WallTime) {
        self.base = base
        self.time = time
    }

    /// For counting only: which records are held depends on neither the base nor the time.
    package static var preview: RecoveryHolds {
        RecoveryHolds(base: Limits.counter, time: WallTime(milliseconds: 0))
    }

    /// Decides what happens to a row, and counts it in `groups` if it is held.
    ///
    /// A record that this release cannot read is kept: this release does not act on it either.
    package mutating func apply(to register: RegisterID, value: [UInt8]) -> Change {
        if register.bucket == RegisterID.keyBucket, let record = try? KeyRecord(bytes: value) {
            let held = self.hold(record, key: register.key)
            return held == record ? .keep : .replace(held.bytes)
        }
        guard let entry = EntryID(register), let record = try? EntryRecord(bytes: value) else {
            return .keep
        }
        // mutant r8InvitationsAreRevoked: false
        if entry.bucket == .invitations {
            if record.value != nil { self.count(.invitations, nil) }
            return .drop
        }
        let held = self.hold(record, entry: entry)
        return held == record ? .keep : .replace(held.bytes)
    }

    private mutating func count(_ kind: Kind, _ name: String?) {
        var group = self.groups[kind] ?? Group()
        group.count += 1
        if let name, !group.names.contains(name) {
            if group.names.count < Self.nameLimit {
                group.names.append(name)
            } else {
                group.hasMoreNames = true
            }
        }
        self.groups[kind] = group
    }

    // MARK: Jobs

    private mutating func hold(_ record: KeyRecord, key: String) -> KeyRecord {
        let places = (record.lock?.holders.map(\.place) ?? []) + (record.lock?.waiters ?? [])
        self.sessionHosts.formUnion(places.map(\.session.host))
        if let holder = record.holder { self.sessionHosts.insert(holder.session.host) }
        var next = record
        if record.task != nil {
            // The task is held in its own entry. Its slot must not start it.
            // mutant r8SlotsAreCleared: false
            if record.isRunWanted { next.job?.isWanted = false }
        } else if record.isScheduled {
            self.count(.schedules, key)
            next.markTicksUnknown(through: self.time)
        } else if record.isRunWanted, record.job?.spec.restart.condition == .never {
            self.count(.jobs, key)
            if let holder = record.holder { next.lose(holder, at: self.time) }
            // mutant r8JobsAreHeld: record.rest
            next.rest = .held
        }
        return next
    }

    // MARK: Entries

    private mutating func hold(_ record: EntryRecord, entry: EntryID) -> EntryRecord {
        self.sessionHosts.formUnion(record.bindings.sessions.map(\.host))
        var next = record
        if let name = TaskName(entry) {
            // mutant r8TasksAreHeld: false
            guard let task = record.task?.heldForRecovery else { return record }
            self.count(.tasks, name.queue.text)
            // The new token makes every dispatch step fail that is based on the old record.
            next.change(
                to: task.bytes, record.bindings, token: self.base, by: EntryRecordChange.nobody,
                at: self.time, end: nil)
        } else if entry.bucket == .sequences {
            // Numbers are taken with the fencing token 0, which is refused from now on.
            guard record.value != nil, record.value != EntryRecord.freeSequenceMarker else {
                return record
            }
            self.count(.sequences, entry.key.text)
            // mutant r8SequencesAreHeld: record.fence
            next.fence = self.base
        } else if record.fence > 0 {
            self.count(.fences, entry.description)
            // A fence above the base is a number of the user's own, with no known upper bound.
            // mutant r8FencesAreRaised: record.fence
            next.fence = record.fence < self.base ? self.base : .max
        }
        return next
    }
}

extension EntryRecord {
    /// The value of an entry in `.sequences` whose name is used for free numbers, not agreed ones.
    package static let freeSequenceMarker = Array(#"{"kind":"free"}"#.utf8)
}

extension QueuedTask {
    /// The task as it is after a recovery; `nil` if it would not start without an operator anyway.
    fileprivate var heldForRecovery: QueuedTask? {
        guard self.phase == .waiting || self.assignment != nil && !self.isDropped else {
            return nil
        }
        var held = self
        held.phase = .held
        held.isHeldByRecovery = true
        return held
    }
}

extension KeyRecord {
    /// Gives every tick through `time` that has no fate yet the fate "unknown".
    fileprivate mutating func markTicksUnknown(through time: WallTime) {
        guard var state = self.schedule, let policy = self.job?.spec.schedule else { return }
        var fates = state.queue.map { TickFate($0, .missed(.unknown)) }
        // With `on_lost: hold`, losing the holder holds the tick until it is acknowledged.
        if let run = state.run, run.token == nil || policy.onLost != .hold {
            fates.insert(TickFate(run.tick, isByHand: run.isByHand, .missed(.unknown)), at: 0)
            state.run = nil
        }
        state.queue = []
        for fate in fates { state.note(fate) }
        state.forget(beyond: policy.keep)
        // mutant r8TakenTicksAreUnknown: if let old = self.schedule { state = old }
        self.delay = .zero
        // mutant r8DueTicksAreUnknown: state.unknownThrough
        state.unknownThrough = max(time, state.unknownThrough ?? time)
        self.schedule = state
        if let holder = self.holder { self.lose(holder, at: time) }
    }
}

extension KeyChange {
    /// The change as it applies in a cluster that was recovered at `base` (R8).
    ///
    /// A task that was assigned before the recovery takes its turn in the slot but does not start.
    package func afterRecovery(base: Token) -> KeyChange {
        // mutant c11NotOverRecovery: false
        guard case .run(var spec, let request) = self, let task = spec.task,
            task.assignment.ticket < base
        else { return self }
        spec.task?.isCalledOff = true
        return .run(spec, request: request)
    }
}

extension RegisterID {
    /// Whether a backup contains this register (R4).
    ///
    /// Hosts and voters belong to the old cluster alone. Invitations would let a reader join it.
    package var isBackedUp: Bool {
        self.bucket != Self.hostBucket && self.bucket != Self.configurationBucket
            && self.bucket != BucketName.invitations.text
    }
}
