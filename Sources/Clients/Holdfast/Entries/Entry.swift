internal import HoldfastAPI
internal import HoldfastJSON

/// A key and its value in the key-value store, at the time they were read.
public struct Entry: Hashable, Sendable {
    /// The bucket (namespace) that contains the key.
    public var bucket: String
    /// The key of the entry, unique within its bucket.
    public var key: String
    /// The revision of the value, for use in compare-and-swap.
    ///
    /// It increases with every change and is never reused.
    public var token: FencingToken
    /// The number of times the value has been changed.
    public var version: UInt64
    /// The stored value, as raw bytes.
    public var value: [UInt8]
    /// The highest fencing token that a writer has presented, or `nil` if no write included one.
    public var fence: FencingToken?
    /// The conditions under which the entry is deleted automatically.
    public var lifetime: Lifetime
    /// Whether the entry was read from a quorum.
    ///
    /// If `false`, it came from the local host's cache and may be stale.
    public var isConsistent: Bool

    /// The value as a string, or `nil` if it is not valid UTF-8.
    public var text: String? { String(validating: self.value, as: UTF8.self) }

    init(_ document: EntryDocument) throws(JSONError) {
        guard let value = try document.base64.map([UInt8].init(base64:)) else {
            throw JSONError(reason: "'base64' is missing")
        }
        self.bucket = document.bucket
        self.key = document.key
        self.token = FencingToken(rawValue: document.token)
        self.version = document.version
        self.value = value
        self.fence = document.fence.map(FencingToken.init)
        self.lifetime = Lifetime(bindings: document.bindings)
        self.isConsistent = document.basis == .consistent
    }
}

/// The metadata of a key-value entry, without its value, as returned in listings.
public struct EntrySummary: Hashable, Sendable {
    /// The bucket (namespace) that contains the key.
    public var bucket: String
    /// The key of the entry, unique within its bucket.
    public var key: String
    /// The revision of the value.
    ///
    /// It increases with every change and is never reused.
    public var token: FencingToken
    /// The number of times the value has been changed.
    public var version: UInt64
    /// The size of the value in bytes.
    public var byteCount: Int
    /// The conditions under which the entry is deleted automatically.
    public var lifetime: Lifetime

    init(_ document: EntryDocument) {
        self.bucket = document.bucket
        self.key = document.key
        self.token = FencingToken(rawValue: document.token)
        self.version = document.version
        self.byteCount = document.bytes
        self.lifetime = Lifetime(bindings: document.bindings)
    }
}

/// A namespace in the key-value store that contains at least one entry.
public struct Bucket: Hashable, Sendable {
    /// The name of the bucket.
    public var name: String
    /// The number of entries in the bucket.
    public var entryCount: Int
}

extension [UInt8] {
    /// Decodes the Base64 form of a value in a response.
    init(base64 text: String) throws(JSONError) {
        guard let bytes = Base64.decode(text) else {
            throw JSONError(reason: "'base64' is invalid")
        }
        self = bytes
    }
}
