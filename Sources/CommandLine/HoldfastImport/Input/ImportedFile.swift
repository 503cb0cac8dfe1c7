internal import Glibc
internal import HoldfastSystem
package import SystemPackage

/// The contents of a file, and who could have chosen them.
///
/// The facts come from the open file, so replacing it during the import gains nothing.
package struct ImportedFile: Sendable {
    /// A directory or a file on the way to the contents.
    struct Step: Sendable {
        var user: UInt32
        var group: UInt32
        var mode: UInt32
    }

    var bytes: [UInt8]
    /// The users other than root who own the file, or any symbolic link on the way to it.
    var owners: [String] = []
    var steps: [Step] = []

    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Reads a file, up to one byte more than `JobImporter.fileBytes`.
    ///
    /// A FIFO or a device could block the import, so it counts as empty unless the user named it.
    /// The path `-` then stands for standard input.
    package init(reading path: String, isNamed: Bool) throws(Errno) {
        var status = stat()
        if isNamed, path == "-" {
            try Errno.check(fstat(STDIN_FILENO, &status))
            self.init(bytes: try FileDescriptor.standardInput.read(upTo: JobImporter.fileBytes + 1))
            if status.isRegular { self.addOwner(status) }
            return
        }
        try Errno.check(stat(path, &status))
        self.init(bytes: [])
        guard isNamed || status.isRegular else { return }
        self.bytes = try FileDescriptor.withFile(path, .readOnly, isNamed ? [] : .nonBlocking) {
            try Errno.check(fstat($0.rawValue, &status))
            return try $0.read(upTo: JobImporter.fileBytes + 1)
        }
        let end = self.trace(path)
        guard end?.st_ino == status.st_ino, end?.st_dev == status.st_dev else {
            // The pipe of a shell's process substitution has no path.
            if isNamed, !status.isRegular, path.hasPrefix("/dev/") { return }
            throw .resourceBusy
        }
        self.addOwner(status)
    }

    /// Follows a path as the kernel does, records each step, and returns the status of the last.
    private mutating func trace(_ path: String) -> stat? {
        let start = path.hasPrefix("/") ? "" : ImportHostFacts.resolve(".") ?? ""
        var pending = Array(("\(start)/\(path)").parts(separatedBy: "/").reversed())
        var (current, status, linkCount) = (FilePath("/"), stat(), 0)
        while let name = pending.popLast() {
            let next = current.pushing(FilePath(name)).lexicallyNormalized()
            guard lstat(next.string, &status) == 0, linkCount <= 40 else { return nil }
            guard status.st_mode & S_IFMT == S_IFLNK else {
                self.steps.append(
                    Step(user: status.st_uid, group: status.st_gid, mode: status.st_mode))
                current = next
                continue
            }
            self.addOwner(status)
            var buffer = [UInt8](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(next.string, &buffer, buffer.count)
            // The link may have been replaced since its owner was read.
            var after = stat()
            guard count > 0, lstat(next.string, &after) == 0, after.st_ino == status.st_ino else {
                return nil
            }
            let target = String(decoding: buffer.prefix(count), as: UTF8.self)
            if target.hasPrefix("/") { current = "/" }
            pending += target.parts(separatedBy: "/").reversed()
            linkCount += 1
        }
        return status
    }

    private mutating func addOwner(_ status: stat) {
        let name = ImportHostFacts.name(of: status.st_uid)
        if status.st_uid != 0, !self.owners.contains(name) { self.owners.append(name) }
    }

    /// Returns whether the file is a user's own, or its modes let that user read it.
    func isReadable(by account: (user: UInt32, groups: [UInt32])?) -> Bool {
        self.steps.last?.user == account?.user
            || self.steps.enumerated().allSatisfy { index, step in
                let shift =
                    step.user == account?.user
                    ? 6 : account?.groups.contains(step.group) == true ? 3 : 0
                return step.mode >> shift & (index == self.steps.count - 1 ? 4 : 1) != 0
            }
    }
}

extension stat {
    fileprivate var isRegular: Bool { self.st_mode & S_IFMT == S_IFREG }
}
