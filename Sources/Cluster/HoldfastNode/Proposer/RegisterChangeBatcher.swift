package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// Applies the pending changes of one register to its current record, producing the value of one
/// ballot (P7).
///
/// At most one change in a batch may change the holder. The fencing token is the ballot's counter
/// (P12), and two holdings must never share a token.
package struct RegisterChangeBatcher {
    package enum Decision: Equatable {
        /// The change is included in the value to propose.
        case applied
        /// The existing record already includes the change, so no write is needed.
        case alreadyApplied
        case refused(RegisterChangeRefusal)
        /// The change must wait for a later ballot.
        case deferred
    }

    /// The value that a batch of changes has produced for the accept phase.
    package struct Draft: Sendable {
        package let value: [UInt8]
        /// Whether the value differs from the record that the promises reported.
        let isChanged: Bool
        /// Whether the promises already form a quorum read, so that the accept phase can be skipped
        /// (P8).
        package let isReadOnly: Bool
        /// The counter that a ballot must exceed before a deferred change can be applied (P12).
        let needsCounterAbove: UInt64?
    }

    private let register: RegisterID
    private let found: Accepted?
    private let isChosen: Bool
    private let ballot: Ballot
    /// The base counter of the latest recovery (R7), or 0 if the cluster was never recovered.
    private let recoveryBase: Token
    private let keyDecoder: KeyRecordDecoder
    private var content: RegisterContent
    /// The encoding of `content`, if validating the last change has produced it.
    private var contentBytes: [UInt8]?
    private var didChangeToken = false
    /// Whether a response in this batch returns the current value, which later changes must then
    /// preserve.
    private var isValueObserved = false
    /// Whether at least one change was applied to the record.
    private(set) var didChange = false
    /// Whether the reported record must be written back even if no change modifies it.
    private(set) var mustWrite = false
    /// The IDs of changes whose earlier proposal may have been applied and then overwritten (P9 °).
    private(set) var indeterminate: [UInt64] = []
    /// The IDs of forwarded changes whose permitted counter range is below this ballot (P7 °).
    private(set) var outOfRange: [UInt64] = []
    private(set) var needsCounterAbove: UInt64?
    /// The last request of the record that the latest `add` changed, or `nil` if it changed none
    /// (P9 °).
    private(set) var marker: LastRequestMarker?
    /// The earlier proposal that applied the change of the latest `add`, if later changes have followed it.
    private(set) var earlier: Accepted?
    /// Whether the latest `add` answered a change without knowing if an earlier proposal applied it.
    private(set) var isInDoubt = false
    /// The first rule of jobs, locks, values or schedules that a change in this batch broke.
    package private(set) var violation: InvariantViolation?

    package init(
        register: RegisterID, found: Accepted?, isChosen: Bool, ballot: Ballot,
        recoveryBase: Token = 0, keyDecoder: KeyRecordDecoder = KeyRecordDecoder()
    ) {
        self.keyDecoder = keyDecoder
        self.recoveryBase = recoveryBase
        self.register = register
        self.found = found
        self.isChosen = isChosen
        self.ballot = ballot
        self.content = RegisterContent(register, found?.value, keyDecoder)
    }

    package var draft: Draft {
        // mutant p8RejectionNeedsChosenRecord: true
        let isKnown = self.isChosen || self.found == nil
        return Draft(
            value: self.didChange ? self.encoded : self.found?.value ?? self.encoded,
            isChanged: self.didChange, isReadOnly: !self.didChange && !self.mustWrite && isKnown,
            needsCounterAbove: self.needsCounterAbove)
    }

    var encoded: [UInt8] { self.contentBytes ?? self.encode(self.content) }

    private func encode(_ content: RegisterContent) -> [UInt8] {
        switch content {
        case .key(let record): (record ?? KeyRecord()).bytes
        case .session(let record): record.map { $0.bytes } ?? []
        case .entry(let record): (record ?? EntryRecord()).bytes
        case .host(let record): record.map { $0.bytes } ?? []
        case .nextConfiguration(let configuration): configuration.map { $0.bytes } ?? []
        case .unreadable: self.found?.value ?? []
        }
    }

    /// Encodes a record, or returns `nil` unless every host could decode, send and back it up (P1).
    ///
    /// An undecodable record would block its register, every backup and every reconfiguration.
    private func storableBytes(of content: RegisterContent) -> [UInt8]? {
        let bytes = self.encode(content)
        return self.isStorable(bytes) ? bytes : nil
    }

    private func isStorable(_ bytes: [UInt8]) -> Bool {
        guard bytes.count <= Limits.recordBytes else { return false }
        switch RegisterContent(self.register, bytes, self.keyDecoder) {
        case .unreadable: return false
        case .key(let record) where bytes.count > Limits.jobBytes:
            // The rest of the record is reserved for the holder and the history.
            // mutant p1JobReservesSpace: return true
            return [record?.job?.spec, record?.mark?.target?.spec].allSatisfy {
                $0?.isStorable != false
            }
        case .entry(let record?) where record.valueSize > Limits.entryBytes:
            return self.register.bucket == BucketName.jobRevisions.text
        case .key, .session, .entry, .host, .nextConfiguration: return true
        }
    }

    private mutating func replaceContent(with content: RegisterContent, bytes: [UInt8]?) {
        self.content = content
        self.contentBytes = bytes
        self.didChange = true
    }

    package mutating func add(
        _ pending: PendingChange, isClosed: (SessionID) -> Bool,
        isOver: (EntryBoundKeyHolding) -> Bool = { _ in false }
    ) -> Decision {
        (self.marker, self.earlier, self.isInDoubt) = (nil, nil, false)
        let decision = self.evaluate(pending, isClosed: isClosed, isOver: isOver)
        invariant(
            decision == .deferred
                || pending.above < self.ballot.counter
                    && self.ballot.counter <= pending.through ?? .max,
            "P7: a forwarded change stays within its range of counters")
        // mutant p9RefusalIsFinal: false
        if case .refused = decision, pending.firstProposed != nil, self.canBeWritten {
            // P9: a minority may have accepted an earlier proposal of this change, and another
            // proposer could complete it. Only a newer record makes the rejection final.
            self.mustWrite = true
        }
        return decision
    }

    /// Whether the register has a value to write back.
    ///
    /// Keys and entries can be written as empty records.
    private var canBeWritten: Bool {
        switch self.content {
        case .key, .entry: true
        // An old proposal to a session register is harmless whenever it is chosen (S2 °).
        case .session, .host, .nextConfiguration, .unreadable: self.found != nil
        }
    }

    private mutating func evaluate(
        _ pending: PendingChange, isClosed: (SessionID) -> Bool,
        isOver: (EntryBoundKeyHolding) -> Bool
    ) -> Decision {
        // mutant p7ForwardHasCounterLimit: false
        if let through = pending.through, self.ballot.counter > through {
            self.outOfRange.append(pending.id)
            return .deferred
        }
        if self.ballot.counter <= pending.above { return .deferred }
        // mutant m7CollectedIsUnknown: false
        if self.isOutcomeIndeterminate(pending) {
            self.indeterminate.append(pending.id)
            return .deferred
        }
        switch (pending.change, self.content) {
        case (.identity, _): return .alreadyApplied
        case (.rewrite, _):
            self.mustWrite = self.mustWrite || self.canBeWritten
            return .alreadyApplied
        case (_, .unreadable):
            // P20: the record may include an earlier proposal of this change.
            // mutant p20ProposedChangeIsUnknown: false
            guard pending.firstProposed != nil else { return .refused(.unsupportedFormat) }
            self.indeterminate.append(pending.id)
            return .deferred
        case (.key(let change), .key(let record)):
            return self.apply(
                change.afterRecovery(base: self.recoveryBase), pending, record, isClosed)
        case (.session(let change), .session(let record)):
            return self.apply(change, record, isClosed)
        case (.entry(let change), .entry(let record)):
            return self.apply(change, pending, record, isClosed, isOver)
        case (.host(let change), .host(let record)): return self.apply(change, pending, record)
        case (.nextConfiguration(let next), .nextConfiguration(let found)):
            return self.apply(next, found)
        case (.key, _), (.session, _), (.entry, _), (.host, _), (.nextConfiguration, _):
            return .refused(.unsupportedFormat)
        }
    }

    /// Returns whether it is impossible to determine if the change was applied under an earlier
    /// configuration (M7 °).
    ///
    /// The record may have included the change, and then been deleted and garbage collected. The
    /// current record would then be unrelated to it.
    private func isOutcomeIndeterminate(_ pending: PendingChange) -> Bool {
        guard pending.mayBeCollected, !pending.change.isIdempotent,
            let first = pending.firstProposed
        else { return false }
        // R8: the lost voters may have chosen the change, and no surviving record shows that.
        // mutant r8OldRequestIsUnknown: false
        if first.counter < self.recoveryBase { return true }
        guard let found = self.found else { return true }
        guard found.ballot >= first else { return false }
        switch (pending.change, self.content) {
        case (.key(let change), .key(let record)): return !change.isApplied(in: record)
        case (.entry(let change), .entry(let record)): return !change.isApplied(in: record)
        default: return false
        }
    }

    /// Sets the next configuration, unless one is already set.
    ///
    /// Otherwise two successors could each win a majority (M1).
    private mutating func apply(
        _ next: ClusterConfiguration, _ found: ClusterConfiguration?
    ) -> Decision {
        // A record that was copied from an earlier version names a configuration that is already in
        // effect.
        // mutant m1FirstSuccessorStays: false
        if let found, found.version >= next.version {
            return found == next ? .alreadyApplied : .refused(.otherConfiguration)
        }
        guard let bytes = self.storableBytes(of: .nextConfiguration(next)) else {
            return .refused(.tooLarge)
        }
        invariant(found?.version != next.version, "M1: a successor is never replaced")
        self.replaceContent(with: .nextConfiguration(next), bytes: bytes)
        return .applied
    }

    private mutating func apply(
        _ change: HostRecordChange, _ pending: PendingChange, _ record: HostRecord?
    ) -> Decision {
        if change.isApplied(in: record) { return .alreadyApplied }
        // P9 °: another change was applied after the first proposal, and this retry must not undo
        // it.
        if let first = pending.firstProposed, let found = self.found, found.ballot >= first,
            !pending.isAbsent(after: record?.lastRequest)
        {
            self.indeterminate.append(pending.id)
            return .deferred
        }
        switch change.apply(to: record) {
        case .keep(let refusal): return .refused(.host(refusal))
        case .write(let next):
            guard let bytes = self.storableBytes(of: .host(next)) else {
                return .refused(.tooLarge)
            }
            if let record { next.checkTransition(from: record) }
            self.replaceContent(with: .host(next), bytes: bytes)
            self.marker = LastRequestMarker(lastRequest: record?.lastRequest)
            return .applied
        }
    }

    private mutating func apply(
        _ change: KeyRecordChange, _ pending: PendingChange, _ record: KeyRecord?,
        _ isClosed: (SessionID) -> Bool
    ) -> Decision {
        // P9: the nonce shows that an earlier attempt succeeded, regardless of the proposer.
        // mutant p9NonceIsRecognized: false
        if change.isApplied(in: record) {
            return .alreadyApplied
        }
        if let first = pending.firstProposed {
            // P9 °: a record that is at least as new as the first proposal may have included the
            // change and then been overwritten.
            let isUntouched = pending.isAbsent(after: record?.lastRequest)
            // mutant p9RetryMayBeUnknown: false
            if !change.isSafeToRepeat, !isUntouched, let found = self.found, found.ballot >= first {
                switch pending.resolve(
                    in: found, of: self.register, proposer: self.ballot.incarnation)
                {
                case .applied(let proposal):
                    self.earlier = proposal
                    return .alreadyApplied
                case .notApplied: break
                case .unknown:
                    self.isInDoubt = true
                    if let refusal = Self.refusalIfAlreadySatisfied(change, record, isClosed) {
                        return .refused(.key(refusal))
                    }
                    self.indeterminate.append(pending.id)
                    return .deferred
                }
            }
        }
        let result = change.apply(
            to: record, counter: self.ballot.counter, isClosed: isClosed)
        switch result {
        case .keep(let refusal):
            // P9 °: a later deployment may have replaced the mark of an earlier attempt.
            guard case .deploy = change, refusal != .already, let first = pending.firstProposed,
                let found = self.found, found.ballot >= first
            else { return .refused(.key(refusal)) }
            self.indeterminate.append(pending.id)
            return .deferred
        case .needsCounter(let above):
            self.needsCounterAbove = above
            return .deferred
        case .write(var next):
            if let writers = record?.writers, writers != next.writers { next.writers = writers }
            if !change.isSafeToRepeat {
                next.writers.record(self.ballot.incarnation, counter: self.ballot.counter)
            }
            // One ballot can carry thousands of lock changes, so each change is validated without
            // encoding the record. `LockChange` limits the number of holders and waiters.
            let bytes: [UInt8]? = if case .lock = change { nil } else { next.bytes }
            // mutant p1RecordIsReadable: true
            guard bytes.map(self.isStorable) ?? Self.isDecodable(change) else {
                return .refused(.key(.tooLarge))
            }
            if next.token != record?.token ?? 0 {
                // P12: one ballot creates at most one holding.
                guard !self.didChangeToken else { return .deferred }
                self.changeToken(from: record?.token ?? 0, to: next.token)
            }
            if self.violation == nil {
                self.violation = next.violation(after: change, of: record, isClosed: isClosed)
            }
            self.replaceContent(with: .key(next), bytes: bytes)
            self.marker = LastRequestMarker(lastRequest: record?.lastRequest)
            return .applied
        }
    }

    private mutating func changeToken(from old: Token, to new: Token) {
        invariant(
            new > old && new == self.ballot.counter,
            "P12: token \(new) is above \(old), and is the counter of ballot \(self.ballot)")
        self.didChangeToken = true
    }

    private static func isDecodable(_ change: KeyRecordChange) -> Bool {
        var writer = ByteWriter()
        writer.write(change)
        var reader = ByteReader(writer.bytes)
        return (try? reader.keyChange()) != nil
    }

    /// Returns the rejection to report if the record is already in the state that the change would
    /// produce.
    ///
    /// The promises of this ballot ensure that no earlier proposal of the change can still be
    /// chosen.
    private static func refusalIfAlreadySatisfied(
        _ change: KeyRecordChange, _ record: KeyRecord?, _ isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Refusal? {
        switch (change, change.apply(to: record, counter: 0, isClosed: isClosed)) {
        // This change itself may be the reason that no tick is held. A rejection would make the
        // user repeat the request, and it would take effect twice.
        case (.schedule(.acknowledge), _): nil
        // So would a caller that takes the job for that of another request, and sees it end.
        case (.run, _): nil
        case (_, .keep(.already)): .already
        default: nil
        }
    }

    private mutating func apply(
        _ change: SessionChange, _ record: SessionRecord?, _ isClosed: (SessionID) -> Bool
    ) -> Decision {
        if change.isApplied(in: record) { return .alreadyApplied }
        let isChosen = self.isChosen && !self.didChange || self.isKnownClosed(record, isClosed)
        switch change.apply(to: record, isChosen: isChosen) {
        case .keep(let refusal): return .refused(.session(refusal))
        case .write(let next):
            guard let bytes = self.storableBytes(of: .session(next)) else {
                return .refused(.tooLarge)
            }
            if let record { next.checkTransition(from: record, isChosen: isChosen) }
            self.replaceContent(with: .session(next), bytes: bytes)
            return .applied
        }
    }

    /// Returns whether a reported session close is known to be chosen, even if too few promises
    /// report it.
    ///
    /// A chosen close is final (C1, S2 °). The local voter rejects the close while its lease timer
    /// for this host is running (S2). Without this check, a host that returns from a partition
    /// would have to wait for that timer, although all other hosts have closed its session.
    private func isKnownClosed(
        _ record: SessionRecord?, _ isClosed: (SessionID) -> Bool
    ) -> Bool {
        guard let record, !record.isOpen, let host = try? HostName(self.register.key) else {
            return false
        }
        return isClosed(SessionID(host: host, epoch: record.epoch))
    }

    private mutating func apply(
        _ change: EntryRecordChange, _ pending: PendingChange, _ record: EntryRecord?,
        _ isClosed: (SessionID) -> Bool, _ isOver: (EntryBoundKeyHolding) -> Bool
    ) -> Decision {
        // P9: the nonce shows that an earlier attempt succeeded, regardless of the proposer.
        // mutant p9NonceIsRecognized: false
        if change.isApplied(in: record) {
            self.isValueObserved = true
            return .alreadyApplied
        }
        // mutant p9RetryMayBeUnknown: false
        if let first = pending.firstProposed, let found = self.found, found.ballot >= first,
            let request = change.request
        {
            switch pending.resolve(in: found, of: self.register, proposer: self.ballot.incarnation)
            {
            case .applied(let proposal):
                (self.earlier, self.isValueObserved) = (proposal, true)
                return .alreadyApplied
            case .notApplied: break
            case .unknown:
                // P9 °: the nonces of the latest changes resolve most changes that were reclaimed.
                let version = record.map(pending.lowestVersion) ?? 0
                guard record?.provesNotApplied(request, since: version) == true else {
                    self.indeterminate.append(pending.id)
                    return .deferred
                }
            }
        }
        let result = change.apply(
            to: record, counter: self.ballot.counter, proposer: self.ballot.incarnation,
            isClosed: isClosed, hasEnded: isOver)
        switch result {
        case .keep(let refusal):
            self.isValueObserved = true
            return .refused(.entry(refusal))
        case .needsCounter(let above):
            self.needsCounterAbove = above
            return .deferred
        case .write(let next, let refusal):
            guard let bytes = self.storableBytes(of: .entry(next)) else {
                return .refused(.entry(.tooLarge))
            }
            if next.token != record?.token ?? 0 {
                // P12: one ballot creates at most one value, identified by its token. Every
                // response from this ballot must match the value that is chosen.
                guard !self.didChangeToken, !self.isValueObserved else { return .deferred }
                self.changeToken(from: record?.token ?? 0, to: next.token)
            }
            if self.violation == nil { self.violation = next.violation(after: change, of: record) }
            self.replaceContent(with: .entry(next), bytes: bytes)
            self.marker = LastRequestMarker(
                lastRequest: record?.lastRequest, version: record?.version ?? 0)
            if let refusal {
                self.isValueObserved = true
                return .refused(.entry(refusal))
            }
            return .applied
        }
    }
}
