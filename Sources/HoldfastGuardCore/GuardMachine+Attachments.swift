import HoldfastCore

/// Attachments: processes that the guard did not start, and that hold a key once it is granted.
///
///     entering ──entered──▶ waiting ──grant──▶ granting ──granted──▶ held ──ended, empty──▶ gone
///         │                    │  ▲                │                   │
///         └──not entered       │  └──not granted───┘                   └─leave: killed first
///                              └──leave, or it ended──▶ gone
///
/// C8: a nonce comes in once, so that what is gone can't be granted anything again.
extension GuardMachine {
    mutating func receive(_ request: AttachmentRequest, at now: Moment) -> [GuardEffect] {
        switch request {
        case .enter(let order): self.enter(order, at: now)
        case .grant(let attachment, let epoch, let token):
            self.grant(attachment, epoch, token, at: now)
        case .leave(let attachment, let kills): self.leave(attachment, kills: kills, at: now)
        }
    }

    mutating func receive(_ event: AttachmentEvent, at now: Moment) -> [GuardEffect] {
        switch event {
        case .entered(let slot, let containment):
            guard let facts = self.run(in: slot)?.attachment, facts.stage == .entering else {
                return []
            }
            self.runs[slot]?.attachment?.stage = .waiting
            self.runs[slot]?.attachment?.containment = containment
            return [.report(.attachment(.entered(facts.nonce, containment)))]
        case .notEntered(let slot, let refusal):
            guard let facts = self.run(in: slot)?.attachment else { return [] }
            self.vacate(slot)
            return [.report(.attachment(.refused(facts.nonce, refusal)))]
        case .isInside(let slot, let holder):
            guard let facts = self.run(in: slot)?.attachment, let outer = self.run(in: holder)
            else {
                return []
            }
            self.vacate(slot)
            return [.report(.attachment(.inside(facts.nonce, outer.name.token)))]
        case .granted(let slot, let containment):
            guard let facts = self.run(in: slot)?.attachment, facts.stage == .granting else {
                return []
            }
            self.runs[slot]?.attachment?.stage = .held
            self.runs[slot]?.attachment?.containment = containment
            return [.report(.attachment(.granted(facts.nonce, containment)))]
        case .notGranted(let slot, let reason):
            guard let facts = self.run(in: slot)?.attachment, facts.stage == .granting else {
                return []
            }
            self.release(slot)
            return [.report(.attachment(.denied(facts.nonce, reason)))] + self.settleState(at: now)
        case .mainEnded(let slot, let isEmpty):
            guard self.run(in: slot)?.attachment != nil else { return [] }
            self.runs[slot]?.attachment?.hasEnded = true
            return isEmpty ? self.emptied(slot, at: now) : []
        case .inherited(let slot, let processID):
            guard let run = self.run(in: slot), var present = Self.present(run),
                present.token != nil
            else { return [] }
            present.processID = processID
            return [.report(.attachment(.present(present)))]
        }
    }

    /// Has an attachment wait again.
    private mutating func release(_ slot: Int) {
        self.runs[slot]?.attachment?.stage = .waiting
        self.runs[slot]?.name.token = 0
        self.heldCount -= 1
    }

    private mutating func enter(_ order: AttachmentOrder, at now: Moment) -> [GuardEffect] {
        if let slot = self.slotOfAttachment[order.attachment], let run = self.run(in: slot),
            let facts = run.attachment
        {
            // A client may have chosen the nonce of another one.
            guard run.processID == order.processID, run.name.key == order.key else {
                return [.report(.attachment(.refused(order.attachment, .notPermitted)))]
            }
            return [.report(.attachment(.entered(order.attachment, facts.containment)))]
        }
        guard self.ending == .notAsked else {
            return [.report(.attachment(.refused(order.attachment, .ending)))]
        }
        guard self.placeCount < self.settings.runLimit else {
            return [.report(.attachment(.refused(order.attachment, .tooMany)))]
        }
        let slot = self.place(GuardRun(order, at: now))
        return [.attachment(.enter(order, slot: slot))]
    }

