import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// The state that the invariant checker keeps for key-value entries and their bindings.
struct EntryCheckerState: Sendable {
    struct ValueID: Hashable, Sendable {
        var register: RegisterID
        var token: Token
    }

    var firstProposed: [ValueID: VirtualTime] = [:]
    /// The exit time of each process that an entry is bound to.
    var processExitTimes: [ProcessIdentity: VirtualTime] = [:]
    /// The entries whose deletion was proposed because a binding ended, and is not yet recorded in
    /// the history.
    var proposedBindingEnds: [EntryID] = []
    /// The lowest rate at which a voter's clock may run, as a fraction of real time.
    var slowestClockRate = 0.99
    /// The highest epoch of each host whose close was chosen before a recovery.
    ///
    /// A survivor may have learned of such a close although its rows lack it.
    var closedBeforeRecovery: [HostName: Epoch] = [:]
}

extension InvariantChecker {
    /// Records an entry's record that is proposed under a new ballot.
    mutating func recordEntryProposal(_ register: RegisterID, _ accepted: Accepted) {
        guard let entry = EntryID(register),
            let record = try? EntryRecord(bytes: accepted.value)
        else { return }
        let value = EntryCheckerState.ValueID(register: register, token: record.token)
        if self.entries.firstProposed[value] == nil {
            self.entries.firstProposed[value] = self.now
        }
        // Writing a record back does not end another binding.
        guard let end = record.deletionCause, end != .deleted,
            record.token == accepted.ballot.counter
        else { return }
        self.entries.proposedBindingEnds.append(entry)
    }

    mutating func checkChosen(
        _ register: RegisterID, _ record: EntryRecord, after: RegisterHistory.Version?
    ) throws(WireFormatError) {
        var before = EntryRecord()
        if let after { before = try EntryRecord(bytes: after.value) }
        let wasCollected = before.isEmpty && record.isEmpty && record.token == 0
        if record.token < before.token, !wasCollected {
            self.fail(.tokensIncrease, "the token of \(register) fell from \(before.token)")
        }
        let isChanged = record.value != before.value || record.bindings != before.bindings
        if isChanged, record.token == before.token {
            self.fail(.tokensIncrease, "\(register) changed under token \(record.token) again")
        }
        // Resuming an agreed sequence resets its fence (R8).
        if record.fence < before.fence, EntryID(register)?.bucket != .sequences {
            self.fail(.tokensIncrease, "the fence of \(register) fell from \(before.fence)")
        }
        // Intermediate versions of a batch are never chosen individually, so only direct successors
        // can be checked.
        guard record.version == before.version + 1, record.value == nil, before.value != nil,
            let end = record.deletionCause
        else { return }
        self.checkBindingEnd(end, register, before)
    }

    /// Checks that a value was deleted only after its binding had definitely ended (C5).
    private mutating func checkBindingEnd(
        _ end: EntryDeletionCause, _ register: RegisterID, _ before: EntryRecord
    ) {
        let isJustified: Bool
        switch end {
        case .deleted: return
        case .process:
            isJustified =
                before.bindings.process.map {
                    self.entries.processExitTimes[$0.identity].map { $0 <= self.now } ?? false
                } ?? false
        case .host:
            isJustified = before.bindings.sessions.contains { session in
                let closed = self.names.firstIndex(of: session.host).map { self.closedThrough[$0] }
                let earlier = self.entries.closedBeforeRecovery[session.host]
                return max(closed ?? 0, earlier ?? 0) >= session.epoch
            }
        case .key: isJustified = before.bindings.key.map { self.hasEnded($0) } ?? false
        case .until: isJustified = self.hasTTLElapsed(register, before)
        }
        guard !isJustified else { return }
        self.fail(
            .noEarlyDeletion,
            "\(register) #\(before.token) was deleted (\(end)) though it was bound to "
                + "\(before.bindings)")
    }

    func hasEnded(_ bound: EntryBoundKeyHolding) -> Bool {
        if self.predatesRecovery(bound.token) { return true }
        // After tombstone collection, a key's record restarts without a token (X1).
        let records = (self.registers[.key(bound.key)]?.versions ?? []).reversed().lazy
            .compactMap { try? KeyRecord(bytes: $0.value) }
        guard let record = records.first(where: { $0.token >= bound.token }) else { return false }
        let isRunning = record.holder != nil && record.token == bound.token
        let isLocked = record.lock?.holders.contains { $0.token == bound.token } ?? false
        return !isRunning && !isLocked
    }

    private func hasTTLElapsed(_ register: RegisterID, _ record: EntryRecord) -> Bool {
        let value = EntryCheckerState.ValueID(register: register, token: record.token)
        guard let until = record.bindings.timeToLive,
            let since = self.entries.firstProposed[value]
        else { return false }
        return self.now - since >= until.scaled(by: self.entries.slowestClockRate)
    }
}
