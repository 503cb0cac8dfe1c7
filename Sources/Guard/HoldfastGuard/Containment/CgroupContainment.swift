import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Contains each run in its own cgroup v2.
///
/// The guard runs in `<parent>/<name>/guard`, and each run in `<parent>/<name>/runs/<cgroup>`.
///
/// Every launch gets a new cgroup, and the guard's leaf cgroup is never killed. The reason is that
/// some kernels kill a child that is cloned into a cgroup that was killed more often than its
/// parent's cgroup.
final class CgroupContainment: ContainmentStrategy {
    private let parentCgroup: Cgroup
    private let name: String
    private let guardRoot: Cgroup
    private let runs: Cgroup
    /// The lock on `runs`.
    ///
    /// It prevents other guards and the agent from killing that cgroup.
    private let lock: OwnedDescriptor
    /// The path of `runs` as it appears in /proc/PID/cgroup.
    private let runsPath: String
    private let escapedProcesses: CgroupEscapeScanner
    private var usesSelfMove = false
    /// The controllers that the cgroups of runs have.
    private var controllers: [Cgroup.Controller] = []
    /// The default `pids.max` of a run: 15% of the host's limit, like systemd's `DefaultTasksMax=`.
    private let defaultTaskLimit = Cgroup.hostTaskLimit.map { max(1, $0 * 15 / 100) }
    /// The names of cgroups that could not be removed yet.
    private var pendingRemovals: [String] = []

    let containment = Containment.cgroup
    let requiresPolling = false

    /// Locks the guard's cgroup, kills the processes that a previous guard left (G8), and moves the
    /// guard into the cgroup.
    ///
    /// - Parameters:
    ///   - tag: The tag of this guard. The cgroup has the tag's name.
    ///   - previousTag: The tag of the previous guard, whose runs are killed.
    /// - Throws: `GuardStartupError` if cgroups are unavailable or not writable, or if another
    ///   guard has locked the cgroup.
    init(_ tag: RunEnvironmentTag, after previousTag: RunEnvironmentTag) throws(GuardStartupError) {
        let name = tag.name
        guard let path = CgroupPath.directory() else {
            throw GuardStartupError(
                "cannot use cgroups", why: "the guard is not in a mounted cgroup v2 hierarchy",
                next: CgroupPath.mountAdvice, .system)
        }
        self.name = name
        self.runsDirectory = "\(path == "/" ? "" : path)/\(name)/runs"
        self.runsPath = CgroupPath.path(of: self.runsDirectory) ?? self.runsDirectory
        let summary = "cannot set up the cgroup \(path)/\(name)"
        do {
            self.parentCgroup = try Cgroup.open(path)
            (self.guardRoot, self.runs, self.lock) = try Self.createAndLock(
                name, in: self.parentCgroup)
        } catch {
            if error.isCgroupRemoved {
                try? Cgroup.open(path).remove(name)
                throw Self.noCgroupKill
            }
            if let (why, next) = CgroupPath.explainRefusal(error.errorNumber) {
                throw GuardStartupError(summary, why: why, next: next, .system)
            }
            guard error.errorNumber == Self.wouldBlockErrno else { throw .system(summary, error) }
            throw GuardStartupError(
                "cannot use the cgroup \(path)/\(name)",
                why: "another guard is using the cgroup", next: "give each guard its own --name",
                .temporary)
        }
        // This also revokes the permission that a previous guard gave to its agent.
        do {
            try self.runs.permitKill(by: CurrentProcess.userID)
        } catch  where error.isCgroupRemoved {
            try? self.parentCgroup.remove(name)
            throw Self.noCgroupKill
        } catch {
            GuardLog.write("cannot take ownership of cgroup.kill", ["error": error.why])
        }
        do {
            self.escapedProcesses = try CgroupEscapeScanner(tag, runsPath: self.runsPath)
            try Self.killAndRemoveChildren(self.runs)
            self.escapedProcesses.killTagged(previousTag)
            try Self.moveGuard(self.guardRoot)
        } catch {
            throw .system(summary, error)
        }
        Self.removeAbandoned(in: self.parentCgroup)
        self.enableControllers()
    }

