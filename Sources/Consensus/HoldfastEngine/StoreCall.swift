/// A call to an external store, such as etcd.
///
/// A store holds one *head* and any number of *rows* for each cluster. Both are opaque bytes. Every
/// call is one atomic transaction.
///
/// Only a commit needs to be linearizable. A read may return any earlier state (V1).
package enum StoreCall: Hashable, Sendable {
    /// Returns the head.
    case readHead
    /// Applies a commit if the head is unchanged, and returns the head afterward in either case.
    case commit(StoreCommit)
    /// Returns up to `limit` rows whose keys follow `after` in byte order, and the head of the same
    /// state.
    ///
    /// An empty `after` selects the first page.
    case list(after: [UInt8], limit: Int)
    /// Takes as long as a commit, but changes nothing, and does not wait for a lock on the head.
    case trialWrite
}

/// A compare-and-swap of the head that also changes rows.
package struct StoreCommit: Hashable, Sendable {
    /// The maximum number of puts and deletes together.
    ///
    /// etcd permits 128 operations by default.
    package static let rowLimit = 120
    /// The maximum size of all keys and values.
    ///
    /// etcd permits 1.5 MiB by default.
    package static let byteLimit = 1 << 20
    /// The whole value that the head must have, or `nil` if it must be absent.
    package var expected: [UInt8]?
    /// The new head.
    ///
    /// An empty one deletes the head.
    package var head: [UInt8]
    /// The rows to store.
    ///
    /// No key occurs twice in `puts` and `deletes` together.
    package var puts: [StoreRow] = []
    package var deletes: [[UInt8]] = []
    /// Whether to delete every row.
    ///
    /// Such a commit has no puts or deletes.
    package var deletesAllRows = false

    package init(expected: [UInt8]?, head: [UInt8]) {
        self.expected = expected
        self.head = head
    }
}

/// A key and its value, neither of which is empty.
package struct StoreRow: Hashable, Sendable {
    package var key: [UInt8]
    package var value: [UInt8]

    package init(key: [UInt8], value: [UInt8]) {
        self.key = key
        self.value = value
    }
}

/// The response to a `StoreCall`.
package struct StoreResponse: Hashable, Sendable {
    /// The head, or `nil` if the store has none.
    package var head: [UInt8]?
    /// The rows of a `list` call.
    ///
    /// Only the last page has fewer than the limit.
    package var rows: [StoreRow]
    /// A warning of the server that does not affect this call, for the operator.
    package var warning: String?

    package init(head: [UInt8]?, rows: [StoreRow] = []) {
        self.head = head
        self.rows = rows
    }
}

/// One attempt of a call, as a node passes it to its driver.
package struct StoreRequest: Hashable, Sendable {
    package var id: UInt64
    /// The name of the cluster whose data the call concerns.
    package var cluster: String
    package var call: StoreCall
    package var timeout: Duration
    /// Whether the call needs a new connection, because the current one has shown the wrong data.
    package var reconnects = false

    package init(id: UInt64, cluster: String, call: StoreCall, timeout: Duration) {
        self.id = id
        self.cluster = cluster
        self.call = call
        self.timeout = timeout
    }
}
