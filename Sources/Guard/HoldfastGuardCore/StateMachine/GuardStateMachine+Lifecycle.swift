package import HoldfastCore

extension GuardStateMachine {
    mutating func handleForked(_ slot: Int, _ processID: Int32) -> [GuardEffect] {
        guard self.run(in: slot)?.processID == 0 else { return [] }
        self.runs[slot]?.processID = processID
        self.runs[slot]?.isStarting = true
        return []
    }

    mutating func handleLaunched(
        _ slot: Int, _ processID: Int32, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.processID == 0 || run.isStarting else { return [] }
        self.runs[slot]?.isStarting = false
        self.runs[slot]?.isBlocked = false
        self.runs[slot]?.processID = processID
        self.runs[slot]?.launchedAt = now
        return self.runs[slot]?.reports ?? []
    }

    /// Frees the slot of a failed launch.
    ///
    /// Its token remains used.
    mutating func handleFailedLaunch(
        _ slot: Int, at now: ClockReading, _ report: (RunID) -> GuardReport
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.processID == 0 || run.isStarting else { return [] }
        self.freeSlot(slot)
        var effects: [GuardEffect] =
            run.isStarting ? [.release(slot: slot), .closeLogPipe(run.name)] : []
        effects.append(.report(report(run.name)))
        for token in run.waitingRevocations {
            effects.append(.report(.revoked(RunID(key: run.name.key, token: token))))
        }
        return effects + self.completeTransitions(at: now)
    }

    /// Handles the exit of a run's main process.
    ///
    /// The remaining processes get the stop sequence, unless the run waits for them (G6).
    mutating func handleMainExited(
        _ slot: Int, _ status: RunExit.Status, isEmpty: Bool,
        _ orphanCount: UInt32, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.mainExit == nil else { return [] }
        self.runs[slot]?.recordMainExit(status, orphanCount: isEmpty ? 0 : orphanCount, at: now)
        return self.closeRunner(slot, deliversSignals: false, at: now)
            + self.stopOrphans(slot, isEmpty: isEmpty, at: now)
    }

    private mutating func stopOrphans(
        _ slot: Int, isEmpty: Bool, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        // mutant g6WholeTree: true
        if isEmpty { return self.handleEmptied(slot, at: now) }
        if run.waitsForOrphans, run.stopState == .notRequested { return [] }
        switch (run.stopState, run.freezeState) {
        case (.killed, _), (_, .halted): return []
        case (_, .freezing), (_, .frozen): return self.kill(slot, .natural)
        case (.grace, .running): return [.signal(slot: slot)]
        case (.notRequested, .running): return self.startStopSequence(slot, .natural, at: now)
        }
    }

    /// Returns whether a run lasts only because it waits for the processes that its command has left.
    package func waitsForLeftovers(_ slot: Int) -> Bool {
        guard let run = self.run(in: slot) else { return false }
        return run.mainExit != nil && run.waitsForOrphans && run.stopState == .notRequested
            && run.attachment == nil
    }

    /// Makes the status of a run name the processes that keep it alive.
    mutating func handleLeftovers(_ slot: Int, _ names: [Int32: String], _ count: Int)
        -> [GuardEffect]
    {
        guard self.waitsForLeftovers(slot), let first = names.keys.min() else { return [] }
        let text = OrphanProcessPolicy.waitingText(names, count: count)
        return self.setStatus(text, in: slot, processID: first)
    }

