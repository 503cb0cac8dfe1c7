import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage

/// A temporary directory for one test's acceptor store.
///
/// The directory is removed when the fixture is released.
final class StoreFixture {
    let path: String
    static let identity = AcceptorID(high: 7, low: 9)

    init() throws {
        var template = Array((NSTemporaryDirectory() + "/hf-store-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw POSIXError(.EIO) }
        let bytes = template.dropLast().map { UInt8(bitPattern: $0) }
        self.path = String(decoding: bytes, as: UTF8.self)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    var dataDirectory: String { self.path + "/data" }
    var databasePath: String { self.dataDirectory + "/store.db" }
    var walPath: String { self.dataDirectory + "/store.db-wal" }

    func open(
        host: String = "h1", identity: AcceptorID = StoreFixture.identity, adopting: Bool = false
    ) throws -> sending AcceptorStore {
        try AcceptorStore(
            directory: self.dataDirectory, host: HostName(host), adopting: adopting,
            freshIdentity: identity)
    }

    /// Mounts a tmpfs of the given size, such as "1m", on the directory.
    ///
    /// Returns whether the mount succeeded.
    func mountTmpfs(size: String) -> Bool {
        mount("tmpfs", self.path, "tmpfs", 0, "size=\(size)") == 0
    }

    func unmountTmpfs() { umount(self.path) }

    /// Opens the store, loads its state, and closes it.
    func load() throws -> DurableAcceptorState { try self.open().load() }
}

extension DurableAcceptorWrite {
    static func accepted(_ key: String, _ counter: UInt64, _ value: [UInt8]) -> DurableAcceptorWrite
    {
        .accepted(
            RegisterID(bucket: ".keys", key: key),
            Accepted(ballot: Ballot(counter: counter, incarnation: .max), value: value))
    }
}

extension AcceptorStore {
    /// Commits `writes` with the next commit number.
    func commit(_ writes: [DurableAcceptorWrite]) throws(FatalStoreError) {
        try self.commit(writes, commitNumber: self.commitNumber + 1)
    }
}

extension DurableAcceptorState {
    /// Updates the state to match a store that has committed `writes` with the next commit number.
    mutating func apply(_ writes: [DurableAcceptorWrite]) {
        guard !writes.isEmpty else { return }
        self.apply(writes, commitNumber: self.commitNumber + 1)
    }
}
