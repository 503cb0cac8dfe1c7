internal import CHoldfastStorage
internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// Disk blocks that only the store can use, so that it keeps working after other programs have
/// filled the disk.
///
/// The blocks lie beyond the ends of the store's files. Copy-on-write file systems ignore them.
package struct StoreReserve: Sendable {
    private static let bytes = 8 << 20
    /// The free space with which a store that has run out can start again.
    private static let restartBytes = 256 << 10

    // These stay open for the life of the process. Closing one would release SQLite's lock.
    private let database: FileDescriptor?
    private let log: FileDescriptor?

    package init(directory: String) {
        self.database = try? FileDescriptor.openFile(directory + "/store.db", .writeOnly)
        self.log = try? FileDescriptor.openFile(directory + "/store.db-wal", .writeOnly)
    }

    /// Replaces the blocks that the store has used up, if the disk has any.
    ///
    /// It may block.
    ///
    /// `diskBytes` is the size of the file system, of which each file reserves at most an eighth.
    package func renew(diskBytes: UInt64) {
        let count = min(Self.bytes, Int(clamping: diskBytes / 8))
        // SQLite reuses the log from its start, and extends the database.
        for (file, grows) in [(self.log, false), (self.database, true)] {
            var status = stat()
            guard let file, fstat(file.rawValue, &status) == 0 else { continue }
            let start = grows ? status.st_size : 0
            guard status.st_blocks * 512 < start + count * 3 / 4 else { continue }
            _ = holdfast_reserve_blocks(file.rawValue, Int64(start), Int64(count))
        }
    }

    /// Returns whether a full disk, a quota or a file size limit keeps the store from growing.
    package static func isExhausted(in directory: String) -> Bool {
        let (path, end) = (
            directory + "/space.probe", DataDirectory.size(of: directory + "/store.db")
        )
        defer { unlink(path) }
        do {
            try FileDescriptor.withFile(path, .writeOnly, [.create, .truncate]) {
                _ = try $0.writeAll(
                    toAbsoluteOffset: Int64(end), [UInt8](repeating: 1, count: Self.restartBytes))
            }
            return false
        } catch {
            return FatalStoreError.isOutOfSpace(error.rawValue)
        }
    }
}
