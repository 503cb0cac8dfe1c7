package import HoldfastCore

extension GuardStateMachine {
    mutating func receive(_ request: GuardRequest, at now: ClockReading) -> [GuardEffect] {
        guard !self.isVMClone else { return [.disconnectAgent] }
        return switch request {
        case .adopt(let session): self.adopt(session)
        case .renew(let epoch, let sequence, let deadlines):
            self.renew(epoch, sequence, deadlines, at: now)
        case .launch(let spec): self.launch(spec, at: now)
        case .stop(let name, let immediately): self.stop(name, immediately, at: now)
        case .revoke(let name): self.revoke(name)
        case .acknowledge(let name): self.acknowledge(name, at: now)
        case .retire(let epoch): self.retire(through: epoch, at: now)
        case .attachment(let request): self.receive(request, at: now)
        case .setDependencies(let name, let hashes): self.setDependencies(of: name, hashes)
        case .control(let name, let request, let control):
            self.control(name, request, control, at: now)
        // A rehearsal has no run and needs no lease, so the event loop performs it.
        case .rehearse: []
        }
    }

    /// Starts serving a session.
    ///
    /// The guard serves one session at a time, and never a retired one (S10, S11).
    private mutating func adopt(_ session: GuardSession) -> [GuardEffect] {
        // The jobs of a guard that shuts down need the lease until they have stopped.
        guard self.shutdownState == .notRequested || self.served != nil, self.retiring == nil,
            // mutant s10RetiredForever: true
            session.epoch > self.retiredThrough
        else { return [.disconnectAgent] }
        // mutant s10OneSession: false
        if let served = self.served {
            guard served.session.epoch == session.epoch, served.session.nonce == session.nonce,
                served.session.owner == session.owner
            else { return [.disconnectAgent] }
        }
        // A repeated request may carry new durations, because the cluster's T can change during a
        // session.
        self.served = ServedSession(session: session, lease: self.served?.lease ?? .waiting)
        return [.report(.adopted(epoch: session.epoch))]
    }

    private mutating func renew(
        _ epoch: Epoch, _ sequence: UInt64, _ requested: GuardDeadlines, at now: ClockReading
    ) -> [GuardEffect] {
        var effects: [GuardEffect] = []
        if var served = self.served, self.retiring == nil,
            // mutant g2CurrentEpoch: true
            served.session.epoch == epoch
        {
            if !self.mayStartProcess(at: now) {
                for slot in self.runs.indices where self.runs[slot]?.isWaitingAttachment == false {
                    self.runs[slot]?.attachment?.mayBeWarned = true
                }
            }
            // mutant g2WithinBudget: requested
            // mutant g2WithinRequest:
            //   GuardDeadlines(soft: requested.soft, hard: now.advanced(by: served.session.fencingBudget))
            let deadlines = requested.clamped(to: now.advanced(by: served.session.fencingBudget))
            if self.isTrusted(requested, of: served.session), !now.hasReached(deadlines.hard) {
                if !served.lease.isValid { self.awaitAddresses(from: now) }
                served.lease = .valid(deadlines, isPastSoft: false)
                self.served = served
                effects = self.resume(deadlines) + self.fenceRunsWithoutLink(at: now)
            } else if served.lease.isValid, !now.hasReached(deadlines.hard) {
                // The renewal is not trusted, so the current lease keeps its own deadline.
            } else if case .valid = served.lease {
                // The agent's own deadline has already passed. The next `enforce` fences the runs.
                served.lease = .valid(deadlines, isPastSoft: false)
                self.served = served
            }
        }
        let isFenced = self.served?.session.epoch != epoch || self.isFenced || self.retiring != nil
        return effects + [.report(.renewed(epoch: epoch, sequence: sequence, isFenced: isFenced))]
    }

