/// A connection to an external store, which several clusters can share.
///
/// Its methods block. Use a client from one thread at a time.
package protocol StoreClient: AnyObject {
    /// Performs a call on the data of the named cluster, and connects first if necessary.
    ///
    /// - Throws: `StoreError` if there is no valid response within `timeout`. A commit may then
    ///   have taken effect, or may still take effect.
    func perform(_ call: StoreCall, cluster: String, timeout: Duration) throws(StoreError)
        -> StoreResponse

    /// Closes the connection, so that the next call logs in again and prefers another server.
    func disconnect()

    /// Checks that the store is usable and safely configured, and changes no head or row (V8).
    ///
    /// Without a cluster name, it may have to omit the check of permissions.
    func inspect(cluster: String?) -> [StoreFinding]

    /// Returns the name or IP address of the machine that runs the store, if it has only one server.
    ///
    /// It is `localhost` for a Unix socket. The result is `nil` if the store is replicated, or does not tell.
    func soleServer() -> String?

    /// Returns why no cluster may be created with these settings, without contacting the store.
    func objectionToNewCluster() -> StoreError?

    /// Returns the bytes that the store uses and may use, or `nil` if it does not tell.
    func space() -> (used: Int, quota: Int)?
}

extension StoreClient {
    package func objectionToNewCluster() -> StoreError? { nil }
}

/// A failure of an external store, or a setting that endangers it.
///
/// It contains no credentials.
package struct StoreError: Error, Hashable, Sendable {
    /// What went wrong, with the address of the server.
    package var reason: String
    /// The next step for an operator.
    package var advice: String

    package init(_ reason: String, advice: String) {
        self.reason = reason
        self.advice = advice
    }
}

/// One result of `StoreClient.inspect`.
package enum StoreFinding: Hashable, Sendable {
    /// A property that was verified.
    case passed(String)
    /// A risk that does not keep a cluster from running.
    case warning(StoreError)
    /// A reason why no cluster may be created.
    case failure(StoreError)
}
