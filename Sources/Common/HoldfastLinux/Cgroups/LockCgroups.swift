import CHoldfastLinux
import Glibc

/// Manages the cgroups of lock holders, and the registry in which other processes find them (G13).
///
/// A holder's cgroup is a child of the cgroup that the holder was in. The registry is the directory
/// `<guard socket>.locks`. It contains a symbolic link to each cgroup, which is created before the
/// cgroup and removed after it. The link is renamed to `<name>.released` when the processes no
/// longer hold the lock. It is named `<name>.idle` while a cgroup is kept for a process that holds
/// no lock at the moment (G26).
///
/// A cgroup has the name of its link, unless the client created it (`holdfast_fork_for_lock`).
///
/// Users can hold the kernel locks of the directories that contain these cgroups. The guard's
/// thread therefore calls only `name` and the methods that rename a link.
package struct LockCgroups: Sendable {
    private static let prefix = "holdfast-lock."
    private static let clientPrefix = HOLDFAST_CLIENT_CGROUP_PREFIX
    private static let releasedSuffix = ".released"
    private static let idleSuffix = ".idle"
    /// The maximum length of a parent cgroup's path, in bytes.
    private static let pathLimit = 2048
    /// The maximum number of passes when moving processes, which may fork or be moved concurrently.
    private static let moveRounds = 100

    private let directory: String
    private let owner: UInt32

    /// Creates a handle for the registry of a guard.
    ///
    /// - Parameters:
    ///   - socketPath: The path of the guard's socket.
    ///   - owner: The guard's user ID. Links and cgroups of other users are ignored.
    package init(socketPath: String, owner: UInt32 = CurrentProcess.userID) {
        self.directory = socketPath + ".locks"
        self.owner = owner
    }

    /// Returns the name of the lock cgroup with the given guard tag and sequence number.
    package static func name(_ tag: RunEnvironmentTag, number: UInt32) -> String {
        Self.prefix(of: tag) + "\(number)"
    }

    private static func prefix(of tag: RunEnvironmentTag?) -> String {
        Self.prefix + (tag.map { String($0.rlimitValue, radix: 16) + "." } ?? "")
    }

    /// Creates the registry, and restricts access to the guard and the agent's user.
    package func createRegistry(agent: UInt32?) throws(SystemCallFailure) {
        mkdir(self.directory, 0o700)
        let opened = OwnedDescriptor(
            try SystemCallFailure.check("open", holdfast_open_directory(AT_FDCWD, self.directory)))
        defer { withExtendedLifetime(opened) {} }
        let fd = opened.rawValue ?? -1
        guard fchown(fd, agent ?? self.owner, gid_t.max) == 0, fchmod(fd, 0o700) == 0 else {
            throw SystemCallFailure(call: "chown", errorNumber: errno)
        }
    }

    // MARK: - Moving processes

    /// Gives a process a cgroup of its own.
    ///
    /// It claims the cgroup in which a client has started the process, if there is one. Otherwise
    /// it moves the process into a new cgroup below its current one.
    ///
    /// - Parameters:
    ///   - processID: The process. No other caller may be moving it at the same time.
    ///   - name: The name of the registry entry, from `name(_:number:)`.
    ///   - agent: A user who is permitted to kill the cgroup. Setting it requires `CAP_CHOWN`.
    ///   - isIdle: Whether the cgroup is idle until `markHeld` is called.
    /// - Returns: The cgroup and its directory.
    /// - Throws: `SystemCallFailure` if the cgroup cannot be created or the process cannot be
    ///   moved. The process then stays in its current cgroup.
    package func contain(
        _ processID: Int32, name: String, agent: UInt32?, isIdle: Bool = false
    ) throws(SystemCallFailure) -> (group: Cgroup, path: String) {
        let entry = isIdle ? name + Self.idleSuffix : name
        for _ in 0..<Self.moveRounds {
            // A path that is not valid UTF-8 would decode to the path of another cgroup.
            guard let path = CgroupPath.directory(processID: processID),
                !path.unicodeScalars.contains("\u{FFFD}")
            else { break }
            guard path.utf8.count <= Self.pathLimit else {
                throw SystemCallFailure(call: "mkdirat", errorNumber: ENAMETOOLONG)
            }
            // The lock prevents `release` from moving the process out of its new cgroup, and
            // another guard from claiming the same cgroup.
            let parent = try? Cgroup.open(path)
            let lock =
                Self.lastComponent(path).hasPrefix(Self.prefix) ? parent.flatMap(Self.lock) : nil
            defer { withExtendedLifetime(lock) {} }
            guard let parent, CgroupPath.directory(processID: processID) == path else { continue }
            if lock != nil, self.isClaimable(parent, at: path, for: processID) {
                try self.claim(parent, at: path, as: entry, agent: agent)
                return (parent, path)
            }
            try self.register(path + "/" + name, as: entry)
            do throws(SystemCallFailure) {
                try parent.createChild(name)
                // The owner of a delegated parent could have replaced the cgroup with its own.
                let group = try self.open(path + "/" + name)
                group.makeReadable()
                if let agent { try group.permitKill(by: agent) }
                try group.move(processID)
                return (group, path + "/" + name)
            } catch {
                rmdir(path + "/" + name)
                unlink(self.link(entry))
                throw error
            }
        }
        throw SystemCallFailure(call: "open", errorNumber: ENOENT)
    }

    /// Returns whether a client has created a cgroup for exactly this process.
    ///
    /// The owner of a cgroup can thaw it, so it must belong to the guard's user.
    private func isClaimable(_ group: Cgroup, at path: String, for processID: Int32) -> Bool {
        Self.lastComponent(path).hasPrefix(Self.clientPrefix)
            && holdfast_is_unclaimed_cgroup(group.directory, ".", self.owner)
            && group.containsOnly(processID)
    }

    private func claim(
        _ group: Cgroup, at path: String, as name: String, agent: UInt32?
    ) throws(SystemCallFailure) {
        try self.register(path, as: name)
        do throws(SystemCallFailure) {
            // The new mode marks the cgroup as claimed, so that it never serves a second lock.
            guard fchmod(group.directory, 0o711) == 0 else {
                throw SystemCallFailure(call: "fchmod", errorNumber: errno)
            }
            if let agent { try group.permitKill(by: agent) }
        } catch {
            fchmod(group.directory, 0o700)
            unlink(self.link(name))
            throw error
        }
    }

    /// Records that the processes of a cgroup no longer hold a lock, so that they are not killed
    /// when the guard dies.
    package func markReleased(_ name: String) {
        let released = self.link(name + Self.releasedSuffix)
        if rename(self.link(name), released) != 0 {
            rename(self.link(name + Self.idleSuffix), released)
        }
    }

    /// Records that the processes of a cgroup hold no lock at the moment, but stay in the cgroup.
    package func markIdle(_ name: String) {
        rename(self.link(name), self.link(name + Self.idleSuffix))
    }

    /// Records that the processes of an idle cgroup hold a lock, so that they are killed when the
    /// guard dies.
    ///
    /// - Throws: `SystemCallFailure` if the cgroup is registered neither as idle nor as held.
    package func markHeld(_ name: String) throws(SystemCallFailure) {
        var status = stat()
        guard
            rename(self.link(name + Self.idleSuffix), self.link(name)) == 0
                || lstat(self.link(name), &status) == 0
        else { throw SystemCallFailure(call: "rename", errorNumber: errno) }
    }

    /// Moves the processes of a released cgroup to its parent, and removes the cgroup.
    ///
    /// If it contains another holder's cgroup, it is removed when that one is released.
    package func release(_ name: String) {
        var entry = name + Self.releasedSuffix
        while let path = self.target(of: entry) {
            let parentPath = String(
                Substring(path.utf8.dropLast(Self.lastComponent(path).utf8.count + 1)))
            if let group = try? self.open(path), let parent = try? group.open("..") {
                let lock = Self.lock(group)
                defer { withExtendedLifetime(lock) {} }
                for _ in 0..<Self.moveRounds {
                    guard group.state?.contains(.populated) == true else { break }
                    let processes = group.processes()
                    if processes.isEmpty { break }
                    for pid in processes { try? parent.move(pid) }
                }
                guard rmdir(path) == 0 || errno == ENOENT else { return }
            }
            unlink(self.link(entry))
            guard let next = self.releasedEntry(of: parentPath) else { return }
            entry = next
        }
    }

    /// Releases the lock cgroups of all guards, except those for which `isKept` returns `true`.
    ///
    /// Cgroups that are marked as released are never kept.
    package func releaseAll(except isKept: (_ name: String, _ isIdle: Bool) -> Bool) {
        for entry in self.entries(of: nil) ?? [] {
            let name = Self.name(ofEntry: entry)
            if !entry.hasSuffix(Self.releasedSuffix) {
                guard !isKept(name, entry.hasSuffix(Self.idleSuffix)) else { continue }
                self.markReleased(name)
            }
            self.release(name)
        }
    }

    // MARK: - After the guard's death

    /// Kills the lock holders of a dead guard, as far as this user is permitted.
    ///
    /// - Parameter tag: The guard's tag, or `nil` for all guards.
    /// - Returns: Whether every cgroup was found to be empty.
    @discardableResult
    package func kill(of tag: RunEnvironmentTag?) -> Bool {
        guard let entries = self.entries(of: tag) else { return false }
        var isEmpty = true
        for entry in entries where Self.name(ofEntry: entry) == entry {
            guard let path = self.target(of: entry) else { continue }
            do throws(SystemCallFailure) {
                let group = try self.open(path)
                guard group.state?.contains(.populated) != false else { continue }
                isEmpty = false
                try group.kill()
            } catch {
                if !error.isCgroupRemoved { isEmpty = false }
            }
        }
        return isEmpty
    }

    /// Removes the empty cgroups of a dead guard, or of all guards if `tag` is `nil`.
    package func removeEmpty(of tag: RunEnvironmentTag?) {
        let groups = (self.entries(of: tag) ?? []).compactMap { entry in
            self.target(of: entry).map { (entry: entry, path: $0) }
        }
        // Remove nested cgroups first. They have the longer paths.
        for (entry, path) in groups.sorted(by: { $0.path.utf8.count > $1.path.utf8.count })
        where rmdir(path) == 0 || errno == ENOENT {
            unlink(self.link(entry))
        }
    }

    // MARK: - The registry

    private func link(_ entry: String) -> String { self.directory + "/" + entry }

    /// Returns the name of an entry without the suffix that shows its state.
    private static func name(ofEntry entry: String) -> String {
        let suffix = [Self.releasedSuffix, Self.idleSuffix].first { entry.hasSuffix($0) }
        return String(entry.dropLast(suffix?.count ?? 0))
    }

    private func register(_ path: String, as name: String) throws(SystemCallFailure) {
        guard symlink(path, self.link(name)) == 0 else {
            throw SystemCallFailure(call: "symlink", errorNumber: errno)
        }
    }

    /// Returns the name that the entry of a cgroup has once it is released, or `nil` if unknown.
    private func releasedEntry(of path: String) -> String? {
        let name = Self.lastComponent(path)
        guard name.hasPrefix(Self.clientPrefix) else { return name + Self.releasedSuffix }
        return self.entries(of: nil)?.first {
            $0.hasSuffix(Self.releasedSuffix) && self.target(of: $0) == path
        }
    }

    /// Returns the names of the registry's links, or `nil` if the registry exists but cannot be
    /// read.
    private func entries(of tag: RunEnvironmentTag?) -> [String]? {
        guard let listing = opendir(self.directory) else { return errno == ENOENT ? [] : nil }
        defer { closedir(listing) }
        let prefix = Self.prefix(of: tag)
        var names: [String] = []
        while let entry = readdir(listing) {
            let name = String(cString: holdfast_entry_name(entry))
            if name.hasPrefix(prefix) { names.append(name) }
        }
        return names
    }

    /// Returns the cgroup directory that a registry entry links to, or `nil` unless the guard's
    /// user created the link for a cgroup.
    ///
    /// The agent's user can replace or rename an entry at any time. The owner and the target are
    /// therefore read through one descriptor, and the target must have the name of the entry or of
    /// a client's cgroup.
    private func target(of entry: String) -> String? {
        let link = Glibc.open(self.link(entry), __O_PATH | O_NOFOLLOW | O_CLOEXEC)
        guard link >= 0 else { return nil }
        defer { close(link) }
        var status = stat()
        guard fstat(link, &status) == 0, status.st_uid == self.owner else { return nil }
        var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlinkat(link, "", &bytes, bytes.count)
        let name = Self.name(ofEntry: entry).utf8
        guard let path = String(validating: bytes.prefix(max(0, count)), as: UTF8.self),
            entry.hasPrefix(Self.prefix), path.utf8.first == UInt8(ascii: "/"),
            path.utf8.last != UInt8(ascii: "/"), case let last = Self.lastComponent(path),
            last.utf8.elementsEqual(name) || last.hasPrefix(Self.clientPrefix),
            Cgroup.isCgroup(path) || access(path, F_OK) != 0
        else { return nil }
        return path
    }

    /// Opens a lock cgroup.
    ///
    /// Another user's cgroup or an ordinary directory is treated as removed.
    private func open(_ path: String) throws(SystemCallFailure) -> Cgroup {
        let group = try Cgroup.open(path)
        guard group.owner == self.owner,
            holdfast_filesystem_type(group.directory) == Cgroup.fileSystemType
        else {
            throw SystemCallFailure(call: "openat", errorNumber: ENOENT)
        }
        return group
    }

    /// Blocks until it has locked the cgroup's `cgroup.kill`.
    ///
    /// The lock is held until the returned descriptor is closed.
    private static func lock(_ group: Cgroup) -> OwnedDescriptor? {
        let fd = holdfast_open_write(group.directory, "cgroup.kill")
        guard fd >= 0 else { return nil }
        flock(fd, LOCK_EX)
        return OwnedDescriptor(fd)
    }

    private static func lastComponent(_ path: String) -> String {
        path.utf8.split(separator: UInt8(ascii: "/")).last.map { String(Substring($0)) } ?? ""
    }
}
