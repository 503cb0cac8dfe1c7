import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Tracks process trees by scanning /proc, on hosts without writable cgroups.
///
/// In the class `subreaper`, the guard adopts orphans. An orphan is assigned to a run by its
/// process session, by either form of its tag, or by its timer slack. An orphan with none of these is killed and
/// reported, and no run counts as finished until it is gone. Processes in the guard's own session are
/// exempt, because they were started before this process executed the guard. In the class `group`,
/// only the process group is tracked.
///
/// Both classes signal one process at a time, so a tree that forks fast enough can escape.
/// `holdfast status --verbose` shows the class (G9).
final class ProcScanContainment: ContainmentStrategy {
    let containment: Containment
    let requiresPolling = true

    /// The label of a process that belongs to no run.
    private static let noRun = Int32.min
    /// The label of a process whose run is unknown, so that it counts toward every run.
    private static let anyRun = Int32.min + 1
    /// The label of a process that has not been classified yet.
    private static let unlabeled = Int32.min + 2
    private static let sigstop: Int32 = 19
    private static let sigcont: Int32 = 18
    private static let sigkill: Int32 = 9
    /// The maximum time that one scan may spend on classifying new orphans.
    private static let orphanBudget = Duration.milliseconds(30)

    /// All processes, each labeled with its launch number, `noRun` or `anyRun`.
    private let table: ProcessTable
    private let guardID = CurrentProcess.processID
    /// The guard's process session.
    ///
    /// No process of a run can be in it, because each run starts its own session and a process
    /// cannot join an existing one.
    private let guardSession = CurrentProcess.session()
    private let guardTag: RunEnvironmentTag
    /// The live launch numbers, by the soft `RLIMIT_LOCKS` of their processes.
    private var launches: [UInt64: Int32] = [:]
    private var killedOrphan: Int32?
    /// Maps the PID of each main process to its launch number.
    ///
    /// An entry is removed when the process is reaped, because the kernel may then reuse the PID.
    private var launchesByMainPID: [Int32: Int32] = [:]
    /// Maps the session and process group ID that each main process created to its launch number.
    ///
    /// The session and the group outlive the main process.
    private var launchesByGroupID: [Int32: Int32] = [:]
    /// The PID of the sentinel, which belongs to no run but must not be killed, or 0 if there is
    /// none.
    private var sentinelID: Int32 = 0
    /// When each orphan's environment was first found to be unreadable.
    private var unreadableSince: [Int32: ClockReading] = [:]
    /// The launch number from each orphan's tag, with the orphan's session at
    /// the time.
    private var orphanTags: [Int32: (launch: Int32, session: Int32)] = [:]
    /// The table indexes of the processes with each label, except `noRun`.
    private var members: [Int32: [Int]] = [:]
    private var isScanCurrent = false
    /// Returns whether a process is in the cgroup of the runs, in which case the scan ignores it.
    private let isInCgroup: (Int32) -> Bool

    /// Creates the strategy and kills the processes that a previous guard left.
    ///
    /// - Parameters:
    ///   - containment: `subreaper` or `group`.
    ///   - tag: The tag of this guard.
    ///   - previousTag: The tag of the previous guard, whose runs are killed.
    /// - Throws: `GuardStartupError` if /proc cannot be read.
    convenience init(
        _ containment: Containment, _ tag: RunEnvironmentTag, after previousTag: RunEnvironmentTag
    ) throws(GuardStartupError) {
        do {
            try self.init(inheriting: containment, tag)
        } catch {
            throw .system("cannot inspect processes", error)
        }
        self.killTagged(previousTag)
    }

    /// Creates the strategy without killing any process, as is required after a re-exec.
    ///
    /// - Parameters:
    ///   - containment: `subreaper` or `group`.
    ///   - tag: The tag of this guard.
    ///   - isInCgroup: Returns whether a cgroup contains a process. It must not allocate.
    /// - Throws: `SystemCallFailure` if /proc cannot be read.
    init(
        inheriting containment: Containment, _ tag: RunEnvironmentTag,
        isInCgroup: @escaping (Int32) -> Bool = { _ in false }
    ) throws(SystemCallFailure) {
        self.containment = containment
        self.isInCgroup = isInCgroup
        self.guardTag = tag
        self.table = try ProcessTable()
        if containment == .subreaper { try CurrentProcess.becomeSubreaper() }
    }

