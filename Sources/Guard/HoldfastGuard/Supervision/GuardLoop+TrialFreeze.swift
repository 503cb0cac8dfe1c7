import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Executes trial freezes with the same mechanism as a lease deadline (G23).
extension GuardLoop {
    func startTrialFreeze(_ slot: Int) {
        guard let child = self.child(slot) else { return }
        self.children[slot]?.changedAt = Clocks.read()
        self.children[slot]?.isFreezePending = true
        self.children[slot]?.isFreezeRequested = true
        self.setFrozen(child, true)
        self.startPolling()
    }

    func reportFrozen(_ slot: Int, _ request: UInt64) {
        guard let child = self.child(slot) else { return }
        let time = child.cgroup.group?.usage.cpuMicroseconds
        self.report(
            .controlled(child.name, request: request, .frozen(cpuMicroseconds: time)), attached: nil
        )
        self.needsEscapeScan = true
    }
}
