internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON

/// Operations on the key-value store.
extension HoldfastClient {
    /// The bucket that is used when a call does not specify one.
    public static let defaultBucket = "default"

    // MARK: Reading

    /// Reads an entry from a quorum.
    ///
    /// The read is linearizable: it reflects every write that completed before the call began.
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - bucket: The bucket that contains the key.
    ///   - quorum: Whether to fail or retry while there is no quorum.
    /// - Returns: The entry, or `nil` if it does not exist.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func get(
        _ key: String, in bucket: String = Self.defaultBucket,
        quorum: QuorumPolicy = .required
    ) async throws(HoldfastError) -> Entry? {
        try await self.read(EndpointRequest(.getEntry, bucket, key).with(.quorumWait, quorum.wait))
    }

    /// Reads an entry from the local host's cache.
    ///
    /// The read works without a quorum, but the result may be stale.
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - bucket: The bucket that contains the key.
    /// - Returns: The entry, or `nil` if the cache does not contain it.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid.
    public func getStale(
        _ key: String, in bucket: String = Self.defaultBucket
    ) async throws(HoldfastError) -> Entry? {
        try await self.read(EndpointRequest(.getEntry, bucket, key).with(.stale, true))
    }

    private func read(_ request: EndpointRequest<EntryDocument>) async throws(HoldfastError)
        -> Entry?
    {
        do {
            return try await self.call(request) { try Entry($0) }
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    /// Lists the entries of a bucket from the local host's cache, sorted by key and without their
    /// values.
    ///
    /// - Parameters:
    ///   - bucket: The bucket to list.
    ///   - prefix: The prefix that the listed keys must have.
    ///   - stale: Whether to accept the list of a host that has no quorum.
    /// - Returns: The matching entries. The array is empty if the bucket does not exist.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func entries(
        in bucket: String = Self.defaultBucket, prefix: String = "", stale: Bool = false
    ) async throws(HoldfastError) -> [EntrySummary] {
        let request = EndpointRequest(.listEntries, bucket).with(.stale, stale)
            .with(.prefix, prefix.isEmpty ? nil : prefix)
        do {
            return try await self.call(request).entries.map(EntrySummary.init)
        } catch {
            // A bucket exists only while it has entries, so a missing bucket is an empty one.
            guard error.code == .notFound else { throw error }
            return []
        }
    }

    /// Lists the non-empty buckets from the local host's cache, sorted by name.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum, unless `stale` is set.
    public func buckets(stale: Bool = false) async throws(HoldfastError) -> [Bucket] {
        try await self.call(EndpointRequest(.listBuckets).with(.stale, stale)).buckets.map {
            Bucket(name: $0.bucket, entryCount: $0.entries)
        }
    }

    // MARK: Writing

    /// Writes a value to the key-value store.
    ///
    /// By default, the write succeeds only if the key does not exist, so the first write wins.
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - value: The value, up to 64 KiB.
    ///   - bucket: The bucket that contains the key. The first write to a bucket creates it.
    ///   - condition: The precondition that the existing entry must meet.
    ///   - lifetime: The conditions under which the entry is deleted automatically.
    ///   - fence: The writer's fencing token. The write is rejected if an earlier write presented a
    ///     higher one.
    ///   - quorum: Whether to fail or retry while there is no quorum.
    /// - Returns: Whether the write was applied, and the current entry. A failed precondition is
    ///   reported here, not as an error.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum;
    ///   ``HoldfastError/Code/outcomeUnknown`` if the change may have been committed.
    @discardableResult
    public func put(
        _ key: String, _ value: [UInt8], in bucket: String = Self.defaultBucket,
        condition: WriteCondition = .absent, lifetime: Lifetime = .unlimited,
        fence: FencingToken? = nil, quorum: QuorumPolicy = .required
    ) async throws(HoldfastError) -> WriteResult {
        var body = EntryPutRequest(
            base64: Base64.encode(value), fence: fence?.rawValue, binding: lifetime.binding,
            until: lifetime.ttl?.inSeconds)
        switch condition {
        case .absent: break
        case .always: body.replace = true
        case .token(let token): body.ifToken = token.rawValue
        }
        return try await self.call(
            EndpointRequest(.putEntry, bucket, key, body: body).with(.quorumWait, quorum.wait)
        ) { try WriteResult($0) }
    }

    /// Writes a string to the key-value store as UTF-8.
    ///
    /// By default, the write succeeds only if the key does not exist, so the first write wins.
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - text: The value, up to 64 KiB.
    ///   - bucket: The bucket that contains the key. The first write to a bucket creates it.
    ///   - condition: The precondition that the existing entry must meet.
    ///   - lifetime: The conditions under which the entry is deleted automatically.
    ///   - fence: The writer's fencing token. The write is rejected if an earlier write presented a
    ///     higher one.
    ///   - quorum: Whether to fail or retry while there is no quorum.
    /// - Returns: Whether the write was applied, and the current entry. A failed precondition is
    ///   reported here, not as an error.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum;
    ///   ``HoldfastError/Code/outcomeUnknown`` if the change may have been committed.
    @discardableResult
    public func put(
        _ key: String, _ text: String, in bucket: String = Self.defaultBucket,
        condition: WriteCondition = .absent, lifetime: Lifetime = .unlimited,
        fence: FencingToken? = nil, quorum: QuorumPolicy = .required
    ) async throws(HoldfastError) -> WriteResult {
        try await self.put(
            key, Array(text.utf8), in: bucket, condition: condition, lifetime: lifetime,
            fence: fence,
            quorum: quorum)
    }

    /// Deletes an entry from the key-value store.
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - bucket: The bucket that contains the key.
    ///   - token: The token that the entry must have. `nil` deletes the entry regardless of its
    ///     token.
    ///   - fence: The writer's fencing token. The deletion is rejected if an earlier write
    ///     presented a higher one.
    ///   - quorum: Whether to fail or retry while there is no quorum.
    /// - Returns: Whether this call deleted the entry. A failed precondition is reported here, not
    ///   as an error.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum;
    ///   ``HoldfastError/Code/outcomeUnknown`` if the change may have been committed.
    @discardableResult
    public func delete(
        _ key: String, in bucket: String = Self.defaultBucket, ifToken token: FencingToken? = nil,
        fence: FencingToken? = nil, quorum: QuorumPolicy = .required
    ) async throws(HoldfastError) -> WriteResult {
        try await self.call(
            EndpointRequest(.deleteEntry, bucket, key).with(.quorumWait, quorum.wait)
                .with(.ifToken, token?.rawValue).with(.fence, fence?.rawValue)
        ) { try WriteResult($0) }
    }

    // MARK: Watching

    /// Streams the changes to one entry, in order.
    ///
    /// The stream covers every change after this method returns. If the agent restarts, or is silent for five seconds,
    /// the watch connects again and resumes. It reports `skipped` if changes were lost meanwhile.
    ///
    ///     for try await change in try await holdfast.watch("leader") {
    ///         print(change.text ?? "no leader")
    ///     }
    ///
    /// - Parameters:
    ///   - key: The key, 1 to 255 bytes without control characters.
    ///   - bucket: The bucket that contains the key.
    ///   - index: The index of the last change already seen on this host. Later changes are
    ///     replayed first. If they are no longer available, the stream reports a `skipped` event.
    ///   - withState: Whether to start with the current values unless `index` is given, and to report
    ///     `current` when they are complete and `stale` when this host is cut off or its agent is down.
    /// - Returns: A sequence of changes that can be iterated once.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid.
    public func watch(
        _ key: String, in bucket: String = Self.defaultBucket, since index: String? = nil,
        withState: Bool = false
    ) async throws(HoldfastError) -> Updates<EntryChange> {
        try await self.watch(since: index, withState: withState) {
            EndpointRequest(.watchEntry, bucket, key)
        }
    }

    /// Streams the changes to all entries whose keys have a prefix.
    ///
    /// Changes are ordered per key. The watch resumes like that of one entry.
    ///
    /// - Parameters:
    ///   - prefix: The key prefix. An empty prefix watches the whole bucket.
    ///   - bucket: The bucket that contains the keys.
    ///   - index: The index of the last change already seen on this host. Later changes are
    ///     replayed first.
    ///   - withState: Whether to start with the current values unless `index` is given, and to report
    ///     `current` when they are complete and `stale` when this host is cut off or its agent is down.
    /// - Returns: A sequence of changes that can be iterated once.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid.
    public func watch(
        prefix: String, in bucket: String = Self.defaultBucket, since index: String? = nil,
        withState: Bool = false
    ) async throws(HoldfastError) -> Updates<EntryChange> {
        try await self.watch(since: index, withState: withState) {
            EndpointRequest(.watchBucket, bucket).with(.prefix, prefix)
        }
    }
}
