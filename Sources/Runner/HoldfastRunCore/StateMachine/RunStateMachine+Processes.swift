import HoldfastCore
import HoldfastGuardCore

/// The processes that stand for the job.
struct JobProcesses {
    /// The search for the next main process in the PID file, after the previous one has exited.
    struct Handover {
        /// The exit status of the previous main process, if it is known.
        var status: RunExit.Status?
        /// The end of the search, or `nil` if only the ready timeout limits it.
        var deadline: Duration?
        var nextRead: Duration?
    }

    /// The process that executed the job's command, until it exits.
    var first: Int32?
    /// The process that gets signals, and whose exit status is the job's.
    var main: Int32?
    /// Whether the main process is, or last was, a process other than the first.
    var isDetached = false
    var handover: Handover?
    /// The status of a command that failed but left processes that the run waits for.
    var commandFailure: RunExit.Status?
    /// The status of a command whose leftovers the runner follows, which is the run's status.
    var commandStatus: RunExit.Status?
    var nextLeftoverListing: Duration?
}

extension RunStateMachine {
    /// How long the PID file may lag behind an orderly exit of the main process.
    ///
    /// In an upgrade of gunicorn, the new process writes it up to a second after the old one exits.
    private static let handoverTimeout = Duration.seconds(3)
    /// The run time below which a service that exits and leaves processes has daemonized.
    private static let daemonizeTime = Duration.seconds(1)

    /// Returns whether the machine needs `RunEvent.processExited` for a process.
    package func observes(_ processID: Int32) -> Bool {
        processID == self.processes.main || processID == self.processes.first
            || self.processes.handover != nil
    }

    mutating func handleExecuted(_ processID: Int32) {
        guard self.phase == .launching else { return }
        self.phase = .starting
        self.readiness.executedAt = self.clock
        self.processes.first = processID
        self.follow(processID)
        if self.isStopping { self.stopMain() } else { self.checkReadiness() }
    }

    mutating func follow(_ processID: Int32) {
        self.processes.main = processID
        self.processes.isDetached = processID != self.processes.first
        self.processes.handover = nil
        self.effects.append(.follow(processID))
        self.resumeHealthChecks()
    }

    mutating func handleExit(of processID: Int32, _ status: RunExit.Status?, survivor: Int32?) {
        if processID == self.processes.first { self.processes.first = nil }
        if self.processes.handover != nil, survivor == nil {
            // A daemon can fail before it has written its PID file.
            if self.phase == .starting { self.processes.isDetached = true }
            return self.endJob(self.phase == .starting ? status : self.processes.handover?.status)
        }
        guard processID == self.processes.main else { return }
        self.processes.main = nil
        let isClean = status == .exited(code: 0)
        let status = self.processes.commandStatus ?? status
        guard self.isSupervised else { return self.finish(status ?? .exited(code: 0)) }
        // The process that reaped the main process is expected to pass its status on.
        if status == nil, let first = self.processes.first { return self.follow(first) }
        guard let survivor else { return self.endJob(status) }
        if self.plan.job.pidFile != nil {
            self.startHandover(after: status)
        } else if self.plan.isDaemon, isClean || !self.processes.isDetached {
            if !isClean { self.processes.commandFailure = status }
            self.follow(survivor)
        } else if self.followsLeftovers, let status {
            // Most leftovers end before they are worth a report.
            if self.processes.commandStatus == nil {
                self.processes.nextLeftoverListing = self.clock + .seconds(1)
            }
            self.processes.commandStatus = status
            self.follow(survivor)
        } else {
            if isClean, self.plan.isService, !self.processes.isDetached,
                self.clock < self.readiness.executedAt + Self.daemonizeTime
            {
                self.fail(
                    .daemonExited,
                    RunStepFailure(
                        "the command exited at once and left processes behind, which were "
                            + "stopped; run the program in the foreground, or set 'pid_file'"))
            }
            self.endJob(status)
        }
    }

    mutating func listLeftoversIfDue() {
        guard let due = self.processes.nextLeftoverListing, self.clock >= due else { return }
        self.processes.nextLeftoverListing = self.clock + .seconds(10)
        self.effects.append(.listLeftovers)
    }

    /// Judges the exit of the last main process.
    private mutating func endJob(_ status: RunExit.Status?) {
        let isDaemon =
            self.processes.isDetached && (self.plan.job.pidFile != nil || self.plan.isDaemon)
        guard let status else {
            self.fail(
                .daemonExited, RunStepFailure("the main process exited with an unknown status"))
            return self.finish(.exited(code: 1))
        }
        if let failure = self.processes.commandFailure, self.isSuccess(status) {
            return self.finish(failure)
        }
        let outcome = RunStepFailure.describe(status)
        if !self.isSuccess(status) {
            if isDaemon { self.fail(.daemonExited, RunStepFailure("the main process \(outcome)")) }
        } else if self.phase == .starting, self.plan.isService,
            !(self.readiness.awaitsHealth && self.plan.mayFinish)
        {
            let obstacle = self.readiness.obstacle
            self.fail(
                .notReady,
                obstacle?.prefixed("the job \(outcome) too early: ")
                    ?? RunStepFailure("the job \(outcome) too early"))
        }
        self.finish(status)
    }

    private func isSuccess(_ status: RunExit.Status) -> Bool {
        guard case .exited(let code) = status else { return false }
        return self.plan.successCodes.contains(code)
    }

    // MARK: - The PID file

    private mutating func startHandover(after status: RunExit.Status?) {
        let isOrderly = status == nil || status == .exited(code: 0)
        let isFirstHandover = self.phase == .starting && !self.processes.isDetached
        guard isOrderly || !isFirstHandover else { return self.endJob(status) }
        let deadline = self.clock + (isOrderly ? Self.handoverTimeout : .zero)
        self.processes.handover = .init(status: status, deadline: isFirstHandover ? nil : deadline)
        self.readiness.waitingSince = nil
        self.effects.append(.readPIDFile)
    }

    mutating func pollHandover() {
        guard let next = self.processes.handover?.nextRead, self.clock >= next else { return }
        self.processes.handover?.nextRead = nil
        self.effects.append(.readPIDFile)
    }

    mutating func handlePIDFile(_ result: Result<Int32, RunStepFailure>) {
        guard self.isSupervised else { return }
        switch (result, self.processes.handover) {
        case (.success(let processID), let handover):
            if processID != self.processes.main {
                guard handover != nil || self.processes.isDetached else {
                    return self.retryReadiness(
                        RunStepFailure(
                            "pid_file names another process, but the command has not exited")
                    )
                }
                self.follow(processID)
            }
            self.readiness.hasPIDFile = true
            self.passCondition()
        case (.failure(let failure), nil): self.retryReadiness(failure)
        case (.failure(let failure), let handover?):
            self.readiness.obstacle = failure
            if let deadline = handover.deadline, self.clock >= deadline {
                return self.endJob(handover.status)
            }
            let next = self.nextPoll()
            self.processes.handover?.nextRead = next
        }
    }
}
