package import HoldfastCore

/// The value of the register of an entry.
///
/// A deleted entry leaves a record without a value: its token must not fall when the entry is
/// written again (P12). Such records are listed nowhere, and nothing collects them.
package struct EntryRecord: Hashable, Sendable {
    /// The counter of the ballot that wrote the present value, or took the last one away (P12).
    package var token: Token = 0
    /// How often the value was changed: a watcher sees by it what was missed.
    package var version: UInt64 = 0
    package var value: [UInt8]?
    package var bindings = Bindings()
    /// The highest fencing token that a write has shown.
    package var fence: Token = 0
    /// When the value was changed last, by the wall clock of the host that was asked.
    package var at = WallTime(milliseconds: 0)
    /// Why there is no value; `nil` while there is one, or never was.
    package var end: EntryEnd?
    /// The nonces of the newest changes, newest first, `recentLimit` at most (P9).
    ///
    /// If the list reaches back to when a change was first proposed and lacks its nonce, then the
    /// change was not applied.
    package var recent: [Nonce] = []

    package static let recentLimit = 8

    package init() {}

    /// Whether nothing is lost if the record is forgotten (X2).
    package var isEmpty: Bool {
        // mutant x2FenceIsKept: self.value == nil && self.bindings.isEmpty
        self.value == nil && self.fence == 0 && self.bindings.isEmpty
    }

    /// The nonce of the newest change: a retry recognises it (P9).
    package var lastRequest: Nonce? { self.recent.first }

    /// Whether a change that first found a record of `version` or later has certainly not been
    /// applied on the way to this one (P9).
    package func excludes(_ request: Nonce, since version: UInt64) -> Bool {
        guard self.version >= version else { return false }
        return self.version - version <= UInt64(self.recent.count)
            && !self.recent.contains(request)
    }

    /// Takes a new value, or none, under the token of a ballot.
    mutating func change(
        to value: [UInt8]?, _ bindings: Bindings, token: Token, by request: Nonce,
        at time: WallTime, end: EntryEnd?
    ) {
        self.token = token
        self.version += 1
        self.value = value
        self.bindings = bindings
        self.at = time
        self.end = end
        self.recent = [request] + self.recent.prefix(Self.recentLimit - 1)
    }
}

/// Why an entry has no value.
package enum EntryEnd: UInt8, Hashable, Sendable, CaseIterable {
    case deleted = 1
    /// The process that it was bound to has ended.
    case process = 2
    /// The session of the host that it, or its process, was bound to is closed.
    case host = 3
    /// The key that it was bound to has another holder, or none.
    case key = 4
    /// The time for which it was to last is over.
    case until = 5
}
