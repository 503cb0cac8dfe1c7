internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// An empty file whose name has the number of a recent commit, such as `store.commit-120` (D1).
///
/// A backup that is copied over the directory keeps the identity of the files, and brings its own
/// watermark. But it does not replace this file, because its own has another name.
struct CommitMarker {
    private static let prefix = "store.commit-"
    /// The time between two updates, each of which costs the file system a write.
    private static let interval = Duration.seconds(5)

    private let directory: String
    /// The highest number of any marker, or 0.
    private(set) var number: UInt64
    private var updatedAt: ContinuousClock.Instant?

    var path: String { "\(self.directory)/\(Self.prefix)\(self.number)" }

    init(in directory: String) {
        self.directory = directory
        self.number =
            Self.names(in: directory).compactMap { UInt64($0.dropFirst(Self.prefix.count)) }.max()
            ?? 0
    }

    static func names(in directory: String) -> [String] {
        DirectoryListing.names(in: directory, startingWith: Self.prefix)
    }

    /// Records a durable commit, unless this process has just recorded another one.
    ///
    /// A failure only leaves a lower number.
    mutating func advance(to number: UInt64) {
        guard number > self.number, self.updatedAt.map({ .now >= $0 + Self.interval }) ?? true
        else { return }
        let old = self.path
        (self.number, self.updatedAt) = (number, .now)
        guard rename(old, self.path) != 0 else { return }
        try? FileDescriptor.openFile(self.path, .writeOnly, .create).close()
    }

    /// Removes all markers durably.
    mutating func clear() throws(FatalStoreError) {
        guard self.number > 0 else { return }
        for path in Self.names(in: self.directory).map({ "\(self.directory)/\($0)" }) {
            _ = try FatalStoreError.attempt(.moveFile, path) { try Errno.check(unlink(path)) }
        }
        try DataDirectory.sync(self.directory)
        self.number = 0
    }
}
