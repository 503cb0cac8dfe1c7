import Glibc
import HoldfastSystem
import SystemPackage

/// The files of one key's log: `KEY.log` and the rotated files `KEY.log.1`, `KEY.log.2` and so on.
///
/// Users may move or delete the files at any time, so a file is identified by its inode and not by
/// its name.
struct LogFileSet {
    /// The identity and status of a file, independent of its name.
    ///
    /// The identity is valid while the file is open.
    struct Identity: Equatable {
        let device: UInt64
        let inode: UInt64
        let byteCount: Int
        /// The time of the last write, as seconds and nanoseconds.
        let modificationTime: [Int]
        let isLinked: Bool

        fileprivate init(_ status: stat) {
            self.device = UInt64(status.st_dev)
            self.inode = UInt64(status.st_ino)
            self.byteCount = Int(status.st_size)
            self.modificationTime = [status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
            self.isLinked = status.st_nlink > 0
        }

        /// Reads the identity of an open file.
        init?(_ descriptor: FileDescriptor?) {
            var status = stat()
            guard let descriptor, fstat(descriptor.rawValue, &status) == 0 else { return nil }
            self.init(status)
        }

        func isSame(as other: Self?) -> Bool {
            self.device == other?.device && self.inode == other?.inode
        }
    }

    /// The maximum number of files per log that any policy can keep.
    static let maxFiles = 100

    let directory: String
    /// The path of the file that is currently written.
    let path: String
    /// The directory with one index per log file, named by inode.
    ///
    /// It is hidden because only the agent reads it.
    private let indexDirectory: String

    init(directory: String, name: String) {
        self.directory = directory
        self.indexDirectory = "\(directory)/.\(name).marks"
        self.path = "\(directory)/\(name)"
    }

    func path(_ number: Int) -> String { number == 0 ? self.path : "\(self.path).\(number)" }

    /// Returns the identity of the file with this rotation number, or `nil` if it is missing or not
    /// a regular file.
    func identity(_ number: Int) -> Identity? {
        var status = stat()
        guard lstat(self.path(number), &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            return nil
        }
        return Identity(status)
    }

    /// Opens the file with this rotation number for reading.
    ///
    /// Returns `nil` on failure.
    func open(_ number: Int) -> FileDescriptor? {
        try? .openFile(self.path(number), .readOnly, [.noFollow, .nonBlocking])
    }

    /// Opens the current file for appending, and creates it if needed.
    func openForWriting() throws(Errno) -> FileDescriptor {
        try .openFile(
            self.path, .writeOnly, [.create, .append, .noFollow, .nonBlocking],
            permissions: [.ownerReadWrite, .groupRead])
    }

    /// Opens the index of the log file with this inode.
    func index(of inode: UInt64, forWriting: Bool = false) -> LogIndex {
        if forWriting { mkdir(self.indexDirectory, 0o750) }
        guard let directory = self.openIndexDirectory() else { return LogIndex(nil) }
        defer { try? directory.close() }
        let flags = (forWriting ? O_RDWR | O_CREAT : O_RDONLY) | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK
        let file = openat(directory.rawValue, "\(inode)", flags, 0o640)
        return LogIndex(file < 0 ? nil : FileDescriptor(rawValue: file))
    }

    /// The last entry of each index, including the indexes of log files that were since moved or
    /// deleted.
    var lastIndexEntries: [LogIndex.Entry] {
        Self.names(in: self.openIndexDirectory()).compactMap { UInt64($0) }.compactMap {
            self.index(of: $0).entries(before: .max).last
        }
    }

    private func openIndexDirectory() -> FileDescriptor? {
        try? .openFile(self.indexDirectory, .readOnly, [.directory, .noFollow])
    }

    /// Deletes the indexes of files that are no longer part of the log.
    func removeStaleIndexes() {
        let names = Self.names(in: self.openIndexDirectory())
        guard !names.isEmpty else { return }
        let inodes = (0..<Self.maxFiles).compactMap { self.identity($0)?.inode }
        for name in names where UInt64(name).map(inodes.contains) == false {
            unlink("\(self.indexDirectory)/\(name)")
        }
    }

    /// The output that was lost, and that the log does not mention yet.
    ///
    /// It is the target of a symbolic link, for which a full disk still has room.
    var gap: (token: UInt64, byteCount: Int)? {
        get {
            var bytes = [UInt8](repeating: 0, count: 64)
            let count = readlink(self.indexDirectory + "/gap", &bytes, bytes.count)
            let numbers = String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
                .split(separator: " ").compactMap { UInt64($0) }
            return numbers.count == 2 ? (numbers[0], Int(clamping: numbers[1])) : nil
        }
        nonmutating set {
            if newValue != nil { mkdir(self.indexDirectory, 0o750) }
            guard let directory = self.openIndexDirectory() else { return }
            defer { try? directory.close() }
            unlinkat(directory.rawValue, "gap", 0)
            guard let (token, byteCount) = newValue else { return }
            symlinkat("\(token) \(byteCount)", directory.rawValue, "gap")
        }
    }

    /// Deletes all files and indexes of the log.
    func remove() {
        self.gap = nil
        for number in 0..<Self.maxFiles { unlink(self.path(number)) }
        self.removeStaleIndexes()
        rmdir(self.indexDirectory)
    }

    /// Returns the names of the logs in a directory that have an index.
    static func indexedNames(in directory: String) -> [String] {
        Self.names(in: try? .openFile(directory, .readOnly, .directory))
            .filter { $0.hasPrefix(".") && $0.hasSuffix(".marks") }
            .map { String($0.dropFirst().dropLast(".marks".count)) }
    }

    /// Returns the names in an open directory, and closes its descriptor.
    static func names(in descriptor: FileDescriptor?) -> [String] {
        guard let descriptor, let directory = fdopendir(descriptor.rawValue) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            names.append(
                withUnsafeBytes(of: &entry.pointee.d_name) {
                    String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
                })
        }
        return names
    }

    /// Reads up to `count` bytes from an open file, starting at `offset`.
    static func bytes(of descriptor: FileDescriptor?, at offset: Int, _ count: Int) -> [UInt8] {
        (try? descriptor?.read(upTo: count, at: offset)) ?? []
    }

    /// Returns the current rotation number of a file, or `nil` if it is no longer part of the log.
    func number(of file: Identity) -> Int? {
        (0..<Self.maxFiles).first { file.isSame(as: self.identity($0)) }
    }

    /// Returns the total size of the file with this rotation number and all newer files.
    func byteCount(through number: Int) -> Int {
        (0...number).reduce(0) { $0 + (self.identity($1)?.byteCount ?? 0) }
    }
}
