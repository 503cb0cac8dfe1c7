import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Holds attachments without a control group: the process by its descriptor, and its tree by what a
/// look through /proc finds.
///
/// A child that outlives its parent is not found any more (G9 says so: class `group`).
final class EnteredTrees {
    private static let stop: Int32 = 19
    private static let resume: Int32 = 18
    private static let end: Int32 = 9

    /// The table of all processes, made with the first attachment that needs it.
    private var table: ProcessTable?
    private var isFresh = false

    /// Makes the table before it is needed, because the deadline path allocates nothing.
    func prepare() throws(SystemCallFailure) {
        if self.table == nil { self.table = try ProcessTable() }
    }

    func beginRound() {
        self.isFresh = false
    }

    func signal(_ child: Child, _ number: Int32) {
        if !child.hasEnded { ChildReaper.signal(child.process, number) }
        guard child.attachment?.hold != .processAlone, let table = self.look() else { return }
        for index in 0..<table.count where self.isOf(child, index, table) {
            table.signal(index, number)
        }
    }

    func kill(_ child: Child) {
        self.signal(child, Self.end)
    }

    func setFrozen(_ child: Child, _ isFrozen: Bool) {
        self.signal(child, isFrozen ? Self.stop : Self.resume)
    }

    /// The state of the tree; `nil` if not all processes can be seen.
    func state(_ child: Child) -> ControlGroup.State? {
        // For a process that only waits for its lock, its tree does not matter.
        guard let attachment = child.attachment, attachment.isHeld, attachment.hold != .processAlone
        else {
            guard !child.hasEnded else { return [] }
            return ProcessFacts.isQuiet(child.processID) ? [.populated, .frozen] : .populated
        }
        guard let table = self.look(), table.isComplete else { return nil }
        var state: ControlGroup.State = child.hasEnded ? .frozen : [.frozen, .populated]
        for index in 0..<table.count where self.isOf(child, index, table) {
            if !table[index].isDead { state.insert(.populated) }
            if !table[index].isQuiet { state.remove(.frozen) }
        }
        return state
    }

    private func look() -> ProcessTable? {
        guard let table = self.table else { return nil }
        if !self.isFresh { table.refresh() }
        self.isFresh = true
        return table
    }

    /// Whether a process is the attachment's own, descends from that, or is in the group that it leads.
    private func isOf(_ child: Child, _ start: Int, _ table: ProcessTable) -> Bool {
        table.isInTree(
            start, root: child.hasEnded ? nil : child.processID,
            group: child.isGroupLeader ? child.processID : nil)
    }
}
