package import HoldfastCore

/// The treatment of processes that outlive a job's main process, which users know as `leftovers`.
extension JobSpec {
    /// The variable that only the command of `on_renumber` has.
    package static let renumberVariable = "HOLDFAST_OLD"

    /// Whether the job is meant to run to its end, unlike a service.
    ///
    /// These are ticks, tasks and their queues, hooks, attached runs and one-time jobs.
    package var runsToEnd: Bool {
        guard self.runsOnce else {
            return self.schedule != nil || self.task != nil || self.queue != nil || self.isHook
        }
        return self.oneTimePolicy != nil || self.orphanPolicy != .wait
    }

    /// Whether the job is a service whose command may exit and leave a daemon running.
    package var isDaemon: Bool { self.orphanPolicy == .wait && !self.runsToEnd }

    /// Whether leftovers after a quick, successful exit mean that the job has daemonized (G21).
    package var mustStayInForeground: Bool {
        self.schedule == nil && self.task == nil && self.plan.pidFile == nil
            && self.orphanPolicy == nil && self.oneTimePolicy == nil && !self.isHook
    }

    package var effectiveOrphanPolicy: OrphanProcessPolicy {
        self.oneTimePolicy ?? self.orphanPolicy ?? self.unstoredOrphanPolicy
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
        if self.oneTimePolicy != nil { self.restart.limit = nil }
        (self.orphanPolicy, self.namesOrphanPolicy) = (nil, named != nil)
        let policy = named ?? self.defaultOrphanPolicy
        if self.runsOnce, self.container == nil {
            self.restart.limit = Self.mark(of: policy)
        } else if policy != self.defaultOrphanPolicy || policy != self.unstoredOrphanPolicy {
            self.orphanPolicy = policy
        }
    }

    /// The limit of restarts that the definition sets.
    package var restartLimit: RestartPolicy.Limit? {
        self.oneTimePolicy == nil ? self.restart.limit : nil
    }

    // MARK: The stored form

    /// Whether the job has `restart: never`, and nothing that makes it a service.
    var runsOnce: Bool {
        self.restart.condition == .never && self.isOneTime && self.task == nil && !self.isHook
    }

    /// Whether Holdfast has made this job to run an alert command or `on_renumber`.
    private var isHook: Bool {
        AlertJobRules.matches(self)
            || self.restart.condition == .onFailure
                && self.environment.contains { $0.name == Self.renumberVariable }
    }

    /// The policy of a record that has none.
    private var unstoredOrphanPolicy: OrphanProcessPolicy {
        self.schedule != nil || self.isHook ? .wait : .stop
    }

    /// The policy of a one-time job, which is stored in place of its meaningless restart limit.
    ///
    /// 1.0.0-rc3 repeats a finished job if `orphanPolicy` differs from its own reading of the same
    /// file, and rejects a new field. It ignores the limit, so neither a mixed cluster nor a
    /// rollback repeats the job.
    private var oneTimePolicy: OrphanProcessPolicy? {
        guard let limit = self.restart.limit, self.runsOnce else { return nil }
        return OrphanProcessPolicy.allCases.first { Self.mark(of: $0) == limit }
    }

    private static func mark(of policy: OrphanProcessPolicy) -> RestartPolicy.Limit {
        RestartPolicy.Limit(count: 100, within: .milliseconds(policy == .wait ? 1 : 2))
    }

    /// The value of the stored field, which for a one-time job is rc3's reading of its definition.
    var storedOrphanPolicy: OrphanProcessPolicy? {
        self.orphanPolicy ?? (self.namesOrphanPolicy && self.oneTimePolicy == .wait ? .wait : nil)
    }

    /// Reverses `storedOrphanPolicy`, once all fields have been decoded.
    mutating func finishDecodingOrphanPolicy() {
        guard self.orphanPolicy == .wait, self.oneTimePolicy == .wait else { return }
        (self.orphanPolicy, self.namesOrphanPolicy) = (nil, true)
    }

    // MARK: Jobs that an earlier release has stored

    /// Whether the job was stored under other rules than today's, which it keeps until it changes.
    ///
    /// Its leftovers are stopped by default, and `leftovers: wait` makes a one-time job a daemon.
    package var hasEarlierDefaults: Bool {
        guard self.container == nil else { return false }
        return self.runsOnce
            ? self.oneTimePolicy == nil : self.queue != nil && self.orphanPolicy == nil
    }

    /// Turns the definition that describes a job with earlier defaults back into that job.
    package mutating func restoreEarlierDefaults() {
        guard self.container == nil, self.runsOnce || self.queue != nil else { return }
        self.orphanPolicy = self.oneTimePolicy == .wait ? .wait : nil
        self.restart.limit = self.restartLimit
    }

    /// Gives a submitted definition the defaults of the stored job, if it is otherwise the same.
    package mutating func keepDefaults(of stored: JobSpec?) {
        guard let stored, stored.hasEarlierDefaults,
            self.namesOrphanPolicy
                ? self.effectiveOrphanPolicy == stored.effectiveOrphanPolicy
                : stored.orphanPolicy == nil
        else { return }
        var kept = self
        (kept.orphanPolicy, kept.role) = (stored.orphanPolicy, stored.role)
        if stored.runsOnce { kept.restart.limit = stored.restart.limit }
        guard kept == stored else { return }
        kept.role = self.role
        self = kept
    }
}
