import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// Drives the state machines of the simulated runners, and simulates their hooks, probes and jobs.
extension Simulation {
    private static let mainProcessID: Int32 = 9000

    private subscript(runner host: Int, name: RunID) -> SimulatedRunner? {
        get { self.hosts[host].children[name]?.runner }
        set { self.hosts[host].children[name]?.runner = newValue }
    }

    /// Starts the runner of a launch, or else the job's command.
    mutating func startJob(_ host: Int, _ spec: LaunchSpec) {
        let (name, behavior) = (spec.name, SimulatedJobBehavior(environment: spec.environment))
        guard let plan = try? RunnerPlan(bytes: spec.plan) else {
            self.checker.supervision.readyRuns.insert(name)
            return self.applyBehavior(behavior, host, name)
        }
        let slot = self.hosts[host].children[name]?.slot ?? 0
        self[runner: host, name] = SimulatedRunner(
            machine: RunStateMachine(plan, stopSignal: 15, processID: Int32(100 + slot)),
            plan: plan.job, behavior: behavior, defect: behavior?.defect(on: host))
        self.hosts[host].children[name]?.remainingLifetime = nil
        self.schedule(.deliver(.start), host, name, after: .zero)
        self.scheduleRunner(host, name)
    }

    private mutating func applyBehavior(
        _ behavior: SimulatedJobBehavior?, _ host: Int, _ name: RunID
    ) {
        guard let code = behavior?.defect(on: host) == .exits ? 1 : behavior?.exitCode else {
            return
        }
        self.hosts[host].children[name]?.exitCode = code
        self.hosts[host].children[name]?.remainingLifetime = self.random.duration(upTo: .seconds(1))
        self.startDeployedJob(host, name)
    }

    // MARK: Input

    /// Delivers the guard's stop request to a run's runner, or else signals the run.
    mutating func requestStop(_ host: Int, _ name: RunID, isFenced: Bool) {
        guard self[runner: host, name] != nil else { return self.signal(host, name) }
        self.schedule(.deliver(.request(.stop(isFenced: isFenced))), host, name, after: .zero)
        self.scheduleRunner(host, name)
    }

    /// Tells a run's runner that the job's main process has exited.
    ///
    /// - Returns: `false` if the run has no runner.
    mutating func reportMainExit(_ host: Int, _ name: RunID) -> Bool {
        guard self[runner: host, name] != nil, let child = self.hosts[host].children[name] else {
            return false
        }
        self[runner: host, name]?.hasMain = false
        self.hosts[host].children[name]?.remainingLifetime = nil
        self.hosts[host].children[name]?.endsAt = nil
        let exit = RunEvent.processExited(Self.mainProcessID, child.status, survivor: nil)
        self.schedule(.deliver(exit), host, name, after: .zero)
        self.scheduleRunner(host, name)
        return true
    }

    mutating func freezeRunner(_ host: Int, _ name: RunID) {
        let now = self.now
        self[runner: host, name]?.frozenAt = now
        if self[runner: host, name] != nil { self.statistics.frozenRunners += 1 }
        // mutant g3HooksFreezeWithJob: ()
        self.checker.recordTasks(of: name, on: host, areExecuting: false)
    }

    mutating func thawRunner(_ host: Int, _ name: RunID) {
        guard var runner = self[runner: host, name], let frozenAt = runner.frozenAt else { return }
        runner.frozenAt = nil
        runner.agenda = runner.agenda.map { ($0.due + (self.now - frozenAt), $0.action) }
        runner.agenda.insert((self.now, .deliver(.thawed)), at: 0)
        self[runner: host, name] = runner
        self.checker.recordTasks(of: name, on: host, areExecuting: !runner.tasks.isEmpty)
        self.scheduleRunner(host, name)
    }

    // MARK: Time

    private mutating func schedule(
        _ action: SimulatedRunner.Action, _ host: Int, _ name: RunID, after delay: Duration
    ) {
        let due = (self[runner: host, name]?.frozenAt ?? self.now) + delay
        self[runner: host, name]?.agenda.append((due, action))
    }

    private mutating func scheduleRunner(_ host: Int, _ name: RunID) {
        self[runner: host, name]?.timerID += 1
        guard let runner = self[runner: host, name], runner.frozenAt == nil else { return }
        let timer = runner.machine.nextWakeUp.map { VirtualTime.zero + $0 }
        guard let due = (runner.agenda.map(\.due) + [timer].compactMap(\.self)).min() else {
            return
        }
        self.queue.add(.runnerWakes(host, name, timerID: runner.timerID), at: max(due, self.now))
    }

    mutating func wakeRunner(_ host: Int, _ name: RunID, _ timerID: UInt64) {
        guard let runner = self[runner: host, name], runner.timerID == timerID,
            runner.frozenAt == nil, self.hosts[host].children[name]?.isKilled == false
        else { return }
        var action = SimulatedRunner.Action.deliver(.timer)
        if let index = runner.agenda.firstIndex(where: { $0.due <= self.now }) {
            action = runner.agenda[index].action
            self[runner: host, name]?.agenda.remove(at: index)
        }
        if let event = self.perform(action, runner, host, name) {
            let now = self.now - .zero
            for effect in self[runner: host, name]?.machine.receive(event, at: now) ?? [] {
                self.execute(effect, runner, host, name)
            }
        }
        self.scheduleRunner(host, name)
    }