    private mutating func grant(
        _ attachment: Nonce, _ epoch: Epoch, _ token: Token, at now: Moment
    ) -> [GuardEffect] {
        guard let slot = self.slotOfAttachment[attachment], let run = self.run(in: slot),
            let facts = run.attachment
        else { return [.report(.attachment(.left(attachment, .unknown)))] }
        if facts.stage == .held {
            // A repetition. Another token would be another holding, and an attachment has only one.
            return run.name.token == token
                ? [.report(.attachment(.granted(attachment, facts.containment)))]
                : [.report(.attachment(.denied(attachment, .staleToken)))]
        }
        if let refusal = self.refusal(ofGrant: epoch, at: now) {
            return [.report(.attachment(.denied(attachment, refusal)))]
        }
        guard case .valid(let deadlines, _)? = self.served?.lease, facts.stage == .waiting else {
            return [.report(.attachment(.denied(attachment, .fenced)))]
        }
        self.runs[slot]?.attachment?.stage = .granting
        self.runs[slot]?.name.token = token
        self.runs[slot]?.launchedAt = now
        self.heldCount += 1
        return [
            self.kernelTimer(behind: deadlines),
            .attachment(.grant(slot: slot, before: deadlines.soft)),
        ]
    }

    /// G5: what must hold before a launch must hold before a grant.
    private func refusal(ofGrant epoch: Epoch, at now: Moment) -> RefusalReason? {
        guard self.ending == .notAsked else { return .ending }
        guard let served = self.served else { return .wrongEpoch }
        let isPresent =
            served.session.epoch == epoch && self.retiring == nil && epoch > self.retiredThrough
        // mutant g5PresentEpoch: true
        guard isPresent else { return .wrongEpoch }
        guard case .valid(let deadlines, _) = served.lease else { return .fenced }
        let isInTime = !now.hasReached(deadlines.soft) && !now.hasReached(deadlines.hard)
        // mutant g5LaunchDeadline: true
        guard isInTime else { return .fenced }
        return nil
    }

    private mutating func leave(
        _ attachment: Nonce, kills: Bool, at now: Moment
    ) -> [GuardEffect] {
        guard let slot = self.slotOfAttachment[attachment],
            let facts = self.run(in: slot)?.attachment
        else {
            return [.report(.attachment(.left(attachment, .unknown)))]
        }
        guard facts.stage.isWaiting || !kills else { return self.kill(slot, .stopped) }
        // G4: without a holder, renewals do not move the kernel's timer any more, so it is
        // disarmed.
        return self.letGo(slot, .asked) + self.settleState(at: now)
    }

    /// Frees the place of an attachment; its process, if it lives, goes on by itself.
    mutating func letGo(_ slot: Int, _ end: AttachmentEnd) -> [GuardEffect] {
        guard let facts = self.run(in: slot)?.attachment else { return [] }
        self.vacate(slot)
        return [.release(slot: slot), .report(.attachment(.left(facts.nonce, end)))]
    }

    /// What is told to an agent after its hello.
    var attachmentReports: [GuardEffect] {
        let present = self.runs.compactMap { run in run.flatMap(Self.present) }
        return present.sorted { $0.attachment < $1.attachment }.map {
            .report(.attachment(.present($0)))
        }
            + [.report(.attachment(.listed))]
    }

    private static func present(_ run: GuardRun) -> PresentAttachment? {
        guard let facts = run.attachment, facts.stage != .entering else { return nil }
        return PresentAttachment(
            attachment: facts.nonce, key: run.name.key,
            token: facts.stage.isWaiting ? nil : run.name.token, processID: run.processID,
            hold: facts.hold, containment: facts.containment)
    }
}

/// What the guard knows of an attachment, beside what it knows of any run.
struct AttachmentFacts: Hashable, Sendable {
    enum Stage: UInt8, Hashable, Sendable, CaseIterable {
        /// The driver has not answered yet.
        case entering = 1
        case waiting = 2
        case granting = 3
        case held = 4

        /// Whether it holds nothing, so that no deadline is for it.
        var isWaiting: Bool {
            switch self {
            case .entering, .waiting: true
            case .granting, .held: false
            }
        }
    }

    let nonce: Nonce
    let hold: AttachmentHold
    /// Whether the first process has ended; what it started may hold on.
    var hasEnded = false
    var stage = Stage.entering
    var containment = Containment.group
}

extension GuardRun {
    init(_ order: AttachmentOrder, at now: Moment) {
        self.init(
            name: RunName(key: order.key, token: 0), stopGrace: order.stopGrace,
            onDeadline: order.onDeadline, freezeLimit: nil, launchedAt: now)
        self.processID = order.processID
        self.attachment = AttachmentFacts(nonce: order.attachment, hold: order.hold)
    }

    /// Whether it is an attachment that only waits, which no deadline concerns.
    var isWaitingAttachment: Bool { self.attachment?.stage.isWaiting ?? false }

    /// Why it left, once it has.
    var attachmentEnd: AttachmentEnd {
        switch self.cause {
        case .itself, .outOfMemory: .itself
        case .stopped: .asked
        case .fenced: .fenced
        case .guardEnding: .guardEnding
        }
    }
}
