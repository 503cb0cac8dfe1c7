internal import HoldfastJSON

/// The JSON representation of an entry in the key-value store.
package struct EntryDocument: Codable, Hashable, Sendable {
    /// The source from which an entry was read.
    package enum Basis: String, Codable, Hashable, Sendable, CaseIterable {
        /// The entry was read from a quorum.
        case consistent
        /// The entry was read from the responding host's cache and may be stale.
        case cached
    }

    /// The bucket (namespace) that contains the key.
    package var bucket: String
    /// The key of the entry, unique within its bucket.
    package var key: String
    /// The revision of the value.
    ///
    /// It increases with every change and is never reused.
    package var token: UInt64
    /// The number of times the value has been changed.
    package var version: UInt64
    /// The size of the value in bytes.
    package var bytes: Int
    /// The value as a string, if it is valid UTF-8.
    package var text: String?
    /// The value in Base64, which can represent any bytes.
    package var base64: String?
    /// The time of the last change, in RFC 3339 format.
    package var at: String
    /// The highest fencing token that a writer has presented.
    ///
    /// It is absent if no write included one.
    package var fence: UInt64?
    /// The conditions under which the entry is deleted automatically.
    package var bindings: EntryLifetimeDocument?
    /// Whether the entry was read from a quorum or from a cache.
    package var basis: Basis

    package init(
        bucket: String, key: String, token: UInt64, version: UInt64, bytes: Int, at: String,
        basis: Basis
    ) {
        (self.bucket, self.key, self.token, self.version) = (bucket, key, token, version)
        (self.bytes, self.at, self.basis) = (bytes, at, basis)
    }

    /// The decoded value, or `nil` if the document omits the value or its Base64 is invalid.
    package var value: [UInt8]? { self.base64.flatMap(EntryValueEncoding.bytes) }

    package var withoutValue: EntryDocument {
        var document = self
        (document.text, document.base64) = (nil, nil)
        return document
    }
}

/// Converts the bytes of a value to and from the string forms that are used in JSON.
package enum EntryValueEncoding {
    package static func text(_ value: [UInt8]) -> String? {
        String(validating: value, as: UTF8.self)
    }

    package static func base64(_ value: [UInt8]) -> String { Base64.encode(value) }

    package static func bytes(_ base64: String) -> [UInt8]? { Base64.decode(base64) }
}

/// The bindings of an entry, such as a process or a time to live.
///
/// The entry is deleted when any of them ends.
package struct EntryLifetimeDocument: Codable, Hashable, Sendable {
    /// A process whose exit deletes an entry.
    package struct Process: Codable, Hashable, Sendable {
        /// The host that runs the process.
        package var host: String
        /// The ID of the process on `host`.
        package var pid: Int32
        /// The session of the host, as `HOST/EPOCH`.
        package var session: String

        package init(host: String, pid: Int32, session: String) {
            (self.host, self.pid, self.session) = (host, pid, session)
        }
    }

    /// A host whose failure deletes an entry.
    package struct Host: Codable, Hashable, Sendable {
        /// The name of the host whose failure deletes the entry.
        package var host: String
        /// The session whose end deletes the entry, as `HOST/EPOCH`.
        package var session: String

        package init(host: String, session: String) { (self.host, self.session) = (host, session) }
    }

    /// A run or lock grant whose end deletes an entry.
    package struct KeyHolder: Codable, Hashable, Sendable {
        /// The key of the job or lock.
        package var key: String
        /// The fencing token of the run or grant.
        package var token: UInt64

        package init(key: String, token: UInt64) { (self.key, self.token) = (key, token) }
    }

    /// The time to live of an entry.
    package struct TTL: Codable, Hashable, Sendable {
        /// The time to live in seconds, counted from the write.
        package var seconds: Double
        /// A lower bound on the remaining time to live in seconds, as measured by the responding
        /// host.
        package var remainingSeconds: Double?

        package init(seconds: Double, remainingSeconds: Double?) {
            (self.seconds, self.remainingSeconds) = (seconds, remainingSeconds)
        }

        enum CodingKeys: String, CodingKey {
            case seconds = "for"
            case remainingSeconds = "remaining_seconds"
        }
    }

    /// The process whose exit deletes the entry.
    package var process: Process?
    /// The host whose failure deletes the entry.
    package var host: Host?
    /// The run or lock grant whose end deletes the entry.
    package var key: KeyHolder?
    /// The time to live of the entry.
    package var until: TTL?

    package init() {}
}

