import CCap
import Glibc
import HoldfastCore

/// Finds and kills the processes of a dead guard.
///
/// The sentinel, the agent and the next guard use it.
package struct DeadGuardProcessKiller: Sendable {
    /// The directory of the cgroup that contains all runs, or `nil` on a host without cgroups.
    package let runsPath: String?
    private let tag: RunEnvironmentTag
    private let socketPath: String
    private var receiptPath: String { self.socketPath + ".emptied" }

    /// The total time that a scan waits for environments that cannot be read yet.
    private static let execTimeout = Duration.seconds(1)

    /// Creates a value that identifies the processes of one guard.
    ///
    /// - Parameters:
    ///   - runsPath: The directory of the cgroup of the runs, if there is one.
    ///   - tag: The guard's tag.
    ///   - socketPath: The path of the guard's socket. The receipt is stored next to it.
    package init(runsPath: String?, tag: RunEnvironmentTag, socketPath: String) {
        self.runsPath = runsPath
        self.tag = tag
        self.socketPath = socketPath
    }

    /// Creates a value whose guard name is derived from `runsPath`, which ends in `<name>/runs`.
    package init(runsPath: String?, incarnation: UInt64, socketPath: String) {
        let name = runsPath?.split(separator: "/").dropLast().last ?? ""
        self.init(
            runsPath: runsPath,
            tag: RunEnvironmentTag(name: String(name), incarnation: incarnation),
            socketPath: socketPath)
    }

    /// Kills the cgroups of the lock holders (G13).
    ///
    /// - Returns: Whether all of the cgroups were empty.
    @discardableResult
    func killLockCgroups(guardUser: UInt32 = geteuid()) -> Bool {
        LockCgroups(socketPath: self.socketPath, owner: guardUser).kill(of: self.tag)
    }

    /// Kills the tagged processes, and writes a receipt if none remains within `limit` (S10).
    ///
    /// The caller must have the guard's privileges, and must already have killed the cgroup of the
    /// runs. The receipt is a symbolic link whose target is the public part of the tag.
    package func killAndWriteReceipt(within limit: Duration) {
        guard let table = try? ProcessTable() else { return }
        Self.poll(within: limit) {
            // Read the cgroup before the scan, because processes can leave it until it is empty.
            let isEmpty = self.isCgroupEmpty
            let hasNoHolders = self.killLockCgroups()
            let hasNoTagged = self.killTagged(in: table)
            guard self.removeAddresses(), hasNoTagged, isEmpty != false, hasNoHolders else {
                return false
            }
            LockCgroups(socketPath: self.socketPath).removeEmpty(of: self.tag)
            if isEmpty == true, Self.seesAllUsers(table) {
                unlink(self.receiptPath)
                symlink("\(self.tag.rlimitValue)", self.receiptPath)
            }
            return true
        }
    }

    /// Kills the processes, as far as this user is permitted, and waits up to `limit` for them to
    /// exit.
    ///
    /// - Parameters:
    ///   - guardUser: The user that the guard ran as. Any other user except root cannot read the
    ///     environments of the jobs, and depends on a receipt.
    ///   - limit: The maximum time to wait.
    ///   - onKillFailure: Called if the cgroup of the runs cannot be killed.
    /// - Returns: Whether it is proven that no process remains (S10). The proof requires a cgroup.
    package func killAndVerify(
        guardUser: UInt32, within limit: Duration, onKillFailure: (SystemCallFailure) -> Void
    ) -> Bool {
        guard let table = try? ProcessTable() else { return false }
        let canScan = [0, guardUser].contains(geteuid())
        var isProven = false
        Self.poll(within: limit) {
            isProven = self.hasReceipt(from: guardUser)
            if isProven { return true }
            let isEmpty = self.isCgroupEmpty
            if isEmpty == false {
                do throws(SystemCallFailure) {
                    try self.killCgroup()
                } catch {
                    // If a new guard holds the lock, it empties the cgroup itself.
                    let isLocked = error.errorNumber == EWOULDBLOCK
                    if !isLocked, !error.isCgroupRemoved { onKillFailure(error) }
                }
            }
            let hasNoHolders = self.killLockCgroups(guardUser: guardUser)
            guard self.killTagged(in: table), hasNoHolders, self.removeAddresses() else {
                return false
            }
            isProven = isEmpty == true && canScan && Self.seesAllUsers(table)
            return isProven || isEmpty == nil
        }
        return isProven
    }

    /// Removes the guard's floating addresses if this user may, and returns whether none remains (G30).
    ///
    /// The answer is final only after the tagged processes are gone, because one of them adds addresses.
    private func removeAddresses() -> Bool {
        guard let all = try? InterfaceAddress.all() else { return false }
        let own = all.filter { $0.mark == InterfaceAddress.mark(of: self.tag) }
        return own.isEmpty || Capabilities.with(CAP_NET_ADMIN) { own.count { !$0.remove() } == 0 }
    }

    /// Calls `isDone` at least once, and repeats until it returns `true` or `limit` has elapsed.
    ///
    /// The delay grows, because any user can prolong the wait by copying
    /// `RunEnvironmentTag.rlimitValue`.
    private static func poll(within limit: Duration, until isDone: () -> Bool) {
        let start = Clocks.read()
        while !isDone() {
            let elapsed = Clocks.read().holderElapsed(since: start)
            if elapsed >= limit { return }
            usleep(UInt32(clamping: max(1000, elapsed.wholeNanoseconds / 10_000)))
        }
    }

    /// Returns whether /proc shows the processes of other users, which the `hidepid` option
    /// prevents.
    private static func seesAllUsers(_ table: ProcessTable) -> Bool { table.index(of: 1) != nil }

    private func hasReceipt(from user: UInt32) -> Bool {
        var status = stat()
        guard lstat(self.receiptPath, &status) == 0, status.st_uid == user else { return false }
        var target = [CChar](repeating: 0, count: 32)
        return readlink(self.receiptPath, &target, target.count - 1) > 0
            && strtoull(target, nil, 10) == self.tag.rlimitValue
    }

    /// Whether the cgroup of the runs is empty, or `nil` if there is no cgroup or its state cannot
    /// be read.
    private var isCgroupEmpty: Bool? {
        guard let path = self.runsPath else { return nil }
        do {
            return try Cgroup.open(path).state.map { !$0.contains(.populated) }
        } catch {
            // systemd or another guard may have removed the cgroup, which is possible only if it
            // was empty.
            return error.isCgroupRemoved ? true : nil
        }
    }

    /// Kills the cgroup of the runs, unless a new guard has locked it.
    private func killCgroup() throws(SystemCallFailure) {
        guard let path = self.runsPath else { return }
        let runs = try Cgroup.open(path)
        let lock = try runs.lock()
        defer { withExtendedLifetime(lock) {} }
        try runs.kill()
    }

    /// Scans all processes once, and kills those that have the guard's tag.
    ///
    /// - Returns: Whether the scan was complete and found no tagged process.
    private func killTagged(in table: ProcessTable) -> Bool {
        table.refresh()
        var isClear = table.isComplete
        var others: [Int] = []
        // Kill the processes with the rlimit tag first, because reading an environment can be slow.
        for index in 0..<table.count where !table[index].isDead {
            if table.hasRlimitTag(index, of: self.tag) {
                table.signal(index, SIGKILL)
                isClear = false
            } else {
                others.append(index)
            }
        }
        Self.poll(within: Self.execTimeout) {
            others.removeAll { index in
                guard let isTagged = table.hasEnvironmentTag(index, of: self.tag) else {
                    return false
                }
                if isTagged {
                    table.signal(index, SIGKILL)
                    isClear = false
                }
                return true
            }
            return others.isEmpty
        }
        return isClear && others.isEmpty
    }
}
