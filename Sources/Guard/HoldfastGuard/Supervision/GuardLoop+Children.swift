import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Executes the state machine's effects on child processes.
extension GuardLoop {
    func perform(_ effects: [GuardEffect]) {
        for effect in effects {
            switch effect {
            case .report(let report): self.report(report, attached: self.pipe(for: report))
            case .disconnectAgent: self.disconnectAgent()
            case .launch(let spec, let slot, let deadline):
                self.perform(self.launch(spec, slot, before: deadline))
            case .signal(let slot):
                guard let child = self.child(slot) else { continue }
                self.children[slot]?.wasSignaled = true
                self.sendStopSignal(child)
            case .runner(let slot, let request): self.send(request, toRunnerIn: slot)
            case .sendSignal(let slot, let number):
                if let child = self.child(slot) { ChildReaper.signal(child.pidfd, number) }
            case .kill(let slot): self.kill(slot)
            case .freeze(let slot): self.startTrialFreeze(slot)
            case .reportFrozen(let slot, let request): self.reportFrozen(slot, request)
            case .thaw(let slot, let deadline): self.thaw(slot, before: deadline)
            case .release(let slot): self.release(slot)
            case .closeLogPipe(let name): self.closePipe(of: name)
            case .armKernelTimer(let expiry): self.armKernelTimer(expiry)
            case .disarmKernelTimer:
                self.needsEscapeScan = self.children.contains { child in
                    child?.isFreezeRequested == true
                }
                // The timer stays armed until a scan finds no process that the freeze missed (G4).
                if self.needsEscapeScan {
                    let now = Clocks.read()
                    for slot in self.children.indices { self.children[slot]?.changedAt = now }
                    self.armKernelTimer(self.machine.escapeScanDeadline(at: Clocks.read()))
                } else {
                    self.kernelTimer.disarm()
                }
            case .exit: self.shouldExit = true
            case .attachment(let effect): self.perform(effect)
            case .invariantViolated(let violation): Self.log(violation)
            }
        }
    }

    private static func log(_ violation: InvariantViolation?) {
        if let violation { GuardLog.write("invariant violated", ["rule": violation.rule]) }
    }

    func child(_ slot: Int) -> SupervisedProcessTree? {
        self.children.indices.contains(slot) ? self.children[slot] : nil
    }

    /// Returns the read end of the run's log pipe if `report` carries it.
    ///
    /// The run's first and last reports do.
    private func pipe(for report: GuardReport) -> OwnedDescriptor? {
        switch report {
        case .launched(let name, _), .exited(let name, _): self.pipes[name]
        case .hello, .adopted, .renewed, .refused, .launchFailed, .revoked, .retired, .fenced,
            .shuttingDown, .attachment, .stuck, .stopping, .status, .controlled, .rehearsed:
            nil
        }
    }

    private func armKernelTimer(_ expiry: ClockReading) {
        do {
            try self.kernelTimer.arm(expiry)
        } catch {
            GuardLog.write("cannot set the kernel timer", ["error": error.why])
        }
    }

    // MARK: - Launching

    /// `EPERM`.
    private static let notPermitted: Int32 = 1

    private func launch(
        _ spec: LaunchSpec, _ slot: Int, before deadline: ClockReading
    ) -> [GuardEffect] {
        let event: GuardEvent
        do throws(ChildLauncher.Failure) {
            // A job that ran as the agent's user could make the guard launch any other job, even as
            // root.
            guard spec.userID != self.setup.options.unprivilegedAgentUser else {
                throw .step(.user, errorNumber: Self.notPermitted)
            }
            event = .forked(slot: slot, processID: try self.start(spec, slot, before: deadline))
        } catch {
            event = Self.event(for: error, slot)
        }
        return self.machine.receive(event, at: Clocks.read())
    }

