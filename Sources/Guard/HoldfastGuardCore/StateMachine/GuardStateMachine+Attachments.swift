package import HoldfastCore

/// The life cycle of attachments, which are processes that the guard did not start and that hold a
/// lock once it is granted.
///
///     attaching ──attached──▶ waiting ──grant──▶ granting ──granted──▶ held ──exited──▶ gone
///         │                     │  ▲                │                   │
///         └──attach failed      │  └──grant failed──┘                   └─detach: killed first
///                               └──detach, or exited──▶ gone
///
/// Each nonce is attached only once, so a detached attachment can never be granted again (C8).
extension GuardStateMachine {
    /// Returns the slot of an attachment, or `nil` if it is unknown.
    package func slot(of attachment: Nonce) -> Int? { self.slotsByNonce[attachment] }

    /// Returns the token and the time of the grant of the lock holder in a slot.
    ///
    /// The result is `nil` if the slot has no holder, or if the holder is being killed.
    package func holding(in slot: Int) -> (token: Token, since: ClockReading)? {
        guard let run = self.run(in: slot), run.attachment?.stage == .held,
            run.stopState != .killed
        else { return nil }
        return (run.name.token, run.launchedAt)
    }

    /// Returns whether the attachment in a slot waits for the result of `killChildren`.
    package func isKillingChildren(_ slot: Int) -> Bool {
        self.runs.indices.contains(slot) && self.runs[slot]?.attachment?.isKillingChildren == true
            && self.runs[slot]?.stopState != .killed
    }

    mutating func receive(_ request: ProcessAttachmentRequest, at now: ClockReading)
        -> [GuardEffect]
    {
        switch request {
        case .attach(let spec): self.attach(spec, at: now)
        case .grant(let attachment, let epoch, let token):
            self.grant(attachment, epoch, token, at: now)
        case .detach(let attachment, let kills): self.detach(attachment, kills: kills, at: now)
        case .evict(let attachment): self.evict(attachment, at: now)
        case .abandonWork(let attachment): self.abandonWork(attachment)
        }
    }

    mutating func receive(_ event: ProcessAttachmentEvent, at now: ClockReading) -> [GuardEffect] {
        switch event {
        case .attached(let slot, let containment):
            guard let info = self.run(in: slot)?.attachment, info.stage == .attaching else {
                return []
            }
            self.runs[slot]?.attachment?.stage = .waiting
            self.runs[slot]?.attachment?.containment = containment
            return [.report(.attachment(.attached(info.nonce, containment)))]
        case .attachFailed(let slot, let refusal):
            guard let info = self.run(in: slot)?.attachment else { return [] }
            self.freeSlot(slot)
            return [.report(.attachment(.refused(info.nonce, refusal)))]
        case .insideHolder(let slot, let token):
            guard let info = self.run(in: slot)?.attachment else { return [] }
            return [.report(.attachment(.inside(info.nonce, token)))]
        case .granted(let slot, let containment):
            guard let info = self.run(in: slot)?.attachment, info.stage == .granting else {
                return []
            }
            self.runs[slot]?.attachment?.stage = .held
            self.runs[slot]?.attachment?.containment = containment
            return [.report(.attachment(.granted(info.nonce, containment)))]
        case .grantFailed(let slot, let reason):
            guard let info = self.run(in: slot)?.attachment, info.stage == .granting else {
                return []
            }
            self.revertGrant(slot)
            return [.report(.attachment(.denied(info.nonce, reason)))]
                + self.completeTransitions(at: now)
        case .mainExited(let slot, let isEmpty):
            guard let info = self.run(in: slot)?.attachment else { return [] }
            self.runs[slot]?.attachment?.hasExited = true
            if isEmpty { return self.handleEmptied(slot, at: now) }
            guard info.mode.isSingleProcess else { return [] }
            return info.stage.isWaiting
                ? self.handleEmptied(slot, at: now) : self.kill(slot, .natural)
        case .survivorFound(let slot, let processID):
            guard let run = self.run(in: slot), var live = Self.liveAttachment(run),
                live.token != nil
            else { return [] }
            live.processID = processID
            return [.report(.attachment(.live(live)))]
        case .childrenEnded(let slot):
            guard self.isKillingChildren(slot) else { return [] }
            return self.removeAttachment(slot, .requested) + self.completeTransitions(at: now)
        }
    }

    /// Returns an attachment to the waiting stage after a failed grant.
    private mutating func revertGrant(_ slot: Int) {
        self.runs[slot]?.attachment?.stage = .waiting
        self.runs[slot]?.name.token = 0
        self.heldCount -= 1
    }

