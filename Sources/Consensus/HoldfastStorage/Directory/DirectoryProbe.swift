internal import CHoldfastStorage
internal import Glibc

/// Calls that block while the disk of a directory hangs, and that write nothing (D6).
package struct DirectoryProbe: Sendable {
    package let directory: String
    /// It stays open for the life of the process, because closing it would release SQLite's lock.
    private let store: CInt
    /// The files into which SQLite keeps writing, even after they were deleted or replaced.
    private var files: [String: FileIdentity] = [:]

    /// Creates a probe, which also reads from the device if the directory has the store.
    ///
    /// It takes the right to list the directory from other users, unless it is shared like `/tmp`. One who never finishes a listing holds the
    /// directory's lock, which looks like a hung disk.
    package init(_ directory: String, hasStore: Bool = false) {
        self.directory = directory
        var status = stat()
        if stat(directory, &status) == 0, status.st_uid == geteuid(),
            status.st_mode & (S_IROTH | S_ISVTX) == S_IROTH
        {
            chmod(directory, status.st_mode & 0o7777 & ~S_IROTH)
        }
        self.store = hasStore ? open(directory + "/store.db", O_RDONLY | O_CLOEXEC) : -1
        for path in [directory + "/store.db", directory + "/store.db-wal"] where hasStore {
            self.files[path] = try? FileIdentity(of: path)
        }
    }

    /// Waits for the file system and its device.
    ///
    /// - Returns: `ESTALE` if the directory no longer has the store's files, the number of any other error, or 0.
    package func run() -> CInt {
        // Linux waits for the right to write to the file system before it looks for the name.
        if rmdir(self.directory + "/.probe") != 0, errno == EIO || errno == EROFS { return errno }
        if self.store >= 0, holdfast_read_uncached(self.store) == -EIO { return EIO }
        for (path, known) in self.files {
            var file = known
            let error = -holdfast_file_identity(path, &file.inode, &file.birthTimeNanoseconds)
            // A file that cannot be examined may still be there.
            guard [0, ENOENT, ENOTDIR].contains(error) else { return error }
            guard error == 0, file.isSameFile(as: known) else { return ESTALE }
        }
        return 0
    }
}