    private func start(
        _ spec: LaunchSpec, _ slot: Int, before deadline: ClockReading
    ) throws(ChildLauncher.Failure) -> Int32 {
        let pipe: (reading: OwnedDescriptor, writing: OwnedDescriptor)
        do {
            pipe = try LogPipe.make()
        } catch {
            throw .step(.pipe, errorNumber: error.errorNumber)
        }
        let killSwitch: ProcessGroupKillSwitch
        do {
            try self.requireSentinel()
            killSwitch = try ProcessGroupKillSwitch()
        } catch {
            throw .step(.parentDeath, errorNumber: error.errorNumber)
        }
        let helper = spec.daemonAccess == .allowed ? nil : try self.requireExecHelper()
        let cgroup = try self.makeCgroup(spec)
        do {
            let runner = spec.plan.isEmpty ? nil : try self.makeRunner(for: spec, in: cgroup)
            let filter = helper.map { self.filter(of: $0, for: slot, in: cgroup) }
            let launched = try self.launch(
                spec, cgroup, runner?.0, filter, output: pipe.writing, deadline)
            try self.register(launched, spec, cgroup, pipe.reading, killSwitch, slot, deadline)
            self.children[slot]?.channel = runner?.1
            self.children[slot]?.execHelperID = helper?.processID
            if let fd = runner?.1.socket.rawValue { self.sentinel?.retain(pipe: fd) }
            return launched.processID
        } catch {
            self.strategy.release(cgroup, processID: 0)
            throw error
        }
    }

    private func makeCgroup(_ spec: LaunchSpec) throws(ChildLauncher.Failure) -> ChildCgroup {
        self.launchCount += 1
        let hash = String(StableHash.of(spec.name.key), radix: 16)
        do {
            let cgroup = try self.strategy.makeCgroup(
                "\(hash).\(spec.epoch).\(self.launchCount)",
                launchNumber: Int32(truncatingIfNeeded: self.launchCount))
            (self.strategy as? CgroupContainment)?.applyDefaults(to: cgroup, for: spec)
            return cgroup
        } catch {
            throw .step(.containment, errorNumber: error.errorNumber)
        }
    }

    private func launch(
        _ spec: LaunchSpec, _ cgroup: ChildCgroup, _ runner: ChildLauncher.Runner?,
        _ filter: ChildLauncher.ExecFilter?,
        output: OwnedDescriptor, _ deadline: ClockReading
    ) throws(ChildLauncher.Failure) -> ChildLauncher.LaunchedChild {
        let placement: ChildLauncher.CgroupPlacement
        do {
            placement = try self.strategy.placement(cgroup)
        } catch {
            throw .step(.containment, errorNumber: error.errorNumber)
        }
        return try self.launcher.start(
            spec, in: placement, output: output,
            extraEnvironment: self.strategy.environmentTag(cgroup), runner: runner, filter: filter,
            rlimitTag: self.tag.rlimitValue(launch: cgroup.launchNumber),
            timerSlack: RunEnvironmentTag.timerSlack(launch: cgroup.launchNumber), before: deadline,
            watching: self.vmClock)
    }

    /// Registers a forked child with the event loop, or kills it if it cannot be polled.
    private func register(
        _ launched: ChildLauncher.LaunchedChild, _ spec: LaunchSpec, _ cgroup: ChildCgroup,
        _ pipe: OwnedDescriptor, _ killSwitch: ProcessGroupKillSwitch, _ slot: Int,
        _ deadline: ClockReading
    ) throws(ChildLauncher.Failure) {
        var child = SupervisedProcessTree(
            name: spec.name, generation: self.launchCount, cgroup: cgroup,
            processID: launched.processID, pidfd: launched.pidfd,
            stopSignal: spec.stopSignal, killSwitch: killSwitch)
        child.launch = SupervisedProcessTree.PendingExec(
            reportSocket: launched.reportSocket, deadline: deadline)
        child.mayHaveTemporaryFiles = spec.hasTemporaryFiles
        do {
            try killSwitch.arm(group: child.processID)
            try self.watch(child, in: slot)
        } catch {
            // `reapOrphans` reaps the killed child.
            self.unwatch(child)
            self.strategy.kill(child)
            ChildReaper.signal(child.pidfd, 9)
            throw .step(.clone, errorNumber: error.errorNumber)
        }
        while self.children.count <= slot { self.children.append(nil) }
        self.children[slot] = child
        self.pipes[spec.name] = pipe
        if let fd = pipe.rawValue { self.sentinel?.retain(pipe: fd) }
        self.strategy.register(child)
        Self.log(
            InvariantViolation(unless: self.sentinel != nil, "G10: a sentinel guards each run"))
    }

