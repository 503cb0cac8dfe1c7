import HoldfastCore
import HoldfastGuardCore

/// The state of a ready run's health check.
struct HealthState {
    /// The period of the watchdog, which the job can change.
    var watchdog: Duration?
    var watchdogDeadline: Duration?
    var nextProbe: Duration?
    /// The number of consecutive probes that have failed.
    var misses: UInt32 = 0
    /// The time by which a job that has sent `STOPPING=1` must exit.
    ///
    /// It suspends all checks.
    var exitDeadline: Duration?
}

extension RunStateMachine {
    /// The number of instants in each interval at which a health probe can start.
    private static let probeSlotCount: Int64 = 40

    mutating func superviseHealth() {
        if let deadline = self.health.exitDeadline {
            guard self.clock >= deadline else { return }
            return self.fail(
                .unhealthy, RunStepFailure("the job sent STOPPING=1, but did not exit in time"))
        }
        if let deadline = self.health.watchdogDeadline, let period = self.health.watchdog,
            self.clock >= deadline
        {
            return self.fail(
                .unhealthy, RunStepFailure("the job sent no WATCHDOG=1 for \(period.text)"))
        }
        guard let settings = self.plan.job.health, let probe = settings.probe else { return }
        if let check = self.check, self.clock >= check.deadline {
            self.cancelCheck()
            self.recordHealthProbe(
                RunStepFailure("the probe timed out after \(settings.timeout.text)"))
        } else if let next = self.health.nextProbe, self.clock >= next {
            guard self.hasAddresses else { return self.recordHealthProbe(nil) }
            self.health.nextProbe = nil
            self.check = TimedTask(
                task: .healthProbe(probe), deadline: self.clock + settings.timeout)
            self.effects.append(.start(.healthProbe(probe)))
        }
    }

    mutating func recordHealthProbe(_ failure: RunStepFailure?) {
        self.scheduleHealthProbe()
        // A probe cannot judge a job whose address is missing (G31).
        guard let failure, self.hasAddresses, let retries = self.plan.job.health?.retries else {
            self.health.misses = 0
            return
        }
        self.health.misses += 1
        guard self.health.misses < retries else { return self.fail(.unhealthy, failure) }
        self.effects.append(
            .log("health check failed (\(self.health.misses) of \(retries)): \(failure.fullText)"))
    }

    mutating func scheduleHealthProbe() {
        guard let settings = self.plan.job.health, settings.probe != nil else { return }
        // Most of a probe's cost is for waking an idle processor and filling its caches. Rounding
        // down on the host's clock lets the runners of a host probe together and share that cost.
        let interval = max(settings.interval, .milliseconds(10))
        let due = (self.lastEventAt ?? .zero) + interval
        let excess = due.wholeNanoseconds % (interval.wholeNanoseconds / Self.probeSlotCount)
        self.health.nextProbe = self.clock + interval - .nanoseconds(excess)
    }

    mutating func awaitExit() {
        guard self.phase == .ready, self.isSupervised, self.health.exitDeadline == nil else {
            return
        }
        self.cancelCheck()
        self.health.exitDeadline = self.clock + self.plan.stopGrace
    }

    /// Resumes the checks, because the job continues although it has sent `STOPPING=1`.
    mutating func resumeHealthChecks() {
        guard self.health.exitDeadline.take() != nil else { return }
        self.scheduleHealthProbe()
        self.resetWatchdog()
    }

    mutating func resetWatchdog() {
        guard self.phase == .ready else { return }
        self.health.watchdogDeadline = self.health.watchdog.map { self.clock + $0 }
    }
}
