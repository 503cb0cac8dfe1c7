/// The mounts that one process sees, as listed in /proc/PID/mountinfo (proc_pid_mountinfo(5)).
package struct MountTable: Sendable {
    struct Mount: Sendable {
        var id: Substring
        var parentID: Substring
        var device: Substring
        /// The directory of the file system that is mounted.
        var root: String
        var point: String
        var type: Substring
    }

    /// The maximum size of a table, which users can make arbitrarily long.
    static let byteLimit = 1 << 20

    let mounts: [Mount]

    /// Parses the contents of a mountinfo file, and skips malformed lines.
    package init(_ text: String) {
        self.mounts = text.utf8.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = line.split(separator: UInt8(ascii: " ")).map(Substring.init)
            guard let dash = fields.firstIndex(of: "-"), dash >= 6, fields.count > dash + 1 else {
                return nil
            }
            return Mount(
                id: fields[0], parentID: fields[1], device: fields[2],
                root: Self.unescape(fields[3]), point: Self.unescape(fields[4]),
                type: fields[dash + 1])
        }
    }

    /// Reads the table of a process, or returns `nil` if it is unreadable or too long.
    package init?(processID: Int32) {
        guard let text = ProcFile.text(of: "/proc/\(processID)/mountinfo", limit: Self.byteLimit),
            !text.isEmpty, text.utf8.count < Self.byteLimit
        else { return nil }
        self.init(text)
    }

    /// Returns the device that holds a path, and the path from the root of that device.
    ///
    /// Two processes see the same file at `path` if their tables give the same result. The path must
    /// be absolute and free of symbolic links.
    package func location(of path: String) -> String {
        let covering = self.mounts.filter { Self.relative(path, to: $0.point) != nil }
        let ids = Set(covering.map(\.id))
        var children = covering.filter { !ids.contains($0.parentID) || $0.parentID == $0.id }
        var location = path
        for _ in covering {
            // A mount hides the mounts that were made earlier below its mount point.
            guard let mount = children.min(by: { $0.point.utf8.count < $1.point.utf8.count })
            else { break }
            let below = Self.relative(path, to: mount.point) ?? ""
            location = "\(mount.device):\(mount.root == "/" ? "" : mount.root)\(below)"
            children = covering.filter { $0.parentID == mount.id && $0.id != mount.id }
        }
        return location
    }

    /// Returns the part of `path` after `root`, which is empty or starts with a slash.
    ///
    /// It returns `nil` if `path` is outside `root`.
    static func relative(_ path: String, to root: String) -> String? {
        if root == "/" { return path == "/" ? "" : path }
        if path == root { return "" }
        return path.hasPrefix(root + "/") ? String(path.dropFirst(root.count)) : nil
    }

    /// Decodes the octal escapes that mountinfo uses for space, tab, newline and backslash.
    private static func unescape(_ field: Substring) -> String {
        var bytes: [UInt8] = []
        var rest = Array(field.utf8)[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), rest.count >= 3,
                let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8)
            {
                bytes.append(code)
                rest = rest.dropFirst(3)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