    /// Registers the child's pidfd, cgroup and report socket with the poller.
    func watch(_ child: SupervisedProcessTree, in slot: Int) throws(SystemCallFailure) {
        try self.watchCgroup(child, in: slot)
        if let fd = child.launch?.reportSocket.rawValue {
            // Wait only for the hangup, not for the progress reports that precede it.
            try self.poller.add(
                fd, EventSource.data(.launch, generation: child.generation, slot: slot),
                isPriority: true)
            self.scheduleTimeoutCheck()
        }
        if let fd = child.pidfd.rawValue, !child.hasExited {
            try self.poller.add(
                fd, EventSource.data(.process, generation: child.generation, slot: slot))
        }
    }

    /// Removes the child's descriptors from the poller.
    ///
    /// Closing them is not enough while a forked child still has copies.
    func unwatch(_ child: SupervisedProcessTree) {
        let descriptors = [
            child.cgroup.group?.events, child.pidfd.rawValue, child.launch?.reportSocket.rawValue,
        ]
        for case let fd? in descriptors { self.poller.remove(fd) }
    }

    func watchCgroup(_ child: SupervisedProcessTree, in slot: Int) throws(SystemCallFailure) {
        // A cgroup that was removed before it was opened has no events.
        guard let group = child.cgroup.group, group.events >= 0 else { return }
        try self.poller.add(
            group.events, EventSource.data(.cgroup, generation: child.generation, slot: slot),
            isPriority: true)
    }

    // MARK: - Stopping

    /// Sends the stop signal to the main process or, if that has exited, to the rest of the tree.
    func sendStopSignal(_ child: SupervisedProcessTree) {
        if child.isAttachedWithoutCgroup {
            self.attachedTrees.signal(child, child.stopSignal)
        } else if child.hasExited {
            self.strategy.signal(child, child.stopSignal)
        } else {
            ChildReaper.signal(child.pidfd, child.stopSignal)
        }
        self.continueStoppedProcesses(of: child)
    }

    /// Sends SIGCONT to all processes of a run, so that stopped ones can take part in its shutdown.
    func continueStoppedProcesses(of child: SupervisedProcessTree) {
        // Without cgroups, SIGCONT would thaw a frozen run (G3).
        guard child.attachment == nil, !child.isFreezeRequested else { return }
        self.strategy.signal(child, Self.sigcont)
    }

    private static let sigcont: Int32 = 18

    private func kill(_ slot: Int) {
        if self.child(slot) != nil { self.children[slot]?.changedAt = Clocks.read() }
        guard let child = self.child(slot) else { return }
        self.markKilled(slot)
        self.killTree(child)
        if self.requiresPolling(child) { self.startPolling() }
    }

    /// Kills the child's whole process tree, and the main process even if it has left the tree
    /// (G6).
    func killTree(_ child: SupervisedProcessTree) {
        if child.isAttachedWithoutCgroup { return self.attachedTrees.kill(child) }
        self.strategy.kill(child)
        if !child.hasExited { ChildReaper.signal(child.pidfd, 9) }
    }

    func setFrozen(_ child: SupervisedProcessTree, _ isFrozen: Bool) {
        if child.isAttachedWithoutCgroup {
            self.attachedTrees.setFrozen(child, isFrozen)
        } else {
            self.strategy.setFrozen(child, isFrozen)
        }
    }

    func state(_ child: SupervisedProcessTree) -> Cgroup.State? {
        child.isAttachedWithoutCgroup ? self.attachedTrees.state(child) : self.strategy.state(child)
    }

    /// Thaws a child unless the deadline has passed (G3).
    ///
    /// It reads the clock again afterward, and freezes the child again if the deadline passed in
    /// between.
    private func thaw(_ slot: Int, before deadline: ClockReading) {
        guard let child = self.child(slot), !self.hasPassed(deadline) else { return }
        self.children[slot]?.isFreezePending = false
        self.children[slot]?.isFreezeRequested = false
        // A runner that was frozen outside its wait would hold the lost time against its job.
        if child.channel != nil { ChildReaper.signal(child.pidfd, Self.sigcont) }
        self.setFrozen(child, false)
        self.children[slot]?.changedAt = Clocks.read()
        guard self.hasPassed(deadline) else { return }
        self.children[slot]?.isFreezeRequested = true
        self.setFrozen(child, true)
    }

