package import HoldfastCore

/// A change of an entry: the f of P1, as a value that can be sent and repeated.
package enum EntryRecordChange: Hashable, Sendable {
    case put(EntryPut, request: Nonce)
    case delete(EntryDeletion, request: Nonce)
    /// A binding of the value with this token has ended (C5).
    case void(token: Token, EntryEnd, at: WallTime)

    package enum Result: Hashable, Sendable {
        /// The new record; with a refusal it changes, but not as was asked.
        case write(EntryRecord, Refusal?)
        case keep(Refusal)
        /// The record has a token as high as the ballot: ask again with a higher one (P12).
        case needsCounter(above: UInt64)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// There is a value, and the first write wins (P1).
        case exists = 1
        /// There is no value.
        case absent = 2
        /// The value has another token than the one named.
        case otherToken = 3
        /// A higher fencing token was seen.
        case staleFence = 4
        /// The new value was to be bound to something that is over already.
        case voidBinding = 5
        /// No binding of the value is known to have ended.
        case notVoid = 6
        /// The new record would exceed a limit of its readers (P1).
        case tooLarge = 7
    }

    /// The nonce of a change that no user asked for.
    package static let nobody = Nonce(high: 0, low: 0)

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: What is there; `nil` for nothing.
    ///   - counter: The counter of the ballot that would write the result.
    ///   - isClosed: Whether a session is chosen closed, for certain (C1).
    ///   - isOver: Whether a holding of a key is chosen to be over (C5).
    /// - Returns: The record to propose, or why there is none.
    package func apply(
        to record: EntryRecord?, counter: UInt64, isClosed: (SessionID) -> Bool,
        isOver: (BoundKey) -> Bool
    ) -> Result {
        var next = record ?? EntryRecord()
        switch self {
        case .put(let put, let request):
            let shown = put.resetsFence ? nil : put.fence
            if let refusal = put.condition.refusal(of: next, shown) {
                return Self.refuse(refusal, shown, &next)
            }
            if put.bindings.sessions.contains(where: isClosed)
                || put.bindings.key.map(isOver) ?? false
            {
                return .keep(.voidBinding)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            next.change(
                to: put.value, put.bindings, token: counter, by: request, at: put.at, end: nil)
            next.fence = max(put.resetsFence ? 0 : next.fence, put.fence ?? 0)
            return .write(next, nil)
        case .delete(let deletion, let request):
            if let refusal = deletion.condition.refusal(of: next, deletion.fence) {
                return Self.refuse(refusal, deletion.fence, &next)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            next.change(
                to: nil, Bindings(), token: counter, by: request, at: deletion.at, end: .deleted)
            next.fence = max(next.fence, deletion.fence ?? 0)
            return .write(next, nil)
        case .void(let token, let cause, let time):
            // C5: only the value that was bound so, and never another that came after it.
            // mutant c5VoidNamesToken: true
            guard next.token == token, next.value != nil else { return .keep(.absent) }
            guard Self.isVoid(next.bindings, cause, isClosed, isOver) else {
                return .keep(.notVoid)
            }
            guard counter > next.token else { return .needsCounter(above: next.token) }
            next.change(
                to: nil, Bindings(), token: counter, by: Self.nobody, at: time, end: cause)
            return .write(next, nil)
        }
    }

    /// A refused write still raises the fence: whoever has a lower token is too late from now on.
    private static func refuse(
        _ refusal: Refusal, _ fence: Token?, _ next: inout EntryRecord
    ) -> Result {
        guard let fence, fence > next.fence, refusal != .staleFence else { return .keep(refusal) }
        next.fence = fence
        return .write(next, refusal)
    }

    /// C5: whether the named binding has ended.
    ///
    /// Chosen facts decide on hosts and keys. That a process has ended, or a majority has counted
    /// the time, is the word of whoever proposes the change.
    private static func isVoid(
        _ bindings: Bindings, _ cause: EntryEnd, _ isClosed: (SessionID) -> Bool,
        _ isOver: (BoundKey) -> Bool
    ) -> Bool {
        switch cause {
        case .deleted: false
        // mutant c5VoidNamesToken: true
        case .process: bindings.process != nil
        // mutant c5HostByChosenClosing: true
        case .host: bindings.sessions.contains(where: isClosed)
        // mutant c5LockIsHeld: bindings.key != nil
        case .key: bindings.key.map(isOver) ?? false
        // mutant c5VoidNamesToken: true
        case .until: bindings.until != nil
        }
    }

    /// Whether a record shows that this very change was applied, and nothing after it (P9).
    package func isApplied(in record: EntryRecord?) -> Bool {
        guard let request = self.request else { return false }
        return record?.lastRequest == request
    }

    /// The nonce of the user's request; `nil`: nobody asked.
    package var request: Nonce? {
        switch self {
        case .put(_, let request), .delete(_, let request): request
        case .void: nil
        }
    }

    /// Whether the change does no harm if applied twice (P9): a void names the token of one value.
    package var mayRepeat: Bool { self.request == nil }
}

/// A value that a user wants an entry to have.
package struct EntryPut: Hashable, Sendable {
    package var value: [UInt8]
    package var bindings: Bindings
    package var condition: EntryCondition
    /// The fencing token under which the writer acts; lower ones are refused from then on.
    package var fence: Token?
    /// Whether `fence` replaces the entry's fence even if that is higher: releases a hold (R8).
    package var resetsFence: Bool
    package var at: WallTime

    package init(
        value: [UInt8], bindings: Bindings = Bindings(), condition: EntryCondition = .absent,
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

/// What must be there for a write to take effect.
package enum EntryCondition: Hashable, Sendable {
    /// The first write wins.
    case absent
    case present
    /// Whatever is there or isn't.
    case any
    case token(Token)

    func refusal(of record: EntryRecord, _ fence: Token?) -> EntryRecordChange.Refusal? {
        if let fence, fence < record.fence { return .staleFence }
        switch self {
        case .any: return nil
        case .absent: return record.value == nil ? nil : .exists
        case .present: return record.value == nil ? .absent : nil
        case .token(let token):
            guard record.value != nil else { return .absent }
            return record.token == token ? nil : .otherToken
        }
    }
}
