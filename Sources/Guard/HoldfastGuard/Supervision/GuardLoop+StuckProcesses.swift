import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Reports killed children that do not exit to the agent, so that `holdfast status` can list them
/// (G11).
///
/// This includes children that failed to freeze, because those are killed.
extension GuardLoop {
    static let killCheckPeriod = Duration.seconds(1)
    /// The number of checks after which a killed child counts as stuck.
    ///
    /// A process with a large address space can take a few seconds to exit.
    private static let checksUntilStuck = 5

    /// Records that a child's process tree was killed.
    ///
    /// It does not allocate (G3).
    func markKilled(_ slot: Int) {
        self.children[slot]?.isKilled = true
        self.scheduleStuckCheck()
    }

    func scheduleStuckCheck() {
        if self.killsCheckedAt == nil { self.killsCheckedAt = Clocks.read() }
    }

    /// Names the first few processes that keep a run alive.
    private func reportLeftovers(_ slot: Int) {
        guard let child = self.children[slot] else { return }
        let processes = Set(self.strategy.processes(child)).filter { $0 > 0 }.sorted()
        var names: [Int32: String] = [:]
        for process in processes.prefix(OrphanProcessPolicy.namedProcessLimit) {
            names[process] = ProcStat.name(process)
        }
        self.perform(
            self.machine.receive(
                .leftovers(slot: slot, names, count: processes.count), at: Clocks.read()))
    }

    /// Looks for a process outside its cgroup in the next two runs, at most once per `killCheckPeriod`.
    ///
    /// It has no timer, because every renewal of the lease wakes the loop.
    func checkForStrays() {
        let now = Clocks.read()
        guard now.holderElapsed(since: self.strayCheck.time) >= Self.killCheckPeriod else { return }
        self.strayCheck.time = now
        var remaining = 2
        for _ in self.children.indices where remaining > 0 {
            let slot = (self.strayCheck.slot + 1) % self.children.count
            self.strayCheck.slot = slot
            guard let child = self.children[slot], child.attachment == nil, child.launch == nil,
                !child.hasExited
            else { continue }
            remaining -= 1
            let stray = self.strategy.findStray(of: child)
            self.children[slot]?.strayID = stray
            // `su` is outside until it starts its command, which brings it back (G32).
            guard let pid = stray, child.execHelperID == nil || pid == child.strayID else {
                continue
            }
            self.perform(self.machine.receive(.strayFound(slot: slot, processID: pid), at: now))
        }
    }

    /// Reports the list of stuck children if it has changed.
    ///
    /// It checks at most once per `killCheckPeriod`.
    func checkForStuckChildren() {
        guard let last = self.killsCheckedAt else { return }
        let now = Clocks.read()
        guard now.holderElapsed(since: last) >= Self.killCheckPeriod else { return }
        self.killsCheckedAt = nil
        var stuck: [RunID] = []
        var waiting: [Int] = []
        for slot in self.children.indices {
            guard self.children[slot]?.isKilled == true || self.children[slot]?.hasExited == true
            else { continue }
            // The event that reports the end may have been lost.
            self.refreshTreeState(slot)
            self.killsCheckedAt = now
            if self.machine.waitsForLeftovers(slot) { waiting.append(slot) }
            guard let child = self.children[slot], child.isKilled else { continue }
            self.children[slot]?.checksSinceKill += 1
            guard child.checksSinceKill + 1 >= Self.checksUntilStuck else { continue }
            if stuck.count < GuardReport.stuckLimit { stuck.append(child.name) }
            // A shutdown does not wait for a halted child.
            if !self.machine.isHalted(slot) { self.verifyKill(slot) }
        }
        // Users choose how many runs have leftovers, so each check inspects only a sample.
        for slot in waiting.shuffled().prefix(8) { self.reportLeftovers(slot) }
        guard stuck != self.reportedStuck else { return }
        self.reportedStuck = stuck
        self.report(.stuck(stuck), attached: nil)
    }
}