    /// Returns whether the deadline has passed, or may have passed while the virtual machine was
    /// paused (S8).
    ///
    /// In the second case, `checkVMClock` then fences all runs.
    private func hasPassed(_ deadline: ClockReading) -> Bool {
        Clocks.read().hasReached(deadline) || self.vmClock?.isDisrupted == true
    }

    private func release(_ slot: Int) {
        guard let child = self.child(slot) else { return }
        self.closeChannel(slot)
        self.children[slot] = nil
        self.unwatch(child)
        if child.attachment != nil {
            self.unregisterFromSentinel(child)
            // The process keeps running without its lock, and only the guard can thaw it.
            if child.isFreezeRequested { self.setFrozen(child, false) }
            return self.releaseLockCgroup(child.cgroup)
        }
        self.strategy.release(child.cgroup, processID: child.processID)
        self.stopUnusedExecHelpers()
        if child.mayHaveTemporaryFiles { self.needsTemporaryFileRemoval = true }
    }

    func reap(_ slot: Int, _ generation: UInt32) {
        guard let child = self.child(slot), child.generation & 0xFF_FFFF == generation else {
            return
        }
        self.reap(slot)
    }

    private func reap(_ slot: Int) {
        guard self.child(slot)?.attachment == nil else { return self.handleAttachmentExit(slot) }
        guard let child = self.child(slot), !child.hasExited,
            let (status, usage) = ChildReaper.reap(child.pidfd)
        else { return }
        self.finishLaunch(slot, hasExited: true)
        // The slot is empty if the launch failed.
        guard self.child(slot) != nil else { return }
        self.children[slot]?.changedAt = Clocks.read()
        // The pidfd of a reaped process stays readable indefinitely.
        if let fd = child.pidfd.rawValue { self.poller.remove(fd) }
        self.children[slot]?.hasExited = true
        self.strategy.forgetMainProcess(of: child)
        self.drainReports(slot)
        self.addUsage(usage, to: slot)
        self.strategy.invalidateScan()
        self.children[slot]?.unreportedExit = status
        if self.children[slot].flatMap(self.state)?.contains(.populated) != true {
            self.scheduleExitVerification(slot)
        } else {
            self.reportExit(slot, isEmpty: false)
        }
    }

    /// Reports the exit of the main process to the state machine, if it is still unreported, and
    /// whether the process tree is empty.
    private func reportExit(_ slot: Int, isEmpty: Bool) {
        guard let child = self.child(slot) else { return }
        if child.execHelperID != nil { self.consultExecHelpers() }
        self.reportUntaggedKill()
        if isEmpty { self.reportUsage(of: child, slot) }
        if let status = child.unreportedExit {
            self.children[slot]?.unreportedExit = nil
            let count = isEmpty ? 0 : self.strategy.processes(child).count
            self.perform(
                self.machine.receive(
                    .mainExited(
                        slot: slot, status, isEmpty: isEmpty, orphanCount: UInt32(clamping: count)),
                    at: Clocks.read()))
        } else if isEmpty {
            self.perform(self.machine.receive(.emptied(slot: slot), at: Clocks.read()))
        }
        if !isEmpty, self.requiresPolling(child) { self.startPolling() }
        if !isEmpty { self.scheduleStuckCheck() }
    }

    /// Returns whether the child's tree must be polled, because no event is sure to report its changes.
    ///
    /// The cgroup of an attachment is below one of another manager, such as systemd. If that manager
    /// removes it as soon as it is empty, the kernel drops the event (G13).
    private func requiresPolling(_ child: SupervisedProcessTree) -> Bool {
        self.strategy.requiresPolling || child.attachment != nil || child.hasEscaped
    }

    // MARK: - Escaped processes

    /// Records in the live runs that a scan has killed a process whose run is unknown (G6).
    func reportUntaggedKill() {
        guard let pid = self.strategy.takeKilledOrphan() else { return }
        self.perform(self.machine.receive(.untaggedProcessKilled, at: Clocks.read()))
        GuardLog.write("killed a detached process whose job is unknown", ["pid": "\(pid)"])
    }

