import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// A directory that the runner creates for a job, such as its `state_directory`.
///
/// Root never changes the owner of an existing file, and follows no link that another user made.
struct ManagedDirectory {
    private static let depthLimit = 128
    private static let flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC

    private let kind: RunPlan.Directory.Kind
    private let base: String
    private let components: [String]
    private let identity: JobCredentials
    /// Whether the job has had state in the directory, so that an empty one is no substitute (C46).
    private let isUsed: Bool

    private var field: String { self.kind.names.field }

    init(
        _ directory: RunPlan.Directory, _ plan: RunnerPlan, _ identity: JobCredentials
    ) throws(RunStepFailure) {
        let (kind, name) = (directory.kind, directory.name)
        self.kind = kind
        self.components = name.fields(separatedBy: "/")
        self.identity = identity
        self.isUsed = kind == .state && plan.usedStateDirectories.contains(name)
        let userBase = kind == .runtime ? plan.userRuntimeDirectory : plan.userStateDirectory
        self.base =
            identity.isRunnerRoot
            ? kind.names.parent
            : userBase + (kind == .cache ? "/cache" : kind == .logs ? "/log" : "")
        guard identity.isRunnerRoot || !userBase.isEmpty else {
            let variable = kind == .runtime ? "XDG_RUNTIME_DIR" : "XDG_STATE_HOME"
            throw RunStepFailure(
                "'\(self.field)' needs \(variable), because this host's guard is not root; set "
                    + "that variable for holdfastd")
        }
        guard !RunPlan.isReservedDirectory(name, isRuntime: kind == .runtime) else {
            throw RunStepFailure(
                "'\(self.field)' cannot be \(self.base)/\(name); choose another name")
        }
    }

    private var usualPath: String { ([self.base] + self.components).joined(separator: "/") }

    /// Returns the directory below which the runner may create others, and the names from there on.
    private func locate() -> (root: String, names: [String]) {
        guard self.identity.isRunnerRoot else {
            return ("", self.base.fields(separatedBy: "/") + self.components)
        }
        guard !self.isOwned(below: self.base) else { return (self.base, self.components) }
        // A job keeps its files when an administrator takes it over from an operator. Root
        // owns every parent that was made for an operator's job, so that proves nothing.
        let isConfined =
            !self.identity.allowsRoot
            || (self.kind != .runtime && self.identity.userID != 0
                && self.isOwned(below: self.confinedBase) && access(self.usualPath, F_OK) != 0)
        return (self.base, (isConfined ? [RunPlan.confinedDirectoryName] : []) + self.components)
    }

    /// Opens the directory, which the caller must close, and returns its path.
    ///
    /// Without `creates`, a missing directory has no descriptor.
    private func open(creates: Bool) throws(RunStepFailure) -> (descriptor: Int32?, path: String) {
        let (root, names) = self.locate()
        let wholePath = ([root] + names).joined(separator: "/")
        var path = root
        var directory = try System.checkErrno(Glibc.open(path + "/", Self.flags), "open \(path)/")
        for (index, name) in names.enumerated() {
            path += "/" + name
            let parent = directory
            defer { close(parent) }
            let isLast = index == names.count - 1
            guard
                let next = try self.open(
                    name, in: parent, path, isLast: isLast, creates: creates && !self.isUsed)
            else {
                guard !self.isUsed else { throw self.lostState(at: wholePath) }
                return (nil, wholePath)
            }
            directory = next
        }
        guard System.status(of: directory)?.st_uid == self.identity.userID else {
            close(directory)
            throw RunStepFailure(
                "the \(self.field) \(path) exists and does not belong to user "
                    + "\(self.identity.userName); change its owner, or choose another name",
                obstacle: .denied)
        }
        return (directory, path)
    }

    private func lostState(at path: String) -> RunStepFailure {
        RunStepFailure(
            "the state_directory \(path) is gone; stop the job and restore it, or to "
                + "begin empty, run '\(shell: ["install", "-d", "-o", self.identity.userName, path])' on its host",
            obstacle: .lostState)
    }

    /// Checks the directory like `prepare`, but changes nothing.
    func inspect() throws(RunStepFailure) -> (path: String, exists: Bool) {
        let (directory, path) = try self.open(creates: false)
        if let directory { close(directory) }
        return (path, directory != nil)
    }

