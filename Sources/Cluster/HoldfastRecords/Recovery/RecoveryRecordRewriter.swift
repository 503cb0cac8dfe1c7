package import HoldfastCore

/// Rewrites the surviving records so that no work of the lost hosts is repeated (R8).
///
/// `recover` and `init --from` pass every row through `apply`, once to tell the operator what will
/// be held and once to write the result.
package struct RecoveryRecordRewriter: Sendable {
    /// The change that a recovery makes to one row.
    package enum Change: Equatable, Sendable {
        case keep
        case replace([UInt8])
        case drop
    }

    /// The kinds of records that a recovery holds.
    ///
    /// Each kind is released in a different way.
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        case tasks, jobs, schedules, sequences, fences, invitations
    }

    /// A summary of the held records of one kind.
    package struct Group: Equatable, Sendable {
        package fileprivate(set) var count = 0
        /// The first `nameLimit` distinct names of held records.
        ///
        /// Tasks are listed by their queue.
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

    /// Creates the holds for one recovery.
    ///
    /// - Parameters:
    ///   - base: A counter above every token of the lost cluster (R7).
    ///   - time: The latest time at which the lost hosts may have started any work.
    package init(base: Token, time: WallTime) {
        self.base = base
        self.time = time
    }

    /// An instance that is used only to count the holds.
    ///
    /// The set of held records depends on neither the base nor the time.
    package static var preview: RecoveryRecordRewriter {
        RecoveryRecordRewriter(base: Limits.counter, time: WallTime(milliseconds: 0))
    }

    /// Returns the change to make to a row, and counts the row in `groups` if it is held.
    ///
    /// No recovery proceeds with a row that this release cannot read, because it could not hold it (P20).
    package mutating func apply(to register: RegisterID, value: [UInt8]) -> Change {
        if register.bucket == RegisterID.keyBucket,
            case .present(let record) = Stored<KeyRecord>(value)
        {
            let held = self.hold(record, key: register.key)
            return held == record ? .keep : .replace(held.bytes)
        }
        guard let entry = EntryID(register), case .present(let record) = Stored<EntryRecord>(value)
        else {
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
        let lockEntries =
            (record.lock?.holders.map(\.queueEntry) ?? []) + (record.lock?.waiters ?? [])
        self.sessionHosts.formUnion(lockEntries.map(\.session.host))
        if let holder = record.holder { self.sessionHosts.insert(holder.session.host) }
        var next = record
        if record.kind == .task {
            // The task is held in its own entry. Its slot must not start it.
            // mutant r8SlotsAreCleared: false
            if record.shouldRun { next.job?.isWanted = false }
            next.dropCopiedDefinition()
        } else if record.isScheduled {
            self.count(.schedules, key)
            next.markTicksUnknown(through: self.time)
        } else if record.shouldRun, record.job?.spec.restart.condition == .never {
            self.count(.jobs, key)
            if let holder = record.holder { next.loseHolding(holder, at: self.time) }
            // mutant r8JobsAreHeld: record.idleReason
            next.idleReason = .held
        }
        return next
    }

    // MARK: Entries

    private mutating func hold(_ record: EntryRecord, entry: EntryID) -> EntryRecord {
        self.sessionHosts.formUnion(record.bindings.sessions.map(\.host))
        var next = record
        if let name = QueuedTaskID(entry) {
            // mutant r8TasksAreHeld: false
            guard let task = record.task?.heldForRecovery else { return record }
            self.count(.tasks, name.queue.text)
            // The new token invalidates every dispatcher step that is based on the old record.
            next.update(
                to: task.bytes, record.bindings, token: self.base,
                by: EntryRecordChange.internalNonce,
                at: self.time, deletionCause: nil)
        } else if entry.bucket == .sequences {
            // Agreed numbers are requested with the fencing token 0, which is rejected from now on.
            guard record.value != nil, record.value != EntryRecord.freeSequenceMarker else {
                return record
            }
            self.count(.sequences, entry.key.text)
            // mutant r8SequencesAreHeld: record.fence
            next.fence = self.base
        } else if record.fence > 0 {
            self.count(.fences, entry.description)
            // A fence above the base is a user-defined number with no known upper bound.
            // mutant r8FencesAreRaised: record.fence
            next.fence = record.fence < self.base ? self.base : .max
        }
        return next
    }
}

extension EntryRecord {
    /// The value that marks a sequence as free rather than agreed, in its entry in the `.sequences`
    /// bucket.
    package static let freeSequenceMarker = Array(#"{"kind":"free"}"#.utf8)
}

extension QueuedTask {
    /// The task's state after a recovery, or `nil` if it would not start without an operator
    /// anyway.
    fileprivate var heldForRecovery: QueuedTask? {
        guard self.phase == .waiting || (self.assignment != nil && !self.isDeleted) else {
            return nil
        }
        var held = self
        held.phase = .held
        held.assignedHost = nil
        held.isStaged = false
        held.isHeldByRecovery = true
        return held
    }
}

extension KeyRecord {
    /// Records the outcome "unknown" for every tick through `time` that has no outcome yet.
    fileprivate mutating func markTicksUnknown(through time: WallTime) {
        guard var state = self.schedule, let policy = self.job?.spec.schedule else { return }
        var outcomes = state.queue.map { TickOutcome($0, .missed(.unknown)) }
        // With `on_lost: hold`, losing the holder holds the tick until it is acknowledged.
        if let run = state.run, run.token == nil || policy.onLost != .hold {
            outcomes.insert(TickOutcome(of: run, .missed(.unknown)), at: 0)
            state.run = nil
        }
        state.queue = []
        for outcome in outcomes { state.record(outcome) }
        state.trimHistory(to: policy.historyLimit)
        // mutant r8ClaimedTicksAreUnknown: if let old = self.schedule { state = old }
        self.delay = .zero
        // mutant r8DueTicksAreUnknown: state.unknownThrough
        state.unknownThrough = max(time, state.unknownThrough ?? time)
        self.schedule = state
        if let holder = self.holder { self.loseHolding(holder, at: time) }
    }
}

extension KeyRecordChange {
    /// Returns the change as it applies in a cluster that was recovered at `base` (R8).
    ///
    /// A task that was assigned before the recovery consumes its turn in the slot but does not
    /// start. A deployment from before the recovery can only close its marks.
    package func afterRecovery(base: Token) -> KeyRecordChange {
        if case .joiningWindow(let change, let window) = self {
            return .joiningWindow(change.afterRecovery(base: base), window)
        }
        // mutant r8DeploymentIsAbandoned: false
        if case .deploy(var step, let now) = self, step.number <= base {
            if case .close = step.action { return self }
            // No mark has this number.
            step.number = 0
            return .deploy(step, at: now)
        }
        // mutant c11NoRunAcrossRecovery: false
        guard case .run(var spec, let request) = self, let task = spec.task,
            task.assignment.entryToken < base
        else { return self }
        spec.task?.isCanceled = true
        return .run(spec, request: request)
    }
}

extension RegisterID {
    /// Whether backups include this register (R4).
    ///
    /// Host records and configurations belong only to the old cluster. Invitations would let a
    /// reader of the backup join that cluster.
    package var isBackedUp: Bool {
        self.bucket != Self.hostBucket && self.bucket != Self.configurationBucket
            && self.bucket != BucketName.invitations.text
    }
}
