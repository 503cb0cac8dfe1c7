public import HoldfastAPI
internal import HoldfastJSON

/// A change to a key-value entry, as reported by a watch.
public struct EntryChange: Hashable, Sendable {
    /// The type of a watch event.
    ///
    /// A `skipped` event can occur at any point and means that some changes cannot be reported.
    /// Discard your copy of the entries. Each existing entry follows as a `present` event, and all
    /// other entries have been deleted.
    public typealias Kind = EntryEventDocument.Kind

    /// The position of this event in the host's change log, as `HOST:NUMBER`.
    ///
    /// Pass it as `since` to resume the watch.
    public var index: String
    /// The type of the change.
    public var kind: Kind
    /// The bucket that contains the key.
    ///
    /// It is `nil` only in a `skipped`, `current` or `stale` event.
    public var bucket: String?
    /// The key that changed.
    ///
    /// It is `nil` only in a `skipped`, `current` or `stale` event.
    public var key: String?
    /// The revision of the new value, or of the deletion.
    public var token: FencingToken?
    /// The number of times the value has been changed.
    public var version: UInt64?
    /// The new value, or `nil` if the entry no longer exists.
    public var value: [UInt8]?
    /// The reason for an `ended` or `skipped` event.
    ///
    /// For `ended`, it is `process`, `host`, `key` or `until`.
    public var reason: String?
    /// The number of changes to this entry that the host missed since the previous event.
    public var missedCount: UInt64

    /// The value as a string, or `nil` if there is no value or it is not valid UTF-8.
    public var text: String? { self.value.flatMap { String(validating: $0, as: UTF8.self) } }

    init(_ document: EntryEventDocument) throws(JSONError) {
        self.index = document.index
        self.kind = document.kind
        self.bucket = document.bucket
        self.key = document.key
        self.token = document.token.map(FencingToken.init)
        self.version = document.version
        self.value = try document.base64.map([UInt8].init(base64:))
        self.reason = document.reason
        self.missedCount = document.missed ?? 0
    }
}
