import CHoldfastLinux
import Glibc

/// A cgroup v2, referenced by an open directory so that the reference cannot change to another
/// cgroup with the same path.
///
/// `kill`, `setFrozen`, `signal` and `state` do not allocate.
package final class Cgroup: Sendable {
    package struct State: OptionSet, Sendable {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let populated = State(rawValue: Int32(HOLDFAST_POPULATED))
        package static let frozen = State(rawValue: Int32(HOLDFAST_FROZEN))
    }

    package let directory: Int32
    /// The descriptor of `cgroup.events`, or -1 if the file does not exist.
    ///
    /// A poller reports changes to it as priority events.
    package let events: Int32

    private init(directory: Int32, events: Int32) {
        self.directory = directory
        self.events = events
    }

    /// Adopts the directory descriptor of a cgroup that this process inherited across an exec or
    /// received from a helper.
    ///
    /// - Throws: `SystemCallFailure` with `EBADF` or `EINVAL` if the descriptor is not a cgroup
    ///   directory.
    package static func inherit(_ directory: Int32) throws(SystemCallFailure) -> Cgroup {
        guard holdfast_is_cgroup2("/proc/self/fd/\(directory)") else {
            throw SystemCallFailure(call: "statfs", errorNumber: EINVAL)
        }
        try InheritedDescriptor.adopt(directory)
        return Cgroup(
            directory: directory, events: max(-1, holdfast_open_read(directory, "cgroup.events")))
    }

    package static func open(_ path: String) throws(SystemCallFailure) -> Cgroup {
        try Self.open(at: AT_FDCWD, path)
    }

    /// Returns whether `path` is in a cgroup v2 file system.
    package static func isCgroup(_ path: String) -> Bool { path.withCString(holdfast_is_cgroup2) }

    /// Opens the child cgroup `name`.
    package func open(_ name: String) throws(SystemCallFailure) -> Cgroup {
        try Self.open(at: self.directory, name)
    }

    private static func open(
        at parent: Int32, _ name: String
    ) throws(SystemCallFailure) -> Cgroup {
        let directory = try SystemCallFailure.check(
            "openat", holdfast_open_directory(parent, name))
        // The root cgroup has no cgroup.events.
        let events = holdfast_open_read(directory, "cgroup.events")
        return Cgroup(directory: directory, events: max(-1, events))
    }

    /// Creates the child cgroup `name`.
    ///
    /// - Throws: `SystemCallFailure`, with `EEXIST` if the cgroup already exists.
    package func createChild(_ name: String) throws(SystemCallFailure) {
        try SystemCallFailure.check("mkdirat", holdfast_make_directory(self.directory, name))
    }

    /// Removes the child cgroup `name` and all of its descendants.
    ///
    /// - Throws: `SystemCallFailure`, with `EBUSY` if the cgroup still contains a process.
    package func remove(_ name: String) throws(SystemCallFailure) {
        let result = holdfast_remove_directory(self.directory, name)
        guard result == -EBUSY || result == -ENOTEMPTY else {
            try SystemCallFailure.check("rmdir", result)
            return
        }
        // A privileged job may have created cgroups below its own.
        let child = try self.open(name)
        for grandchild in child.children() { try child.remove(grandchild) }
        try SystemCallFailure.check("rmdir", holdfast_remove_directory(self.directory, name))
    }

    /// Returns the sorted names of the direct child cgroups, up to about 100,000.
    package func children() -> [String] {
        guard holdfast_rewind(self.directory) >= 0 else { return [] }
        var names: [String] = []
        let size = 32_768
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 8)
        defer { buffer.deallocate() }
        while names.count < 100_000 {
            let filled = holdfast_getdents(self.directory, buffer, size)
            guard filled > 0 else { break }
            var offset = 0
            while offset < filled {
                let entry = buffer + offset
                let name = String(cString: holdfast_entry_name(entry))
                if name != ".", name != "..", Self.isDirectory(self.directory, name) {
                    names.append(name)
                }
                offset += holdfast_entry_size(entry)
            }
        }
        return names.sorted()
    }

    private static func isDirectory(_ parent: Int32, _ name: String) -> Bool {
        var status = stat()
        return fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0
            && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Moves the calling process into this cgroup.
    package func enter() throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "write", holdfast_write_file(self.directory, "cgroup.procs", "0"))
    }

    /// Moves another process, with all of its threads, into this cgroup.
    ///
    /// - Throws: `SystemCallFailure`, with `ESRCH` if the process does not exist or `EACCES` if
    ///   this user may not move it.
    package func move(_ processID: Int32) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "write", holdfast_write_file(self.directory, "cgroup.procs", "\(processID)"))
    }

    /// Returns up to `limit` PIDs that are directly in this cgroup, oldest first.
    package func processes(upTo limit: Int = 1024) -> [Int32] {
        ProcFile.processIDs(in: "/proc/self/fd/\(self.directory)/cgroup.procs", upTo: limit) ?? []
    }

    /// Returns whether the cgroup contains the given process, no other process and no other cgroup.
    package func containsOnly(_ processID: Int32) -> Bool {
        var status = stat()
        // A directory without subdirectories has two links.
        return self.processes(upTo: 2) == [processID] && fstat(self.directory, &status) == 0
            && status.st_nlink == 2
    }

    /// The user ID that owns the cgroup's directory, or `nil` if it cannot be read.
    var owner: UInt32? {
        var status = stat()
        return fstat(self.directory, &status) == 0 ? status.st_uid : nil
    }

    /// Whether the cgroup has been removed, before or after it was opened.
    ///
    /// A poller then reports `events` as ready continuously, but may not wake up for that.
    package var isRemoved: Bool {
        faccessat(self.directory, "cgroup.procs", F_OK, 0) != 0 && errno == ENOENT
            && holdfast_filesystem_type(self.directory) == Self.fileSystemType
    }

    /// The file system type of cgroup v2, as statfs(2) reports it.
    static let fileSystemType: UInt32 = 0x6367_7270

    /// Opens `cgroup.procs` for writing, so that a child can move itself into this cgroup.
    package func openProcsFile() throws(SystemCallFailure) -> OwnedDescriptor {
        OwnedDescriptor(
            try SystemCallFailure.check(
                "openat", holdfast_open_write(self.directory, "cgroup.procs")))
    }

    /// Locks the cgroup until the returned descriptor is closed.
    ///
    /// The lock is on `cgroup.kill`, which only root and its owner can open.
    ///
    /// - Throws: `SystemCallFailure`, with `EWOULDBLOCK` if another process holds the lock, or
    ///   `ENOENT` if the cgroup was removed or the kernel has no `cgroup.kill`.
    package func lock() throws(SystemCallFailure) -> OwnedDescriptor {
        let fd = try SystemCallFailure.check(
            "openat", holdfast_open_write(self.directory, "cgroup.kill"))
        let file = OwnedDescriptor(fd)
        try SystemCallFailure.check("flock", holdfast_lock(fd))
        // The previous holder of the lock may have removed the cgroup.
        guard !self.isRemoved else { throw SystemCallFailure(call: "read", errorNumber: ENODEV) }
        return file
    }

    /// Sends SIGKILL to every process in this cgroup and its descendants.
    package func kill() throws(SystemCallFailure) {
        try SystemCallFailure.check("write", holdfast_cgroup_kill(self.directory))
    }

    /// Removes the cgroup's limit on CPU bandwidth, if it has one.
    package func removeCPULimit() {
        _ = holdfast_write_file(self.directory, "cpu.max", "max")
    }

    /// Lets every user read the state of the cgroup, regardless of the umask at its creation.
    package func makeReadable() {
        fchmod(self.directory, 0o711)
    }

    /// Permits a user to kill the cgroup, without permitting any other change.
    ///
    /// - Throws: `SystemCallFailure`, with `ENOENT` if the kernel has no `cgroup.kill` (before
    ///   Linux 5.14).
    package func permitKill(by userID: UInt32) throws(SystemCallFailure) {
        guard fchownat(self.directory, "cgroup.kill", userID, gid_t.max, 0) != 0 else { return }
        throw SystemCallFailure(call: "fchownat", errorNumber: errno)
    }

    package func setFrozen(_ isFrozen: Bool) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "write", holdfast_cgroup_set_frozen(self.directory, isFrozen))
    }

    /// Sends a signal to the processes in this cgroup and its descendants.
    ///
    /// It visits at most about 4,096 processes and 256 cgroups.
    ///
    /// - Returns: Whether it is certain that there was no process to signal.
    @discardableResult
    package func signal(_ signalNumber: Int32, except spared: Int32 = 0) -> Bool {
        holdfast_cgroup_signal(self.directory, signalNumber, spared) == 0 || self.isRemoved
    }

    /// The current state of the cgroup, or `nil` if it cannot be read.
    ///
    /// Callers must not treat `nil` as empty. A removed cgroup is empty.
    package var state: State? {
        let file =
            self.events >= 0 ? self.events : holdfast_open_read(self.directory, "cgroup.events")
        defer { if file >= 0, file != self.events { close(file) } }
        let bits = holdfast_cgroup_state(file)
        return bits >= 0 ? State(rawValue: bits) : self.isRemoved ? [] : nil
    }

    deinit {
        close(self.directory)
        if self.events >= 0 { close(self.events) }
    }
}

extension SystemCallFailure {
    /// Whether the error means that the cgroup was removed, before the call (`ENOENT`) or during it
    /// (`ENODEV`).
    package var isCgroupRemoved: Bool { self.errorNumber == ENOENT || self.errorNumber == ENODEV }
}