    /// Returns whether a lease started after the last clock disruption (S8).
    ///
    /// A lease starts no earlier than the fencing budget before its hard deadline.
    private func isTrusted(_ deadlines: GuardDeadlines, of session: GuardSession) -> Bool {
        // mutant s8DisruptionFences: false
        guard let disruptedAt = self.disruptedAt else { return true }
        let earliest = disruptedAt.advanced(by: session.fencingBudget)
        return deadlines.hard.bootNanoseconds >= earliest.bootNanoseconds
            && deadlines.hard.rawNanoseconds >= earliest.rawNanoseconds
    }

    /// Arms the kernel timer for the new deadline, and only then thaws the frozen runs (G3).
    private mutating func resume(_ deadlines: GuardDeadlines) -> [GuardEffect] {
        guard self.liveCount > 0 else { return [] }
        var effects = [self.armKernelTimer(after: deadlines)]
        for slot in self.runs.indices where self.runs[slot]?.freezeState.since != nil {
            // mutant g31ThawAwaitsAddress: true
            guard self.addresses[slot] == nil else { continue }
            effects += self.resumeRun(in: slot, before: deadlines.hard)
        }
        return effects
    }

    /// Ends the freeze that a deadline has caused, under a lease that is valid until `deadline`.
    mutating func resumeRun(in slot: Int, before deadline: ClockReading) -> [GuardEffect] {
        guard let run = self.runs[slot], run.freezeState != .running, run.stopState != .killed
        else { return [] }
        self.runs[slot]?.freezeState = .running
        return run.trialFreeze == nil ? [.thaw(slot: slot, before: deadline)] : []
    }

    /// Returns the effect that arms the kernel timer half a wake-up delay after the hard deadline
    /// (G4).
    mutating func armKernelTimer(after deadlines: GuardDeadlines) -> GuardEffect {
        self.isKernelTimerArmed = true
        let delay = self.served?.session.wakeUpDelay ?? .zero
        // mutant g4KernelTimer: .armKernelTimer(deadlines.hard.advanced(by: .seconds(3600)))
        return .armKernelTimer(deadlines.hard.advanced(by: delay / 2))
    }

    /// The users that this guard may launch jobs as.
    ///
    /// The host configuration can restrict them further.
    package var allowedUsers: AllowedUsers { self.settings.allowedUsers }

    /// Returns a launch with no more rights than this guard's users have, or `nil` if its own is not among them (G16).
    package func restricted(_ spec: LaunchSpec) -> LaunchSpec? {
        guard self.settings.allowedUsers.contains(spec.userID) else { return nil }
        var spec = spec
        if !self.settings.allowedUsers.contains(0) { spec.allowsRoot = false }
        return spec
    }

    /// Rejects a launch that the host configuration does not allow (G16).
    package mutating func refuse(_ spec: LaunchSpec, at now: ClockReading) -> [GuardEffect] {
        self.isVMClone ? [.disconnectAgent] : self.launch(spec, isAllowed: false, at: now)
    }

    mutating func launch(
        _ spec: LaunchSpec, isAllowed: Bool = true, mayQueue: Bool = true, at now: ClockReading
    ) -> [GuardEffect] {
        // A duplicate request gets the current state of its run. A run is never launched twice.
        if let end = self.exits[spec.name] { return [.report(.exited(spec.name, end))] }
        if let slot = self.slotsByKey[ByteEqualString(spec.name.key)], let run = self.run(in: slot),
            run.name == spec.name
        {
            return run.reports
        }
        let refusal = self.refusal(of: spec, at: now) ?? (isAllowed ? nil : .userNotAllowed)
        if refusal == nil, mayQueue, self.hasQueuedLaunches || !self.hasRoomToLaunch {
            self.queuedLaunches.append(spec)
            return []
        }
        // The token is used up whether the launch succeeds, fails or is rejected (C8).
        self.tokens.markUsed(spec.name)
        if let refusal {
            return self.reportTokenFloor(spec.name, refusal) + [
                .report(.refused(spec.name, refusal))
            ]
        }
        guard case .valid(let deadlines, _)? = self.served?.lease, let spec = self.restricted(spec)
        else { return [] }
        let slot = self.insert(GuardRun(spec, at: now))
        if !spec.addresses.isEmpty {
            self.addresses[slot] = RunAddresses(
                entry: .init(slot: slot, token: spec.name.token, addresses: spec.addresses),
                missingSince: now)
        }
        return [
            self.armKernelTimer(after: deadlines),
            .launch(spec, slot: slot, before: deadlines.soft),
        ]
    }