    var serialized: SerializedGuardState.Strategy { .procScan }

    /// Kills the processes that have a previous guard's tag, and waits for them to exit (G8).
    ///
    /// The wait is bounded, because any user can copy both forms of the tag (G14).
    func killTagged(_ previousTag: RunEnvironmentTag) {
        self.killProcesses { index in
            self.table[index].processID == self.guardID
                ? false : self.table.isTagged(index, previousTag)
        }
    }

    /// Kills the matching processes until a scan finds none or `PreviousGuardProcessWait.timeout`
    /// has elapsed.
    ///
    /// - Parameter matches: Returns whether to kill the process at a table index, or `nil` if that
    ///   is not known yet.
    private func killProcesses(_ matches: (_ index: Int) -> Bool?) {
        var staleWait = PreviousGuardProcessWait()
        while true {
            self.table.refresh()
            var found: [Int32] = []
            for index in 0..<self.table.count where !self.table[index].isDead {
                // A process that this user may not kill must not prevent the guard from starting.
                let remains = matches(index).map { $0 && self.table.kill(index) } ?? true
                if remains { found.append(self.table[index].processID) }
            }
            guard !found.isEmpty || !self.table.isComplete else { return }
            guard !staleWait.hasTimedOut else {
                return PreviousGuardProcessWait.logStartingAnyway(found)
            }
            staleWait.wait { found }
        }
    }

    /// Kills the descendants of this process, regardless of their run, and all processes tagged
    /// with `name`.
    ///
    /// The sentinel is exempt. After this process exits, it kills the lock holders that were
    /// registered with it.
    static func killAll(name: String) throws(GuardStartupError) {
        let tag = RunEnvironmentTag(name: name, incarnation: nil)
        let strategy = try ProcScanContainment(.subreaper, tag, after: tag)
        strategy.killProcesses { index in
            guard let top = strategy.childOfGuard(above: index) else { return false }
            return strategy.table[top].session != strategy.guardSession
                && !strategy.isSentinel(index)
        }
    }

    private func isSentinel(_ index: Int) -> Bool {
        let process = self.table[index]
        return process.parent == self.guardID && Sentinel.isSentinel(process.processID)
            && self.table.isTagged(index, self.guardTag) != true
    }

    func makeCgroup(_ name: String, launchNumber: Int32) -> ChildCgroup {
        ChildCgroup(name: name, launchNumber: launchNumber, group: nil)
    }

    /// Always returns `true`, because the main process is tracked by its PID and cannot leave the
    /// process group that it leads.
    func containsMainProcess(_ child: SupervisedProcessTree) -> Bool? { true }

    func placement(_ cgroup: ChildCgroup) -> ChildLauncher.CgroupPlacement { .inherited }

    func environmentTag(_ cgroup: ChildCgroup) -> String? {
        self.guardTag.environmentEntry(launch: cgroup.launchNumber)
    }

    func enablePlacementFallback() -> Bool { false }

    func register(_ child: SupervisedProcessTree) {
        self.launches[self.guardTag.rlimitValue(launch: child.cgroup.launchNumber)] =
            child.cgroup.launchNumber
        self.launchesByGroupID[child.processID] = child.cgroup.launchNumber
        if !child.hasExited { self.launchesByMainPID[child.processID] = child.cgroup.launchNumber }
    }

    func forgetMainProcess(of child: SupervisedProcessTree) {
        self.launchesByMainPID[child.processID] = nil
    }

    func launch(ofOrphan processID: Int32) -> Int32? {
        self.launchesByGroupID[CurrentProcess.session(of: processID)]
            ?? self.orphanTags[processID]?.launch
    }

    private func isLive(_ launch: Int32) -> Bool {
        self.launches[self.guardTag.rlimitValue(launch: launch)] == launch
    }

    func takeKilledOrphan() -> Int32? { self.killedOrphan.take() }

    func exemptSentinel(_ processID: Int32?) {
        self.sentinelID = processID ?? 0
    }

