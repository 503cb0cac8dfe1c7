internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// Marks a data directory, so that the next agent deletes its files or sets them aside.
///
/// The marker is durable before any file is touched, and names the subdirectory that gets the files.
/// The next agent or `--reset-data` finishes an interrupted change.
package enum DecommissionMarker {
    private static let markerName = "left"
    private static let archivePrefix = "old-"
    /// The agent's files in deletion order, excluding the lock file.
    ///
    /// The host key is first. If it outlived the store, a new store would take over the identity of
    /// the old one.
    private static let files =
        [
            "key.draft", "key", "key.pending", "sequences.mark", "sequences.db", "sequences.db-wal",
            "sequences.db-shm",
        ]
        + HintFile.allCases.map(\.rawValue)
        + ["store.db", "store.db-shm", "store.mark", "store.db-wal"]

    /// Writes the marker, so that the agent next starts with an empty data directory.
    ///
    /// - Returns: With `keepsFiles`, the path of the subdirectory that will have the files.
    /// - Throws: `.systemCallFailed` if the marker cannot be written or synced.
    @discardableResult
    package static func mark(_ path: String, keepsFiles: Bool) throws(FatalStoreError) -> String? {
        var name = try Self.read(path) ?? ""
        if name.isEmpty, keepsFiles {
            name = Self.archivePrefix + String(UInt32.random(in: 1 << 28 ... .max), radix: 16)
        }
        try DataDirectory.replace(Self.markerName, in: path, with: name, as: .writeFile)
        return name.isEmpty ? nil : "\(path)/\(name)"
    }

    /// Deletes or moves the agent's files if the directory has the marker.
    ///
    /// - Throws: `.inUse` if an agent is running, or `.systemCallFailed`.
    package static func wipeIfMarked(_ path: String) throws(FatalStoreError) {
        if Self.isMarked(path) { try Self.wipe(DataDirectory(path)) }
    }

    private static func wipe(_ directory: DataDirectory) throws(FatalStoreError) {
        let path = directory.path
        guard let archive = try Self.read(path) else { return }
        // The marker may be only in the page cache (D2).
        try directory.sync()
        let target = "\(path)/\(archive)"
        guard mkdir(target, 0o700) == 0 || errno == EEXIST else {
            throw .systemCallFailed(.writeFile, path: target, errorNumber: errno)
        }
        for name in Self.files + CommitMarker.names(in: path) {
            let file = "\(path)/\(name)"
            let result = archive.isEmpty ? unlink(file) : rename(file, "\(target)/\(name)")
            guard result == 0 || errno == ENOENT else {
                throw .systemCallFailed(.moveFile, path: file, errorNumber: errno)
            }
        }
        try DataDirectory.sync(target)
        try directory.sync()
        let marker = "\(path)/\(Self.markerName)"
        _ = try FatalStoreError.attempt(.moveFile, marker) { try Errno.check(unlink(marker)) }
        try directory.sync()
    }

    static func isMarked(_ path: String) -> Bool { access("\(path)/\(Self.markerName)", F_OK) == 0 }

    /// Returns the name in the marker, which is empty if the files are to be deleted.
    private static func read(_ path: String) throws(FatalStoreError) -> String? {
        guard Self.isMarked(path) else { return nil }
        let marker = "\(path)/\(Self.markerName)"
        return try FatalStoreError.attempt(.openDirectory, marker) {
            let bytes = try FileDescriptor.withFile(marker) { try $0.read(upTo: 64) }
            let isName =
                bytes.starts(with: Self.archivePrefix.utf8) && !bytes.contains(UInt8(ascii: "/"))
            guard bytes.isEmpty || isName else { throw Errno.invalidArgument }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    /// Moves the agent's files into a subdirectory, so that the next agent starts with no state.
    ///
    /// - Returns: The path of the subdirectory, or `nil` if there was nothing to move.
    /// - Throws: `.inUse` if an agent is running, or `.systemCallFailed`.
    package static func archiveFiles(_ path: String) throws(FatalStoreError) -> String? {
        let directory = try DataDirectory(path)
        let isEmpty = Self.files.allSatisfy {
            access("\(path)/\($0)", F_OK) != 0 && errno == ENOENT
        }
        guard Self.isMarked(path) || !isEmpty else {
            // An earlier attempt may have ended before its last sync.
            try directory.sync()
            return nil
        }
        let target = try Self.mark(path, keepsFiles: true)
        try Self.wipe(directory)
        return target
    }

    /// Returns the paths of the subdirectories with files that were set aside.
    package static func archives(in path: String) -> [String] {
        DirectoryListing.names(in: path, startingWith: Self.archivePrefix).map { "\(path)/\($0)" }
    }
}
