import Glibc
import HoldfastLinux

/// Decides whether the agent sees a path as a job would see it.
///
/// Jobs inherit the guard's mounts. The agent is an unprivileged user, and its sandbox has mounts of
/// its own, such as a private /tmp. The methods may block.
final class JobFileSystemView {
    /// The directories that a sandbox may replace, for a host that hides the guard's mounts.
    private static let sandboxedDirectories = [
        "/tmp/", "/var/tmp/", "/home/", "/root/", "/run/user/",
    ]

    private let readTables: () -> (agent: MountTable?, guard: MountTable?)
    private lazy var tables = self.readTables()

    /// Creates a view that reads the mount tables when it first needs them.
    init(readTables: @escaping () -> (agent: MountTable?, guard: MountTable?)) {
        self.readTables = readTables
    }

    convenience init(guardProcessID: Int32?) {
        self.init {
            (MountTable(processID: getpid()), guardProcessID.flatMap(MountTable.init(processID:)))
        }
    }

    /// Returns whether the guard's mounts put a path on a local disk, and the agent sees no link in it.
    func isLocal(_ path: String) -> Bool {
        var (prefix, status) = ("", stat())
        for name in path.split(separator: "/") {
            prefix += "/" + name
            if lstat(prefix, &status) == 0, status.st_mode & S_IFMT == S_IFLNK { return false }
        }
        return self.tables.guard?.isLocal(path) == true
    }

    /// Returns whether the agent can tell what a job finds at an absolute path, if anything.
    func isVisible(_ path: String) -> Bool {
        var path = path
        // The kernel follows at most 40 symbolic links.
        for _ in 0..<40 {
            var names = path.split(separator: "/")
            var (missing, status) = ("", stat())
            while lstat("/" + names.joined(separator: "/"), &status) != 0 {
                guard errno == ENOENT || errno == ENOTDIR, let last = names.popLast() else {
                    return false
                }
                missing = "/\(last)\(missing)"
            }
            let existing = "/" + names.joined(separator: "/")
            if let resolved = CurrentProcess.realPath(existing) {
                return self.isShared(
                    resolved == "/" && missing != "" ? missing : resolved + missing)
            }
            // The last name is a symbolic link whose target is missing or inaccessible.
            var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(existing, &buffer, buffer.count)
            guard count > 0 else { return false }
            let target = String(
                decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
            let parent = target.hasPrefix("/") ? "" : "/\(names.dropLast().joined(separator: "/"))/"
            path = parent + target + missing
        }
        return false
    }

    private func isShared(_ path: String) -> Bool {
        guard let agent = self.tables.agent, let jobs = self.tables.guard else {
            return !Self.sandboxedDirectories.contains(where: "\(path)/".hasPrefix)
        }
        return agent.location(of: path) == jobs.location(of: path)
    }
}