    func release(_ cgroup: ChildCgroup, processID: Int32) {
        self.launches[self.guardTag.rlimitValue(launch: cgroup.launchNumber)] = nil
        // A later launch may have reused the PID.
        if self.launchesByMainPID[processID] == cgroup.launchNumber {
            self.launchesByMainPID[processID] = nil
        }
        if self.launchesByGroupID[processID] == cgroup.launchNumber {
            self.launchesByGroupID[processID] = nil
        }
    }

    func tearDown() {}

    func invalidateScan() {
        self.isScanCurrent = false
    }

    func signal(_ child: SupervisedProcessTree, _ signalNumber: Int32) {
        // Signal the process group first, because the scan below is slower. The group ID cannot be
        // reused until the main process is reaped.
        if !child.hasExited { CurrentProcess.signalGroup(child.processID, signalNumber) }
        self.scanIfOutdated()
        self.table.signal(tree: self.members[child.cgroup.launchNumber] ?? [], signalNumber)
    }

    func kill(_ child: SupervisedProcessTree) {
        self.signal(child, Self.sigkill)
    }

    func setFrozen(_ child: SupervisedProcessTree, _ isFrozen: Bool) {
        self.signal(child, isFrozen ? Self.sigstop : Self.sigcont)
    }

    func state(_ child: SupervisedProcessTree) -> Cgroup.State? {
        self.scanIfOutdated()
        guard self.table.isComplete(since: child.changedAt) else { return nil }
        var state: Cgroup.State = .frozen
        let members = [
            self.members[child.cgroup.launchNumber] ?? [], self.members[Self.anyRun] ?? [],
        ]
        for index in members.joined() where state != .populated {
            let process = self.table[index]
            if !process.isDead { state.insert(.populated) }
            if !process.isQuiescent { state.remove(.frozen) }
        }
        return state
    }

    func isHalted(_ child: SupervisedProcessTree) -> Bool {
        self.state(child)?.contains(.frozen) == true
    }

    func processes(_ child: SupervisedProcessTree) -> [Int32] {
        self.scanIfOutdated()
        return (self.members[child.cgroup.launchNumber] ?? []).compactMap {
            self.table[$0].isDead ? nil : self.table[$0].processID
        }
    }

    /// The number of main processes that have not been reaped.
    var mainProcessCount: Int { self.launchesByMainPID.count }

    /// Returns whether a child of the guard is a main process, the sentinel or a member of the
    /// guard's session, and so is not an orphan.
    func isKnown(_ processID: Int32) -> Bool {
        self.launchesByMainPID[processID] != nil || processID == self.sentinelID
            || CurrentProcess.session(of: processID) == self.guardSession
    }

    func findStray(of child: SupervisedProcessTree) -> Int32? { nil }

    func checkForEscapes() {}

    func escapeStatus(of child: SupervisedProcessTree) -> CgroupEscapeStatus {
        self.state(child).map { $0.contains(.populated) ? .escaped : .notEscaped } ?? .undecided
    }

    /// Always returns `false`, because `state` already includes all processes of a run.
    func hasEscaped(_ child: SupervisedProcessTree) -> Bool? { false }

    var isScanning: Bool { self.table.isScanning }

    func continueScan() {
        if self.isScanning { self.scanSlice() }
    }

    /// Starts a scan of /proc, at most once per iteration of the event loop.
    private func scanIfOutdated() {
        guard !self.isScanCurrent, !self.isScanning else { return }
        self.isScanCurrent = true
        self.scanSlice()
    }

    /// Reads one slice of /proc.
    ///
    /// When the scan finishes, it labels each process with its launch number.
    private func scanSlice() {
        guard self.table.scanSlice(isExcluded: self.isInCgroup) else { return }
        let budget = Clocks.read().advanced(by: Self.orphanBudget)
        self.unreadableSince = self.unreadableSince.filter { self.table.index(of: $0.key) != nil }
        self.orphanTags = self.orphanTags.filter { self.table.index(of: $0.key) != nil }
        self.members.removeAll(keepingCapacity: true)
        for index in 0..<self.table.count { self.table.setLabel(index, Self.unlabeled) }
        for index in 0..<self.table.count where !self.table[index].isExcluded {
            let process = self.table[index]
            // A main process stays in the guard's process group until it creates its own.
            let owner =
                self.containment == .group
                ? self.launchesByMainPID[process.processID] ?? self.launchesByGroupID[process.group]
                    ?? Self.noRun
                : self.label(index, until: budget)
            if owner != Self.noRun { self.members[owner, default: []].append(index) }
        }
    }

