package import HoldfastCore

/// The treatment of processes that outlive a job's main process, which users know as `leftovers`.
extension JobSpec {
    /// Whether the job is meant to run to its end, unlike a service.
    ///
    /// These are ticks, tasks and their queues, alert commands, attached runs and one-time jobs.
    package var runsToEnd: Bool {
        self.schedule != nil || self.task != nil || self.queue != nil
            || self.restart.condition == .never && !self.isService || AlertJobRules.matches(self)
    }

    /// Whether the job is a service whose command may exit and leave a daemon running.
    package var isDaemon: Bool { self.orphanPolicy == .wait && !self.runsToEnd }

    /// Whether leftovers after a quick, successful exit mean that the job has daemonized (G21).
    package var mustStayInForeground: Bool {
        self.schedule == nil && self.task == nil && self.plan.pidFile == nil
            && self.orphanPolicy == nil && self.effectiveOrphanPolicy == .stop
    }

    package var effectiveOrphanPolicy: OrphanProcessPolicy {
        self.orphanPolicy ?? self.unstoredOrphanPolicy
    }

    /// The policy of a record that has none, which is part of the stored format.
    private var unstoredOrphanPolicy: OrphanProcessPolicy {
        self.schedule != nil || AlertJobRules.matches(self) ? .wait : .stop
    }

    /// The policy of a definition that names none.
    ///
    /// Leftovers often finish a command's work, as a mail server's delivery does. A service that
    /// daemonizes must not appear to be running, and a container ends with its first process.
    package var defaultOrphanPolicy: OrphanProcessPolicy {
        self.runsToEnd && self.container == nil ? .wait : self.unstoredOrphanPolicy
    }

    /// Sets the policy that a definition names, or the default, once the other fields are final.
    package mutating func setOrphanPolicy(_ named: OrphanProcessPolicy?) {
        let policy = named ?? self.defaultOrphanPolicy
        // An explicit default and an omitted field give equal specifications.
        let isUnstored = policy == self.defaultOrphanPolicy && policy == self.unstoredOrphanPolicy
        self.orphanPolicy = isUnstored ? nil : policy
        self.namesOrphanPolicy = named != nil
    }

    /// Whether the job was stored with a default other than today's, which it keeps until it changes.
    package var hasEarlierDefaults: Bool {
        self.orphanPolicy == nil && self.defaultOrphanPolicy != self.unstoredOrphanPolicy
    }

    /// Gives a submitted definition the defaults of the stored job, if it is otherwise the same.
    package mutating func keepDefaults(of stored: JobSpec?) {
        guard let stored, stored.hasEarlierDefaults,
            !self.namesOrphanPolicy || self.orphanPolicy == stored.effectiveOrphanPolicy
        else { return }
        var kept = self
        (kept.orphanPolicy, kept.role) = (nil, stored.role)
        if kept == stored { self.orphanPolicy = nil }
    }
}