    /// Creates the directory if it is missing, empties a runtime directory, and returns the path.
    func prepare() throws(RunStepFailure) -> String {
        let (directory, path) = try self.open(creates: true)
        guard let directory, let status = System.status(of: directory) else {
            throw RunStepFailure("the \(self.field) \(path) was removed while the job was starting")
        }
        defer { close(directory) }
        if path != self.usualPath, self.identity.isRunnerRoot, !self.identity.allowsRoot {
            JobLogPipeWriter.write(
                "'\(self.field)' is \(path), because the job may not run as root; to use "
                    + "\(self.usualPath), create it for user \(self.identity.userName)")
        }
        guard self.kind == .runtime else { return path }
        let empty = { () throws(RunStepFailure) in
            let result = Self.empty(directory, device: status.st_dev, depth: 0)
            try System.check(result, "empty the \(self.field) \(path)")
        }
        // A hook that runs as root may have left files that the job's user cannot remove.
        if self.identity.allowsRoot { try empty() } else { try self.identity.withFileAccess(empty) }
        return path
    }

    private var confinedBase: String { self.base + "/" + RunPlan.confinedDirectoryName }

    /// Returns whether root has made the directory, or a parent of it, for the job's user.
    private func isOwned(below base: String) -> Bool {
        var path = base
        for name in self.components {
            path += "/" + name
            var status = stat()
            guard stat(path, &status) == 0 else { return false }
            if status.st_uid == self.identity.userID { return true }
            guard Self.isRootOnly(status) else { return false }
        }
        return false
    }

    private static func isRootOnly(_ status: stat) -> Bool {
        status.st_uid == 0 && status.st_mode & 0o022 == 0
    }

    private func open(
        _ name: String, in parent: Int32, _ path: String, isLast: Bool, creates: Bool
    ) throws(RunStepFailure) -> Int32? {
        let isProtected = System.status(of: parent).map(Self.isRootOnly) == true
        let followsLinks = isProtected || !self.identity.isRunnerRoot
        // A link could lead to a directory that must not be emptied.
        let flags =
            Self.flags | (followsLinks && (self.kind != .runtime || !isLast) ? 0 : O_NOFOLLOW)
        var fd = openat(parent, name, flags)
        if fd < 0, errno == ENOENT {
            guard creates else { return nil }
            let mask = umask(0o022)
            defer { umask(mask) }
            // On Ubuntu, the group `syslog` can write to /var/log.
            if isProtected || path == self.base + "/" + name, self.identity.isRunnerRoot {
                try self.makeAsRoot(name, in: parent, path, isLast: isLast)
            } else {
                try self.identity.withFileAccess { () throws(RunStepFailure) in
                    guard mkdirat(parent, name, 0o755) < 0, errno != EEXIST else { return }
                    try System.checkErrno(-1, "create \(path) as user \(self.identity.userName)")
                }
            }
            fd = openat(parent, name, flags)
        }
        guard fd >= 0 || errno != ENOTDIR && errno != ELOOP else {
            throw RunStepFailure(
                "cannot use \(path) for '\(self.field)': it is a file or a symbolic link; remove "
                    + "it, or choose another name")
        }
        return try System.checkErrno(fd, "open \(path) for '\(self.field)'")
    }

    /// Creates a directory that gets its name last, so that a crash leaves none with a wrong owner.
    private func makeAsRoot(
        _ name: String, in parent: Int32, _ path: String, isLast: Bool
    ) throws(RunStepFailure) {
        let draft = ".holdfast-run.\(getpid())"
        unlinkat(parent, draft, AT_REMOVEDIR)
        try System.checkErrno(mkdirat(parent, draft, 0o755), "create \(path)")
        defer { unlinkat(parent, draft, AT_REMOVEDIR) }
        if isLast {
            let (user, group) = (self.identity.userID, self.identity.groupID)
            try System.checkErrno(
                fchownat(parent, draft, user, group, AT_SYMLINK_NOFOLLOW),
                "set the owner of \(path)")
        }
        let result = holdfast_run_rename_new(parent, draft, name)
        if result != -EEXIST { try System.check(result, "create \(path)") }
    }

    /// Removes the contents of a directory, except mount points, and returns 0 or -errno.
    private static func empty(_ directory: Int32, device: dev_t, depth: Int) -> Int32 {
        guard depth < Self.depthLimit else { return -ENAMETOOLONG }
        var result: Int32 = 0
        System.forEachEntry(in: directory) { name, _ in
            guard result == 0, unlinkat(directory, name, 0) < 0 else { return }
            guard errno == EISDIR else {
                if errno != ENOENT, errno != EBUSY { result = -errno }
                return
            }
            // This also detects a bind mount, whose device can be that of its parent.
            guard unlinkat(directory, name, AT_REMOVEDIR) < 0, errno != EBUSY else { return }
            let child = openat(directory, name, Self.flags | O_NOFOLLOW)
            guard child >= 0 else { return result = -errno }
            defer { close(child) }
            guard let status = System.status(of: child), status.st_dev == device else { return }
            if geteuid() != 0 { fchmod(child, status.st_mode | 0o700) }
            result = Self.empty(child, device: device, depth: depth + 1)
            unlinkat(directory, name, AT_REMOVEDIR)
        }
        return result
    }
}