    /// Enables the available controllers on each level above the runs (G22).
    ///
    /// That fails if the guard shares its original cgroup with other processes.
    private func enableControllers() {
        for level in [self.parentCgroup, self.guardRoot, self.runs] {
            level.setChildControllers(enabled: true)
        }
        self.controllers = self.runs.childControllers
    }

    /// Applies the settings that every run has, before its first process exists (G22).
    func applyDefaults(to cgroup: ChildCgroup, for spec: LaunchSpec) {
        for controller in self.controllers {
            switch controller {
            case .memory: cgroup.group?.write("1", to: "memory.oom.group")
            case .pids:
                if let limit = self.defaultTaskLimit {
                    cgroup.group?.write("\(limit)", to: "pids.max")
                }
            case .cpu:
                // The controller divides CPU time between cgroups, regardless of nice values.
                if let nice = spec.attributes[ProcessAttribute.nice.number] {
                    cgroup.group?.write("\(nice)", to: "cpu.weight.nice")
                }
            }
        }
    }

    /// The names of the controllers that runs have, for the log.
    var controllerNames: [String] { self.controllers.map(\.rawValue) }

    private static let noCgroupKill = GuardStartupError(
        "cannot use cgroups", why: "this kernel has no cgroup.kill",
        next: "use Linux 5.14 or newer", .system)

    /// Permits the agent's user to kill all runs after the guard dies, and to verify that they are
    /// gone (G10, S10).
    func delegate(to agent: UInt32) {
        self.guardRoot.makeReadable()
        self.runs.makeReadable()
        do {
            try self.runs.permitKill(by: agent)
        } catch {
            GuardLog.write(
                "the agent cannot kill the jobs if this guard dies", ["error": error.why])
        }
    }

    /// How long a starting guard waits for the previous guard's sentinel to exit.
    private static let sentinelTimeout = Duration.seconds(2)

    /// Waits for the previous guard's sentinel to finish, because only the sentinel knows the lock
    /// holders outside `runs`.
    private static func awaitSentinel(in home: Cgroup, for timeout: Duration = sentinelTimeout) {
        guard let leaf = try? home.open("guard") else { return }
        let start = Clocks.read()
        while leaf.state?.contains(.populated) == true,
            Clocks.read().holderElapsed(since: start) < timeout
        {
            CurrentProcess.sleep(milliseconds: 1)
        }
    }

    /// `EWOULDBLOCK`, which means that another process holds the lock.
    private static let wouldBlockErrno: Int32 = 11
    private static let maxLockAttempts = 25

    /// Creates the cgroup `name` and its `runs` child, and locks `runs`.
    ///
    /// It retries while another guard is removing the cgroup as abandoned.
    private static func createAndLock(
        _ name: String, in parent: Cgroup
    ) throws(SystemCallFailure) -> (home: Cgroup, runs: Cgroup, lock: OwnedDescriptor) {
        var attempt = 1
        while true {
            do throws(SystemCallFailure) {
                try Self.createIfMissing(parent, name)
                let home = try parent.open(name)
                try Self.createIfMissing(home, "runs")
                let runs = try home.open("runs")
                return (home, runs, try runs.lock())
            } catch {
                let isTransient = error.errorNumber == Self.wouldBlockErrno || error.isCgroupRemoved
                guard isTransient, attempt < Self.maxLockAttempts else { throw error }
                attempt += 1
                CurrentProcess.sleep(milliseconds: 20)
            }
        }
    }

    /// Removes the empty cgroups of guards that were killed and never restarted.
    private static func removeAbandoned(in parent: Cgroup) {
        for name in parent.children() {
            guard let home = try? parent.open(name), home.children() == ["guard", "runs"],
                home.state?.contains(.populated) == false, let lock = try? home.open("runs").lock()
            else { continue }
            withExtendedLifetime(lock) { try? parent.remove(name) }
        }
    }

