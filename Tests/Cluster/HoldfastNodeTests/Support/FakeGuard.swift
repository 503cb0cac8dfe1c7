import HoldfastCore
import HoldfastGuardCore

/// An in-memory guard that implements only the guarantees G2, G3, G5, G7, S10 and C8.
///
/// It kills all processes at the deadline instead of freezing them.
struct FakeGuard {
    private(set) var session: GuardSession?
    private(set) var retiredThrough: Epoch = 0
    private(set) var liveRuns: [RunID: Int32] = [:]
    private(set) var unacknowledgedExits: [RunID: RunExit] = [:]
    private(set) var launched: [RunID] = []
    private(set) var attachments: [Nonce: LiveProcessAttachment] = [:]
    /// Whether the guard rejects every request to attach a process.
    var rejectsAttachments = false
    /// Whether the guard never responds to a request to attach a process.
    var ignoresAttachments = false
    /// Whether the guard's hello reports that its deadline has passed.
    var isFenced = false
    /// The incarnation number, which distinguishes this guard from the one that it replaced.
    var incarnation: UInt64 = 1
    /// The attachments that were killed at the agent's request.
    private(set) var killed: [Nonce] = []
    /// The containment class that the guard reports for all processes.
    var containment = Containment.cgroup
    /// The latest status of each run whose runner has reported one.
    var statuses: [RunID: RunStatus] = [:]
    /// The duration that the guard reports for each run.
    var runDuration = Duration.seconds(1)
    var highestTokens: [String: Token] = [:]
    /// Whether the guard reports its token floor when it rejects a stale token.
    ///
    /// A real guard does so when the floor comes from the tokens of other keys.
    var reportsTokenFloor = false
    private var deadlines: GuardDeadlines?
    private var agentCount: UInt64 = 0
    private var lastProcessID: Int32 = 100
    private var isShuttingDown = false

    /// Adds an exit that an earlier agent never acknowledged.
    mutating func addUnacknowledgedExit(_ name: RunID) {
        self.unacknowledgedExits[name] = RunExit(
            status: .exited(code: 0), cause: .natural, duration: .seconds(1))
    }

    mutating func hello() -> [GuardReport] {
        self.agentCount += 1
        let hello = GuardHello(
            agentNumber: self.agentCount, incarnation: self.incarnation,
            containment: self.containment, session: self.session,
            isFenced: self.isFenced, isShuttingDown: self.isShuttingDown,
            retiredThrough: self.retiredThrough,
            runs: self.liveRuns.sorted { $0.key < $1.key }.map {
                LiveRun(name: $0.key, processID: $0.value)
            })
        let attachments = self.attachments.values.sorted { $0.attachment < $1.attachment }
        return [.hello(hello)] + attachments.map { .attachment(.live($0)) } + [
            .attachment(.endOfList)
        ]
            + self.liveRuns.keys.sorted().compactMap { run in
                self.statuses[run].map { GuardReport.status(run, $0) }
            }
            + self.unacknowledgedExits.keys.sorted().map {
                .exited($0, self.unacknowledgedExits[$0]!)
            }
    }

    mutating func receive(_ request: GuardRequest, at now: ClockReading) -> [GuardReport] {
        switch request {
        case .adopt(let session):
            guard self.session == nil, session.epoch > self.retiredThrough else { return [] }
            self.session = session
            return [.adopted(epoch: session.epoch)]
        case .renew(let epoch, let sequence, let deadlines):
            if epoch == self.session?.epoch { self.deadlines = deadlines }
            return [
                .renewed(
                    epoch: epoch, sequence: sequence, isFenced: now.hasReached(deadlines.hard))
            ]
        case .launch(let spec):
            let report = self.launch(spec.name, epoch: spec.epoch, at: now)
            guard report == .refused(spec.name, .staleToken), self.reportsTokenFloor else {
                return [report]
            }
            let used = RunID(key: spec.name.key, token: self.highestTokens[spec.name.key] ?? 0)
            return [.revoked(used), report]
        case .stop(let name, _):
            guard self.liveRuns[name] != nil else { return [] }
            return [self.endRun(name, .signaled(15, dumpedCore: false), .stopped)]
        case .revoke(let name):
            self.highestTokens[name.key] = max(self.highestTokens[name.key] ?? 0, name.token)
            let ended =
                self.liveRuns[name] == nil
                ? [] : [self.endRun(name, .signaled(9, dumpedCore: false), .stopped)]
            return ended + [.revoked(name)]
        case .acknowledge(let name):
            self.unacknowledgedExits[name] = nil
            return []
        case .setDependencies: return []
        case .retire(let epoch): return self.retire(epoch)
        case .control(let name, let request, _):
            return [.controlled(name, request: request, .done)]
        case .attachment(let request): return self.receive(request, at: now).map { .attachment($0) }
        }
    }

