package import HoldfastCore

/// Derives the kind of a job from its fields, and makes the decisions that also need other fields.
extension JobSpec {
    package var kind: JobKind {
        if self.alertHooks.clusterDelay != nil { return .clusterAlerts }
        if self.queue != nil { return .queue }
        if self.maxInstances != nil { return .template }
        if self.task != nil { return .task }
        if self.schedule != nil { return .scheduled }
        if self.templateGeneration != nil { return .templateKey }
        if self.storedPlan?.attachSecret != nil { return .attached }
        // mutant c45TypeServiceCounts: false
        if self.type == .service { return .service }
        // mutant c45TypeOnceCounts: false
        if self.type == .once { return .oneTime }
        if self.hasFieldsOfService { return .service }
        if let hook = self.hook { return .hook(hook) }
        return self.restart.condition == .never ? .oneTime : .untilSuccess
    }

    var hasFieldsOfService: Bool { self.restart.condition == .always || self.hasChecksOfService }

    /// Whether the job has a port, a readiness condition, a health check or a PID file.
    private var hasChecksOfService: Bool {
        if self.port != nil { return true }
        guard let plan = self.storedPlan else { return false }
        return plan.hasReadinessCondition || plan.health != nil || plan.pidFile != nil
    }

    /// Whether only `restart: always` makes the job a service, which it also gets by default.
    package var isServiceOnlyByRestart: Bool {
        self.kind == .service && self.type == nil && !self.hasChecksOfService
    }

    /// Whether a run that is lost or killed is followed by another, without a tick or a caller.
    package var restartsByItself: Bool {
        switch self.kind {
        case .service, .oneTime, .untilSuccess, .hook: self.restart.condition != .never
        case .scheduled, .queue, .task, .template, .templateKey, .attached, .clusterAlerts: false
        }
    }

    /// Whether the job is a service whose command may exit and leave a daemon running.
    package var isDaemon: Bool { self.leftovers == .wait && !self.kind.runsToEnd }

    /// Whether leftovers after a quick, successful exit mean that the job has daemonized (G21).
    package var mustStayInForeground: Bool {
        self.leftovers == .stop && !self.kind.runsToEnd && self.plan.pidFile == nil
    }
}

extension RunPlan {
    /// Whether `ready` has more than a timeout, which alone only limits the hooks.
    package var hasReadinessCondition: Bool {
        self.ready.map { $0 != ReadinessCheck(timeout: $0.timeout) } == true
    }
}

extension JobDefinition {
    package var kind: JobKind { self.encodedSpec.kind }
}

extension KeyRecord {
    /// The kind of the record's job, or `nil` if it has none.
    package var kind: JobKind? { self.job?.kind }
}