/// The committed result of writing or deleting a key-value entry.
public struct EntryWriteOutcome: Codable, Hashable, Sendable {
    /// The reason why a write or deletion was not applied.
    public enum Refusal: String, Codable, Hashable, Sendable, CaseIterable {
        /// The key already exists, and the write required it to be absent.
        case exists
        /// The key does not exist.
        case absent
        /// The existing value does not have the expected token.
        case tokenMismatch = "token-mismatch"
        /// An earlier write presented a higher fencing token.
        case staleFence = "stale-fence"
        /// A reason that a later version added.
        case unknown
    }

    /// The commit status, which is always `committed`.
    ///
    /// Uncommitted and unknown outcomes are reported as errors instead.
    package var outcome: String
    /// Whether the precondition held and the change was applied.
    package var won: Bool
    /// The reason why the change was not applied.
    ///
    /// It is absent if the change was applied.
    package var refusal: Refusal?
    /// The entry after the request.
    ///
    /// It is absent if the key does not exist.
    package var entry: EntryDocument?

    package init(refusal: Refusal?, entry: EntryDocument?) {
        self.outcome = "committed"
        self.won = refusal == nil
        self.refusal = refusal
        self.entry = entry
    }
}

/// The body of `PUT /v1/kv/BUCKET/KEY`.
package struct EntryPutRequest: Codable, Hashable, Sendable {
    /// The conditions under which an entry is deleted automatically.
    package struct Binding: Codable, Hashable, Sendable {
        /// The ID of a local process whose exit deletes the entry.
        package var pid: Int32?
        /// The name of a host whose failure deletes the entry.
        package var host: String?
        /// The key of a job or lock; the entry is deleted when its current run or grant ends.
        package var key: String?

        /// Creates a binding that ends when any of the given conditions ends.
        package init(pid: Int32? = nil, host: String? = nil, key: String? = nil) {
            self.pid = pid
            self.host = host
            self.key = key
        }

        enum CodingKeys: String, TypoSuggestingCodingKey {
            case pid, host, key
        }
    }

    /// The value as a string of 0 to 65,536 bytes.
    ///
    /// Exactly one of `text` and `base64` must be set.
    package var text: String?
    /// The value in padded Base64, which can represent any bytes, up to 64 KiB when decoded.
    package var base64: String?
    /// Whether to overwrite an existing value.
    package var replace: Bool?
    /// The token that the existing value must have for the write to succeed (compare-and-swap).
    package var ifToken: UInt64?
    /// The writer's fencing token.
    ///
    /// The write is refused if an earlier write presented a higher one.
    package var fence: UInt64?
    /// Whether `fence` replaces the entry's stored fencing token even if the stored one is higher,
    /// for example after a recovery.
    package var resetFence: Bool?
    /// The conditions under which the entry is deleted automatically.
    package var binding: Binding?
    /// The time to live of the entry, in seconds.
    package var until: Double?

    /// Creates a request that writes either `text` or `base64`.
    package init(
        text: String? = nil, base64: String? = nil, replace: Bool? = nil, ifToken: UInt64? = nil,
        fence: UInt64? = nil, binding: Binding? = nil, until: Double? = nil
    ) {
        self.text = text
        self.base64 = base64
        self.replace = replace
        self.ifToken = ifToken
        self.fence = fence
        self.binding = binding
        self.until = until
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case text, base64, replace
        case ifToken = "if_token"
        case fence
        case resetFence = "reset_fence"
        case binding = "while"
        case until

        static var aliases: [String: String] {
            [
                "fencing_token": "fence", "value": "text", "token": "if_token", "cas": "if_token",
                "ttl": "until", "pid": "while",
            ]
        }
    }
}

