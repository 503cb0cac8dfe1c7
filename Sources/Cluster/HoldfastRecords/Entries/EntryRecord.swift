package import HoldfastCore

/// The replicated record of a key-value entry.
///
/// A deletion leaves a tombstone, which is a record without a value, so that the token does not
/// decrease when the entry is written again (P12). Listings omit tombstones. An empty tombstone is
/// eventually garbage collected (X1, X2).
///
/// The record is a view of its encoding. It therefore shares one copy of the value with the
/// acceptor, and decoding or copying it allocates nothing. Setting a field encodes the record again.
package struct EntryRecord: StoredRecord, Hashable, Sendable {
    /// The encoded record: a format version, followed by the fields in order.
    package let bytes: [UInt8]
    /// The decoded bindings and assigned task, or `nil` if there are none.
    var decoded: DecodedParts?

    package static let recentRequestLimit = 8
    private static let empty = EntryRecord(Fields())

    package init() { self = Self.empty }

    /// The counter of the ballot that wrote the current value or deleted the last one (P12).
    package var token: Token {
        get { self.word(at: Self.tokenOffset) }
        set { self.fields.token = newValue }
    }

    /// The number of changes to the value, which lets a watcher detect missed changes.
    package var version: UInt64 {
        get { self.word(at: Self.versionOffset) }
        set { self.fields.version = newValue }
    }

    /// A copy of the value, or `nil` if the entry has none.
    package var value: [UInt8]? {
        get { self.hasValue ? Array(self.bytes[self.valueRange]) : nil }
        set { self.fields.value = newValue }
    }

    /// Decodes the value of an internal entry, or returns `nil` if it has none of this type.
    ///
    /// Caches and responses contain no entry whose value is unreadable (P20).
    package func value<Value: StoredRecord>(as type: Value.Type) -> Value? {
        if case .present(let value) = Stored<Value>(self.value) { value } else { nil }
    }

    package var hasValue: Bool { self.bytes[Self.valueOffset] != 0 }

    /// The size of the value in bytes, or 0 if the entry has none.
    package var valueSize: Int { self.valueRange.count }

    package var bindings: EntryLifetimeBindings {
        get { self.decoded?.bindings ?? EntryLifetimeBindings() }
        set { self.fields.bindings = newValue }
    }

    package var hasBindings: Bool { self.bindingsSize > Self.emptyBindingsSize }

    /// The highest fencing token that any write has presented.
    package var fence: Token {
        get { self.word(at: self.fenceOffset) }
        set { if newValue != self.fence { self.fields.fence = newValue } }
    }

    /// The time of the last change, by the wall clock of the host that handled the request.
    package var modifiedAt: WallTime {
        get { WallTime(milliseconds: Int64(bitPattern: self.word(at: self.fenceOffset + 8))) }
        set { self.fields.modifiedAt = newValue }
    }

    /// The reason why the value was deleted, or `nil` if the entry has a value or never had one.
    package var deletionCause: EntryDeletionCause? {
        get {
            let offset = self.causeOffset
            return self.bytes[offset] == 0 ? nil : .init(rawValue: self.bytes[offset + 1])
        }
        set { self.fields.deletionCause = newValue }
    }

    /// The nonces of the latest changes, newest first, up to `recentRequestLimit` (P9).
    ///
    /// A change was not applied if the list reaches back to its first proposal and lacks its nonce.
    package var recentRequests: [Nonce] {
        get { self.requestOffsets.map(self.nonce) }
        set { self.fields.recentRequests = newValue }
    }

    /// The proposers of the latest user requests (P9).
    package var writers: RecentWriters {
        get {
            var writers = RecentWriters()
            for offset in self.writerOffsets {
                writers.writes.append(
                    .init(proposer: self.word(at: offset), counter: self.word(at: offset + 8)))
            }
            return writers
        }
        set { self.fields.writers = newValue }
    }

    /// Whether the record is a tombstone that can be garbage collected without losing information
    /// (X2).
    package var isEmpty: Bool {
        // mutant x2FenceIsKept: !self.hasValue && !self.hasBindings
        !self.hasValue && self.fence == 0 && !self.hasBindings
    }

    /// The nonce of the latest change, which lets a retry detect that it already succeeded (P9).
    package var lastRequest: Nonce? { self.recentRequest(at: 0) }

    /// Returns an element of `recentRequests` without copying the list, or `nil` past its end.
    package func recentRequest(at index: Int) -> Nonce? {
        self.requestOffsets.dropFirst(index).first { _ in true }.map(self.nonce)
    }

    /// Returns whether this record proves that `request` was never applied (P9).
    ///
    /// `version` is a lower bound on the record version that the request first found.
    package func provesNotApplied(_ request: Nonce, since version: UInt64) -> Bool {
        guard self.version >= version else { return false }
        return self.version - version <= UInt64(self.recentRequests.count)
            && !self.recentRequests.contains(request)
    }

    /// Sets or deletes the value, with the ballot's counter as the new token.
    ///
    /// `proposer` is the ballot's incarnation, or `nil` if no user requested the change.
    mutating func update(
        to value: [UInt8]?, _ bindings: EntryLifetimeBindings, token: Token, by request: Nonce,
        at time: WallTime, deletionCause: EntryDeletionCause?, proposer: UInt64? = nil
    ) {
        var writers = self.writers
        if let proposer { writers.record(proposer, counter: token) }
        var requests = [Nonce]()
        requests.reserveCapacity(Self.recentRequestLimit)
        requests.append(request)
        for offset in self.requestOffsets where requests.count < Self.recentRequestLimit {
            requests.append(self.nonce(at: offset))
        }
        self = EntryRecord(
            Fields(
                token: token, version: self.version + 1, value: value, bindings: bindings,
                fence: self.fence, modifiedAt: time, deletionCause: deletionCause,
                recentRequests: requests, writers: writers, unknownFields: self.unknownFields))
    }

    // The encoding is canonical, so equal records have equal bytes.
    package static func == (left: Self, right: Self) -> Bool { left.bytes == right.bytes }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.bytes) }
}

/// The reason why the value of a key-value entry was deleted.
package enum EntryDeletionCause: UInt8, Hashable, Sendable, CaseIterable {
    case deleted = 1
    /// The process that the value was bound to has exited.
    case process = 2
    /// The session that the value, or its process, was bound to is closed.
    case host = 3
    /// The key that the value was bound to was freed or has a new holder.
    case key = 4
    /// The value's time to live has elapsed.
    case until = 5
}
