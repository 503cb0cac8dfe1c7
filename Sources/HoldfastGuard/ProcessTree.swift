import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Trees found by looking through /proc, for hosts without writable control groups.
///
/// With `subreaper`, orphans become the guard's children. An orphan belongs to the run that its
/// process session or the mark in its environment names. One that shows neither is killed whenever
/// a tree is looked at, and until it is gone no run counts as ended. Processes in the guard's own
/// process session are spared: whoever became the guard had started them. With `group`, only the
/// process group counts. Both signal one process after the other: a tree that forks faster than that
/// escapes, and status says so (G9).
final class ProcessTree: ChildTree {
    let containment: Containment
    let mustBePolled = true

    /// The label of a process that belongs to no run.
    private static let noRun = Int32.min
    /// The label of a process that may belong to any run.
    private static let anyRun = Int32.min + 1
    private static let stop: Int32 = 19
    private static let resume: Int32 = 18
    private static let end: Int32 = 9
    /// How long a starting guard waits for processes that have only the limit mark.
    private static let limitMarkTimeout = Duration.seconds(2)

    /// All processes, each labelled with the launch that it belongs to, `noRun` or `anyRun`.
    private let table: ProcessTable
    private let guardID = ThisProcess.processID
    /// The process session of the guard, which no process of a run is in: each run begins one of its
    /// own, and a process can leave its session only for a new one.
    private let ownSession = ThisProcess.session()
    private let ownMark: RunMark
    private var launches: Set<Int32> = []
    /// Launches by the numbers of their main processes, until those are reaped and the kernel may
    /// use the numbers again.
    private var mains: [Int32: Int32] = [:]
    /// Launches by the process session and group that each main process began, which outlive it.
    private var groups: [Int32: Int32] = [:]
    /// The sentinel, which belongs to no run and is not killed for that; 0 for none.
    private var spared: Int32 = 0
    /// The process last seen in the middle of an exec, and since when.
    private var executing = (number: Int32(0), since: Clocks.read())
    private var isFresh = false
    /// Whether a control group holds a process, which is then none of this tree's.
    private let isInCgroup: (Int32) -> Bool

    /// - Parameters:
    ///   - containment: `subreaper` or `group`.
    ///   - mark: The mark of this guard.
    ///   - earlier: The mark of the last guard, whose runs are ended.
    /// - Throws: `GuardFailure`: /proc cannot be read.
    convenience init(
        _ containment: Containment, _ mark: RunMark, after earlier: RunMark
    ) throws(GuardFailure) {
        do {
            try self.init(inheriting: containment, mark)
        } catch {
            throw .system("cannot look at processes", error)
        }
        self.empty(earlier)
    }

    /// Goes on with the runs of an earlier image of the guard's program.
    ///
    /// - Parameters:
    ///   - containment: `subreaper` or `group`.
    ///   - mark: The mark of this guard.
    ///   - isInCgroup: Whether a control group holds a process; allocates nothing.
    /// - Throws: /proc cannot be read.
    init(
        inheriting containment: Containment, _ mark: RunMark,
        isInCgroup: @escaping (Int32) -> Bool = { _ in false }
    ) throws(SystemCallFailure) {
        self.containment = containment
        self.isInCgroup = isInCgroup
        self.ownMark = mark
        self.table = try ProcessTable()
        if containment == .subreaper { try ThisProcess.becomeSubreaper() }
    }

    var saved: SavedGuard.Tree { .processes }

    /// G8: kills the processes that have a mark of an earlier guard, and waits for their end.
    ///
    /// Any user can copy the limit mark, so only the environment entry is waited for indefinitely.
    func empty(_ earlier: RunMark) {
        let start = Clocks.read()
        self.end { index in
            guard self.table[index].number != self.guardID, self.table.isMarked(index, earlier)
            else { return false }
            if Clocks.read().holderElapsed(since: start) < Self.limitMarkTimeout
                || self.table.hasEntry(index, of: earlier, within: .zero) == true
            {
                return true
            }
            self.table.signal(index, Self.end)
            return false
        }
    }

    /// Kills until a look finds nothing more.
    private func end(_ isConcerned: (_ index: Int) -> Bool) {
        var obstacle = Obstacle()
        while true {
            self.table.refresh()
            var found: [Int32] = []
            for index in 0..<self.table.count
            where !self.table[index].isDead && isConcerned(index) {
                // A process that this user may not kill must not keep this guard from starting.
                if self.table.kill(index) { found.append(self.table[index].number) }
            }
            guard !found.isEmpty || !self.table.isComplete else { return }
            obstacle.wait { found.isEmpty ? nil : found }
        }
    }

    /// Kills the descendants of this process, whatever run they are of, and what bears the mark of
    /// `name`.
    ///
    /// A sentinel is spared: once this process has ended, it ends what it was told of, then itself.
    static func endEverything(name: String) throws(GuardFailure) {
        let mark = RunMark(name: name, incarnation: nil)
        let tree = try ProcessTree(.subreaper, mark, after: mark)
        tree.end { index in
            guard let top = tree.childOfGuard(above: index) else { return false }
            return tree.table[top].session != tree.ownSession && !tree.isSentinel(index)
        }
    }

    private func isSentinel(_ index: Int) -> Bool {
        let process = self.table[index]
        return process.parent == self.guardID && Sentinel.isOne(process.number)
            && !self.table.isMarked(index, self.ownMark)
    }

