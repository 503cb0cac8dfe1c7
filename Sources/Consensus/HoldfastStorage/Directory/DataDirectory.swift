internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// An open data directory, which is locked exclusively for the lifetime of this object.
final class DataDirectory {
    let path: String
    private let directory: FileDescriptor
    private let lock: FileDescriptor

    var storePath: String { self.path + "/store.db" }

    /// Opens and locks a data directory.
    ///
    /// A missing directory is created with mode 0700 if its parent exists.
    ///
    /// - Throws: `.inUse` if another process or object holds the lock, or `.systemCallFailed`.
    init(_ path: String) throws(FatalStoreError) {
        guard !path.isEmpty else {
            throw .systemCallFailed(.createDirectory, path: "(no name)", errorNumber: ENOENT)
        }
        // SQLite would interpret a path that starts with "file:" as a URI.
        let safePath = path.hasPrefix("/") ? path : "./" + path
        try Self.createIfMissing(safePath)
        let directory = try Self.open(safePath)
        do {
            self.lock = try Self.acquireLock(safePath + "/lock", of: path)
        } catch {
            try? directory.close()
            throw error
        }
        (self.path, self.directory) = (safePath, directory)
    }

    deinit {
        // Unlock explicitly. Closing does not release the lock while a newly forked child still has
        // the descriptor.
        flock(self.lock.rawValue, LOCK_UN)
        try? self.lock.close()
        try? self.directory.close()
    }

    /// Locks the file at `path`, and writes this process's ID to it.
    private static func acquireLock(
        _ path: String, of directory: String
    ) throws(FatalStoreError) -> FileDescriptor {
        let lock = try FatalStoreError.attempt(.lockDirectory, path) {
            try FileDescriptor.openFile(path, .readWrite, .create)
        }
        do {
            try Errno.check(flock(lock.rawValue, LOCK_EX | LOCK_NB))
            try lock.resize(to: 0)
            try lock.writeAll("\(getpid())\n".utf8)
            return lock
        } catch {
            defer { try? lock.close() }
            guard error as? Errno == .wouldBlock else {
                throw FatalStoreError(.lockDirectory, path, error)
            }
            let digits = ((try? lock.read(upTo: 12)) ?? []).prefix { (0x30...0x39).contains($0) }
            let owner = Int32(String(decoding: digits, as: UTF8.self))
            throw .inUse(directory: directory, process: owner == 0 ? nil : owner)
        }
    }

    /// Syncs the directory, which makes newly created entries durable.
    func sync() throws(FatalStoreError) {
        try FatalStoreError.attempt(.syncDirectory, self.path) { try self.directory.sync() }
    }

    /// Syncs the directory at `path`, which need not be locked.
    static func sync(_ path: String) throws(FatalStoreError) {
        let directory = try Self.open(path)
        defer { try? directory.close() }
        try FatalStoreError.attempt(.syncDirectory, path) { try directory.sync() }
    }

    /// Syncs the directory that contains a file.
    static func sync(parentOf path: String) throws(FatalStoreError) {
        try Self.sync(path.lastIndex(of: "/").map { String(path[...$0]) } ?? ".")
    }

    /// Replaces a file in the directory at `path` atomically and durably.
    static func replace(
        _ name: String, in path: String, with text: String, as operation: FatalStoreError.Operation
    ) throws(FatalStoreError) {
        let directory = try Self.open(path)
        defer { try? directory.close() }
        let (target, draft) = ("\(path)/\(name)", "\(path)/\(name).draft")
        unlink(draft)
        try FatalStoreError.attempt(operation, draft) {
            try FileDescriptor.withFile(draft, .writeOnly, [.create, .exclusiveCreate]) {
                try $0.writeAll(text.utf8)
                try $0.sync()
            }
        }
        try FatalStoreError.attempt(operation, target) {
            try Errno.check(rename(draft, target))
            try directory.sync()
        }
    }

    private static func open(_ path: String) throws(FatalStoreError) -> FileDescriptor {
        try FatalStoreError.attempt(.openDirectory, path) {
            try FileDescriptor.openFile(path, .readOnly, .directory)
        }
    }

    static func size(of path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_size : 0
    }

    private static func createIfMissing(_ path: String) throws(FatalStoreError) {
        let isNew = mkdir(path, 0o700) == 0
        guard isNew || errno == EEXIST else {
            throw .systemCallFailed(.createDirectory, path: path, errorNumber: errno)
        }
        // A directory without a store may be left from a start that crashed before syncing the
        // parent. If the parent is unreadable, another user created the directory, so skip the
        // sync.
        let parentPath = path + "/.."
        guard isNew || (Self.size(of: path + "/store.db") == 0 && access(parentPath, R_OK) == 0)
        else {
            return
        }
        do {
            try Self.sync(parentPath)
        } catch {
            // Ignore EINVAL for an existing directory. Some file systems, such as read-only images,
            // cannot sync a directory, and no entry was added.
            guard !isNew, case .systemCallFailed(.syncDirectory, _, EINVAL) = error else {
                throw error
            }
        }
    }
}
