package import HoldfastCore

/// Recognizes a service that succeeds at once and is restarted, which is rarely what its user has meant (C45).
extension KeyRecord {
    /// Why such a run has failed its deployment.
    static let loopText =
        "a service must keep running, and this one has ended at once; " + Self.loopRemedy
    package static let loopRemedy =
        "write 'type: once' to run it one time, 'schedule' to repeat it, or "
        + "'restart: {delay: 2s}' for a loop"

    /// Returns whether the job is a service that would repeat a successful run of this length without a pause.
    private func wouldLoop(after duration: Duration) -> Bool {
        guard let job = self.job, job.kind == .service else { return false }
        let restart = job.spec.restart
        return restart.condition == .always && restart.delay == RestartPolicy().delay
            && duration < ServiceCondition.minimumHealthyTime
    }

    /// Returns whether a successful exit fails the deployment that has just defined the job.
    func failsDeploymentAsLoop(_ holder: Holder, _ report: KeyRecordChange.ExitReport) -> Bool {
        guard let mark = self.mark, !mark.isClosed, !mark.isRestoration,
            mark.attempt.phase == .started, mark.attempt.change.isRelease,
            self.token > mark.attempt.baseline, holder.generation == self.job?.generation,
            self.shouldRun, !report.details.followsSignal
        else { return false }
        return self.wouldLoop(after: report.duration)
    }

    /// Whether the last run has had a success code, and has failed all the same in the time of a loop.
    package var hasFailedAsLoop: Bool {
        guard let last = self.lastOutcome, last.status == .failed, last.cause == .spontaneous,
            case .exited(let code) = last.termination
        else { return false }
        return self.job?.spec.successCodes.contains(code) == true
            && self.wouldLoop(after: last.duration)
    }

    /// Returns whether the job keeps succeeding at once and starting again.
    package func isLooping(at now: WallTime) -> Bool {
        guard let last = self.lastOutcome, last.status == .succeeded, self.shouldRun,
            last.token > self.definitionToken, !last.details.followsSignal,
            self.wouldLoop(after: last.duration)
        else { return false }
        let age = Duration.milliseconds(now.milliseconds - last.endedAt.milliseconds)
        return age < RestartPolicy().delay + ServiceCondition.minimumHealthyTime
    }
}
