public import HoldfastAPI
internal import HoldfastJSON

/// The precondition for writing a value to the key-value store.
public enum WriteCondition: Hashable, Sendable {
    /// Writes only if the key does not exist.
    ///
    /// The first write wins, and later writers receive the existing entry.
    case absent
    /// Writes unconditionally, replacing any existing value.
    case always
    /// Writes only if the existing value has this token (compare-and-swap).
    case token(FencingToken)
}

/// The committed result of a write or deletion in the key-value store.
public struct WriteResult: Hashable, Sendable {
    /// The reason why a write or deletion was not applied.
    public typealias Refusal = EntryWriteOutcome.Refusal

    /// Whether this write or deletion was applied.
    public var won: Bool
    /// The reason why the change was not applied, or `nil` if it was.
    public var refusal: Refusal?
    /// The entry after the request, or `nil` if the key does not exist.
    public var entry: Entry?

    init(_ document: EntryWriteOutcome) throws(JSONError) {
        self.won = document.won
        self.refusal = document.refusal
        self.entry = try document.entry.map(Entry.init)
    }
}

/// The behavior of a key-value request while there is no quorum.
public struct QuorumPolicy: Hashable, Sendable {
    let wait: Duration?

    /// Fails quickly if there is no quorum.
    ///
    /// The outcome of the error is
    /// ``HoldfastError/Outcome/notCommitted``, or ``HoldfastError/Outcome/unknown`` if the quorum
    /// was lost during the request.
    public static let required = QuorumPolicy(wait: nil)

    /// Returns a policy that retries until a quorum is available or `duration` elapses.
    ///
    /// The maximum is one hour.
    public static func retried(for duration: Duration) -> QuorumPolicy {
        QuorumPolicy(wait: duration.clampedTimeout)
    }
}
