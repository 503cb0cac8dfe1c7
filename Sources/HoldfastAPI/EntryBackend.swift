package import HoldfastCore
package import HoldfastRecords

/// The key-value store behind the API; it is called as `JobBackend` is.
package protocol EntryBackend: AnyObject {
    func readEntry(
        _ entry: EntryID, stale: Bool, _ timeouts: EntryTimeouts,
        _ answer: @escaping Answer<EntryDocument>)
    /// - Parameters:
    ///   - entry: The entry to change.
    ///   - order: What is to become of it.
    ///   - asker: The client, to whose processes the entry may be bound.
    ///   - timeouts: How long the change may be tried.
    ///   - answer: Gets what is chosen, or why that isn't known or didn't happen.
    func changeEntry(
        _ entry: EntryID, _ order: EntryOrder, by asker: PeerCredentials,
        _ timeouts: EntryTimeouts, _ answer: @escaping Answer<EntryOutcome>)
    func buckets(_ answer: @escaping Answer<BucketList>)
    /// Answers with one page, whose `next` says whether there may be more.
    func list(
        in bucket: BucketName, _ range: KeyRange, _ answer: @escaping Answer<EntryList>)
    /// Sends changes after `since`, then new ones; without `since` only new ones.
    func watchEntries(
        _ selection: EntrySelection, since: String?,
        _ subscriber: @escaping Subscriber<EntryEventDocument>
    ) -> Cancellation
}

/// How long a request about an entry may take.
package struct EntryTimeouts: Hashable, Sendable {
    /// How long to try even while there is no quorum.
    package var wait: Duration?
    /// How long the request may take at most.
    package var timeout: Duration?

    package init(wait: Duration? = nil, timeout: Duration? = nil) {
        self.wait = wait
        self.timeout = timeout
    }
}

/// What a user wants done to an entry, with bindings as users name them.
package struct EntryOrder: Hashable, Sendable {
    /// `nil`: the entry is to be deleted.
    package var value: [UInt8]?
    package var condition: EntryCondition
    package var fence: Token?
    /// See `EntryPut.resetsFence`.
    package var resetsFence = false
    package var processID: Int32?
    package var host: HostName?
    package var key: Key?
    package var until: Duration?

    package init(
        value: [UInt8]?, condition: EntryCondition, fence: Token? = nil, processID: Int32? = nil,
        host: HostName? = nil, key: Key? = nil, until: Duration? = nil
    ) {
        self.value = value
        self.condition = condition
        self.fence = fence
        self.processID = processID
        self.host = host
        self.key = key
        self.until = until
    }
}

/// Which entries a watch is about; never those of Holdfast itself.
package enum EntrySelection: Hashable, Sendable {
    case all
    case prefix(BucketName, String)
    case one(EntryID)

    package func contains(_ entry: EntryID) -> Bool {
        switch self {
        case .all: !entry.bucket.isOwn
        case .prefix(let bucket, let prefix):
            entry.bucket == bucket && entry.key.text.utf8.starts(with: prefix.utf8)
        case .one(let one): entry == one
        }
    }
}

extension EntryID {
    /// The command that shows the present value.
    package var lookingCommand: String {
        let bucket = self.bucket == .usual ? "" : " --bucket \(self.bucket)"
        return "holdfast kv get \(self.key)\(bucket)"
    }
}
