import HoldfastCore
import HoldfastGuardCore

/// Supervises one run from inside: its hooks, readiness, health, main process and stop command.
///
/// The machine never ends a run by itself. It reports a failure, and the guard starts the stop
/// sequence. All deadlines are on `clock`, which does not advance while the run is frozen.
package struct RunStateMachine: Sendable {
    enum Phase: Equatable {
        /// The `pre_start` hooks are running.
        case preparing
        /// The job's command is about to be executed.
        case launching
        /// The command has been executed, and the run is not ready yet.
        case starting
        case ready
        /// The job's exit has been reported.
        case finished
    }

    /// A running task with a time limit.
    struct TimedTask {
        var task: RunTask
        var deadline: Duration
    }

    /// The longest sleep while the ready timeout runs, which bounds what a freeze adds to it.
    private static let tick = Duration.seconds(1)
    /// The delay of a wake-up above which the runner assumes that it was frozen.
    private static let gapThreshold = Duration.seconds(1)
    private static let sigcont: Int32 = 18
    /// How often a run looks for its floating addresses, because the guard sends no notice.
    private var addressInterval = Duration.zero

    let plan: RunnerPlan
    private let stopSignal: Int32
    private let processID: Int32
    /// Whether the runner outlasts the command's leftovers, because their output passes through it.
    let followsLeftovers: Bool

    var phase = Phase.preparing
    var hasFailed = false
    var isStopping = false
    /// The time for which the runner has been awake.
    var clock = Duration.zero
    /// The time of the latest event on the host's monotonic clock.
    private(set) var lastEventAt: Duration?
    var effects: [RunEffect] = []

    var hook: RunTask?
    /// Whether all floating addresses of the run are usable, as of the next event (G30).
    package var hasAddresses = true
    /// The index of the hook, or of the command after the hooks, that waits for those addresses.
    ///
    /// `clock` stands still meanwhile. The guard ends a run that has waited for a lease term (G31).
    private var delayedStep: Int?
    /// The one probe or listener check that may run at a time.
    var check: TimedTask?
    var reload: ReloadState?
    private var stopCommand: RunTask?
    private var isFenced = false
    /// The time until which the guard has been asked to extend the grace period.
    private var extendedGrace = Duration.zero

    var processes = JobProcesses()
    var readiness: ReadinessState
    var health: HealthState
    var statusText: String?
    private var statusLimiter = StatusRateLimiter()

    /// Creates the machine of one run.
    ///
    /// - Parameters:
    ///   - plan: The runner's instructions.
    ///   - stopSignal: The job's stop signal.
    ///   - processID: The runner's PID, which becomes the job's if the plan needs no keeper.
    ///   - waitsForOrphans: Whether the run lasts until all of its processes have exited.
    package init(
        _ plan: RunnerPlan, stopSignal: Int32, processID: Int32, waitsForOrphans: Bool = false
    ) {
        self.plan = plan
        self.followsLeftovers = waitsForOrphans && plan.job.attachSecret != nil && !plan.isService
        self.stopSignal = stopSignal
        self.processID = processID
        self.readiness = ReadinessState(deadline: plan.readyTimeout)
        self.health = HealthState(watchdog: plan.job.health?.watchdog)
    }

    /// The PID of the job's main process, or `nil` while there is none.
    package var mainProcessID: Int32? { self.processes.main }

    /// Whether the run is still judged, because it has not failed, been stopped or exited.
    var isSupervised: Bool { !self.hasFailed && !self.isStopping && self.phase != .finished }

    /// The time at which to send `RunEvent.timer`, or `nil` if nothing is due.
    package private(set) var nextWakeUp: Duration?

    /// The earliest deadline on `clock`.
    private var nextDeadline: Duration? {
        var earliest: Duration?
        func consider(_ deadline: Duration?) {
            if let deadline { earliest = min(earliest ?? deadline, deadline) }
        }
        consider(self.reload?.nextDeadline)
        consider(self.processes.handover?.nextRead)
        consider(self.status.flatMap(self.statusLimiter.dueTime))
        if self.isSupervised {
            consider(self.check?.deadline)
            consider(self.processes.nextLeftoverListing)
            if self.delayedStep != nil { return self.clock + self.addressInterval }
            if let deadline = self.health.exitDeadline {
                consider(deadline)
            } else if self.phase == .ready {
                consider(self.health.nextProbe)
                consider(self.health.watchdogDeadline)
            } else {
                consider(self.readiness.nextCheck)
                consider(min(self.readiness.deadline, self.clock + Self.tick))
            }
        }
        return earliest
    }

    /// Handles an event at a time on a monotonic clock, and returns the effects in order.
    package mutating func receive(_ event: RunEvent, at now: Duration) -> [RunEffect] {
        self.advanceClock(to: now, for: event)
        switch event {
        case .start: self.startHook(0)
        case .timer: self.handleTimer()
        case .thawed: break
        case .request(.stop(let isFenced)): self.handleStop(isFenced: isFenced)
        case .request(.control(let request, let control)): self.handleControl(request, control)
        case .executed(let processID): self.handleExecuted(processID)
        case .setupFailed(let failure):
            self.fail(.setupFailed, failure)
            self.finish(.exited(code: 127))
        case .taskFinished(let task, let failure): self.handleFinished(task, failure)
        case .processExited(let processID, let status, let survivor):
            self.handleExit(of: processID, status, survivor: survivor)
        case .pidFileRead(let result): self.handlePIDFile(result)
        case .notified(let notification): self.handleNotification(notification)
        case .leftoversListed(let names, let count):
            self.statusText = RunDetails.truncated(
                OrphanProcessPolicy.waitingText(names, count: count))
        case .clientLost: self.fail(.clientLost, RunStepFailure("the attached client disconnected"))
        }
        self.publishStatus()
        self.nextWakeUp = self.nextDeadline.map { now + max(.zero, $0 - self.clock) }
        defer { self.effects = [] }
        return self.effects
    }

    // MARK: - Time

    private mutating func advanceClock(to now: Duration, for event: RunEvent) {
        let last = self.lastEventAt ?? now
        let expected = self.nextWakeUp ?? now
        self.lastEventAt = now
        guard self.delayedStep == nil else { return }
        // mutant g3FrozenJobIsNotJudged: return self.clock += now - last
        if case .thawed = event {
            self.forgetGap()
        } else if now > expected + Self.gapThreshold {
            self.clock += min(expected - last, Self.tick)
            self.forgetGap()
        } else {
            self.clock += max(.zero, now - last)
        }
    }

    /// Discards everything that a freeze may have held against the job.
    private mutating func forgetGap() {
        guard self.isSupervised else { return }
        if self.check != nil {
            self.cancelCheck()
            self.readiness.nextCheck = self.clock
            if self.phase == .ready { self.scheduleHealthProbe() }
        }
        self.health.misses = 0
        self.resetWatchdog()
    }

    private mutating func handleTimer() {
        self.superviseReload()
        self.pollHandover()
        guard self.isSupervised else { return }
        self.listLeftoversIfDue()
        if let index = self.delayedStep.take() { return self.startHook(index) }
        if self.phase == .ready { self.superviseHealth() } else { self.superviseStart() }
    }

    // MARK: - Hooks and tasks

    private mutating func startHook(_ index: Int) {
        guard self.phase == .preparing else { return }
        guard self.hasAddresses else {
            self.addressInterval = min(self.addressInterval + .milliseconds(1), .milliseconds(100))
            return self.delayedStep = index
        }
        if index < self.plan.job.preStart.count {
            self.hook = .preStart(index)
            return self.effects.append(.start(.preStart(index)))
        }
        self.phase = .launching
        guard !self.plan.needsKeeper else {
            return self.effects += [.report(.forking), .startMain]
        }
        self.effects += [
            .report(.status(RunStatus(processID: self.processID, isReady: false))), .execute,
        ]
    }

    /// Returns the text that tells the hooks of a job apart in a message.
    func hookPrefix(_ index: Int) -> String {
        self.plan.job.preStart.count > 1
            ? "hook \(index + 1) of \(self.plan.job.preStart.count): " : ""
    }

    private mutating func handleFinished(_ task: RunTask, _ failure: RunStepFailure?) {
        if task == self.check?.task {
            self.check = nil
            if self.phase == .ready { return self.recordHealthProbe(failure) }
            self.recordReadinessCheck(task, failure)
        } else if task == self.hook, case .preStart(let index) = task {
            self.hook = nil
            if failure == nil, self.isSupervised { return self.startHook(index + 1) }
            if let failure { self.fail(.preStartFailed, failure.prefixed(self.hookPrefix(index))) }
            self.finish(failure?.status ?? .exited(code: failure == nil ? 0 : 127))
        } else if task == self.reload?.task {
            self.reloadCommandDidExit(failure)
        } else if task == self.stopCommand {
            self.stopCommand = nil
            if self.phase == .finished { return self.effects.append(.exit) }
            if let failure {
                self.effects.append(
                    .log("stop.command failed, so the stop signal is sent: \(failure.fullText)"))
            }
            if failure != nil || self.plan.job.stopsAllProcesses { self.sendStopSignal() }
        }
    }

    mutating func cancelCheck() {
        if let check = self.check { self.effects.append(.cancel(check.task)) }
        self.check = nil
    }

    // MARK: - Ending

    private mutating func handleStop(isFenced: Bool) {
        self.isFenced = self.isFenced || isFenced
        if isFenced, let command = self.stopCommand {
            self.stopCommand = nil
            self.effects.append(.cancel(command))
            if self.phase == .finished { return self.effects.append(.exit) }
            self.sendStopSignal()
        }
        guard !self.isStopping, self.phase != .finished else { return }
        self.isStopping = true
        self.cancelCheck()
        self.abandonReload("the job was stopped before the reload finished")
        if let hook = self.hook {
            self.effects.append(.terminate(hook))
        } else if self.phase != .launching {
            self.stopMain()
        }
    }

    mutating func stopMain() {
        guard self.processes.main != nil else {
            return self.finish(self.processes.handover?.status ?? .exited(code: 0))
        }
        guard !self.plan.job.stopCommand.isEmpty, !self.isFenced else {
            return self.sendStopSignal()
        }
        let task = RunTask.stop(self.plan.job.stopCommand)
        self.stopCommand = task
        // A stopped process could not answer the command.
        self.effects += [.signalMain(Self.sigcont), .start(task)]
    }

    private mutating func sendStopSignal() {
        self.effects += [self.stopSignal, Self.sigcont].map {
            self.plan.job.stopsAllProcesses ? .signalAll($0) : .signalMain($0)
        }
    }

    /// Asks the guard to postpone the kill of a job that is being stopped.
    mutating func extendGrace(by extra: Duration) {
        guard self.isStopping, !self.isFenced, self.clock + extra > self.extendedGrace else {
            return
        }
        // The extra second keeps the number of reports below the guard's rate limit.
        let requested = min(extra + .seconds(1), DurationFormat.maximum)
        self.extendedGrace = self.clock + requested
        self.effects.append(.report(.extendGrace(requested)))
    }

    /// Reports the run's first failure, unless the run is already being stopped.
    mutating func fail(_ cause: RunExit.Cause, _ failure: RunStepFailure) {
        guard self.isSupervised else { return }
        self.hasFailed = true
        self.cancelCheck()
        let title =
            switch cause {
            case .preStartFailed: "pre_start failed"
            case .notReady: "not ready"
            case .unhealthy: "unhealthy"
            case .daemonExited: "daemon died"
            case .clientLost: "client lost"
            case .setupFailed where self.plan.isContainer: "setup failed"
            default: "cannot start the job"
            }
        self.effects += [
            .log("\(title): \(failure.fullText)"), .report(.failed(cause, failure.details)),
        ]
    }

    /// Reports the job's exit status, and exits as soon as no stop command is running.
    mutating func finish(_ status: RunExit.Status) {
        guard self.phase != .finished else { return }
        self.phase = .finished
        self.processes = JobProcesses()
        self.cancelCheck()
        self.abandonReload("the job exited before the reload finished")
        self.effects.append(.report(.exited(status)))
        if self.stopCommand == nil { self.effects.append(.exit) }
    }

    // MARK: - Status

    private var status: RunStatus? {
        self.processes.main.map {
            RunStatus(processID: $0, isReady: self.phase == .ready, text: self.statusText)
        }
    }

    private mutating func publishStatus() {
        guard let status = self.status, self.statusLimiter.admit(status, at: self.clock) else {
            return
        }
        self.effects.append(.report(.status(status)))
    }
}

extension Duration {
    var text: String { DurationFormat.format(self) }
}