    private mutating func attach(_ spec: ProcessAttachmentSpec, at now: ClockReading)
        -> [GuardEffect]
    {
        if let slot = self.slotsByNonce[spec.attachment], let run = self.run(in: slot),
            let info = run.attachment
        {
            // A client may have chosen the nonce of another attachment.
            guard run.processID == spec.processID, run.name.key == spec.key else {
                return [.report(.attachment(.refused(spec.attachment, .notPermitted)))]
            }
            return [.report(.attachment(.attached(spec.attachment, info.containment)))]
        }
        guard self.shutdownState == .notRequested else {
            return [.report(.attachment(.refused(spec.attachment, .shuttingDown)))]
        }
        guard self.usedCapacity < self.settings.runLimit else {
            return [.report(.attachment(.refused(spec.attachment, .tooMany)))]
        }
        let slot = self.insert(GuardRun(spec, at: now))
        return [.attachment(.attach(spec, slot: slot))]
    }

    private mutating func grant(
        _ attachment: Nonce, _ epoch: Epoch, _ token: Token, at now: ClockReading
    ) -> [GuardEffect] {
        guard let slot = self.slotsByNonce[attachment], let run = self.run(in: slot),
            let info = run.attachment
        else { return [.report(.attachment(.detached(attachment, .unknown)))] }
        if info.stage == .held {
            // This is a duplicate request. An attachment holds its lock only once, so any other
            // token is stale.
            return run.name.token == token
                ? [.report(.attachment(.granted(attachment, info.containment)))]
                : [.report(.attachment(.denied(attachment, .staleToken)))]
        }
        if let refusal = self.refusal(ofGrant: epoch, at: now) {
            return [.report(.attachment(.denied(attachment, refusal)))]
        }
        guard case .valid(let deadlines, _)? = self.served?.lease, info.stage == .waiting else {
            return [.report(.attachment(.denied(attachment, .fenced)))]
        }
        self.runs[slot]?.attachment?.stage = .granting
        self.runs[slot]?.name.token = token
        self.runs[slot]?.launchedAt = now
        self.heldCount += 1
        return [
            self.armKernelTimer(after: deadlines),
            .attachment(.grant(slot: slot, before: deadlines.soft)),
        ]
    }

    /// Returns the reason to reject a grant, or `nil`.
    ///
    /// The conditions on the epoch and the lease are those of a launch (G5).
    private func refusal(ofGrant epoch: Epoch, at now: ClockReading) -> GuardRefusalReason? {
        guard self.shutdownState == .notRequested else { return .shuttingDown }
        guard let served = self.served else { return .wrongEpoch }
        let isCurrentEpoch =
            served.session.epoch == epoch && self.retiring == nil && epoch > self.retiredThrough
        // mutant g5CurrentEpoch: true
        guard isCurrentEpoch else { return .wrongEpoch }
        guard case .valid(let deadlines, _) = served.lease else { return .fenced }
        let isInTime = !now.hasReached(deadlines.soft) && !now.hasReached(deadlines.hard)
        // mutant g5LaunchDeadline: true
        guard isInTime else { return .fenced }
        return nil
    }

    private mutating func detach(
        _ attachment: Nonce, kills: Bool, at now: ClockReading
    ) -> [GuardEffect] {
        guard let slot = self.slotsByNonce[attachment],
            let info = self.run(in: slot)?.attachment
        else {
            return [.report(.attachment(.detached(attachment, .unknown)))]
        }
        guard info.stage.isWaiting || !kills else {
            return self.kill(slot, .stopped) + self.completeTransitions(at: now)
        }
        // A kill may not have reached all processes yet.
        guard self.runs[slot]?.stopState != .killed else { return [] }
        let mayBeWarned = info.mayBeWarned || !self.mayStartProcess(at: now)
        if info.mode == .processOnly, !info.stage.isWaiting, mayBeWarned {
            self.runs[slot]?.attachment?.isKillingChildren = true
            // A holder that keeps starting children has not stopped its work, so it is killed too.
            if let run = self.run(in: slot), run.stopState == .notRequested {
                self.runs[slot]?.recordCause(.stopped)
                self.runs[slot]?.stopState = .grace(until: now.advanced(by: run.stopGrace))
            }
            return [.attachment(.killChildren(slot: slot))]
        }
        // Renewals do not postpone the kernel timer after the last holder is gone, so the timer may
        // have to be disarmed (G4).
        return self.removeAttachment(slot, .requested) + self.completeTransitions(at: now)
    }

    // MARK: Warnings (G28)

    /// The time that a warned holder has to release its lock.
    fileprivate static let warningPeriod = Duration.seconds(1)

    private mutating func abandonWork(_ attachment: Nonce) -> [GuardEffect] {
        if let slot = self.slotsByNonce[attachment] {
            self.runs[slot]?.attachment?.mayBeWarned = true
        }
        return []
    }

    private mutating func evict(_ attachment: Nonce, at now: ClockReading) -> [GuardEffect] {
        guard let slot = self.slotsByNonce[attachment],
            let effects = self.warnHolder(slot, .stopped, at: now)
        else { return self.detach(attachment, kills: true, at: now) }
        return effects
    }