    /// Performs an action, and returns the event that the runner sees.
    private mutating func perform(
        _ action: SimulatedRunner.Action, _ runner: SimulatedRunner, _ host: Int, _ name: RunID
    ) -> RunEvent? {
        switch action {
        case .deliver(let event): return event
        case .becomeReady:
            guard runner.hasMain else { return nil }
            self[runner: host, name]?.isJobReady = true
            self.checker.supervision.readyRuns.insert(name)
            return .notified(SdNotifyMessage(Array("READY=1\nSTATUS=serving".utf8)))
        case .sendWatchdog:
            guard runner.hasMain else { return nil }
            self.schedule(.sendWatchdog, host, name, after: SimulatedRunner.watchdog / 3)
            return .notified(SdNotifyMessage(Array("WATCHDOG=1".utf8)))
        case .finish(let task):
            self.setTask(task, isRunning: false, host, name)
            let hasFailed =
                switch task {
                case .preStart: runner.defect == .preStartFails
                case .readinessProbe, .listenerCheck: !runner.isJobReady
                case .healthProbe, .reload, .stop: false
                }
            if case .stop = task, runner.hasMain { self.signal(host, name) }
            return .taskFinished(
                task, hasFailed ? RunStepFailure("failed", status: .exited(code: 1)) : nil)
        }
    }

    // MARK: Effects

    private mutating func execute(
        _ effect: RunEffect, _ runner: SimulatedRunner, _ host: Int, _ name: RunID
    ) {
        switch effect {
        case .report(let report): self.send(report, runner, host, name)
        case .listLeftovers: preconditionFailure("no simulated run is attached")
        case .start(let task):
            self.log(host, "runner", "\(name) starts \(task)")
            self.statistics.hooksAndProbes += 1
            self.setTask(task, isRunning: true, host, name)
            if case .healthProbe = task, runner.defect == .hangs { return }
            let duration = self.random.duration(upTo: SimulatedRunner.taskDuration)
            self.schedule(.finish(task), host, name, after: duration)
        case .cancel(let task):
            self[runner: host, name]?.cancel(task)
            self.setTask(task, isRunning: false, host, name)
        case .startMain:
            self.startMain(runner, host, name)
            self.schedule(
                .deliver(.executed(processID: Self.mainProcessID)), host, name, after: .zero)
        case .execute:
            self.startMain(runner, host, name)
            self.send(.executing, runner, host, name)
            // The exec discards the requests that the runner has not read.
            self[runner: host, name] = nil
            self.notifyGuard(of: name, on: host) { .runnerClosed(slot: $0) }
        case .signalMain(let number), .signalAll(let number):
            if number == 15, self[runner: host, name]?.hasMain == true { self.signal(host, name) }
        case .exit:
            self[runner: host, name] = nil
            self.finishChild(host, name)
        // A terminated hook ends at its scheduled time.
        case .terminate, .follow, .readPIDFile, .log: break
        }
    }

    private mutating func startMain(_ runner: SimulatedRunner, _ host: Int, _ name: RunID) {
        self[runner: host, name]?.hasMain = true
        self.checker.supervision.executedRuns.insert(name)
        if runner.defect == .neverReady {
            let denial = SdNotifyMessage(Array("X_CONTAINER_ERROR=not started".utf8))
            self.schedule(.deliver(.notified(denial)), host, name, after: .milliseconds(1))
        }
        if !self.haveFaultsEnded, self.random.chance(self.plan.spontaneousExits) {
            let lifetime = self.random.duration(upTo: self.plan.maximumLifetime)
            self.hosts[host].children[name]?.remainingLifetime = lifetime
        }
        self.applyBehavior(runner.behavior, host, name)
        self.scheduleExit(host, name)
        if runner.plan.ready == nil {
            // A job that never answers its probe is never ready.
            if runner.defect != .hangs || runner.plan.health?.probe == nil {
                self.checker.supervision.readyRuns.insert(name)
            }
        } else if runner.defect != .neverReady {
            let delay = self.random.duration(upTo: SimulatedRunner.startupDuration)
            self.schedule(.becomeReady, host, name, after: delay + .milliseconds(1))
        }
        if runner.plan.health?.watchdog != nil, runner.defect != .hangs {
            self.schedule(.sendWatchdog, host, name, after: .milliseconds(1))
        }
    }

    private mutating func setTask(_ task: RunTask, isRunning: Bool, _ host: Int, _ name: RunID) {
        guard var runner = self[runner: host, name] else { return }
        if isRunning { runner.tasks.insert(task) } else { runner.tasks.remove(task) }
        self[runner: host, name] = runner
        self.checker.recordTasks(of: name, on: host, areExecuting: !runner.tasks.isEmpty)
    }

    private mutating func send(
        _ report: RunnerReport, _ runner: SimulatedRunner, _ host: Int, _ name: RunID
    ) {
        self.log(host, "runner", "\(name) reports \(report)")
        if case .failed(let cause, let details) = report {
            self.statistics.runnerFailures += 1
            // A job that exits before it is ready has failed, even without a defect.
            let hasExited = self[runner: host, name]?.hasMain == false && cause == .notReady
            if runner.defect == nil, !hasExited {
                self.checker.fail(
                    .truthfulSupervision,
                    "\(name) has no defect, but is judged \(cause): \(details.message ?? "")")
            }
        }
        self.notifyGuard(of: name, on: host) { .runner(slot: $0, report) }
    }

    private mutating func notifyGuard(of name: RunID, on host: Int, _ event: (Int) -> GuardEvent) {
        guard let child = self.hosts[host].children[name],
            child.guardIncarnation == self.hosts[host].guardIncarnation
        else { return }
        self.deliverToGuard(host, .event(event(child.slot)))
    }
}