    /// Labels a process and its ancestors with the launch number of the guard's child that they
    /// descend from.
    private func label(_ start: Int, until budget: ClockReading) -> Int32 {
        func parent(of index: Int) -> Int? {
            let number = self.table[index].parent
            return number > 1 && number != self.guardID ? self.table.index(of: number) : nil
        }
        var (top, depth) = (start, 0)
        // Limit the depth, because reused PIDs can form a cycle.
        while self.table.label(top) == Self.unlabeled, depth < self.table.count,
            let next = parent(of: top)
        {
            (top, depth) = (next, depth + 1)
        }
        var owner = self.table.label(top)
        if owner == Self.unlabeled {
            let isChild = self.table[top].parent == self.guardID
            owner = (isChild ? self.launch(of: top, until: budget) : nil) ?? Self.noRun
        }
        var next: Int? = start
        while let index = next, self.table.label(index) == Self.unlabeled {
            self.table.setLabel(index, owner)
            next = parent(of: index)
        }
        return owner
    }

    /// Returns the index of the guard's child that is the given process or one of its ancestors.
    private func childOfGuard(above start: Int) -> Int? {
        var index = start
        for _ in 0..<self.table.count {
            let process = self.table[index]
            if process.parent == self.guardID { return index }
            guard process.parent > 1, let parent = self.table.index(of: process.parent) else {
                return nil
            }
            index = parent
        }
        return nil
    }

    private func launch(of index: Int, until budget: ClockReading) -> Int32? {
        let process = self.table[index]
        if let launch = self.launchesByMainPID[process.processID] { return launch }
        if process.processID == self.sentinelID || process.session == self.guardSession {
            return nil
        }
        // After a main process is reaped, a session with its ID may belong to a later process.
        if let launch = self.launchesByMainPID[process.session] { return launch }
        let sessionLaunch = self.launchesByGroupID[process.session]
        if let cached = self.orphanTags[process.processID], cached.session == process.session,
            self.isLive(cached.launch)
        {
            return cached.launch
        }
        let now = Clocks.read()
        guard !now.hasReached(budget) else { return sessionLaunch ?? Self.anyRun }
        // A process can clear its environment, and reading another user's needs CAP_SYS_PTRACE.
        if let launch = self.launches[self.table.rlimitTag(index)] {
            self.orphanTags[process.processID] = (launch, process.session)
            return launch
        }
        switch self.table.lookUpTag(index, self.guardTag) {
        case .run(let launch, let incarnation):
            if incarnation == self.guardTag.incarnation, self.isLive(launch) {
                self.orphanTags[process.processID] = (launch, process.session)
                return launch
            }
        case .untagged: self.unreadableSince[process.processID] = nil
        case .pending:
            if let sessionLaunch { return sessionLaunch }
            let since = self.unreadableSince[process.processID] ?? now
            self.unreadableSince[process.processID] = since
            if now.holderElapsed(since: since) < ProcessTable.execTimeout { return Self.anyRun }
        }
        if let sessionLaunch { return sessionLaunch }
        if process.isExcluded { return nil }
        let slack = ProcFile.text(of: "/proc/\(process.processID)/timerslack_ns", limit: 32)
        let candidates = self.launches.values.filter {
            slack == "\(RunEnvironmentTag.timerSlack(launch: $0))\n"
        }
        if candidates.count == 1 {
            self.orphanTags[process.processID] = (candidates[0], process.session)
            return candidates[0]
        }
        // Fail closed by killing a process that cannot be assigned to a run. The guard then adopts
        // its children and classifies them.
        guard !process.isDead else { return Self.anyRun }
        guard self.table.signal(index, Self.sigkill) else { return nil }
        if !process.isDying { self.killedOrphan = process.processID }
        return Self.anyRun
    }
}
