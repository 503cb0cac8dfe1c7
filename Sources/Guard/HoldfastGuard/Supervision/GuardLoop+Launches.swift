import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Collects the results of launches, which arrive asynchronously (G12).
extension GuardLoop {
    /// How long after its launch deadline a child that has neither executed nor exited counts as
    /// stuck.
    private static let launchGrace = Duration.milliseconds(500)

    /// Returns the state machine event for a failed launch.
    static func event(for failure: ChildLauncher.Failure, _ slot: Int) -> GuardEvent {
        switch failure {
        case .deadlinePassed: .launchTooLate(slot: slot)
        case .step(let step, let errorNumber):
            .launchFailed(slot: slot, step, errorNumber: errorNumber)
        case .killedAtClone: .launchFailed(slot: slot, .containment, errorNumber: 4)
        }
    }

    /// Handles the hangup of a child's report socket.
    func handleLaunchEvent(_ slot: Int, _ generation: UInt32) {
        guard let child = self.child(slot), child.generation & 0xFF_FFFF == generation else {
            return
        }
        self.finishLaunch(slot, hasExited: false)
    }

    /// Reports the result of a launch to the state machine.
    ///
    /// A failure is reported only after the child has been reaped.
    func finishLaunch(_ slot: Int, hasExited: Bool) {
        guard let child = self.child(slot), let launch = child.launch else { return }
        self.poller.remove(launch.reportSocket.rawValue ?? -1)
        switch ChildLauncher.progress(of: launch.reportSocket) {
        case .executing: self.reportLaunched(child, slot)
        case _ where !hasExited: return
        // The guard stopped the child, so report it like any other stopped run.
        case .preparing where child.isKilled || child.wasSignaled: self.reportLaunched(child, slot)
        case .preparing(let failure), .failed(let failure):
            if failure == .killedAtClone { _ = self.strategy.enablePlacementFallback() }
            self.perform(self.machine.receive(Self.event(for: failure, slot), at: Clocks.read()))
        }
    }

    /// Reports children that are stuck before their exec as launched, so that the agent can list
    /// and stop their runs.
    ///
    /// The child's own timer has already killed it, but its run lasts until the process is gone
    /// (G11).
    func reportStuckLaunches() {
        let now = Clocks.read()
        for slot in self.children.indices {
            guard let child = self.child(slot), let launch = child.launch else { continue }
            guard now.hasReached(launch.deadline.advanced(by: Self.launchGrace)) else {
                self.scheduleTimeoutCheck()
                continue
            }
            GuardLog.write(
                "a job is stuck starting; check the file systems of its directory and program",
                ["key": child.name.key, "pid": "\(child.processID)"])
            self.poller.remove(launch.reportSocket.rawValue ?? -1)
            self.reportLaunched(child, slot)
        }
    }

    private func reportLaunched(_ child: SupervisedProcessTree, _ slot: Int) {
        self.children[slot]?.launch = nil
        self.watchRunner(slot)
        self.perform(
            self.machine.receive(
                .launched(slot: slot, processID: child.processID), at: Clocks.read()))
    }
}
