package import HoldfastCore

/// How the run of a job ends, which decides what the processes that outlive its command mean.
extension JobSpec {
    /// The variable that only the command of `on_renumber` has.
    package static let renumberVariable = "HOLDFAST_OLD"

    /// Whether the job is meant to run to its end, unlike a service.
    ///
    /// These are ticks, tasks and their queues, hooks, attached runs and one-time jobs.
    package var runsToEnd: Bool {
        self.runsOnce || self.schedule != nil || self.task != nil || self.queue != nil
            || self.isHook
    }

    /// Whether the job is a service whose command may exit and leave a daemon running.
    package var isDaemon: Bool { self.leftovers == .wait && !self.runsToEnd }

    /// Whether leftovers after a quick, successful exit mean that the job has daemonized (G21).
    package var mustStayInForeground: Bool {
        self.leftovers == .stop && !self.runsToEnd && self.plan.pidFile == nil
    }

    /// Whether the job has `restart: never`, and nothing that makes it a service.
    package var runsOnce: Bool {
        self.restart.condition == .never && self.isOneTime && self.task == nil && !self.isHook
    }

    /// Whether a run that is lost or killed is followed by another, without a tick or a caller.
    package var restartsByItself: Bool {
        self.hasOwnProcess && self.restart.condition != .never && self.schedule == nil
            && self.templateGeneration == nil
    }

    /// Whether Holdfast has made this job to run an alert command or `on_renumber`.
    private var isHook: Bool {
        if AlertJobRules.matches(self) { return true }
        return self.restart.condition == .onFailure
            && self.environment.contains { $0.name == Self.renumberVariable }
    }

    /// The meaning of a record without the field `leftovers`.
    package var absentLeftovers: OrphanProcessPolicy {
        self.schedule != nil || self.isHook ? .wait : .stop
    }
}
