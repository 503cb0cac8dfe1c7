import HoldfastCore
import HoldfastGuardCore

/// The progress of a run toward readiness.
///
/// The conditions are checked in a fixed order, and each must be met only once.
struct ReadinessState {
    var deadline: Duration
    var executedAt = Duration.zero
    var isNotified = false
    var hasPIDFile = false
    var isListening = false
    var hasPassedProbe = false
    /// Whether only the first pass of the health probe is missing.
    var awaitsHealth = false
    var isHealthy = false
    var nextCheck: Duration?
    /// When a check first failed, from which the polling interval grows.
    var waitingSince: Duration?
    /// The time limit of the next probe, which doubles whenever a probe reaches it.
    var probeTimeout = Duration.seconds(5)
    /// The reason that the run is not ready yet.
    var obstacle: RunStepFailure?
}

extension RunStateMachine {
    mutating func superviseStart() {
        if self.clock >= self.readiness.deadline { return self.failToStart() }
        if let check = self.check, self.clock >= check.deadline {
            self.cancelCheck()
            let limit = self.readiness.probeTimeout
            self.readiness.probeTimeout = min(limit * 2, .seconds(3600))
            self.retryReadiness(RunStepFailure("the probe timed out after \(limit.text)"))
        } else if let next = self.readiness.nextCheck, self.clock >= next {
            self.checkReadiness()
        }
    }

    private mutating func failToStart() {
        let timeout = "timed out after \(self.readiness.deadline.text)"
        if case .preStart(let index) = self.hook {
            let advice = "raise 'ready.timeout' if it needs longer"
            return self.fail(
                .preStartFailed,
                RunStepFailure("\(self.hookPrefix(index))the command \(timeout); \(advice)"))
        }
        guard self.phase == .starting else {
            // The exec may still succeed, so the run must not count as one that never started.
            return self.fail(.notReady, RunStepFailure("\(timeout); a file system may be hanging"))
        }
        let obstacle = self.readiness.obstacle ?? RunStepFailure("the probe has not finished")
        self.fail(.notReady, obstacle.prefixed("\(timeout): "))
    }

    /// Examines the first condition that has not been met, or makes the run ready.
    mutating func checkReadiness() {
        self.readiness.nextCheck = nil
        guard self.phase == .starting, self.isSupervised, self.check == nil,
            self.processes.main != nil
        else { return }
        let ready = self.plan.job.ready
        if ready?.waitsForNotification == true, !self.readiness.isNotified {
            self.readiness.obstacle = RunStepFailure("the job has not sent READY=1")
        } else if let after = ready?.after, self.clock < self.readiness.executedAt + after {
            self.readiness.obstacle = RunStepFailure("the job has not run for \(after.text) yet")
            self.readiness.nextCheck = self.readiness.executedAt + after
        } else if self.plan.job.pidFile != nil, !self.readiness.hasPIDFile {
            self.effects.append(.readPIDFile)
        } else if self.plan.listener != nil, !self.readiness.isListening {
            self.startReadinessCheck(.listenerCheck)
        } else if let probe = ready?.probe, !self.readiness.hasPassedProbe {
            self.startReadinessCheck(.readinessProbe(probe))
        } else if self.plan.isService, let health = self.plan.job.initialHealthCheck,
            let probe = health.probe, !self.readiness.isHealthy
        {
            // A slow starter has at least the time that its health check would give it.
            if !exchange(&self.readiness.awaitsHealth, with: true),
                ready?.timeout == nil || ready?.probe != nil
            {
                let start = Duration.seconds(self.clock.components.seconds)
                self.readiness.deadline = max(
                    self.readiness.deadline, start + health.probeVerdictTime)
            }
            self.readiness.probeTimeout = health.timeout
            self.startReadinessCheck(.healthProbe(probe))
        } else {
            self.phase = .ready
            self.scheduleHealthProbe()
            self.resetWatchdog()
        }
    }

    private mutating func startReadinessCheck(_ task: RunTask) {
        self.check = TimedTask(task: task, deadline: self.clock + self.readiness.probeTimeout)
        self.effects.append(.start(task))
    }

    mutating func recordReadinessCheck(_ task: RunTask, _ failure: RunStepFailure?) {
        if let failure { return self.retryReadiness(failure, isCheap: task == .listenerCheck) }
        if task == .listenerCheck {
            self.readiness.isListening = true
        } else if self.readiness.awaitsHealth {
            self.readiness.isHealthy = true
        } else {
            self.readiness.hasPassedProbe = true
        }
        self.passCondition()
    }

    mutating func passCondition() {
        self.readiness.obstacle = nil
        self.readiness.waitingSince = nil
        self.checkReadiness()
    }

    mutating func retryReadiness(_ obstacle: RunStepFailure, isCheap: Bool = false) {
        self.readiness.obstacle = obstacle
        self.readiness.nextCheck = self.nextPoll(isCheap: isCheap)
    }

    /// Returns the time of the next poll, which adds at most an eighth to a long wait.
    ///
    /// A cheap poll, which the job does not notice, is repeated sooner at first, because a small server listens within a millisecond.
    mutating func nextPoll(isCheap: Bool = false) -> Duration {
        let since = self.readiness.waitingSince ?? self.clock
        self.readiness.waitingSince = since
        let waited = (self.clock - since).wholeNanoseconds
        let shortest = isCheap ? min(max(waited / 2, 1_000_000), 10_000_000) : 10_000_000
        return self.clock + min(.nanoseconds(max(waited / 8, shortest)), .milliseconds(500))
    }

    mutating func handleNotification(_ notification: SdNotifyMessage) {
        if let extra = notification.timeoutExtension { self.extendGrace(by: extra) }
        guard self.phase == .starting || self.phase == .ready else { return }
        self.advanceReload(with: notification)
        if notification.isStopping { self.awaitExit() }
        if notification.isReady { self.resumeHealthChecks() }
        if let text = notification.status {
            self.statusText = text.isEmpty ? nil : RunDetails.truncated(text)
        }
        if let processID = notification.mainProcessID, processID != self.processes.main {
            self.follow(processID)
            self.checkReadiness()
        }
        if let period = notification.watchdog {
            self.health.watchdog = period > .zero ? period : nil
        }
        // The start and the end of a reload show that the job is alive, too.
        if notification.resetsWatchdog || notification.watchdog != nil || notification.isReloading
            || notification.isReady
        {
            self.resetWatchdog()
        }
        if let extra = notification.timeoutExtension {
            let deadline = self.clock + extra
            self.readiness.deadline = max(self.readiness.deadline, deadline)
            self.health.watchdogDeadline = self.health.watchdogDeadline.map { max($0, deadline) }
            self.health.exitDeadline = self.health.exitDeadline.map { max($0, deadline) }
        }
        // mutant c30JobCannotDenyItsStart: true
        let isFromLauncher = self.plan.isContainer
        if let reason = notification.containerError, isFromLauncher, self.phase == .starting {
            self.fail(.setupFailed, RunStepFailure("cannot start the container", lastLine: reason))
        }
        if notification.triggersWatchdog {
            self.fail(
                .unhealthy,
                RunStepFailure("the job sent WATCHDOG=trigger", lastLine: self.statusText))
        }
        if notification.isReady, !self.readiness.isNotified {
            self.readiness.isNotified = true
            self.passCondition()
        }
    }
}