    /// Reports the shared token floor as revoked if that floor caused the rejection of a launch.
    ///
    /// Otherwise the agent would try every token up to that of the busiest key.
    private func reportTokenFloor(_ name: RunID, _ refusal: GuardRefusalReason) -> [GuardEffect] {
        guard refusal == .staleToken, self.slotsByKey[ByteEqualString(name.key)] == nil,
            let floor = self.tokens.floor(of: name.key)
        else { return [] }
        return [.report(.revoked(RunID(key: name.key, token: floor)))]
    }

    /// Checks the preconditions of a launch, and returns the reason to reject it, or `nil` (G5).
    private func refusal(of spec: LaunchSpec, at now: ClockReading) -> GuardRefusalReason? {
        guard self.shutdownState == .notRequested else { return .shuttingDown }
        guard let served = self.served else { return .wrongEpoch }
        let isCurrentEpoch =
            served.session.epoch == spec.epoch && self.retiring == nil
            && spec.epoch > self.retiredThrough
        // mutant g5CurrentEpoch: true
        guard isCurrentEpoch else { return .wrongEpoch }
        guard case .valid(let deadlines, _) = served.lease else { return .fenced }
        let isInTime = !now.hasReached(deadlines.soft) && !now.hasReached(deadlines.hard)
        // mutant g5LaunchDeadline: true
        guard isInTime else { return .fenced }
        // mutant g5TokenRises: true
        guard !self.tokens.isUsed(spec.name) else { return .staleToken }
        // mutant g5OneRunPerKey: true
        guard self.slotsByKey[ByteEqualString(spec.name.key)] == nil else { return .keyInUse }
        guard self.settings.allowedUsers.contains(spec.userID) else { return .userNotAllowed }
        guard self.usedCapacity < self.settings.runLimit, self.hasRoom(for: spec.addresses) else {
            return .tooManyRuns
        }
        return nil
    }

    private mutating func stop(
        _ name: RunID, _ immediately: Bool, at now: ClockReading
    ) -> [GuardEffect] {
        guard let slot = self.slotsByKey[ByteEqualString(name.key)],
            self.run(in: slot)?.name == name
        else { return self.refuseQueuedLaunches(.fenced) { $0 == name } }
        return immediately
            ? self.kill(slot, .stopped) : self.startStopSequence(slot, .stopped, at: now)
    }

    private mutating func setDependencies(of name: RunID, _ hashes: [UInt64]) -> [GuardEffect] {
        if let slot = self.slotsByKey[ByteEqualString(name.key)], self.run(in: slot)?.name == name {
            self.runs[slot]?.dependencies = hashes
        }
        return []
    }

    /// Sends the stop signal, and schedules a kill for the end of the grace period.
    ///
    /// A frozen run cannot handle a signal, so it is killed immediately.
    mutating func startStopSequence(
        _ slot: Int, _ cause: RunExit.Cause, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.stopState == .notRequested else { return [] }
        guard run.trialFreeze == nil else {
            return self.endTrialFreeze(slot, at: now) + self.startStopSequence(slot, cause, at: now)
        }
        if let effects = self.warnHolder(slot, cause, at: now) { return effects }
        guard run.freezeState == .running, !run.isUncontained else { return self.kill(slot, cause) }
        self.runs[slot]?.recordCause(cause)
        self.runs[slot]?.stopState = .grace(until: now.advanced(by: run.stopGrace))
        // The agent knows of the stops that it has requested, and of a shutdown.
        let isUnexpected = run.isReady && (cause == .natural || cause.isJobFailure)
        let reports: [GuardEffect] = isUnexpected ? [.report(.stopping(run.name))] : []
        guard run.hasRunner else { return [.signal(slot: slot)] + reports }
        // mutant g19NoCommandWhenFenced: return [.runner(slot: slot, .stop(isFenced: false))]
        return [.runner(slot: slot, .stop(isFenced: !self.mayStartProcess(at: now)))] + reports
    }