    func makeCgroup(_ name: String, number: Int32) -> ChildCgroup {
        ChildCgroup(name: name, number: number, group: nil)
    }

    func moveIntoCgroup(_ processID: Int32, _ name: String, number: Int32) -> ChildCgroup? { nil }

    func cgroup(of processID: Int32) -> String? { nil }

    /// The main process is found by its number, and can't leave the process group that it leads.
    func holdsMain(_ child: Child) -> Bool? { true }

    func birthplace(_ cgroup: ChildCgroup) -> ChildLauncher.Birthplace { .here }

    func mark(_ cgroup: ChildCgroup) -> String? { self.ownMark.text(launch: cgroup.number) }

    func distrustBirth() -> Bool { false }

    func admit(_ child: Child) {
        self.launches.insert(child.cgroup.number)
        self.groups[child.processID] = child.cgroup.number
        if !child.hasEnded { self.mains[child.processID] = child.cgroup.number }
    }

    func forgetMain(of child: Child) {
        self.mains[child.processID] = nil
    }

    func spare(_ processID: Int32?) {
        self.spared = processID ?? 0
    }

    func release(_ cgroup: ChildCgroup, processID: Int32) {
        self.launches.remove(cgroup.number)
        // A later launch may have that number by now.
        if self.mains[processID] == cgroup.number { self.mains[processID] = nil }
        if self.groups[processID] == cgroup.number { self.groups[processID] = nil }
    }

    func tearDown() {}

    func beginRound() {
        self.isFresh = false
    }

    func signal(_ child: Child, _ number: Int32) {
        // The group gets the signal at once, the walk below takes longer. The number is ours until
        // the main process is reaped.
        if !child.hasEnded { ThisProcess.signalGroup(child.processID, number) }
        self.look()
        for index in 0..<self.table.count where self.table.label(index) == child.cgroup.number {
            self.table.signal(index, number)
        }
    }

    func kill(_ child: Child) {
        self.signal(child, Self.end)
    }

    func setFrozen(_ child: Child, _ isFrozen: Bool) {
        self.signal(child, isFrozen ? Self.stop : Self.resume)
    }

    func state(_ child: Child) -> ControlGroup.State? {
        self.look()
        guard self.table.isComplete else { return nil }
        var state: ControlGroup.State = .frozen
        for index in 0..<self.table.count {
            let owner = self.table.label(index)
            guard owner == child.cgroup.number || owner == Self.anyRun else { continue }
            let process = self.table[index]
            if !process.isDead { state.insert(.populated) }
            if !process.isQuiet { state.remove(.frozen) }
        }
        return state
    }

    func isHalted(_ child: Child) -> Bool { self.state(child)?.contains(.frozen) == true }

    func count(_ child: Child) -> Int {
        self.look()
        return (0..<self.table.count).count { index in
            self.table.label(index) == child.cgroup.number && !self.table[index].isDead
        }
    }

    /// Whether a child of the guard is the main process of a run, or of no run at all.
    func isKnown(_ processID: Int32) -> Bool {
        self.mains[processID] != nil || processID == self.spared
            || ThisProcess.session(of: processID) == self.ownSession
    }

    func beginProof() {}

    /// None, because `state` counts the processes of a run wherever they are.
    func escape(of child: Child) -> Escape { .none }
    func hasEscaped(_ child: Child) -> Bool { false }

    /// Looks through /proc once a round and labels each process with its launch.
    private func look() {
        guard !self.isFresh else { return }
        self.isFresh = true
        self.table.refresh()
        for index in 0..<self.table.count {
            let owner =
                self.containment == .group
                ? self.groups[self.table[index].group] : self.launchOfTree(index)
            self.table.setLabel(index, owner ?? Self.noRun)
        }
    }

    private func launchOfTree(_ start: Int) -> Int32? {
        guard let top = self.childOfGuard(above: start), !self.isInCgroup(self.table[start].number)
        else { return nil }
        return self.launch(of: top)
    }

    /// Finds the child of the guard that a process descends from, or is.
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

    private func launch(of index: Int) -> Int32? {
        let process = self.table[index]
        if let launch = self.mains[process.number] { return launch }
        if process.number == self.spared || process.session == self.ownSession { return nil }
        // Once a main process is reaped, a session of its number may be that of a later process.
        if let launch = self.mains[process.session] { return launch }
        let ofSession = self.groups[process.session]
        switch self.table.mark(index, self.ownMark) {
        case .run(let launch, let incarnation):
            if self.executing.number == process.number { self.executing.number = 0 }
            if incarnation == self.ownMark.incarnation, self.launches.contains(launch) {
                return launch
            }
        case .none: break
        case .notYet:
            if let ofSession { return ofSession }
            let now = Clocks.read()
            if self.executing.number != process.number { self.executing = (process.number, now) }
            if now.holderElapsed(since: self.executing.since) < ProcessTable.executingLimit {
                return Self.anyRun
            }
        }
        if let ofSession { return ofSession }
        if self.isInCgroup(process.number) { return nil }
        // A process that no run can be found for is killed, to fail closed. Its children fall to
        // the guard and are looked at then.
        return process.isDead || self.table.signal(index, Self.end) ? Self.anyRun : nil
    }
}
