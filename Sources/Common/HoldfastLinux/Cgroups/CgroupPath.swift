import CHoldfastLinux
import Glibc

/// Finds the cgroup v2 of a process, and converts between cgroup directories and the paths in
/// /proc/PID/cgroup.
///
/// It assumes no fixed mount point, because hybrid hosts mount cgroup v2 alongside cgroup v1.
package enum CgroupPath {
    /// Returns the directory of this process's cgroup, or `nil` if no cgroup v2 mount contains it.
    package static func directory() -> String? {
        Self.directory(processID: nil)
    }

    /// Returns the directory of a process's cgroup, or `nil` if the process is gone or no mount
    /// contains its cgroup.
    ///
    /// Pass `nil` for the current process.
    package static func directory(processID: Int32?) -> String? {
        let process = processID.map { pid in "\(pid)" } ?? "self"
        return ProcFile.text(of: "/proc/\(process)/cgroup").flatMap { groups in
            Self.directory(in: Self.cachedMounts, groups: groups)
        }
    }

    /// The advice for a machine on which `directory` finds no cgroup.
    package static let mountAdvice =
        "mount cgroup2, or boot with systemd.unified_cgroup_hierarchy=1"

    /// Explains the error number of a failure to create a cgroup, if it is a lack of permission.
    package static func explainRefusal(_ errorNumber: Int32) -> (why: String, next: String)? {
        switch errorNumber {
        case EROFS:
            (
                "the cgroup file system is read-only, as in a default container",
                "run Holdfast outside the container, or give the container a writable cgroup"
            )
        case EACCES, EPERM:
            (
                "the user may not create cgroups",
                "run Holdfast in a systemd unit with Delegate=yes, such as holdfast.service"
            )
        default: nil
        }
    }

    private typealias Mount = (root: String, point: String)

    /// The cgroup v2 mounts, which are looked up once.
    ///
    /// Users can make the mount table arbitrarily long (G12). It is read only if the hierarchy is
    /// not at a standard mount point, and then only its first megabyte.
    private static let cachedMounts: [Mount] = {
        if let currentPath = Self.path(ofProcess: getpid()) {
            for point in ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"]
            where holdfast_is_cgroup2(point) {
                let members = ProcFile.processIDs(
                    in: "\(point)\(currentPath)/cgroup.procs", upTo: 65_536)
                if members?.contains(getpid()) == true { return [("/", point)] }
            }
        }
        let text = ProcFile.text(of: "/proc/self/mountinfo", limit: MountTable.byteLimit)
        return Self.mounts(text ?? "")
    }()

    /// Returns a cgroup's directory, given the contents of /proc/self/mountinfo and
    /// /proc/PID/cgroup.
    package static func directory(mounts: String, groups: String) -> String? {
        Self.directory(in: Self.mounts(mounts), groups: groups)
    }

    private static func directory(in mounts: [Mount], groups: String) -> String? {
        guard let path = Self.path(in: groups) else { return nil }
        for (root, point) in mounts {
            if let below = MountTable.relative(path, to: root) { return point + below }
        }
        return nil
    }

    /// Returns whether a process is in the cgroup `name` below `parent`, or in one of its
    /// descendants.
    ///
    /// It does not allocate.
    ///
    /// - Parameters:
    ///   - processID: The PID of the process.
    ///   - parent: A cgroup path, as returned by `path(of:)`.
    ///   - name: A path relative to `parent`.
    /// - Returns: `nil` if the process is gone.
    package static func isProcess(_ processID: Int32, under parent: String, name: String) -> Bool? {
        let result = holdfast_cgroup_contains(parent, name, processID)
        return result == -3 ? nil : result == 1
    }

    /// Returns the path of a process's cgroup as it appears in /proc/PID/cgroup, or `nil` if the
    /// process is gone.
    package static func path(ofProcess processID: Int32) -> String? {
        ProcFile.text(of: "/proc/\(processID)/cgroup").flatMap { text in Self.path(in: text) }
    }

    /// Converts a cgroup directory to its path in /proc/PID/cgroup.
    ///
    /// It returns `nil` if the directory is not in a cgroup v2 mount.
    package static func path(of directory: String) -> String? {
        Self.path(of: directory, in: Self.cachedMounts)
    }

    /// Converts a cgroup directory to its path in /proc/PID/cgroup, given the contents of
    /// /proc/self/mountinfo.
    package static func path(of directory: String, mounts: String) -> String? {
        Self.path(of: directory, in: Self.mounts(mounts))
    }

    private static func path(of directory: String, in mounts: [Mount]) -> String? {
        for (root, point) in mounts {
            guard let below = MountTable.relative(directory, to: point) else { continue }
            return (root == "/" ? "" : root) + below
        }
        return nil
    }

    /// Parses the contents of mountinfo, and returns the root and mount point of each cgroup v2
    /// mount.
    private static func mounts(_ text: String) -> [Mount] {
        MountTable(text).mounts.filter { $0.type == "cgroup2" }.map { ($0.root, $0.point) }
    }

    /// Returns the cgroup v2 path from the contents of /proc/PID/cgroup.
    ///
    /// Its line starts with `0::/`.
    private static func path(in groups: String) -> String? {
        for line in groups.split(separator: "\n") where line.hasPrefix("0::/") {
            // The kernel appends " (deleted)" to the path of a removed cgroup.
            let path = line.dropFirst(3)
            return path.hasSuffix(" (deleted)") ? nil : String(path)
        }
        return nil
    }
}
