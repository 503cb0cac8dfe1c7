internal import Glibc

/// A data directory whose host has left its cluster: the next agent finds it empty.
///
/// A mark comes first, so that a power failure leaves either everything or nothing.
package enum DepartedDirectory {
    private static let mark = "left"
    /// What an agent keeps there; the lock stays.
    ///
    /// The key comes first. It must never outlive the store, because a new store would take over the
    /// identity of the old one.
    private static let files =
        ["key.draft", "key", "sequences.db", "sequences.db-wal", "sequences.db-shm"]
        + NoteFile.allCases.map(\.rawValue)
        + ["store.db", "store.db-shm", "store.mark", "store.db-wal"]

    /// Has the next start of the agent begin with nothing.
    package static func abandon(_ path: String) throws(StoreFailure) {
        let file = try FileDescriptor.open(
            "\(path)/\(Self.mark)", O_WRONLY | O_CREAT, for: .createDirectory)
        guard fsync(file.number) == 0 else {
            throw .refused(.syncDirectory, path: path, errorNumber: errno)
        }
        try Self.sync(path)
    }

    /// Empties the directory, if it was abandoned; no agent may use it meanwhile.
    package static func clear(_ path: String) throws(StoreFailure) {
        guard Self.isAbandoned(path) else { return }
        for name in Self.files {
            guard unlink("\(path)/\(name)") == 0 || errno == ENOENT else {
                throw .refused(.createDirectory, path: "\(path)/\(name)", errorNumber: errno)
            }
        }
        try Self.sync(path)
        unlink("\(path)/\(Self.mark)")
        try Self.sync(path)
    }

    static func isAbandoned(_ path: String) -> Bool { access("\(path)/\(Self.mark)", F_OK) == 0 }

    /// Moves the agent's files into a new subdirectory, so that the next agent finds none.
    ///
    /// - Returns: The path of the subdirectory.
    /// - Throws: `.inUse` while an agent runs, or `.refused` if a system call fails.
    package static func setAside(_ path: String) throws(StoreFailure) -> String {
        let lock = try DataDirectory(path)
        var template = Array("\(path)/old-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .refused(.writeFile, path: path, errorNumber: errno)
        }
        let target = String(
            decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        for name in Self.files {
            guard rename("\(path)/\(name)", "\(target)/\(name)") == 0 || errno == ENOENT else {
                throw .refused(.moveFile, path: "\(path)/\(name)", errorNumber: errno)
            }
        }
        try Self.sync(target)
        try lock.sync()
        return target
    }

    private static func sync(_ path: String) throws(StoreFailure) {
        let directory = try FileDescriptor.open(
            path, O_RDONLY | O_DIRECTORY, for: .openDirectory)
        guard fsync(directory.number) == 0 else {
            throw .refused(.syncDirectory, path: path, errorNumber: errno)
        }
    }
}
