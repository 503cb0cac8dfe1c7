import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage

/// A directory of a test's own, removed with it.
final class Scratch {
    let path: String
    static let identity = AcceptorID(high: 7, low: 9)

    init() throws {
        var template = Array((NSTemporaryDirectory() + "/hf-store-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw POSIXError(.EIO) }
        let bytes = template.dropLast().map { UInt8(bitPattern: $0) }
        self.path = String(decoding: bytes, as: UTF8.self)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    var data: String { self.path + "/data" }
    var database: String { self.data + "/store.db" }
    var log: String { self.data + "/store.db-wal" }

    func open(
        host: String = "h1", identity: AcceptorID = Scratch.identity, adopting: Bool = false
    ) throws -> sending AcceptorStore {
        try AcceptorStore(
            directory: self.data, host: HostName(host), adopting: adopting, freshIdentity: identity)
    }

    /// Puts a file system of so many bytes over the directory.
    func mountMemory(size: String) -> Bool {
        mount("tmpfs", self.path, "tmpfs", 0, "size=\(size)") == 0
    }

    func unmountMemory() { umount(self.path) }

    /// Opens, loads and closes.
    func load() throws -> DurableState { try self.open().load() }
}

extension DurableWrite {
    static func accepted(_ key: String, _ counter: UInt64, _ value: [UInt8]) -> DurableWrite {
        .accepted(
            RegisterID(bucket: ".keys", key: key),
            Accepted(ballot: Ballot(counter: counter, incarnation: .max), value: value))
    }
}

extension AcceptorStore {
    /// Commits what needs no number of its own: the next one.
    func commit(_ writes: [DurableWrite]) throws(StoreFailure) {
        try self.commit(writes, operation: self.operation + 1)
    }
}

extension DurableState {
    /// What the disk holds once these are committed without a number of their own.
    mutating func apply(_ writes: [DurableWrite]) {
        guard !writes.isEmpty else { return }
        self.apply(writes, operation: self.operation + 1)
    }
}