    func scheduleExitVerification(_ slot: Int) {
        guard self.child(slot)?.awaitsExitVerification == false else { return }
        self.children[slot]?.awaitsExitVerification = true
        self.unverifiedExits.append(slot)
    }

    /// Reports the runs in `unverifiedExits` as finished once none of their processes is found
    /// outside their cgroups (G6).
    ///
    /// One check covers all runs that exited in the same iteration of the event loop.
    func verifyExits() {
        while !self.unverifiedExits.isEmpty {
            self.reapOrphans()
            let slots = self.unverifiedExits
            self.unverifiedExits = []
            self.strategy.checkForEscapes()
            for slot in slots { self.verifyExit(slot) }
            // No run could be decided, because some of their processes are still exiting.
            if self.unverifiedExits.count >= slots.count { return self.startPolling() }
        }
    }

    private func verifyExit(_ slot: Int) {
        guard let child = self.child(slot) else { return }
        self.children[slot]?.awaitsExitVerification = false
        let escape = self.strategy.escapeStatus(of: child)
        switch escape {
        case .undecided where self.state(child)?.contains(.populated) != true:
            self.scheduleExitVerification(slot)
        case .notEscaped: self.reportExit(slot, isEmpty: self.isEmpty(child))
        case .undecided, .escaped:
            self.children[slot]?.hasEscaped = true
            self.reportExit(slot, isEmpty: false)
            // An empty cgroup is never reported as frozen (G3).
            if case .escaped = escape, child.isFreezeRequested { self.reportEscape(slot) }
        }
    }

    /// Reports a process that the freeze missed.
    ///
    /// The state machine then kills the whole run (G3).
    private func reportEscape(_ slot: Int) {
        self.perform(self.machine.receive(.escaped(slot: slot), at: Clocks.read()))
    }

    /// Reports the frozen runs that have a process that the freeze missed, so that the state
    /// machine kills them.
    func reportEscapesOfFrozenRuns() {
        self.needsEscapeScan = false
        self.strategy.invalidateScan()
        for slot in self.children.indices {
            guard let child = self.child(slot), child.isFreezeRequested, child.attachment == nil
            else {
                continue
            }
            let hasEscaped = self.strategy.hasEscaped(child)
            if hasEscaped == nil { self.needsEscapeScan = true }
            guard hasEscaped == true else { continue }
            self.children[slot]?.hasEscaped = true
            self.reportEscape(slot)
        }
        if self.needsEscapeScan { return self.startPolling() }
        if !self.machine.needsKernelTimer { self.kernelTimer.disarm() }
    }

    /// Reports killed runs that have not exited but can no longer execute (G11).
    func verifyKills() {
        guard self.machine.unverifiedKill() != nil else { return }
        self.strategy.invalidateScan()
        self.attachedTrees.invalidateScan()
        var next = 0
        while let slot = self.machine.unverifiedKill(from: next) {
            next = slot + 1
            self.verifyKill(slot)
        }
    }

    func verifyKill(_ slot: Int) {
        guard let child = self.child(slot) else { return }
        if child.attachment == nil, self.strategy.hasEscaped(child) == true {
            self.children[slot]?.hasEscaped = true
            self.startPolling()
        }
        self.killTree(child)
        let isHalted =
            child.isAttachedWithoutCgroup
            ? self.attachedTrees.state(child)?.contains(.frozen) == true
            : self.strategy.isHalted(child)
        guard isHalted else { return }
        // Formatting a log line allocates, so the kernel timer is dealt with first.
        self.perform(self.machine.receive(.halted(slot: slot), at: Clocks.read()))
        GuardLog.write(
            "a killed job has not exited yet; it cannot execute, and its name stays in use",
            ["key": child.name.key, "pid": "\(child.processID)"])
    }

    /// Returns whether the child's process tree is empty.
    ///
    /// A tree whose state cannot be read is not empty.
    func isEmpty(_ child: SupervisedProcessTree) -> Bool {
        self.state(child)?.contains(.populated) == false
    }

    func handleCgroupEvent(_ slot: Int, _ generation: UInt32) {
        guard let child = self.child(slot), child.generation & 0xFF_FFFF == generation else {
            return
        }
        // The owner of a delegated parent cgroup can remove an empty child cgroup.
        if let group = child.cgroup.group, group.isRemoved { self.poller.remove(group.events) }
        self.refreshTreeState(slot)
    }

