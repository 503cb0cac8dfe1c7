/// A three-member cluster that stores values and grants locks: Holdfast or etcd.
///
/// Clients are numbered and spread over the members. Client 0 connects to etcd's leader, which is
/// etcd's best case.
protocol CoordinationService: Sendable {
    func valueClient(_ number: Int) throws -> any ValueClient
    func lockClient(_ number: Int, key: String) throws -> any LockClient
    /// The command line that reads one key.
    var readCommand: [String] { get }
    /// The command line that runs `/bin/true` under a lock.
    var lockCommand: [String] { get }
}

/// A connection that carries one write or one linearizable read at a time.
protocol ValueClient {
    var descriptor: Int32 { get }
    func startPut(_ key: String) throws
    func startGet(_ key: String) throws
    /// Waits for the descriptor to be readable, and returns whether the request has completed.
    func receive() throws -> Bool
}

/// A client that repeatedly acquires and releases one lock.
protocol LockClient {
    /// Blocks until the lock is acquired.
    func lock() throws
    /// Releases the lock, and blocks until the cluster has committed the release.
    func unlock() throws
}
