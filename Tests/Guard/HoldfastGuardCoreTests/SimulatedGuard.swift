import HoldfastCore
import HoldfastGuardCore
import Testing

/// Drives a `GuardStateMachine` with simulated child processes and a simulated clock.
///
/// Launches succeed by default. Freezes and kills take effect only when the test confirms them.
struct SimulatedGuard {
    struct Child: Equatable {
        var name: RunID
        var isFrozen = false
        var isFreezeRequested = false
        var isKilled = false
        var signalCount = 0
        /// The requests that the child's runner has received.
        var requests: [RunnerRequest] = []
        /// The signals that the child has received, other than its stop signal.
        var otherSignals: [Int32] = []
    }

    private(set) var machine: GuardStateMachine
    private(set) var children: [Int: Child] = [:]
    private(set) var killTimerDeadline: ClockReading?
    private(set) var isDisconnected = false
    private(set) var hasExited = false
    /// The reports that the guard has sent since the last call to `popReports`.
    private(set) var reports: [GuardReport] = []
    private(set) var forgotten: [RunID] = []
    /// The event that answers launches, or `nil` for a successful launch.
    var launchResult: GuardEvent?
    private(set) var now = GuardSamples.clockReading(milliseconds: 1_000_000)

    init(users: AllowedUsers = .any, runLimit: Int = 64) {
        self.machine = GuardStateMachine(
            .init(
                incarnation: 1, containment: .cgroup, allowedUsers: users, runLimit: runLimit))
    }

    /// Returns a guard with a connected agent and a valid lease.
    ///
    /// The soft deadline is in 3,600 ms and the hard deadline is in 4,000 ms.
    static func leased(users: AllowedUsers = .any, runLimit: Int = 64) -> SimulatedGuard {
        var simulated = SimulatedGuard(users: users, runLimit: runLimit)
        simulated.receive(.agentConnected)
        simulated.request(.adopt(GuardSamples.session))
        simulated.renew()
        _ = simulated.popReports()
        return simulated
    }

    mutating func receive(_ event: GuardEvent) {
        for effect in self.machine.receive(event, at: self.now) { self.perform(effect) }
        self.enforce()
        if self.machine.isLaunchDue(at: self.now) { self.receive(.launchTurn) }
    }

    mutating func request(_ request: GuardRequest) {
        self.receive(.request(request))
    }

    mutating func renew(
        epoch: Epoch = 7, soft: Int64 = 3600, hard: Int64 = 4000, sequence: UInt64 = 1
    ) {
        self.request(
            .renew(
                epoch: epoch, sequence: sequence,
                GuardDeadlines(
                    soft: self.now.advanced(by: .milliseconds(soft)),
                    hard: self.now.advanced(by: .milliseconds(hard)))))
    }

    /// The event that answers requests to attach a process or grant a lock, or `nil` for success.
    var attachmentResult: ProcessAttachmentEvent?

    mutating func launch(_ spec: LaunchSpec = GuardSamples.launchSpec()) {
        self.request(.launch(spec))
    }

    /// Advances the clock by `duration`, and runs the state machine at each wake-up time that it
    /// requests.
    mutating func advance(by duration: Duration) {
        let end = self.now.advanced(by: duration)
        while let wait = self.machine.nextWakeUp(after: self.now) {
            let next = self.now.advanced(by: wait)
            guard !next.hasReached(end) else { break }
            self.now = next
            let before = self.machine
            self.enforce()
            if self.machine == before { break }
        }
        self.now = end
        self.enforce()
    }

    /// Advances the clock by `duration` without running the state machine, as if the guard were
    /// descheduled.
    mutating func advanceWhileDescheduled(by duration: Duration) {
        self.now = self.now.advanced(by: duration)
    }

    mutating func popReports() -> [GuardReport] {
        defer { self.reports = [] }
        return self.reports
    }

    // MARK: - Kernel events

    mutating func confirmFrozen(_ slot: Int) {
        self.children[slot]?.isFrozen = true
        self.receive(.frozen(slot: slot))
    }

    mutating func simulateExit(
        _ slot: Int, _ status: RunExit.Status = .signaled(9, dumpedCore: false),
        outOfMemory: Bool = false
    ) {
        if outOfMemory { self.receive(.measured(slot: slot, RunUsage(ranOutOfMemory: true))) }
        self.receive(.mainExited(slot: slot, status, isEmpty: true))
    }

    private mutating func enforce() {
        var actions: [(LeaseDeadlineEffect, Int)] = []
        guard self.machine.enforce(at: self.now, { action, slot in actions.append((action, slot)) })
        else {
            return
        }
        for (action, slot) in actions {
            switch action {
            case .signal: self.children[slot]?.signalCount += 1
            case .freeze: self.children[slot]?.isFreezeRequested = true
            case .kill: self.children[slot]?.isKilled = true
            }
        }
        for effect in self.machine.receive(.enforced, at: self.now) { self.perform(effect) }
    }

    private mutating func perform(_ effect: GuardEffect) {
        switch effect {
        case .report(let report): self.reports.append(report)
        case .disconnectAgent: self.isDisconnected = true
        case .launch(let order, let slot, _):
            if self.launchResult == nil { self.children[slot] = Child(name: order.name) }
            let event = self.launchResult ?? .launched(slot: slot, processID: Int32(100 + slot))
            for effect in self.machine.receive(event, at: self.now) { self.perform(effect) }
        case .signal(let slot): self.children[slot]?.signalCount += 1
        case .runner(let slot, let request): self.children[slot]?.requests.append(request)
        case .sendSignal(let slot, let number): self.children[slot]?.otherSignals.append(number)
        case .kill(let slot): self.children[slot]?.isKilled = true
        case .freeze(let slot): self.children[slot]?.isFreezeRequested = true
        case .reportFrozen(let slot, let request):
            guard let name = self.children[slot]?.name else { return }
            self.reports.append(.controlled(name, request: request, .frozen(cpuMicroseconds: nil)))
        case .thaw(let slot, let deadline):
            guard !self.now.hasReached(deadline) else { return }
            self.children[slot]?.isFreezeRequested = false
            self.children[slot]?.isFrozen = false
        case .release(let slot): self.children[slot] = nil
        case .closeLogPipe(let name): self.forgotten.append(name)
        case .armKernelTimer(let moment): self.killTimerDeadline = moment
        case .disarmKernelTimer: self.killTimerDeadline = nil
        case .exit: self.hasExited = true
        case .invariantViolated(let violation): Issue.record("\(violation)")
        case .attachment(let effect):
            let event: ProcessAttachmentEvent
            switch effect {
            case .attach(let order, let slot):
                self.children[slot] = Child(name: RunID(key: order.key, token: 0))
                event = self.attachmentResult ?? .attached(slot: slot, .cgroup)
            case .grant(let slot, _): event = self.attachmentResult ?? .granted(slot: slot, .cgroup)
            case .killChildren: return
            }
            for effect in self.machine.receive(.attachment(event), at: self.now) {
                self.perform(effect)
            }
        }
    }
}
