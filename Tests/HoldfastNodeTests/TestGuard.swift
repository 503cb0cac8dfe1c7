import HoldfastCore
import HoldfastGuardCore

/// A guard reduced to its promises: G2, G3 (everything is killed at the deadline), G5, G7, S10
/// and C8.
struct TestGuard {
    private(set) var session: GuardSession?
    private(set) var retiredThrough: Epoch = 0
    private(set) var live: [RunName: Int32] = [:]
    private(set) var kept: [RunName: RunEnd] = [:]
    private(set) var launched: [RunName] = []
    private(set) var attachments: [Nonce: PresentAttachment] = [:]
    /// Whether nobody comes in.
    var refusesAttachments = false
    /// Whether it is too slow for whoever waits to come in.
    var letsNobodyIn = false
    /// Whether it says that its deadline has passed.
    var isFenced = false
    /// Which guard it is: another after its death.
    var incarnation: UInt64 = 1
    /// Attachments that were killed because the agent asked for it.
    private(set) var killed: [Nonce] = []
    /// What it holds everything in.
    var containment = Containment.cgroup
    var used: [String: Token] = [:]
    /// Whether it refuses tokens for those of other keys, and says up to which.
    var tellsFloor = false
    private var deadlines: GuardDeadlines?
    private var agents: UInt64 = 0
    private var lastProcess: Int32 = 100
    private var isEnding = false

    /// Keeps an exit that an earlier agent never settled.
    mutating func keep(_ name: RunName) {
        self.kept[name] = RunEnd(status: .exited(code: 0), cause: .itself, ran: .seconds(1))
    }

    mutating func hello() -> [GuardReport] {
        self.agents += 1
        let hello = GuardHello(
            agentNumber: self.agents, incarnation: self.incarnation,
            containment: self.containment, session: self.session,
            isFenced: self.isFenced, isEnding: self.isEnding, retiredThrough: self.retiredThrough,
            runs: self.live.sorted { $0.key < $1.key }.map {
                LiveRun(name: $0.key, processID: $0.value)
            })
        let attachments = self.attachments.values.sorted { $0.attachment < $1.attachment }
        return [.hello(hello)] + attachments.map { .attachment(.present($0)) } + [
            .attachment(.listed)
        ]
            + self.kept.keys.sorted().map { .exited($0, self.kept[$0]!) }
    }

    mutating func receive(_ request: GuardRequest, at now: Moment) -> [GuardReport] {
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
        case .launch(let order):
            let report = self.launch(order.name, epoch: order.epoch, at: now)
            guard report == .refused(order.name, .staleToken), self.tellsFloor else {
                return [report]
            }
            let used = RunName(key: order.name.key, token: self.used[order.name.key] ?? 0)
            return [.revoked(used), report]
        case .stop(let name, _):
            guard self.live[name] != nil else { return [] }
            return [self.end(name, .signalled(15, dumpedCore: false), .stopped)]
        case .revoke(let name):
            self.used[name.key] = max(self.used[name.key] ?? 0, name.token)
            let ended =
                self.live[name] == nil
                ? [] : [self.end(name, .signalled(9, dumpedCore: false), .stopped)]
            return ended + [.revoked(name)]
        case .acknowledge(let name):
            self.kept[name] = nil
            return []
        case .retire(let epoch): return self.retire(epoch)
        case .attachment(let request): return self.receive(request, at: now).map { .attachment($0) }
        }
    }

    // MARK: Attachments

    private mutating func receive(_ request: AttachmentRequest, at now: Moment)
        -> [AttachmentReport]
    {
        switch request {
        case .enter(let order):
            guard !self.refusesAttachments else { return [.refused(order.attachment, .gone)] }
            guard !self.letsNobodyIn else { return [] }
            self.attachments[order.attachment] = PresentAttachment(
                attachment: order.attachment, key: order.key, token: nil,
                processID: order.processID,
                hold: order.hold, containment: self.containment)
            return [.entered(order.attachment, self.containment)]
        case .grant(let attachment, let epoch, let token):
            guard self.attachments[attachment] != nil else { return [.left(attachment, .unknown)] }
            guard self.session?.epoch == epoch, let deadlines = self.deadlines,
                !now.hasReached(deadlines.soft)
            else { return [.denied(attachment, .fenced)] }
            self.attachments[attachment]?.token = token
            return [.granted(attachment, self.containment)]
        case .leave(let attachment, let kills):
            if kills, self.attachments[attachment]?.token != nil { self.killed.append(attachment) }
            return [
                .left(
                    attachment,
                    self.attachments.removeValue(forKey: attachment) == nil ? .unknown : .asked)
            ]
        }
    }

    /// Everything of an attachment has ended.
    mutating func endAttachment(_ attachment: Nonce, _ end: AttachmentEnd = .itself)
        -> [GuardReport]
    {
        guard self.attachments.removeValue(forKey: attachment) != nil else { return [] }
        return [.attachment(.left(attachment, end))]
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

    private mutating func launch(_ name: RunName, epoch: Epoch, at now: Moment) -> GuardReport {
        guard self.session?.epoch == epoch, epoch > self.retiredThrough, !self.isEnding else {
            return .refused(name, .wrongEpoch)
        }
        guard let deadlines = self.deadlines, !now.hasReached(deadlines.soft) else {
            return .refused(name, .fenced)
        }
        guard name.token > self.used[name.key] ?? 0 else { return .refused(name, .staleToken) }
        self.used[name.key] = name.token
        self.lastProcess += 1
        self.live[name] = self.lastProcess
        self.launched.append(name)
        return .launched(name, processID: self.lastProcess)
    }

    /// The main process ended, and its tree with it.
    mutating func end(
        _ name: RunName, _ status: RunEnd.Status, _ cause: RunEnd.Cause
    ) -> GuardReport {
        let end = RunEnd(status: status, cause: cause, ran: .seconds(1))
        self.live[name] = nil
        self.kept[name] = end
        return .exited(name, end)
    }

    private mutating func endAll(_ cause: RunEnd.Cause) -> [GuardReport] {
        self.live.keys.sorted().map { self.end($0, .signalled(9, dumpedCore: false), cause) }
    }

    /// What the passing of time does (G3).
    mutating func check(at now: Moment) -> [GuardReport] {
        guard let deadlines = self.deadlines, let session, now.hasReached(deadlines.hard) else {
            return []
        }
        self.deadlines = nil
        return self.endAll(.fenced) + self.endHolders() + [.fenced(epoch: session.epoch)]
    }

    /// The guard is told to end: children are stopped, then the epoch is retired.
    mutating func terminate() -> [GuardReport] {
        self.isEnding = true
        let ended = self.endAll(.guardEnding)
        let retired = self.session.map { self.retire($0.epoch) } ?? []
        return [.ending] + ended + retired
    }
}
