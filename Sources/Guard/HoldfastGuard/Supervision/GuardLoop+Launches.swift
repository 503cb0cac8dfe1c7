import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Starts queued launches and collects their results, which only the child's report decides (G12).
extension GuardLoop {
    /// How long after its launch deadline a child that has neither executed nor exited counts as
    /// stuck.
    private static let launchGrace = Duration.milliseconds(500)
    /// How often the children that keep a launch in the queue are checked for being blocked.
    static let blockedLaunchCheckInterval = Duration.milliseconds(50)

    /// Starts the queued launches that are due, with one step for each.
    func startQueuedLaunches() {
        guard self.machine.hasQueuedLaunches else { return }
        let now = Clocks.read()
        if now.holderElapsed(since: self.launchesCheckedAt) >= Self.blockedLaunchCheckInterval {
            self.launchesCheckedAt = now
            for slot in self.children.indices where self.children[slot]?.launch != nil {
                guard let pid = self.children[slot]?.processID, !ProcStat.isRunnable(pid) else {
                    continue
                }
                self.perform(self.machine.receive(.launchBlocked(slot: slot), at: now))
            }
        }
        for _ in 0..<Limits.concurrentLaunchCount {
            guard self.machine.isLaunchDue(at: Clocks.read()) else { return }
            self.checkVMClock()
            self.perform(self.machine.receive(.launchTurn, at: Clocks.read()))
            self.enforce()
        }
    }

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
        let progress = ChildLauncher.progress(of: launch.reportSocket)
        if hasExited, child.execHelperID != nil { self.consultExecHelpers() }
        switch progress {
        case .executing:
            if !ChildLauncher.isFiltered(launch.reportSocket) {
                self.children[slot]?.execHelperID = nil
            }
            self.reportLaunched(child, slot)
        case _ where !hasExited: return
        // Only an exit can carry the reason, and another host would refuse the program too (G32).
        case .failed(.step(.execute, _)) where self.machine.hasFailed(slot):
            self.reportLaunched(child, slot)
        case .preparing(let failure)
        where (child.isKilled || child.wasSignaled)
            && (failure == .killedAtClone || !Clocks.read().hasReached(launch.deadline)):
            // The guard has ended the child, so its step is not at fault.
            self.perform(self.machine.receive(.launchTooLate(slot: slot), at: Clocks.read()))
        case .preparing(let failure), .failed(let failure):
            if failure == .killedAtClone { _ = self.strategy.enablePlacementFallback() }
            self.perform(self.machine.receive(Self.event(for: failure, slot), at: Clocks.read()))
        }
    }

    /// Logs each child that is blocked before its exec and has outlived its deadline.
    ///
    /// Its run lasts until the process is gone (G11).
    func logStuckLaunches() {
        let now = Clocks.read()
        for slot in self.children.indices where self.children[slot]?.launch?.isLogged == false {
            guard let child = self.child(slot), let launch = child.launch else { continue }
            guard now.hasReached(launch.deadline.advanced(by: Self.launchGrace)),
                !ProcStat.isRunnable(child.processID)
            else {
                self.scheduleTimeoutCheck()
                continue
            }
            self.children[slot]?.launch?.isLogged = true
            GuardLog.write(
                "a job is stuck starting; check the file systems of its directory and program",
                ["key": child.name.key, "pid": "\(child.processID)"])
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