    /// Warns a single-process holder that the guard is about to kill it or to stop it.
    ///
    /// - Returns: `nil` if the slot has no such holder, or if its time is up.
    mutating func warnHolder(_ slot: Int, _ cause: RunExit.Cause, at now: ClockReading)
        -> [GuardEffect]?
    {
        guard let run = self.run(in: slot), let info = run.attachment, info.stage == .held,
            info.mode.isSingleProcess, run.stopState == .notRequested, !run.isWarningOver(at: now)
        else { return nil }
        self.runs[slot]?.recordCause(cause)
        guard run.signaledAt == nil else { return [] }
        self.runs[slot]?.signaledAt = now
        self.runs[slot]?.attachment?.mayBeWarned = true
        return [
            .report(
                .attachment(.warned(info.nonce, cause == .stopped ? .requested : .guardShutdown)))
        ]
    }

    /// Kills or stops the holders that have not released their locks after a warning.
    mutating func endDueWarnings(at now: ClockReading) -> [GuardEffect] {
        var effects: [GuardEffect] = []
        for slot in self.runs.indices where self.runs[slot]?.isWarningOver(at: now) == true {
            effects +=
                self.runs[slot]?.cause == .guardShutdown
                ? self.startStopSequence(slot, .guardShutdown, at: now) : self.kill(slot, .stopped)
        }
        return effects
    }

    /// Frees the slot of an attachment.
    ///
    /// If its process is alive, it keeps running unsupervised.
    mutating func removeAttachment(_ slot: Int, _ detachReason: ProcessDetachReason)
        -> [GuardEffect]
    {
        guard let info = self.run(in: slot)?.attachment else { return [] }
        self.freeSlot(slot)
        // The ballot that frees the lock runs while the guard cleans up.
        return [.report(.attachment(.detached(info.nonce, detachReason))), .release(slot: slot)]
    }

    /// The reports that list the attachments for a new agent, after the hello.
    var attachmentReports: [GuardEffect] {
        let live = self.runs.compactMap { run in run.flatMap(Self.liveAttachment) }
        return live.sorted { $0.attachment < $1.attachment }.map {
            .report(.attachment(.live($0)))
        }
            + [.report(.attachment(.endOfList))]
    }

    private static func liveAttachment(_ run: GuardRun) -> LiveProcessAttachment? {
        guard let info = run.attachment, info.stage != .attaching else { return nil }
        return LiveProcessAttachment(
            attachment: info.nonce, key: run.name.key,
            token: info.stage.isWaiting ? nil : run.name.token, processID: run.processID,
            mode: info.mode, containment: info.containment)
    }
}

/// The state that the guard keeps for an attachment, in addition to the state of any run.
struct ProcessAttachmentState: Hashable, Sendable {
    enum Stage: UInt8, Hashable, Sendable, CaseIterable {
        /// The event loop has not reported the result of the attach yet.
        case attaching = 1
        case waiting = 2
        case granting = 3
        case held = 4

        /// Whether the attachment holds no lock yet, so that no deadline applies to it.
        var isWaiting: Bool {
            switch self {
            case .attaching, .waiting: true
            case .granting, .held: false
            }
        }
    }

    let nonce: Nonce
    let mode: ProcessAttachmentMode
    /// Whether the attached process has exited.
    ///
    /// Its descendants may still hold the lock.
    var hasExited = false
    var stage = Stage.attaching
    var containment = Containment.group
    /// Whether the holder may have been told to abandon its work.
    ///
    /// That is so after a warning, or if a renewal came after the soft deadline during this holding.
    var mayBeWarned = false
    /// Whether the holder has released its lock, which it keeps until its children are gone (G26).
    var isKillingChildren = false
}

extension GuardRun {
    init(_ spec: ProcessAttachmentSpec, at now: ClockReading) {
        self.init(
            name: RunID(key: spec.key, token: 0), stopGrace: spec.stopGrace,
            onDeadline: spec.onDeadline, freezeLimit: nil, launchedAt: now)
        self.processID = spec.processID
        self.attachment = ProcessAttachmentState(nonce: spec.attachment, mode: spec.mode)
    }

    /// Whether this is an attachment that still waits for its lock, so that no deadline applies to
    /// it.
    var isWaitingAttachment: Bool { self.attachment?.stage.isWaiting ?? false }

    /// Whether this is a lock holder or waiter that the guard never stops (G29).
    var isUncontained: Bool { self.attachment?.mode == .uncontained }

    /// When the guard must act on its warning, or `nil` if no warning is pending (G28).
    var warningDeadline: ClockReading? {
        guard self.attachment != nil, self.stopState == .notRequested else { return nil }
        return self.signaledAt?.advanced(by: GuardStateMachine.warningPeriod)
    }

    func isWarningOver(at now: ClockReading) -> Bool {
        guard let deadline = self.warningDeadline else { return false }
        return now.hasReached(deadline)
    }

    /// The reason to report when the attachment's processes have exited.
    var detachReason: ProcessDetachReason {
        switch self.cause {
        case .natural, .outOfMemory, .setupFailed, .preStartFailed, .notReady, .unhealthy,
            .daemonExited, .clientLost, .addressLost:
            .exited
        case .stopped: .requested
        case .fenced: .fenced
        case .guardShutdown: .guardShutdown
        }
    }
}