    /// Makes the status of a run say that it has lost a process from its cgroup.
    mutating func handleStray(_ slot: Int, _ processID: Int32) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.strayWarning == nil else { return [] }
        return self.setStatus(
            "process \(processID) " + GuardRun.strayText, in: slot,
            processID: run.runner?.status?.processID ?? run.processID)
    }

    private mutating func setStatus(_ text: String, in slot: Int, processID: Int32) -> [GuardEffect]
    {
        guard let run = self.run(in: slot) else { return [] }
        let status = RunStatus(
            processID: processID, isReady: run.isReady, text: RunDetails.truncated(text))
        guard status != run.runner?.status else { return [] }
        // The status is kept there for the next agent, also if the run never had a runner.
        var runner = run.runner ?? RunnerState(stage: .closed)
        runner.status = status
        self.runs[slot]?.runner = runner
        return self.runs[slot]?.statusReport ?? []
    }

    /// Notes the kill in every run that may have owned the process, and fails a run that has evidently lost work.
    mutating func handleUntaggedProcessKilled(at now: ClockReading) -> [GuardEffect] {
        let slots = self.runs.indices.filter {
            self.run(in: $0).map { $0.attachment == nil } == true
        }
        var effects: [GuardEffect] = []
        for slot in slots {
            self.runs[slot]?.details.wasUntaggedProcessKilled = true
            // One job must not be able to fail the others, which would then be repeated.
            guard let run = self.run(in: slot), slots.count == 1 || run.strayWarning != nil,
                run.waitsForOrphans, run.stopState == .notRequested
            else { continue }
            effects += self.startStopSequence(slot, .daemonExited, at: now)
        }
        return effects
    }

    mutating func handleMeasured(_ slot: Int, _ usage: RunUsage) -> [GuardEffect] {
        guard self.run(in: slot) != nil else { return [] }
        if let time = usage.cpuMicroseconds {
            self.runs[slot]?.details.cpuMilliseconds = time / 1000
        }
        if let size = usage.peakMemoryBytes { self.runs[slot]?.details.peakMemoryBytes = size }
        if usage.ranOutOfMemory { self.runs[slot]?.ranOutOfMemory = true }
        return []
    }

    /// Finishes a run whose process tree is empty and whose main process has exited (G6).
    ///
    /// Both are checked, because the main process may have left the tree.
    mutating func handleEmptied(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        if run.attachment != nil {
            // mutant g6MainProcess: true
            guard run.hasMainExited else { return [] }
            return self.removeAttachment(slot, run.detachReason) + self.completeTransitions(at: now)
        }
        guard let runExit = run.exit else { return [] }
        // G30: the run lasts until its addresses are gone.
        self.addresses[slot]?.entry.isWanted = false
        // mutant g30ExitAwaitsRemoval: true
        guard self.addresses[slot] == nil else { return [] }
        self.freeSlot(slot)
        // mutant g7ExitIsKept: ()
        self.exits.insert(run.name, runExit)
        // Report first, so that the agent works while the guard removes the cgroup.
        var effects: [GuardEffect] = [.report(.exited(run.name, runExit)), .release(slot: slot)]
        if let request = run.trialFreeze?.pendingRequest {
            effects.append(run.response(to: request, .refused(.notRunning)))
        }
        for token in run.waitingRevocations {
            effects.append(.report(.revoked(RunID(key: run.name.key, token: token))))
        }
        return effects + self.completeTransitions(at: now)
    }

    /// Kills a run that cannot be frozen because a process has escaped (G3).
    ///
    /// The run counts as running until it is gone (G4).
    mutating func handleEscaped(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        guard let since = run.freezeState.since else {
            return self.recordTrialEscape(slot, at: now)
        }
        self.runs[slot]?.freezeState = .freezing(since: since)
        let wasTimerArmed = self.isKernelTimerArmed
        let kill = self.kill(slot, .fenced)
        guard !wasTimerArmed else { return kill }
        self.isKernelTimerArmed = true
        return [.armKernelTimer(self.escapeScanDeadline(at: now))] + kill
    }

    mutating func handleFrozen(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        // Ignore the event after a thaw. Also ignore it for a killed run, which may have a process
        // that the freeze missed.
        guard let run = self.run(in: slot), case .freezing(let since) = run.freezeState,
            run.stopState != .killed
        else { return [] }
        self.runs[slot]?.freezeState = .frozen(since: since)
        return self.completeTransitions(at: now)
    }

    /// Returns whether the run in a slot was reported as halted.
    package func isHalted(_ slot: Int) -> Bool { self.run(in: slot)?.freezeState == .halted }

    /// Marks a killed run as halted.
    ///
    /// It no longer needs the kernel timer, but keeps its key until it is gone (G11).
    mutating func handleHalted(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        guard self.run(in: slot)?.stopState == .killed else { return [] }
        // mutant g11HaltedDisarmsTimer: return []
        self.runs[slot]?.freezeState = .halted
        return self.completeTransitions(at: now)
    }

    mutating func startShutdown(at now: ClockReading) -> [GuardEffect] {
        guard self.shutdownState == .notRequested else { return [] }
        self.shutdownState = .stopping
        var effects: [GuardEffect] = [.report(.shuttingDown)]
        effects += self.refuseQueuedLaunches(.shuttingDown)
        for slot in self.runs.indices where self.runs[slot]?.isWaitingAttachment == true {
            effects += self.removeAttachment(slot, .guardShutdown)
        }
        return effects + self.completeTransitions(at: now)
    }

    /// The time at which the last run that is stopping would be killed, or `nil` if the guard does not shut down.
    package var shutdownDeadline: ClockReading? {
        guard self.shutdownState == .stopping else { return nil }
        return self.runs.indices.reduce(nil) { latest, slot in
            guard case .grace(let until)? = self.runs[slot]?.stopState else { return latest }
            return latest?.latest(until) ?? until
        }
    }

    /// Stops the runs of a guard that shuts down, unless a live run depends on them (G27).
    private mutating func stopRunsWithoutDependents(at now: ClockReading) -> [GuardEffect] {
        guard self.shutdownState == .stopping else { return [] }
        let remaining = self.runs.indices.filter { self.runs[$0]?.stopState == .notRequested }
        guard !remaining.isEmpty else { return [] }
        let dependents = self.runs.indices.filter {
            self.runs[$0]?.dependencies.isEmpty == false && self.runs[$0]?.stopState != .killed
        }
        // mutant g27DependentsStopFirst: Set<UInt64>()
        let needed = Set(dependents.lazy.flatMap { [runs] in runs[$0]?.dependencies ?? [] })
        var effects: [GuardEffect] = []
        for slot in remaining {
            let hash = self.runs[slot].map { StableHash.of($0.name.key) } ?? 0
            guard !needed.contains(hash) else { continue }
            effects += self.startStopSequence(slot, .guardShutdown, at: now)
        }
        // If no dependent is stopping, the remaining ones form a cycle.
        guard dependents.allSatisfy({ self.runs[$0]?.stopState == .notRequested }) else {
            let wasKilled = dependents.contains { self.runs[$0]?.stopState == .killed }
            return effects + (wasKilled ? self.stopRunsWithoutDependents(at: now) : [])
        }
        return effects + remaining.flatMap { self.startStopSequence($0, .guardShutdown, at: now) }
    }

    /// Expires the lease, because the clocks have missed an unknown amount of time (S8).
    mutating func handleClockDisruption(at now: ClockReading) -> [GuardEffect] {
        self.disruptedAt = now
        guard var served = self.served, served.lease.isValid else { return [] }
        let expired = GuardDeadlines(soft: now, hard: now)
        served.lease = .valid(expired, isPastSoft: false)
        self.served = served
        return self.liveCount > 0 ? [self.armKernelTimer(after: expired)] : []
    }

    /// Abandons the session in a cloned virtual machine, because the original machine still owns it
    /// (S11).
    ///
    /// No process of the session may run here, and no agent may renew it. The guard must not report
    /// the session as retired either, or other hosts would claim the keys that the original still
    /// holds (S10).
    mutating func handleVMCloned(at now: ClockReading) -> [GuardEffect] {
        // mutant s11CloneServesNoSession: return self.handleClockDisruption(at: now)
        self.isVMClone = true
        var effects = [.disconnectAgent] + self.handleClockDisruption(at: now)
        for slot in self.runs.indices where self.runs[slot]?.isWaitingAttachment != true {
            effects += self.kill(slot, .fenced)
        }
        return effects + self.completeTransitions(at: now)
    }

    /// Performs the transitions that depend on the state of all runs: completing a fence, a
    /// retirement or the shutdown.
    mutating func completeTransitions(at now: ClockReading) -> [GuardEffect] {
        self.stopRunsWithoutDependents(at: now) + self.completeFence(at: now)
            + self.completeRetirement() + self.completeShutdown(at: now)
    }

    /// Disarms the kernel timer, and completes a pending fence, once all runs are verified to be
    /// quiescent (G4).
    private mutating func completeFence(at now: ClockReading) -> [GuardEffect] {
        guard let served = self.served else { return [] }
        guard self.liveCount == 0 || (!served.lease.isValid && self.isQuiescent) else { return [] }
        let effects = self.disarmKernelTimer()
        guard case .fencing = served.lease else { return effects }
        self.served?.lease = .fenced
        return effects + [.report(.fenced(epoch: served.session.epoch))]
    }

    /// Postpones the kernel timer after the guard has requested the freeze or kill of every run
    /// (G11).
    ///
    /// Killing the guard would have no further effect on those runs.
    func extendKernelTimer() -> [GuardEffect] {
        // mutant g11TimerIsExtended: return []
        guard case .fencing(let since, _)? = self.served?.lease else { return [] }
        return [.armKernelTimer(since.advanced(by: self.escapeScanDuration))]
    }

    /// Returns the deadline for finding and killing the processes that a freeze missed (G4).
    ///
    /// Both steps scan all processes, of which there may be thousands. If the deadline of the last
    /// freeze has already passed, the same duration is allowed from `now`.
    package func escapeScanDeadline(at now: ClockReading) -> ClockReading {
        guard let limit = self.deadlineOfLastFreeze, !now.hasReached(limit) else {
            return now.advanced(by: self.escapeScanDuration)
        }
        return limit
    }

    private var deadlineOfLastFreeze: ClockReading? {
        // A run that could not be killed may have been frozen since an earlier lease.
        self.runs.lazy.compactMap { run in run?.freezeState.since }
            .max { left, right in left.bootNanoseconds < right.bootNanoseconds }?
            .advanced(by: self.escapeScanDuration)
    }

    /// The time allowed for finding escaped processes.
    ///
    /// The timing budget of S6 includes it. See `LeaseSettings.guardWakeUpLatency`.
    private var escapeScanDuration: Duration { (self.served?.session.wakeUpDelay ?? .zero) * 3 }

    private mutating func disarmKernelTimer() -> [GuardEffect] {
        guard self.isKernelTimerArmed else { return [] }
        self.isKernelTimerArmed = false
        return [.disarmKernelTimer]
    }

    var isQuiescent: Bool {
        // mutant g4StoppedBeforeDisarm: true
        self.runs.allSatisfy { run in run?.isQuiescent ?? true }
    }

    private mutating func completeRetirement() -> [GuardEffect] {
        guard let epoch = self.retiring,
            // mutant s10RetiredIsEmpty: true
            self.liveCount == 0
        else { return [] }
        self.retiring = nil
        self.retiredThrough = epoch
        self.served = nil
        return self.disarmKernelTimer() + [.report(.retired(epoch: epoch))]
    }

    private mutating func completeShutdown(at now: ClockReading) -> [GuardEffect] {
        // A halted run may never end, and waiting for it would achieve nothing (G11).
        guard self.shutdownState != .notRequested,
            // mutant s10RetiredIsEmpty: true
            self.runs.indices.allSatisfy({ self.runs[$0]?.freezeState ?? .halted == .halted })
        else { return [] }
        if self.shutdownState == .stopping {
            self.shutdownState = .awaitingAcknowledgment(
                until: now.advanced(by: self.settings.acknowledgmentTimeout))
        }
        guard case .awaitingAcknowledgment(let until) = self.shutdownState,
            self.exits.entries.isEmpty || now.hasReached(until)
        else { return [] }
        self.shutdownState = .finished
        // mutant s10RetiredIsEmpty: true
        guard self.liveCount == 0 else { return [.exit] }
        guard let epoch = self.served?.session.epoch else { return [.exit] }
        self.retiredThrough = max(self.retiredThrough, epoch)
        self.served = nil
        return self.disarmKernelTimer() + [.report(.retired(epoch: epoch)), .exit]
    }
}
