import Glibc
import HoldfastCore
import HoldfastStorage
import HoldfastTrust

/// Reads and writes this host's private key in its data directory.
struct HostKeyStore: Sendable {
    let directory: String

    /// Returns the stored key, or generates and stores one if none exists.
    ///
    /// - Throws: `FatalStoreError` if the key file cannot be read or written, or is invalid.
    func loadOrCreate() throws(FatalStoreError) -> HostKey {
        if let text = try HostPrivateKeyFile.read(in: self.directory) {
            return try self.mappingErrors { try HostKey(pem: text) }
        }
        let key = try self.mappingErrors { try HostKey() }
        try self.store(key)
        return key
    }

    /// Returns the stored key of a running agent, which is missing if its disk is no longer mounted.
    func load() throws(FatalStoreError) -> HostKey {
        guard try HostPrivateKeyFile.read(in: self.directory) != nil else {
            throw .systemCallFailed(.readKey, path: "\(self.directory)/key", errorNumber: ENOENT)
        }
        return try self.loadOrCreate()
    }

    /// Replaces the key file atomically.
    func store(_ key: HostKey) throws(FatalStoreError) {
        try HostPrivateKeyFile.write(key.pem, in: self.directory)
    }

    private func mappingErrors(_ body: () throws -> HostKey) throws(FatalStoreError) -> HostKey {
        do {
            return try body()
        } catch {
            throw .corrupt(path: "\(self.directory)/key", detail: "invalid host key: \(error)")
        }
    }
}
