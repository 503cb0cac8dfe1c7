internal import Glibc
internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// Writes a file that appears atomically when it is complete, and that only its owner can read.
///
/// The data goes to an unnamed `O_TMPFILE` file, so an interrupted command leaves nothing behind.
/// On a file system without `O_TMPFILE`, the data goes to `PATH.RANDOM.part`. Its writer locks it, so that
/// the next one can tell whether it was left behind.
final class AtomicFileWriter: Sendable {
    /// The file itself, if the given path is a symbolic link.
    let path: String
    private let temporaryPath: String
    private let usesNamedTemporary: Bool
    private let descriptor: FileDescriptor

    /// `O_TMPFILE` from `<fcntl.h>`, a macro that Swift cannot import.
    private static let unnamed = FileDescriptor.OpenOptions(rawValue: 0o20000000 | O_DIRECTORY)

    init(_ path: String) throws(CommandFailure) {
        let path = try Self.target(of: path)
        var info = stat()
        if stat(path, &info) == 0, info.st_mode & S_IFMT != S_IFREG {
            throw CommandFailure(
                summary: "cannot write \(path)", why: "the path exists and is not a regular file",
                next: "specify another path, or '-' for standard output", exitStatus: .cannotCreate)
        }
        self.path = path
        self.temporaryPath =
            "\(path).\(String(UInt64.random(in: 1 << 60 ... .max), radix: 16)).part"
        do {
            (self.descriptor, self.usesNamedTemporary) = try Self.create(path, self.temporaryPath)
        } catch {
            throw .system(
                "cannot create \(path)", cause: error,
                next: "use a directory that you can write to",
                exitStatus: .cannotCreate)
        }
        flock(self.descriptor.rawValue, LOCK_EX | LOCK_NB)
        self.removeLeftovers()
    }

    /// Follows symbolic links, of which the last may lead to no file yet.
    private static func target(of path: String) throws(CommandFailure) -> String {
        // The kernel refuses a loop, and another user's link in a directory such as /tmp.
        var info = stat()
        guard stat(path, &info) == 0 || errno == ENOENT else {
            throw .system(
                "cannot create \(path)", next: "use a directory that you can write to",
                exitStatus: .cannotCreate)
        }
        var buffer = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &buffer, buffer.count)
        guard count > 0 else { return path }
        let link = String(decoding: buffer.prefix(count), as: UTF8.self)
        return try Self.target(
            of: link.hasPrefix("/") ? link : Self.parentDirectory(of: path) + "/" + link)
    }

    private static func create(
        _ path: String, _ temporaryPath: String
    ) throws(Errno) -> (FileDescriptor, isNamed: Bool) {
        do {
            return (try .openFile(Self.parentDirectory(of: path), .writeOnly, Self.unnamed), false)
        } catch {
            guard [EOPNOTSUPP, EISDIR, EINVAL].contains(error.rawValue) else { throw error }
            return (try .openFile(temporaryPath, .writeOnly, [.create, .exclusiveCreate]), true)
        }
    }

    deinit {
        try? self.descriptor.close()
        // After a successful commit, the temporary name no longer exists and this call does
        // nothing.
        if self.usesNamedTemporary { unlink(self.temporaryPath) }
    }

    private static func parentDirectory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    func write(_ bytes: [UInt8]) throws(CommandFailure) {
        try self.writing { try self.descriptor.writeAll(bytes) }
    }

    /// Syncs the file to disk and renames it to its final path, replacing any existing file.
    ///
    /// - Parameter prepare: Called once the data is on disk.
    /// - Throws: A `CommandFailure`, or the error of `prepare`, after which nothing is replaced.
    func commit(after prepare: () throws -> Void = {}) throws {
        try self.writing {
            try Errno.check(fchmod(self.descriptor.rawValue, 0o600))
            try self.descriptor.sync()
        }
        try prepare()
        try self.writing {
            defer { unlink(self.temporaryPath) }
            if !self.usesNamedTemporary {
                let source = "/proc/self/fd/\(self.descriptor.rawValue)"
                try Errno.check(
                    linkat(AT_FDCWD, source, AT_FDCWD, self.temporaryPath, AT_SYMLINK_FOLLOW))
            }
            try Errno.check(rename(self.temporaryPath, self.path))
            do throws(Errno) {
                try FileDescriptor.withFile(Self.parentDirectory(of: self.path)) { try $0.sync() }
            } catch {
                // Some directories cannot be read, and some file systems cannot sync them.
                guard [EACCES, EINVAL, EOPNOTSUPP].contains(error.rawValue) else { throw error }
            }
        }
    }

    /// Removes the temporary files of earlier writers that were killed.
    private func removeLeftovers() {
        let directory = Self.parentDirectory(of: self.path)
        let prefix = (self.path.split(separator: "/").last ?? "") + "."
        for name in DirectoryListing.names(in: directory, startingWith: String(prefix)) {
            let rest = name.dropFirst(prefix.count)
            guard !self.temporaryPath.hasSuffix(name), rest.dropFirst(16) == ".part",
                rest.prefix(16).allSatisfy(\.isHexDigit)
            else {
                continue
            }
            try? FileDescriptor.withFile("\(directory)/\(name)", .readWrite, .noFollow) {
                if flock($0.rawValue, LOCK_EX | LOCK_NB) == 0 { unlink("\(directory)/\(name)") }
            }
        }
    }

    private func writing(_ calls: () throws -> Void) throws(CommandFailure) {
        do {
            try Errno.catching(calls)
        } catch {
            throw .system(
                "cannot write \(self.path)", cause: error,
                next: [ENOSPC, EDQUOT].contains(error.rawValue)
                    ? "free some disk space, or use another path"
                    : "try again, or use another path",
                exitStatus: .inputOutput)
        }
    }
}