    /// Reaps exited children, including the orphans that the guard adopts as a subreaper.
    func reapOrphans() {
        var slots: [Int32: Int]?
        var slotsByLaunch: [Int32: Int]?
        self.hasUnreapedOrphans = false
        for _ in 0..<Self.orphansPerTurn {
            guard let pid = ChildReaper.peekExitedChild() else { return }
            let known = slots ?? self.slotsByMainPID
            slots = known
            if let slot = known[pid], self.child(slot)?.hasExited == false {
                self.reap(slot)
            } else {
                if self.execHelpers.contains(where: { $0.process.processID == pid }) {
                    self.consultExecHelpers()
                }
                let launch =
                    self.helpers.remove(pid) == nil ? self.strategy.launch(ofOrphan: pid) : nil
                guard let usage = ChildReaper.reap(orphan: pid), let launch else { continue }
                slotsByLaunch = slotsByLaunch ?? self.slotsByLaunchNumber
                if let slot = slotsByLaunch?[launch] { self.addUsage(usage, to: slot) }
            }
        }
        self.hasUnreapedOrphans = true
    }

    /// The maximum number of children to reap before other events are handled.
    private static let orphansPerTurn = 256

    private var slotsByMainPID: [Int32: Int] {
        var slots: [Int32: Int] = [:]
        for (slot, child) in self.children.enumerated() {
            if let child, child.attachment == nil, !child.hasExited {
                slots[child.processID] = slot
            }
        }
        return slots
    }

    // MARK: - Reading the state of process trees

    /// Reads the state of every process tree and reports the changes.
    ///
    /// Call this after acting on many trees.
    func refreshTreeStates() {
        self.strategy.invalidateScan()
        self.attachedTrees.invalidateScan()
        for slot in self.children.indices { self.refreshTreeState(slot) }
        self.isPolling = self.children.contains { child in
            child.map(self.requiresPolling) ?? false
        }
    }

    func refreshTreeState(_ slot: Int) {
        guard let child = self.child(slot),
            child.isFreezePending || child.isKilled || child.hasExited || child.cgroup.group != nil,
            let state = self.state(child)
        else { return }
        let isEmpty = !state.contains(.populated)
        if isEmpty, child.hasExited {
            guard child.attachment != nil else { return self.scheduleExitVerification(slot) }
            self.perform(self.machine.receive(.emptied(slot: slot), at: Clocks.read()))
        } else if isEmpty || child.isFreezePending, self.hasMainProcessEscaped(child) {
            self.reportEscape(slot)
        } else if !isEmpty, child.isFreezePending, state.contains(.frozen) {
            self.children[slot]?.isFreezePending = false
            self.perform(self.machine.receive(.frozen(slot: slot), at: Clocks.read()))
        }
    }

    /// Returns whether the main process has left its tree, so that freezing or killing the tree
    /// misses it.
    ///
    /// A main process that has exited does not count, because it is about to be reaped.
    private func hasMainProcessEscaped(_ child: SupervisedProcessTree) -> Bool {
        guard !child.hasExited, !child.isAttachedWithoutCgroup, !ProcStat.hasExited(child.pidfd)
        else {
            return false
        }
        return self.strategy.containsMainProcess(child) == false
    }

    /// Polls the process trees that produce no events.
    ///
    /// It repeats pending kills and freezes to catch processes that were forked in the meantime.
    func pollTrees() {
        self.strategy.invalidateScan()
        self.attachedTrees.invalidateScan()
        var isAwaiting = false
        for slot in self.children.indices {
            if self.machine.isKillingChildren(slot) {
                self.killChildren(slot)
                isAwaiting = true
            }
            guard self.children[slot]?.awaitsChange == true else { continue }
            if self.children[slot]?.attachment != nil, self.children[slot]?.hasExited == false {
                self.handleAttachmentExit(slot)
            }
            self.refreshTreeState(slot)
            guard let child = self.child(slot) else { continue }
            if child.isKilled { self.killTree(child) }
            if child.isFreezePending { self.setFrozen(child, true) }
            isAwaiting = isAwaiting || (child.awaitsChange && self.requiresPolling(child))
        }
        self.isPolling = isAwaiting
    }
}
