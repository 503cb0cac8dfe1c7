import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Supervises lock holders that have no cgroup.
///
/// The attached process is tracked by its pidfd, and its descendants by scanning /proc.
///
/// A descendant that outlives its parent can no longer be found. The containment class is therefore
/// `group` (G9).
final class AttachedProcessTrees {
    private static let sigstop: Int32 = 19
    private static let sigcont: Int32 = 18
    private static let sigkill: Int32 = 9

    /// The table of all processes.
    ///
    /// It is allocated for the first attachment that needs it.
    private var table: ProcessTable?
    private var isScanCurrent = false
    /// The generation of the tree in which each process was killed, by PID.
    ///
    /// A killed process leaves its tree if its parent exits first, and may still be in a system
    /// call.
    private var killed: [Int32: UInt32] = [:]

    /// Allocates the process table in advance, because it is large.
    func prepare() throws(SystemCallFailure) {
        if self.table == nil { self.table = try ProcessTable() }
    }

    func invalidateScan() {
        self.isScanCurrent = false
    }

    var isScanning: Bool { self.table?.isScanning ?? false }

    /// Reads the next slice of the /proc scan in progress (G12).
    func continueScan() {
        if self.isScanning { self.table?.scanSlice() }
    }

    func signal(_ child: SupervisedProcessTree, _ signalNumber: Int32) {
        guard let table = self.scanIfOutdated() else {
            if !child.hasExited { ChildReaper.signal(child.pidfd, signalNumber) }
            return
        }
        // The children of a killed process leave the tree. Only stop the process until a scan has
        // found them.
        let isTreeUnknown =
            signalNumber == Self.sigkill && (table.isScanning || table.isComplete)
            && !table.isComplete(since: child.changedAt)
        let signalNumber = isTreeUnknown ? Self.sigstop : signalNumber
        if !child.hasExited { ChildReaper.signal(child.pidfd, signalNumber) }
        let isStopSignal = ![Self.sigstop, Self.sigcont, Self.sigkill].contains(signalNumber)
        let others = self.members(of: child, table).filter { index in
            !isStopSignal || table[index].processID != child.processID
        }
        self.signal(others, of: child, table, signalNumber)
    }

    private func signal(
        _ members: [Int], of child: SupervisedProcessTree, _ table: ProcessTable,
        _ signalNumber: Int32
    ) {
        table.signal(tree: members, signalNumber)
        guard signalNumber == Self.sigkill else { return }
        self.killed = self.killed.filter { table.index(of: $0.key) != nil }
        for index in members { self.killed[table[index].processID] = child.generation }
    }

    func kill(_ child: SupervisedProcessTree) {
        self.signal(child, Self.sigkill)
    }

    /// Kills the descendants of the attached process, and returns whether none was left.
    func killDescendants(of child: SupervisedProcessTree) -> Bool {
        guard let table = self.scanIfOutdated(), table.isComplete(since: child.changedAt) else {
            return false
        }
        let others = self.members(of: child, table).filter {
            table[$0].processID != child.processID && !table[$0].isDead
        }
        self.signal(others, of: child, table, Self.sigkill)
        return others.isEmpty
    }

    func setFrozen(_ child: SupervisedProcessTree, _ isFrozen: Bool) {
        self.signal(child, isFrozen ? Self.sigstop : Self.sigcont)
    }

    /// Returns the state of the child's process tree, or `nil` if no complete, recent scan is
    /// available.
    func state(_ child: SupervisedProcessTree) -> Cgroup.State? {
        // The descendants of a process do not matter while it waits for its lock. Those of a
        // single-process lock matter only once they are being killed.
        guard let attachment = child.attachment, attachment.isHeld,
            attachment.mode != .processOnly || child.isKilled
        else {
            guard !child.hasExited else { return [] }
            return ProcStat.isQuiescent(child.processID) ? [.populated, .frozen] : .populated
        }
        guard let table = self.scanIfOutdated(), table.isComplete(since: child.changedAt) else {
            return nil
        }
        let members = self.members(of: child, table)
        guard members.count <= ProcessTable.signalLimit else { return .populated }
        var state: Cgroup.State = child.hasExited ? .frozen : [.frozen, .populated]
        for index in members {
            if !table[index].isDead { state.insert(.populated) }
            if !table[index].isQuiescent { state.remove(.frozen) }
        }
        return state
    }

    private func scanIfOutdated() -> ProcessTable? {
        guard let table = self.table else { return nil }
        if !self.isScanCurrent, !table.isScanning { table.scanSlice() }
        self.isScanCurrent = true
        return table
    }

    /// Returns the table indexes of the attached process, its descendants, the process group that
    /// it leads, and the former members that were killed and still exist.
    private func members(of child: SupervisedProcessTree, _ table: ProcessTable) -> [Int] {
        let members = table.members(
            root: child.hasExited ? nil : child.processID,
            group: child.isGroupLeader ? child.processID : nil, upTo: ProcessTable.signalLimit + 1)
        // A process that is not dying has only reused the PID.
        let dying = self.killed.filter { $0.value == child.generation }.keys
            .compactMap(table.index).filter { table[$0].isDying }
        return members + Set(dying).subtracting(members)
    }
}