    /// Restores the strategy after the guard has re-executed itself.
    ///
    /// - Parameters:
    ///   - directories: The open descriptors of the parent cgroup, the lock on `runs`, and `runs`.
    ///   - tag: The tag of this guard.
    ///   - usesSelfMove: Whether children move themselves into their cgroups, because clone3(2)
    ///     killed a child earlier.
    ///   - live: The names of the cgroups in use. All others are scheduled for removal.
    /// - Throws: `SystemCallFailure` if a descriptor is not open or does not refer to a cgroup.
    init(
        inheriting directories: (parent: Int32, lock: Int32, runs: Int32), _ tag: RunEnvironmentTag,
        usesSelfMove: Bool, live: Set<String>
    ) throws(SystemCallFailure) {
        self.name = tag.name
        self.runsDirectory = CurrentProcess.realPath("/proc/self/fd/\(directories.runs)") ?? ""
        self.runsPath = CgroupPath.path(of: self.runsDirectory) ?? self.runsDirectory
        self.parentCgroup = try Cgroup.inherit(directories.parent)
        self.runs = try Cgroup.inherit(directories.runs)
        self.guardRoot = try self.runs.open("..")
        self.lock = OwnedDescriptor(try InheritedDescriptor.adopt(directories.lock))
        self.escapedProcesses = try CgroupEscapeScanner(tag, runsPath: self.runsPath)
        self.usesSelfMove = usesSelfMove
        self.controllers = self.runs.childControllers
        self.pendingRemovals = self.runs.children().filter { cgroup in !live.contains(cgroup) }
    }

    var serialized: SerializedGuardState.Strategy {
        .cgroup(
            parent: self.parentCgroup.directory, lock: self.lock.rawValue ?? -1,
            runs: self.runs.directory,
            usesSelfMove: self.usesSelfMove)
    }

    private static func createIfMissing(
        _ parent: Cgroup, _ name: String
    ) throws(SystemCallFailure) {
        do {
            try parent.createChild(name)
        } catch {
            guard (try? parent.open(name)) != nil else { throw error }
        }
    }

    /// The directory that contains the cgroups of the runs.
    let runsDirectory: String

    /// Kills the runs of a previous guard, whose cgroup may differ from this guard's (G8).
    ///
    /// - Parameter runsDirectory: The directory that the previous guard recorded in its state file.
    /// - Throws: `GuardStartupError` if this guard cannot kill the processes in that cgroup.
    static func killPreviousRuns(_ runsDirectory: String) throws(GuardStartupError) {
        let suffix = "/runs"
        guard runsDirectory.hasPrefix("/"), runsDirectory.hasSuffix(suffix),
            Cgroup.isCgroup(runsDirectory)
        else {
            return
        }
        let path = runsDirectory.dropLast(suffix.count)
        do {
            let home = try Cgroup.open(String(path))
            // If the lock is taken, a live guard with another socket uses this cgroup.
            guard let runs = try? home.open("runs"), let lock = try? runs.lock() else { return }
            defer { withExtendedLifetime(lock) {} }
            try Self.killAndRemoveChildren(runs)
            Self.awaitSentinel(in: home)
            let name = path.split(separator: "/").last.map(String.init) ?? ""
            // The removal fails harmlessly if the cgroup still contains a process.
            try? Cgroup.open(path.dropLast(name.count) + "").remove(name)
        } catch {
            if error.isCgroupRemoved { return }
            throw .system("cannot empty the cgroup \(runsDirectory) of a previous guard", error)
        }
    }

    /// Kills and removes every cgroup below `parent` (G8).
    ///
    /// A cgroup whose processes are stuck is left in place.
    static func killAndRemoveChildren(_ parent: Cgroup) throws(SystemCallFailure) {
        let names = parent.children()
        guard !names.isEmpty else { return }
        GuardLog.write("killing processes left by a previous guard", ["groups": "\(names.count)"])
        try Self.killAndRemove(names, in: parent)
    }

    private static func killAndRemove(
        _ names: [String], in parent: Cgroup
    ) throws(SystemCallFailure) {
        var remaining = names
        var staleWait = PreviousGuardProcessWait()
        while true {
            var next: [String] = []
            // Open one cgroup at a time, because there may be more cgroups than available
            // descriptors.
            for name in remaining where try !Self.killOrRemove(name, in: parent) {
                next.append(name)
            }
            guard !next.isEmpty else { return }
            remaining = next
            func survivors() -> [Int32] {
                next.flatMap { name in (try? parent.open(name)).map(Self.processes) ?? [] }
            }
            if staleWait.hasTimedOut, survivors().allSatisfy(ProcStat.isDying) {
                return PreviousGuardProcessWait.logStartingAnyway(survivors())
            }
            staleWait.wait(for: survivors)
        }
    }

