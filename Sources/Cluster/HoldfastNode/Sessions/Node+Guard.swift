import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSessions

/// Handles reports from the local guard.
extension Node {
    mutating func receive(_ report: GuardReport) {
        switch report {
        case .hello(let hello): self.handleGuardHello(hello)
        case .adopted(let epoch):
            let outputs = self.session.didAdopt(epoch, self.configuration, &self.outbox)
            self.route(outputs)
        case .renewed(let epoch, let sequence, let isFenced):
            self.didRenew(epoch, sequence, isFenced: isFenced)
        case .launched(let name, let processID):
            let outputs = self.runs.didLaunch(name, processID)
            self.route(outputs)
        case .refused(let name, let reason):
            self.runDidEnd(name, Self.runExit(of: reason, at: self.wall))
        case .launchFailed(let name, let step, LaunchStep.timeoutErrorNumber):
            // A busy host and a hung file system look alike, and neither is a fault of the job.
            self.runDidEnd(
                name,
                KeyRecordChange.ExitReport(
                    termination: .neverStarted, cause: .spontaneous, endedAt: self.wall,
                    duration: .zero,
                    details: RunDetails(
                        message: "could not \(step) in time; the host may be overloaded, "
                            + "or a file system may be hanging")))
        case .launchFailed(let name, let step, let errorNumber):
            // Other hosts do not know this host's default user.
            let user = step == .directory ? self.settings.defaultJobUser : nil
            self.runDidEnd(
                name,
                KeyRecordChange.ExitReport(
                    termination: .launchFailed(step: step.rawValue, errorNumber: errorNumber),
                    cause: .spontaneous, endedAt: self.wall, duration: .zero,
                    details: RunDetails(message: user, launchFailure: step.failureCause)))
        case .exited(let name, let end):
            // The record of a fenced run has no room for the reason.
            if let failure = end.failure, end.cause == .fenced {
                self.outbox.logEvent(
                    .warning, key: try? Key(name.key), host: self.settings.host, token: name.token,
                    failure)
            }
            self.runDidEnd(name, Self.runExit(of: end, at: self.wall))
        case .revoked(let name): self.didRevoke(name)
        case .retired(let epoch):
            let outputs = self.session.didRetire(epoch, &self.outbox)
            self.route(outputs)
        case .fenced(let epoch): self.didFence(epoch)
        case .shuttingDown:
            self.session.guardWillExit(&self.outbox)
            self.prepareToClose()
        case .stopping(let name):
            let outputs = self.runs.didStartStopping(name)
            self.route(outputs)
        case .attachment(let report): self.receive(report)
        // Only `status` uses this report.
        case .stuck: break
        case .status(let name, let status):
            let outputs = self.runs.didReport(status, of: name)
            self.route(outputs)
        // The driver relays these results to their clients.
        case .controlled, .rehearsed: break
        }
    }

    /// Sends the changes that were held back, because the session is about to end.
    mutating func prepareToClose() {
        self.releaseDeferredWrites()
        self.freeEndedTasks()
        // C16: the dependents must not start elsewhere because these runs are still ready.
        self.startScan(of: .keysOf(self.settings.host), .allKeys)
    }

    private mutating func handleGuardHello(_ hello: GuardHello) {
        self.locks.resetAttachments()
        self.runs.removeAll()
        let outputs = self.session.handleHello(hello, self.configuration, &self.outbox)
        self.route(outputs)
        self.finishDiskCheckIfRestarted()
    }

    /// Handles the loss of the connection to the guard.
    ///
    /// `isDead` is true if the guard's process is known to have exited.
    mutating func handleGuardLoss(isDead: Bool) {
        if isDead { self.locks.reportHoldersLost(&self.outbox) }
        // S10: the exit of a process without a cgroup cannot be verified.
        // mutant s10NoProofWithoutCgroup: true
        let isProvable = !self.locks.hasHoldersWithoutCgroup && self.locks.knowsAttachments
        guard self.session.handleGuardLoss(isProvable: isProvable, &self.outbox) else { return }
        // mutant s10DeathIsKnown: if !isDead { self.releaseOrphanedSession() }
        self.awaitGuard()
        self.runs.removeAll()
    }

