package import HoldfastCore

/// A change function for a key-value entry (P1), represented as a value that can be forwarded and
/// retried.
package enum EntryRecordChange: Hashable, Sendable {
    case put(EntryPut, request: Nonce)
    case delete(EntryDeletion, request: Nonce)
    /// Deletes the value with this token, because one of its bindings has ended (C5).
    case expire(token: Token, EntryDeletionCause, at: WallTime)

    package enum Result: Hashable, Sendable {
        /// The record to propose.
        ///
        /// If there is a refusal, the request was rejected but still raised the entry's fence.
        case write(EntryRecord, Refusal?)
        case keep(Refusal)
        /// The ballot's counter is not above the record's token, so the proposer must retry with a
        /// higher ballot (P12).
        case needsCounter(above: UInt64)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// The entry already has a value, and the first write wins (P1).
        case exists = 1
        /// The entry has no value.
        case absent = 2
        /// The value's token differs from the token in the request's condition.
        case otherToken = 3
        /// The entry has already seen a higher fencing token.
        case staleFence = 4
        /// The new value would be bound to a session or holding that has already ended.
        case bindingEnded = 5
        /// No binding of the value is known to have ended.
        case bindingNotEnded = 6
        /// The new record would be too large to decode (P1).
        case tooLarge = 7
    }

    /// The nonce that is recorded for a change that no user requested.
    package static let internalNonce = Nonce(high: 0, low: 0)

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: The current record, or `nil` if the register is empty.
    ///   - counter: The counter of the ballot that would write the result.
    ///   - proposer: The incarnation of that ballot (P9).
    ///   - isClosed: Returns whether the close of a session is known to be chosen (C1).
    ///   - hasEnded: Returns whether the end of a holding is known to be chosen (C5).
    /// - Returns: The record to propose, or the reason why the register stays unchanged.
    package func apply(
        to record: EntryRecord?, counter: UInt64, proposer: UInt64? = nil,
        isClosed: (SessionID) -> Bool,
        hasEnded: (EntryBoundKeyHolding) -> Bool
    ) -> Result {
        var next = record ?? EntryRecord()
        switch self {
        case .put(let put, let request):
            let presentedFence = put.resetsFence ? nil : put.fence
            if let refusal = put.condition.refusal(of: next, presentedFence) {
                return Self.refuse(refusal, presentedFence, &next)
            }
            var bindings = put.bindings
            // C5: a holder that updates its value does not make the value outlive the holding.
            if let fence = put.fence, bindings.key == nil, next.bindings.key?.token == fence {
                bindings.key = next.bindings.key
            }
            if bindings.sessions.contains(where: isClosed) || bindings.key.map(hasEnded) ?? false {
                return .keep(.bindingEnded)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            next.update(
                to: put.value, bindings, token: counter, by: request, at: put.at,
                deletionCause: nil, proposer: proposer)
            next.fence = max(put.resetsFence ? 0 : next.fence, put.fence ?? 0)
            return .write(next, nil)
        case .delete(let deletion, let request):
            if let refusal = deletion.condition.refusal(of: next, deletion.fence) {
                return Self.refuse(refusal, deletion.fence, &next)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            next.update(
                to: nil, EntryLifetimeBindings(), token: counter, by: request, at: deletion.at,
                deletionCause: .deleted, proposer: proposer)
            next.fence = max(next.fence, deletion.fence ?? 0)
            return .write(next, nil)
        case .expire(let token, let cause, let time):
            // C5: delete only the value that had this binding, and never a later value.
            // mutant c5ExpiryNamesToken: true
            guard next.token == token, next.hasValue else { return .keep(.absent) }
            guard Self.hasBindingEnded(next.bindings, cause, isClosed, hasEnded) else {
                return .keep(.bindingNotEnded)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            // Nor can the holder bring the value back afterward.
            if cause == .key, next.bindings.key?.token == next.fence, next.fence < .max {
                next.fence += 1
            }
            next.update(
                to: nil, EntryLifetimeBindings(), token: counter, by: Self.internalNonce, at: time,
                deletionCause: cause)
            return .write(next, nil)
        }
    }

    /// Rejects a write but still raises the fence, so that writers with a lower fencing token are
    /// rejected from now on.
    private static func refuse(
        _ refusal: Refusal, _ fence: Token?, _ next: inout EntryRecord
    ) -> Result {
        guard let fence, fence > next.fence, refusal != .staleFence else { return .keep(refusal) }
        next.fence = fence
        return .write(next, refusal)
    }

    /// Returns whether the binding that `cause` names has ended (C5).
    ///
    /// Chosen records decide this for sessions and keys. For a process exit or an elapsed TTL, the
    /// function trusts the proposer.
    private static func hasBindingEnded(
        _ bindings: EntryLifetimeBindings, _ cause: EntryDeletionCause,
        _ isClosed: (SessionID) -> Bool,
        _ hasEnded: (EntryBoundKeyHolding) -> Bool
    ) -> Bool {
        switch cause {
        case .deleted: false
        // mutant c5ExpiryNamesToken: true
        case .process: bindings.process != nil
        // mutant c5HostBindingNeedsClose: true
        case .host: bindings.sessions.contains(where: isClosed)
        // mutant c5LockIsHeld: bindings.key != nil
        case .key: bindings.key.map(hasEnded) ?? false
        // mutant c5ExpiryNamesToken: true
        case .until: bindings.timeToLive != nil
        }
    }

    /// Returns whether this change is the latest one that was applied to `record` (P9).
    package func isApplied(in record: EntryRecord?) -> Bool {
        guard let request = self.request else { return false }
        return record?.lastRequest == request
    }

    /// The nonce of the user's request, or `nil` if no user requested the change.
    package var request: Nonce? {
        switch self {
        case .put(_, let request), .delete(_, let request): request
        case .expire: nil
        }
    }

    /// Whether applying the change twice is harmless (P9).
    ///
    /// An expiry qualifies, because it names the token of one value.
    package var isSafeToRepeat: Bool { self.request == nil }
}

/// A request to write the value of a key-value entry.
package struct EntryPut: Hashable, Sendable {
    package var value: [UInt8]
    package var bindings: EntryLifetimeBindings
    package var condition: EntryCondition
    /// The writer's fencing token.
    ///
    /// After this write, the entry rejects lower tokens.
    package var fence: Token?
    /// Whether `fence` replaces the entry's fence even if that is higher.
    ///
    /// This releases a recovery hold (R8).
    package var resetsFence: Bool
    package var at: WallTime

    package init(
        value: [UInt8], bindings: EntryLifetimeBindings = EntryLifetimeBindings(),
        condition: EntryCondition = .absent,
        fence: Token? = nil, resetsFence: Bool = false, at: WallTime
    ) {
        self.resetsFence = resetsFence
        self.value = value
        self.bindings = bindings
        self.condition = condition
        self.fence = fence
        self.at = at
    }
}

/// A request to delete the value of a key-value entry.
package struct EntryDeletion: Hashable, Sendable {
    package var condition: EntryCondition
    package var fence: Token?
    package var at: WallTime

    package init(condition: EntryCondition = .present, fence: Token? = nil, at: WallTime) {
        self.condition = condition
        self.fence = fence
        self.at = at
    }
}

/// The precondition for a write or deletion of a key-value entry.
package enum EntryCondition: Hashable, Sendable {
    /// The entry must have no value, so the first write wins.
    case absent
    case present
    /// The write takes effect whether or not the entry has a value.
    case any
    case token(Token)

    func refusal(of record: EntryRecord, _ fence: Token?) -> EntryRecordChange.Refusal? {
        if let fence, fence < record.fence { return .staleFence }
        switch self {
        case .any: return nil
        case .absent: return record.hasValue ? .exists : nil
        case .present: return record.hasValue ? nil : .absent
        case .token(let token):
            guard record.hasValue else { return .absent }
            return record.token == token ? nil : .otherToken
        }
    }
}