    /// Kills the cgroup `name` if it is populated, and otherwise removes it.
    ///
    /// - Returns: Whether the cgroup no longer exists.
    private static func killOrRemove(
        _ name: String, in parent: Cgroup
    ) throws(SystemCallFailure) -> Bool {
        do throws(SystemCallFailure) {
            let group = try parent.open(name)
            guard group.state?.contains(.populated) == false else {
                try group.kill()
                return false
            }
            try parent.remove(name)
            return true
        } catch {
            if error.isCgroupRemoved { return true }
            // EBUSY means that a process has just moved into the cgroup.
            guard error.errorNumber == 16 else { throw error }
            return false
        }
    }

    /// Returns the PIDs in the cgroup and its descendants.
    private static func processes(_ group: Cgroup) -> [Int32] {
        group.processes()
            + group.children().flatMap { name in
                (try? group.open(name)).map(Self.processes) ?? []
            }
    }

    /// Moves the guard into a new leaf cgroup, whose kill counter equals that of other new cgroups.
    ///
    /// An old leaf that contains a stuck process is reused. The probe then determines how children
    /// must be placed.
    private static func moveGuard(_ home: Cgroup) throws(SystemCallFailure) {
        Self.awaitSentinel(in: home)
        try Self.killAndRemove(home.children().filter { name in name == "guard" }, in: home)
        try Self.createIfMissing(home, "guard")
        try home.open("guard").enter()
    }

    func makeCgroup(_ name: String, launchNumber: Int32) throws(SystemCallFailure) -> ChildCgroup {
        self.retryRemovals()
        try self.runs.createChild(name)
        return ChildCgroup(name: name, launchNumber: launchNumber, group: try self.runs.open(name))
    }

    func containsMainProcess(_ child: SupervisedProcessTree) -> Bool? {
        guard child.cgroup.path == nil else { return child.cgroup.containsProcess(child.processID) }
        return CgroupPath.isProcess(child.processID, under: self.runsPath, name: child.cgroup.name)
    }

    func placement(_ cgroup: ChildCgroup) throws(SystemCallFailure) -> ChildLauncher.CgroupPlacement
    {
        guard let group = cgroup.group else { return .inherited }
        return self.usesSelfMove
            ? .selfMove(try group.openProcsFile()) : .cloneInto(group)
    }

    func environmentTag(_ cgroup: ChildCgroup) -> String? {
        self.escapedProcesses.environmentTag(cgroup)
    }

    func enablePlacementFallback() -> Bool {
        guard !self.usesSelfMove else { return false }
        self.usesSelfMove = true
        GuardLog.write("falling back to moving new processes into their cgroups")
        return true
    }

    func register(_ child: SupervisedProcessTree) { self.escapedProcesses.register(child) }

    func forgetMainProcess(of child: SupervisedProcessTree) {
        self.escapedProcesses.forgetMainProcess(of: child)
    }

    func launch(ofOrphan processID: Int32) -> Int32? {
        guard let path = CgroupPath.path(ofProcess: processID), path.hasPrefix(self.runsPath + "/")
        else { return nil }
        // The name of a run's cgroup ends with its launch number.
        let name = path.dropFirst(self.runsPath.count + 1).prefix { $0 != "/" }
        return name.split(separator: ".").last.flatMap { UInt32($0) }.map(Int32.init(bitPattern:))
    }

    func exemptSentinel(_ processID: Int32?) { self.escapedProcesses.exemptSentinel(processID) }

    func signal(_ child: SupervisedProcessTree, _ signalNumber: Int32) {
        child.cgroup.group?.signal(signalNumber)
        self.escapedProcesses.signal(child, signalNumber)
    }

    func kill(_ child: SupervisedProcessTree) {
        do {
            try child.cgroup.group?.kill()
            // A process needs CPU time to exit, and its key stays in use until then.
            child.cgroup.group?.removeCPULimit()
        } catch  where error.isCgroupRemoved {
            // It is empty.
        } catch {
            GuardLog.write(
                "cannot kill a cgroup", ["group": child.cgroup.name, "error": error.why])
        }
        self.escapedProcesses.signal(child, 9)
    }

