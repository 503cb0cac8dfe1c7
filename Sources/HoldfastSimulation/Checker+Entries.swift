import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// What the checker knows of entries: when values were proposed, and when their processes end.
struct EntryWatch: Sendable {
    struct Value: Hashable, Sendable {
        var register: RegisterID
        var token: Token
    }

    var firstProposed: [Value: VirtualTime] = [:]
    /// When processes that entries are bound to end.
    var deaths: [ProcessMark: VirtualTime] = [:]
    /// Ends of bindings that were proposed and are not in the history yet.
    var endings: [EntryID] = []
    /// The slowest rate that a voter's clocks may seem to have, as a share of true time.
    var slack = 0.99
    /// Values of puts that were answered with "it did not happen".
    var denied: Set<[UInt8]> = []
}

extension Checker {
    /// Takes a record of an entry that is proposed under a new ballot.
    mutating func proposedEntry(_ register: RegisterID, _ accepted: Accepted) {
        guard let entry = EntryID(register),
            let record = try? EntryRecord(bytes: accepted.value)
        else { return }
        let value = EntryWatch.Value(register: register, token: record.token)
        if self.entries.firstProposed[value] == nil {
            self.entries.firstProposed[value] = self.now
        }
        // A record that is written again ends nothing more.
        guard let end = record.end, end != .deleted, record.token == accepted.ballot.counter
        else { return }
        self.entries.endings.append(entry)
    }

    mutating func chose(
        _ register: RegisterID, _ record: EntryRecord, after: RegisterHistory.Version?
    ) throws(MalformedBytes) {
        var before = EntryRecord()
        if let after { before = try EntryRecord(bytes: after.value) }
        let beginsAnew = before.isEmpty && record.isEmpty && record.token == 0
        if record.token < before.token, !beginsAnew {
            self.fail(.tokensRise, "the token of \(register) fell from \(before.token)")
        }
        let isChanged = record.value != before.value || record.bindings != before.bindings
        if isChanged, record.token == before.token {
            self.fail(.tokensRise, "\(register) changed under token \(record.token) again")
        }
        // Resuming an agreed sequence resets its fence (R8).
        if record.fence < before.fence, EntryID(register)?.bucket != .sequences {
            self.fail(.tokensRise, "the fence of \(register) fell from \(before.fence)")
        }
        if let value = record.value, self.entries.denied.contains(value) {
            self.fail(.linearizable, "a put that was answered with \"no quorum\" is chosen")
        }
        // Versions in between may never have been chosen by themselves.
        guard record.version == before.version + 1, record.value == nil, before.value != nil,
            let end = record.end
        else { return }
        self.checkEnd(end, register, before)
    }

    /// Checks that a binding ended by a chosen fact, and no sooner (C5).
    private mutating func checkEnd(
        _ end: EntryEnd, _ register: RegisterID, _ before: EntryRecord
    ) {
        let isTrue: Bool
        switch end {
        case .deleted: return
        case .process:
            isTrue =
                before.bindings.process.map {
                    self.entries.deaths[$0.mark].map { $0 <= self.now } ?? false
                } ?? false
        case .host:
            isTrue = before.bindings.sessions.contains { session in
                self.names.firstIndex(of: session.host).map {
                    self.closedThrough[$0] >= session.epoch
                } ?? false
            }
        case .key: isTrue = before.bindings.key.map { self.isOver($0) } ?? false
        case .until: isTrue = self.hasPassed(register, before)
        }
        guard !isTrue else { return }
        self.fail(
            .boundIsKept,
            "\(register) #\(before.token) was given up (\(end)) though it was bound to "
                + "\(before.bindings)")
    }

    func isOver(_ bound: BoundKey) -> Bool {
        if self.isOld(bound.token) { return true }
        // A key that was swept begins anew, without a token (X1).
        let records = (self.registers[.key(bound.key)]?.versions ?? []).reversed().lazy
            .compactMap { try? KeyRecord(bytes: $0.value) }
        guard let record = records.first(where: { $0.token >= bound.token }) else { return false }
        let isRunning = record.holder != nil && record.token == bound.token
        let isLocked = record.lock?.holders.contains { $0.token == bound.token } ?? false
        return !isRunning && !isLocked
    }

    private func hasPassed(_ register: RegisterID, _ record: EntryRecord) -> Bool {
        let value = EntryWatch.Value(register: register, token: record.token)
        guard let until = record.bindings.until,
            let since = self.entries.firstProposed[value]
        else { return false }
        return self.now - since >= until.scaled(by: self.entries.slack)
    }
}
