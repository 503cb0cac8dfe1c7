internal import CHoldfastStorage
internal import Glibc

/// Calls that block while the disk of a directory hangs, and that write nothing (D6).
package struct DirectoryProbe: Sendable {
    package let directory: String
    /// It stays open for the life of the process, because closing it would release SQLite's lock.
    private let store: CInt

    /// Creates a probe, which also reads from the device if the directory has the store.
    package init(_ directory: String, hasStore: Bool = false) {
        self.directory = directory
        self.store = hasStore ? open(directory + "/store.db", O_RDONLY | O_CLOEXEC) : -1
    }

    /// Waits for the file system and its device.
    ///
    /// - Returns: The error number if either has failed, and otherwise 0.
    package func run() -> CInt {
        // Linux waits for the right to write to the file system before it looks for the name.
        if rmdir(self.directory + "/.probe") != 0, errno == EIO || errno == EROFS { return errno }
        return self.store >= 0 && holdfast_read_uncached(self.store) == -EIO ? EIO : 0
    }
}