    /// Returns whether the lease is valid and its soft deadline has not passed.
    func mayStartProcess(at now: ClockReading) -> Bool {
        guard case .valid(let deadlines, _)? = self.served?.lease else { return false }
        return !now.hasReached(deadlines.soft)
    }

    mutating func kill(_ slot: Int, _ cause: RunExit.Cause) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.stopState != .killed else { return [] }
        self.runs[slot]?.recordCause(cause)
        // The process keeps running, and only its holding ends (G29).
        if run.isUncontained, let reason = self.runs[slot]?.detachReason {
            return self.removeAttachment(slot, reason)
        }
        self.runs[slot]?.stopState = .killed
        return [.kill(slot: slot)]
    }

    /// Permanently rejects launches with this token or a lower one (C8).
    ///
    /// The response is sent once no run with such a token is alive.
    private mutating func revoke(_ name: RunID) -> [GuardEffect] {
        // mutant c8RevocationIsRemembered: ()
        self.tokens.markUsed(name)
        // mutant c8RevocationKills: false
        guard let slot = self.slotsByKey[ByteEqualString(name.key)], let run = self.run(in: slot),
            run.name.token <= name.token
        else { return [.report(.revoked(name))] }
        var waiting = run.waitingRevocations
        if !waiting.contains(name.token) {
            if waiting.count == Limits.waitingRevocationCount { waiting.removeFirst() }
            waiting.append(name.token)
            waiting.sort()
        }
        self.runs[slot]?.waitingRevocations = waiting
        return self.kill(slot, .stopped)
    }

    private mutating func acknowledge(_ name: RunID, at now: ClockReading) -> [GuardEffect] {
        guard self.exits.acknowledge(name) else { return [] }
        return [.closeLogPipe(name)] + self.completeTransitions(at: now)
    }

    /// Kills the processes of all epochs up to `epoch`, and never serves those epochs again (S10).
    private mutating func retire(through epoch: Epoch, at now: ClockReading) -> [GuardEffect] {
        guard epoch > self.retiredThrough else { return [.report(.retired(epoch: epoch))] }
        guard (self.served?.session.epoch ?? 0) <= epoch else {
            // The epoch belongs to an earlier session, which finished before the current one was
            // adopted.
            return [.report(.retired(epoch: epoch))]
        }
        self.retiring = max(self.retiring ?? 0, epoch)
        var effects = self.refuseQueuedLaunches(.wrongEpoch)
        for slot in self.runs.indices where self.runs[slot]?.isWaitingAttachment != true {
            effects += self.kill(slot, .fenced)
        }
        return effects + self.completeTransitions(at: now)
    }
}

extension GuardDeadlines {
    /// Returns the deadlines capped at `limit` on each clock, with the soft deadline no later than
    /// the hard one (G2).
    fileprivate func clamped(to limit: ClockReading) -> GuardDeadlines {
        let hard = self.hard.earliest(limit)
        return GuardDeadlines(soft: self.soft.earliest(hard), hard: hard)
    }
}

extension ClockReading {
    fileprivate func earliest(_ other: ClockReading) -> ClockReading {
        ClockReading(
            boot: min(self.bootNanoseconds, other.bootNanoseconds),
            monotonic: min(self.monotonicNanoseconds, other.monotonicNanoseconds),
            raw: min(self.rawNanoseconds, other.rawNanoseconds))
    }
}
