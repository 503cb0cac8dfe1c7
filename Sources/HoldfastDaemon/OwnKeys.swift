import HoldfastCore
import HoldfastStorage
import HoldfastTrust

/// The key of this host, in its data directory.
struct OwnKeys: Sendable {
    let directory: String

    /// The present key; makes one if there is none.
    ///
    /// - Throws: `StoreFailure`.
    func present() throws(StoreFailure) -> HostKey {
        if let text = try KeyFile.read(in: self.directory) { return try self.read(text) }
        let key = try self.prepareNext()
        try KeyFile.adoptNext(in: self.directory)
        return key
    }

    /// Makes the key that is to follow, or finds the one that was made before.
    func prepareNext() throws(StoreFailure) -> HostKey {
        if let text = try KeyFile.readNext(in: self.directory) { return try self.read(text) }
        let key = try self.checked { try HostKey() }
        try KeyFile.prepare(key.text, in: self.directory)
        return key
    }

    /// The key that is to follow, if one was made.
    func next() throws(StoreFailure) -> HostKey? {
        guard let text = try KeyFile.readNext(in: self.directory) else { return nil }
        return try self.read(text)
    }

    func discardNext() { KeyFile.discardNext(in: self.directory) }

    func adoptNext() throws(StoreFailure) { try KeyFile.adoptNext(in: self.directory) }

    private func read(_ text: String) throws(StoreFailure) -> HostKey {
        try self.checked { try HostKey(text: text) }
    }

    private func checked(_ body: () throws -> HostKey) throws(StoreFailure) -> HostKey {
        do {
            return try body()
        } catch {
            throw .damaged(path: "\(self.directory)/key", detail: "it holds no key: \(error)")
        }
    }
}