/// The response to `GET /v1/kv`, which lists the non-empty buckets in the responding host's cache.
package struct BucketList: Codable, Hashable, Sendable {
    /// A namespace in the key-value store that contains at least one entry.
    package struct Bucket: Codable, Hashable, Sendable {
        /// The name of the bucket.
        package var bucket: String
        /// The number of entries in the bucket.
        package var entries: Int

        package init(bucket: String, entries: Int) {
            self.bucket = bucket
            self.entries = entries
        }
    }

    /// The buckets, sorted by name.
    package var buckets: [Bucket]
    /// The source of the list, which is always `cached`.
    package var basis = EntryDocument.Basis.cached

    package init(buckets: [Bucket]) {
        self.buckets = buckets
    }
}

/// The response to `GET /v1/kv/BUCKET`, which lists cached entries without their values.
package struct EntryList: Codable, Hashable, Sendable {
    /// The entries on this page, sorted by key.
    package var entries: [EntryDocument]
    /// The source of the list, which is always `cached`.
    package var basis = EntryDocument.Basis.cached
    /// The value to pass as `after` to get the next page.
    ///
    /// It is absent on the last page.
    package var next: String?

    package init(entries: [EntryDocument], next: String? = nil) {
        self.entries = entries
        self.next = next
    }
}

/// An event in the stream of a key-value watch.
public struct EntryEventDocument: Codable, Hashable, Sendable {
    /// The type of a watch event.
    public enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
        /// A value was written.
        case put
        /// The entry was deleted by a client.
        case deleted
        /// The entry was deleted because a binding ended.
        ///
        /// `reason` names the binding.
        case ended
        /// Some changes cannot be reported, because the host missed them or no longer retains them.
        ///
        /// The existing entries follow as `present` events.
        case skipped
        /// The current value of an existing entry, sent after a `skipped` event.
        case present
        /// The events so far give the current values. This is sent only on request, and is repeated.
        case current
        /// The host is cut off, so the values may be out of date until `current` follows.
        ///
        /// This is sent only on request, and is repeated.
        case stale
        /// A kind that a later version added.
        ///
        /// Skip such an event.
        case unknown
    }

    /// The position of the event, as `HOST:NUMBER`.
    ///
    /// Pass it as `since` to resume the watch on the same host.
    ///
    /// After a `skipped` event, the index does not advance until all `present` events have been
    /// sent.
    package var index: String
    /// The type of the event.
    package var kind: Kind
    /// The key that changed.
    ///
    /// It is absent in a `skipped`, `current` or `stale` event.
    package var key: String?
    /// The bucket that contains the key.
    ///
    /// It is absent in a `skipped`, `current` or `stale` event.
    package var bucket: String?
    /// The revision of the new value, or of the deletion.
    package var token: UInt64?
    /// The number of times the value has been changed.
    package var version: UInt64?
    /// The new value as a string, if it is valid UTF-8.
    package var text: String?
    /// The new value in Base64.
    ///
    /// It is absent if the entry no longer exists.
    package var base64: String?
    /// The binding that ended: `process`, `host`, `key` or `until`.
    package var reason: String?
    /// The number of changes to this entry that the host missed since the previous event.
    package var missed: UInt64?

    package init(index: String, kind: Kind, reason: String? = nil) {
        self.index = index
        self.kind = kind
        self.reason = reason
    }

    enum CodingKeys: String, CodingKey {
        case index, kind, key, bucket, token, version, text, base64
        case reason = "reason"
        case missed
    }
}

extension EntryDocument.Basis {
    /// Decodes a basis, and maps one that a later version added to ``cached``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .cached) }
}

extension EntryWriteOutcome.Refusal {
    /// Decodes a reason, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension EntryEventDocument.Kind {
    /// Decodes a kind, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
