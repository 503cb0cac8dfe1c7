internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// Marks the data directory of a host that has left its cluster, so that the next agent wipes it.
///
/// The marker file is written before anything is deleted, which makes the wipe atomic across power
/// failures.
package enum DecommissionMarker {
    private static let markerName = "left"
    /// The agent's files in deletion order, excluding the lock file.
    ///
    /// The host key is first. If it outlived the store, a new store would take over the identity of
    /// the old one.
    private static let files =
        ["key.draft", "key", "key.pending", "sequences.mark", "sequences.db", "sequences.db-wal", "sequences.db-shm"]
        + HintFile.allCases.map(\.rawValue)
        + ["store.db", "store.db-shm", "store.mark", "store.db-wal"]

    /// Writes the marker, so that the agent next starts with an empty data directory.
    ///
    /// - Throws: `.systemCallFailed` if the marker cannot be written or synced.
    package static func mark(_ path: String) throws(FatalStoreError) {
        let marker = "\(path)/\(Self.markerName)"
        let file = try FatalStoreError.attempt(.createDirectory, marker) {
            try FileDescriptor.openFile(marker, .writeOnly, .create)
        }
        defer { try? file.close() }
        try FatalStoreError.attempt(.syncDirectory, path) { try file.sync() }
        try DataDirectory.sync(path)
    }

    /// Deletes the agent's files if the directory has the marker.
    ///
    /// No agent may use the directory during this call.
    ///
    /// - Throws: `.systemCallFailed` if a file cannot be deleted or the directory cannot be synced.
    package static func wipeIfMarked(_ path: String) throws(FatalStoreError) {
        guard Self.isMarked(path) else { return }
        for name in Self.files {
            guard unlink("\(path)/\(name)") == 0 || errno == ENOENT else {
                throw .systemCallFailed(
                    .createDirectory, path: "\(path)/\(name)", errorNumber: errno)
            }
        }
        try DataDirectory.sync(path)
        unlink("\(path)/\(Self.markerName)")
        try DataDirectory.sync(path)
    }

    static func isMarked(_ path: String) -> Bool { access("\(path)/\(Self.markerName)", F_OK) == 0 }

    /// Moves the agent's files into a new subdirectory, so that the next agent starts with no
    /// state.
    ///
    /// - Returns: The path of the subdirectory.
    /// - Throws: `.inUse` if an agent is running, or `.systemCallFailed`.
    package static func archiveFiles(_ path: String) throws(FatalStoreError) -> String {
        let lock = try DataDirectory(path)
        var template = Array("\(path)/old-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .systemCallFailed(.writeFile, path: path, errorNumber: errno)
        }
        let target = String(
            decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        for name in Self.files {
            guard rename("\(path)/\(name)", "\(target)/\(name)") == 0 || errno == ENOENT else {
                throw .systemCallFailed(.moveFile, path: "\(path)/\(name)", errorNumber: errno)
            }
        }
        try DataDirectory.sync(target)
        try lock.sync()
        return target
    }
}
