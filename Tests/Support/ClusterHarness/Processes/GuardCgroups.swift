import Glibc
import HoldfastLinux

/// The cgroups of one guard, which a test inspects and removes through the cgroup file system.
struct GuardCgroups {
    let path: String

    /// Locates the cgroups of the guard called `name`.
    ///
    /// Returns `nil` if cgroup v2 is not available.
    init?(of name: String) {
        guard let parentPath = CgroupPath.directory() else { return nil }
        self.path = parentPath + "/" + name
    }

    var exists: Bool { TestFile.exists(self.path) }

    /// The IDs of the processes in the cgroups of all runs.
    var processes: [Int32] {
        Self.subdirectories(self.path + "/runs").flatMap { cgroup in
            Self.processes(self.path + "/runs/" + cgroup)
        }
    }

    /// The number of run cgroups that exist.
    var runCgroupCount: Int { Self.subdirectories(self.path + "/runs").count }

    /// Kills all processes in the guard's cgroups and removes the cgroups, including the guard's
    /// own.
    func destroy() {
        guard self.exists else { return }
        for cgroup in Self.subdirectories(self.path + "/runs") {
            Self.kill(self.path + "/runs/" + cgroup)
        }
        for directory in Self.subdirectories(self.path) where directory != "runs" {
            Self.kill(self.path + "/" + directory)
        }
        for _ in 0..<1000 {
            for cgroup in Self.subdirectories(self.path + "/runs") {
                Self.remove(self.path + "/runs/" + cgroup)
            }
            for directory in Self.subdirectories(self.path) {
                Self.remove(self.path + "/" + directory)
            }
            if Self.remove(self.path) || !self.exists { return }
            MonotonicClock.sleep(0.01)
        }
    }

    private static func kill(_ cgroupPath: String) {
        let descriptor = open(cgroupPath + "/cgroup.kill", O_WRONLY | O_CLOEXEC)
        if descriptor >= 0 {
            write(descriptor, "1", 1)
            close(descriptor)
        } else {
            for pid in Self.processes(cgroupPath) { Glibc.kill(pid, SIGKILL) }
        }
    }

    @discardableResult
    private static func remove(_ cgroupPath: String) -> Bool {
        // A lock that is acquired while another lock is held has a nested cgroup.
        for cgroup in Self.subdirectories(cgroupPath) where cgroup != "runs" {
            Self.remove(cgroupPath + "/" + cgroup)
        }
        return rmdir(cgroupPath) == 0
    }

    private static func processes(_ cgroupPath: String) -> [Int32] {
        TestFile.read(cgroupPath + "/cgroup.procs").split(separator: "\n").compactMap { Int32($0) }
    }

    private static func subdirectories(_ path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if entry.pointee.d_type == UInt8(DT_DIR), name != ".", name != ".." {
                names.append(name)
            }
        }
        return names.sorted()
    }
}
