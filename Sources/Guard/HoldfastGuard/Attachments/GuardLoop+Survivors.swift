import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Reports a surviving process to the agent after the first process of a lock holder has exited, so
/// that users can still find the holder.
///
/// This applies only to attachments with a cgroup, because the cgroup lists their processes.
extension GuardLoop {
    /// How often the guard checks that the reported survivors are still alive.
    static let survivorCheckInterval = Duration.seconds(1)
    /// The maximum duration of one check for survivors, so that it does not delay a deadline (G3).
    private static let survivorCheckBudget = Duration.milliseconds(2)

    func checkSurvivorsIfDue() {
        guard let checkedAt = self.survivorsCheckedAt,
            Clocks.read().holderElapsed(since: checkedAt) >= Self.survivorCheckInterval
        else { return }
        self.reportSurvivors()
    }

    /// Reports all survivors again, for an agent that has just connected.
    func resendSurvivors() {
        guard self.survivorsCheckedAt != nil else { return }
        for slot in self.children.indices { self.children[slot]?.survivorID = 0 }
        self.reportSurvivors()
    }

    func reportSurvivors() {
        let start = Clocks.read()
        self.survivorsCheckedAt = nil
        let count = self.children.count
        for step in 0..<count {
            let slot = (self.survivorCursor + step) % count
            guard let child = self.child(slot), child.hasExited, child.attachment?.isHeld == true,
                let group = child.cgroup.group
            else { continue }
            self.survivorsCheckedAt = start
            guard Clocks.read().holderElapsed(since: start) < Self.survivorCheckBudget else {
                self.survivorCursor = slot
                return
            }
            self.reportSurvivor(of: child, slot, among: group.processes())
        }
    }

    private func reportSurvivor(
        of child: SupervisedProcessTree, _ slot: Int, among processes: [Int32]
    ) {
        guard !processes.contains(child.survivorID),
            // The cgroup lists the oldest processes first, and those tend to live longest.
            let survivor = processes.first(where: { !ProcStat.isDying($0) })
        else { return }
        self.children[slot]?.survivorID = survivor
        self.perform(
            self.machine.receive(
                .attachment(.survivorFound(slot: slot, processID: survivor)), at: Clocks.read()))
    }
}
