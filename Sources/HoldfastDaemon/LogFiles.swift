import Glibc

/// The files of one key's log: `KEY.log`, and the older ones `KEY.log.1` and so on.
///
/// Users may move or delete them at any time, so a file is known by its inode and not by its name.
struct LogFiles {
    /// Identifies a file whatever its name is now; valid for as long as the file is open.
    struct Identity: Equatable {
        let device: UInt64
        let inode: UInt64
        let byteCount: Int
        /// When the file was last written: seconds and nanoseconds.
        let changed: [Int]
        let hasName: Bool

        fileprivate init(_ status: stat) {
            self.device = UInt64(status.st_dev)
            self.inode = UInt64(status.st_ino)
            self.byteCount = Int(status.st_size)
            self.changed = [status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
            self.hasName = status.st_nlink > 0
        }

        /// Reads the identity of an open file.
        init?(_ descriptor: Int32) {
            var status = stat()
            guard descriptor >= 0, fstat(descriptor, &status) == 0 else { return nil }
            self.init(status)
        }

        func isSame(as other: Self?) -> Bool {
            self.device == other?.device && self.inode == other?.inode
        }
    }

    /// The highest number of files; no policy keeps more.
    static let limit = 100

    let folder: String
    /// The path of the current file.
    let path: String
    /// Has the marks of each file, by its inode; hidden because only this program reads them.
    private let marksFolder: String

    init(folder: String, name: String) {
        self.folder = folder
        self.marksFolder = "\(folder)/.\(name).marks"
        self.path = "\(folder)/\(name)"
    }

    func path(_ number: Int) -> String { number == 0 ? self.path : "\(self.path).\(number)" }

    /// The identity of a file by number; `nil` if there is none, or no regular file.
    func identity(_ number: Int) -> Identity? {
        var status = stat()
        guard lstat(self.path(number), &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            return nil
        }
        return Identity(status)
    }

    /// Opens a file for reading; negative if there is none.
    func open(_ number: Int) -> Int32 {
        Glibc.open(self.path(number), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
    }

    /// Opens the current file, and makes it if there is none.
    func openForWriting() -> Int32 {
        Glibc.open(
            self.path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o640)
    }

    /// The marks of a file.
    func marks(of inode: UInt64, forWriting: Bool = false) -> LogMarks {
        if forWriting { mkdir(self.marksFolder, 0o750) }
        let folder = self.openMarksFolder()
        guard folder >= 0 else { return LogMarks(-1) }
        defer { close(folder) }
        let how = forWriting ? O_RDWR | O_CREAT : O_RDONLY
        return LogMarks(
            openat(folder, "\(inode)", how | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o640))
    }

    /// The last mark of each file that was written, also of one that somebody has taken away since.
    var lastMarks: [LogMarks.Mark] {
        Self.names(in: self.openMarksFolder()).compactMap { UInt64($0) }.compactMap {
            self.marks(of: $0).marks(before: .max).last
        }
    }

    private func openMarksFolder() -> Int32 {
        Glibc.open(self.marksFolder, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW)
    }

    /// Deletes the marks of files that are none of the log's any more.
    func tidyMarks() {
        let names = Self.names(in: self.openMarksFolder())
        guard !names.isEmpty else { return }
        let inodes = (0..<Self.limit).compactMap { self.identity($0)?.inode }
        for name in names where UInt64(name).map(inodes.contains) == false {
            unlink("\(self.marksFolder)/\(name)")
        }
    }

    /// Deletes all of the log.
    func remove() {
        for number in 0..<Self.limit { unlink(self.path(number)) }
        self.tidyMarks()
        rmdir(self.marksFolder)
    }

    /// What an open folder has; closes it.
    static func names(in descriptor: Int32) -> [String] {
        guard let folder = fdopendir(descriptor) else { return [] }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
            names.append(
                withUnsafeBytes(of: &entry.pointee.d_name) {
                    String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
                })
        }
        return names
    }

    /// Reads at most so many bytes of an open file.
    static func bytes(of descriptor: Int32, at offset: Int, _ count: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { buffer, found in
            found = max(0, pread(descriptor, buffer.baseAddress, count, off_t(offset)))
        }
    }

    /// The present number of a file; `nil` if it is none of the log's any more.
    func number(of file: Identity) -> Int? {
        (0..<Self.limit).first { file.isSame(as: self.identity($0)) }
    }

    /// The size of this file and all newer ones.
    func byteCount(through number: Int) -> Int {
        (0...number).reduce(0) { $0 + (self.identity($1)?.byteCount ?? 0) }
    }
}
