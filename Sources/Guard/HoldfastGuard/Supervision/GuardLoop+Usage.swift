import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Measures the CPU time and the peak memory of runs (G21).
extension GuardLoop {
    /// Adds the resource use of a process that the guard has reaped to that of its run.
    func addUsage(_ usage: RunUsage, to slot: Int) {
        guard let peak = self.child(slot)?.peakMemoryBytes else { return }
        self.children[slot]?.cpuMicroseconds &+= usage.cpuMicroseconds ?? 0
        self.children[slot]?.peakMemoryBytes = max(peak, usage.peakMemoryBytes ?? 0)
    }

    /// Reports the resource use of a run whose processes are gone.
    ///
    /// The cgroup's accounting is preferred, because it misses no process.
    func reportUsage(of child: SupervisedProcessTree, _ slot: Int) {
        var usage = child.cgroup.group?.usage ?? RunUsage()
        usage.cpuMicroseconds = usage.cpuMicroseconds ?? child.cpuMicroseconds
        usage.peakMemoryBytes = usage.peakMemoryBytes ?? child.peakMemoryBytes
        self.perform(self.machine.receive(.measured(slot: slot, usage), at: Clocks.read()))
    }

    var slotsByLaunchNumber: [Int32: Int] {
        var slots: [Int32: Int] = [:]
        for slot in self.children.indices where self.children[slot]?.attachment == nil {
            if let number = self.children[slot]?.cgroup.launchNumber { slots[number] = slot }
        }
        return slots
    }
}