    // MARK: Attachments

    private mutating func receive(_ request: ProcessAttachmentRequest, at now: ClockReading)
        -> [ProcessAttachmentReport]
    {
        switch request {
        case .attach(let spec):
            guard !self.rejectsAttachments else { return [.refused(spec.attachment, .processGone)] }
            guard !self.ignoresAttachments else { return [] }
            self.attachments[spec.attachment] = LiveProcessAttachment(
                attachment: spec.attachment, key: spec.key, token: nil,
                processID: spec.processID,
                mode: spec.mode, containment: self.containment)
            return [.attached(spec.attachment, self.containment)]
        case .grant(let attachment, let epoch, let token):
            guard self.attachments[attachment] != nil else {
                return [.detached(attachment, .unknown)]
            }
            guard self.session?.epoch == epoch, let deadlines = self.deadlines,
                !now.hasReached(deadlines.soft)
            else { return [.denied(attachment, .fenced)] }
            self.attachments[attachment]?.token = token
            return [.granted(attachment, self.containment)]
        case .abandonWork: return []
        case .evict(let attachment): return self.receive(.detach(attachment, kills: true), at: now)
        case .detach(let attachment, let kills):
            if kills, self.attachments[attachment]?.token != nil { self.killed.append(attachment) }
            return [
                .detached(
                    attachment,
                    self.attachments.removeValue(forKey: attachment) == nil ? .unknown : .requested)
            ]
        }
    }

    /// Simulates the exit of all processes of an attachment, and returns the resulting reports.
    mutating func endAttachment(_ attachment: Nonce, _ end: ProcessDetachReason = .exited)
        -> [GuardReport]
    {
        guard self.attachments.removeValue(forKey: attachment) != nil else { return [] }
        return [.attachment(.detached(attachment, end))]
    }

    private mutating func endHolders() -> [GuardReport] {
        self.attachments.values.filter { $0.token != nil }.map(\.attachment).sorted()
            .flatMap { self.endAttachment($0, .fenced) }
    }

    private mutating func retire(_ epoch: Epoch) -> [GuardReport] {
        let ended = self.endAll(.fenced) + self.endHolders()
        self.retiredThrough = max(self.retiredThrough, epoch)
        self.session = nil
        self.deadlines = nil
        return ended + [.retired(epoch: epoch)]
    }

    private mutating func launch(_ name: RunID, epoch: Epoch, at now: ClockReading) -> GuardReport {
        guard self.session?.epoch == epoch, epoch > self.retiredThrough, !self.isShuttingDown else {
            return .refused(name, .wrongEpoch)
        }
        guard let deadlines = self.deadlines, !now.hasReached(deadlines.soft) else {
            return .refused(name, .fenced)
        }
        guard name.token > self.highestTokens[name.key] ?? 0 else {
            return .refused(name, .staleToken)
        }
        self.highestTokens[name.key] = name.token
        self.lastProcessID += 1
        self.liveRuns[name] = self.lastProcessID
        self.launched.append(name)
        return .launched(name, processID: self.lastProcessID)
    }

    /// Simulates the exit of a run's entire process tree, and returns the resulting report.
    mutating func endRun(
        _ name: RunID, _ status: RunExit.Status, _ cause: RunExit.Cause
    ) -> GuardReport {
        let end = RunExit(status: status, cause: cause, duration: self.runDuration)
        self.liveRuns[name] = nil
        self.unacknowledgedExits[name] = end
        return .exited(name, end)
    }

    private mutating func endAll(_ cause: RunExit.Cause) -> [GuardReport] {
        self.liveRuns.keys.sorted().map { self.endRun($0, .signaled(9, dumpedCore: false), cause) }
    }

    /// Kills all runs and lock holders if the hard deadline has passed (G3).
    mutating func enforceDeadline(at now: ClockReading) -> [GuardReport] {
        guard let deadlines = self.deadlines, let session, now.hasReached(deadlines.hard) else {
            return []
        }
        self.deadlines = nil
        return self.endAll(.fenced) + self.endHolders() + [.fenced(epoch: session.epoch)]
    }

    /// Simulates a graceful shutdown, which stops all runs and then retires the epoch.
    mutating func terminate() -> [GuardReport] {
        self.isShuttingDown = true
        let ended = self.endAll(.guardShutdown)
        let retired = self.session.map { self.retire($0.epoch) } ?? []
        return [.shuttingDown] + ended + retired
    }
}