    /// Releases the session of a dead guard, after all of the guard's processes have exited (S10).
    mutating func releaseOrphanedSession() {
        let outputs = self.session.releaseOrphan()
        self.route(outputs)
    }

    private mutating func didRenew(_ epoch: Epoch, _ sequence: UInt64, isFenced: Bool) {
        let isResumed = self.session.didRenew(
            epoch, sequence, isFenced: isFenced, at: self.now.clocks)
        guard isResumed else { return }
        self.outbox.logEvent(
            .resumed, host: self.settings.host,
            "lease renewed; jobs running on this host: \(self.runs.liveCount)")
        self.reconcileAll()
    }

    private mutating func didFence(_ epoch: Epoch) {
        guard self.session.didFence(epoch) else { return }
        self.outbox.logEvent(
            .frozen, host: self.settings.host,
            "lease not renewed in time; jobs fenced on this host: \(self.runs.liveCount)")
    }

    private mutating func didRevoke(_ name: RunID) {
        // C8: the next claim needs a higher token, and the token is the counter of its ballot
        // (P12).
        if let key = try? Key(name.key) { self.proposals.skip(past: name.token, at: .key(key)) }
        let outputs = self.runs.didRevoke(name, at: self.wall)
        self.route(outputs)
    }

    private mutating func runDidEnd(_ name: RunID, _ runExit: KeyRecordChange.ExitReport) {
        var runExit = runExit
        // An alert command that has exited by itself is not repeated because its leftovers timed out.
        if runExit.cause == .stopped, runExit.details.orphanCount > 0, let key = try? Key(name.key),
            self.learner.keys[key]?.record.kind == .hook(.alert)
        {
            runExit.cause = .spontaneous
        }
        let outputs = self.runs.didEnd(name, runExit, &self.outbox)
        self.route(outputs)
    }

    private static func runExit(of end: RunExit, at now: WallTime) -> KeyRecordChange.ExitReport {
        let how: RunOutcome.Termination =
            switch end.status {
            case .exited(let code): .exited(code: code)
            case .signaled(let signal, let dumpedCore): .signalled(signal, dumpedCore: dumpedCore)
            }
        let cause: RunOutcome.Cause =
            switch end.cause {
            case .natural, .setupFailed: .spontaneous
            case .preStartFailed: .preStartFailed
            case .notReady: .notReady
            case .unhealthy: .unhealthy
            case .daemonExited: .daemonExited
            case .clientLost: .clientLost
            case .addressLost: .addressLost
            case .stopped: .stopped
            case .fenced: .fenced
            case .outOfMemory: .outOfMemory
            case .guardShutdown: .hostShutdown
            }
        if end.cause == .setupFailed {
            let details = RunDetails(
                lastLine: end.details.lastLine, launchFailure: end.details.launchFailure)
            return KeyRecordChange.ExitReport(
                termination: .refused(
                    end.failure ?? end.details.message ?? "cannot prepare its process"),
                cause: cause, endedAt: now, duration: .zero, details: details)
        }
        return KeyRecordChange.ExitReport(
            termination: how, cause: cause, endedAt: now, duration: end.duration,
            details: end.details, failure: end.failure)
    }

    private static func runExit(
        of reason: GuardRefusalReason, at now: WallTime
    ) -> KeyRecordChange.ExitReport {
        let (how, cause): (RunOutcome.Termination, RunOutcome.Cause) =
            switch reason {
            case .wrongEpoch, .fenced: (.neverStarted, .fenced)
            case .staleToken, .keyInUse: (.neverStarted, .spontaneous)
            case .shuttingDown: (.neverStarted, .hostShutdown)
            case .userNotAllowed:
                (
                    .refused(
                        "user or group not allowed by the guard of this host; see the log of "
                            + "holdfast-guard"), .spontaneous
                )
            case .tooManyRuns:
                (
                    .refused("this host has reached its limit of \(Limits.runCount) running jobs"),
                    .spontaneous
                )
            }
        return KeyRecordChange.ExitReport(
            termination: how, cause: cause, endedAt: now, duration: .zero)
    }
}