    func setFrozen(_ child: SupervisedProcessTree, _ isFrozen: Bool) {
        do {
            try child.cgroup.group?.setFrozen(isFrozen)
        } catch {
            guard !error.isCgroupRemoved else { return }
            GuardLog.write(
                "cannot freeze or thaw a cgroup", ["group": child.cgroup.name, "error": error.why])
        }
    }

    func state(_ child: SupervisedProcessTree) -> Cgroup.State? { child.cgroup.group?.state }

    func isHalted(_ child: SupervisedProcessTree) -> Bool {
        // Look outside first, because `hf-exec` can move a process into the cgroup at any time (G32).
        guard child.attachment != nil || self.escapedProcesses.isHalted(child) else { return false }
        // After a successful write to cgroup.kill, every process in the group has SIGKILL pending.
        let isKilled =
            self.state(child)?.contains(.populated) == false
            || (try? child.cgroup.group?.kill()) != nil
        guard isKilled, child.attachment != nil else { return isKilled }
        // A lock holder is not a descendant of the guard, and may have left its cgroup.
        return ProcStat.hasExited(child.pidfd) || ProcStat.isQuiescent(child.processID)
    }

    func processes(_ child: SupervisedProcessTree) -> [Int32] {
        (child.cgroup.group.map { Self.processes($0) } ?? [])
            + self.escapedProcesses.processes(child)
    }

    func findStray(of child: SupervisedProcessTree) -> Int32? {
        var queue = [child.processID][...]
        for _ in 0..<8 {
            guard let pid = queue.popFirst() else { break }
            // A process that is exiting may already have left its cgroup.
            if CgroupPath.isProcess(pid, under: self.runsPath, name: child.cgroup.name) == false,
                !ProcStat.isDying(pid)
            {
                return pid
            }
            queue += CurrentProcess.children(of: pid, upTo: 8)
        }
        return nil
    }

    func takeKilledOrphan() -> Int32? { self.escapedProcesses.takeKilledOrphan() }

    func checkForEscapes() { self.escapedProcesses.checkOrphans() }

    func escapeStatus(of child: SupervisedProcessTree) -> CgroupEscapeStatus {
        self.escapedProcesses.escapeStatus(of: child)
    }

    func hasEscaped(_ child: SupervisedProcessTree) -> Bool? {
        self.escapedProcesses.hasEscaped(child)
    }

    var isScanning: Bool { self.escapedProcesses.isScanning }

    func continueScan() { self.escapedProcesses.continueScan() }

    func invalidateScan() { self.escapedProcesses.invalidateScan() }

    func release(_ cgroup: ChildCgroup, processID: Int32) {
        self.escapedProcesses.release(cgroup, processID: processID)
        if !self.remove(cgroup.name) { self.pendingRemovals.append(cgroup.name) }
    }

    /// Removes the cgroup of a run.
    ///
    /// - Returns: Whether the cgroup no longer exists. It may have been removed together with its
    ///   parent.
    private func remove(_ name: String) -> Bool {
        do {
            try self.runs.remove(name)
            return true
        } catch {
            return error.isCgroupRemoved
        }
    }

    private func retryRemovals() {
        guard !self.pendingRemovals.isEmpty else { return }
        self.pendingRemovals.removeAll(where: self.remove)
    }

    func tearDown() {
        self.retryRemovals()
        do {
            if (try? self.parentCgroup.enter()) == nil {
                // A cgroup accepts no process while it has controllers for its children.
                for level in [self.runs, self.guardRoot, self.parentCgroup] {
                    level.setChildControllers(enabled: false)
                }
                try self.parentCgroup.enter()
            }
            // On a busy host, the killed sentinel and helpers may not have exited yet.
            Self.awaitSentinel(in: self.guardRoot, for: .seconds(1))
            try self.parentCgroup.remove(self.name)
        } catch {
            GuardLog.write("cannot remove the guard's cgroup", ["error": error.why])
        }
    }
}
