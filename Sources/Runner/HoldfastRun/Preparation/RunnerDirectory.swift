import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The directories in which the runner keeps files of its own.
enum RunnerDirectory {
    private static var runTag: String {
        getenv("HOLDFAST_GUARD_RUN").map { String(cString: $0) } ?? ""
    }

    /// Returns a number that tells a run from all others on this machine.
    static func number(of spec: LaunchSpec) -> UInt64 {
        StableHash.of(Self.runTag, "\(spec.name.token) \(spec.name.key)")
    }

    /// Returns a file name that all runs of a job, or of all instances of a template, share on this guard.
    private static func name(for spec: LaunchSpec) -> String {
        let hash = StableHash.of(
            Self.runTag.fields(separatedBy: "/").first ?? "",
            spec.name.key.fields(separatedBy: "@").first ?? "")
        return String(hash, radix: 16)
    }

    /// Creates a socket file with `bind`, which returns a descriptor or -errno.
    ///
    /// The file replaces one with the same name, and gets `owner` and `mode`.
    static func makeSocket(
        _ name: String, _ plan: RunnerPlan, owner: uid_t, mode: mode_t, _ bind: (String) -> Int32
    ) throws(RunStepFailure) -> (descriptor: Int32, path: String) {
        let mask = umask(0o022)
        defer { umask(mask) }
        var failure = ""
        for directory in RunPlan.socketDirectories(
            userID: geteuid(), runtimeDirectory: plan.userRuntimeDirectory)
        {
            umask(0o022)
            // A user who can list a directory can block every change in it.
            if access(directory, F_OK) != 0 {
                let parent = directory.fields(separatedBy: "/").dropLast().joined(separator: "/")
                mkdir("/" + parent, 0o755)
                mkdir(directory, 0o711)
            }
            var status = stat()
            guard lstat(directory, &status) == 0, status.type == S_IFDIR,
                status.st_uid == geteuid(), status.st_mode & 0o022 == 0
            else {
                failure = "\(directory) cannot be created, or belongs to another user"
                continue
            }
            let path = directory + "/" + name
            unlink(path)
            umask(0o777 & ~mode)
            let fd = bind(path)
            if fd >= 0, lchown(path, owner, .max) == 0 { return (fd, path) }
            failure = "\(path): \(System.text(fd < 0 ? -fd : errno))"
            if fd >= 0 { close(fd) }
        }
        throw RunStepFailure("cannot create a socket: \(failure)")
    }

    /// Removes the sockets with `prefix` whose runs have ended, from the directory that has `path`.
    ///
    /// A runner cannot remove its own, because it has given up root's rights by then.
    static func removeStaleSockets(withPrefix prefix: String, beside path: String) {
        let parent = "/" + path.fields(separatedBy: "/").dropLast().joined(separator: "/")
        let directory = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return }
        defer { close(directory) }
        System.forEachEntry(in: directory) { name, _ in
            let text = String(cString: name)
            var status = stat()
            // A new socket may not listen yet.
            guard text.suffix(after: prefix) != nil,
                fstatat(directory, name, &status, 0) == 0, status.st_mtim.tv_sec < time(nil) - 60
            else { return }
            let fd = holdfast_run_connect_path(parent + "/" + text)
            if fd >= 0 { close(fd) }
            if fd == -ECONNREFUSED { unlinkat(directory, name, 0) }
        }
    }

    /// Changes to the directory of a root hook whose job's directory another user controls (G25).
    ///
    /// It is not `/`, where a command with a relative path could do great harm.
    static func enterEmptyDirectory(for spec: LaunchSpec) throws(RunStepFailure) {
        var path = "/run"
        let mask = umask(0o022)
        defer { umask(mask) }
        for name in [RunPlan.confinedDirectoryName, ".hooks", Self.name(for: spec)] {
            path += "/" + name
            mkdir(path, 0o755)
        }
        guard holdfast_is_root_controlled(path) else {
            throw RunStepFailure(
                "a hook that runs as root has given its working directory \(path) to another "
                    + "user; use absolute paths in the hook, and remove that directory")
        }
        try System.checkErrno(chdir(path), "change to \(path)")
    }
}
