import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// The invariant checker's record of hooks, probes, readiness and dependencies.
struct SupervisionCheckerState: Sendable {
    var isEnabled = false
    var pool: PoolCheckerState?
    /// How long ago a dependency may have been met when its dependent is launched.
    ///
    /// Under faults there is no limit, because a host's cache can be arbitrarily old.
    var dependencyAgeLimit: Duration?
    /// The runs whose job has really become ready.
    var readyRuns: Set<RunID> = []
    /// The runs whose runner has started the job's command.
    var executedRuns: Set<RunID> = []
    /// The host of each run that has an executing hook or probe.
    var taskHosts: [RunID: Int] = [:]
    /// The command of each launch, which is unique for each job definition.
    var commands: [RunID: [String]] = [:]
    /// The token of the newest run of each key that has succeeded.
    var succeededTokens: [String: Token] = [:]
    /// The keys whose newest chosen record is ready, or whose definition has succeeded.
    var metKeys: Set<String> = []
    /// When each key was last removed from `metKeys`.
    var metUntil: [String: VirtualTime] = [:]
}

/// Checks of hooks and probes (I26), readiness (I28) and dependencies (I29).
extension InvariantChecker {
    /// Records whether any hook or probe of a run is executing.
    mutating func recordTasks(of name: RunID, on host: Int, areExecuting: Bool) {
        self.supervision.taskHosts[name] = areExecuting ? host : nil
        for execution in self.executing[name.key] ?? [] { self.checkTasks(during: execution) }
    }

    /// Checks that no hook or probe of the same key executes in another run.
    mutating func checkTasks(during execution: Execution) {
        let others = self.supervision.taskHosts.filter {
            $0.key.key == execution.name.key && $0.key != execution.name
        }
        guard let (name, host) = others.min(by: { $0.key < $1.key }) else { return }
        self.fail(
            .hooksStayInRun,
            "a hook or probe of \(name) executes on \(self.names[host]) while \(execution.name) "
                + "executes on \(self.names[execution.host])")
    }

    /// Checks that a run that was asked to stop is never presented as the job's process again (C16).
    mutating func checkStop(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard before.holder != nil, before.job?.isWanted != true, before.token == record.token,
            record.holder?.isStopping == false, record.shouldRun,
            record.holder?.generation == record.job?.generation
        else { return }
        self.fail(.truthfulSupervision, "\(key)#\(record.token) was stopped, and counts as running")
    }

    mutating func checkReadiness(_ key: String, _ record: KeyRecord) {
        guard self.supervision.isEnabled else { return }
        if let problem = self.supervision.pool?.observe(key, record, at: self.now) {
            self.fail(.stopsDoNotOverlap, problem)
        }
        let name = RunID(key: key, token: record.token)
        if record.holder?.isReady == true, !self.supervision.readyRuns.contains(name) {
            self.fail(.truthfulSupervision, "\(name) is recorded as ready, but never was")
        }
        if let last = record.lastOutcome,
            last.failedBeforeCommand || last.termination == .neverStarted,
            self.supervision.executedRuns.contains(RunID(key: key, token: last.token))
        {
            self.fail(.truthfulSupervision, "\(key)#\(last.token) ran, but counts as not started")
        }
        // The commands tell the definitions apart without the record's own counters.
        func isCurrent(_ token: Token) -> Bool {
            record.job.map {
                $0.spec.command == self.supervision.commands[RunID(key: key, token: token)]
            }
                ?? false
        }
        if let last = record.lastOutcome, last.status == .succeeded {
            self.supervision.succeededTokens[key] = last.token
        }
        if record.job == nil, record.holder == nil { self.supervision.succeededTokens[key] = nil }
        let succeeded = self.supervision.succeededTokens[key]
        let hasSucceeded =
            record.job?.spec.kind.isAwaitedUntilReady == false
            ? succeeded != nil : record.idleReason == .finished && succeeded.map(isCurrent) == true
        let isReady = record.holder.map { $0.isReady && !$0.isStopping } == true
        if (isReady && isCurrent(record.token)) || hasSucceeded {
            self.supervision.metKeys.insert(key)
        } else if self.supervision.metKeys.remove(key) != nil {
            self.supervision.metUntil[key] = self.now
        }
    }

    mutating func checkDependencies(of name: RunID, _ spec: JobSpec) {
        guard self.supervision.isEnabled else { return }
        self.supervision.commands[name] = spec.command
        for dependency in spec.dependencies
        where !self.supervision.metKeys.contains(dependency.text) {
            let age = self.supervision.metUntil[dependency.text].map { self.now - $0 }
            if let age, age <= self.supervision.dependencyAgeLimit ?? age { continue }
            self.fail(.dependenciesAreMet, "\(name) is launched, although \(dependency) is not met")
        }
    }
}

/// The check that a job that can run on some host eventually does (I27).
extension Simulation {
    /// Returns whether a job has an eligible host on which it has no defect.
    private func hasGoodHost(_ record: KeyRecord?) -> Bool {
        guard let spec = record?.job?.spec, let behavior = SimulatedJobBehavior(spec) else {
            return true
        }
        return self.hosts.contains {
            behavior.defect(on: $0.index) == nil && $0.satisfies(spec.placement)
                && !self.isWitness($0)
        }
    }

    /// Returns whether a job has a good host, and its dependencies are met and stay so.
    func canConverge(_ key: Key) -> Bool {
        if self.settings.hasAddresses { return !self.sharesAddress(key) }
        // I39 covers the jobs that may wait for a dependency.
        if self.settings.hasDrains {
            return self.chosen(key)?.job?.spec.dependencies.isEmpty != false
        }
        guard self.settings.hasSupervision, let record = self.chosen(key) else { return true }
        return self.hasGoodHost(record)
            && record.unmetDependencies(of: key, in: self).isEmpty
            && (record.job?.spec.dependencies ?? []).allSatisfy {
                self.hasGoodHost(self.chosen($0)) && self.chosen($0)?.isScheduled == false
            }
    }

    /// Requires that each job that can run is ready on a good host, or has finished its work.
    mutating func requireGoodHosts() {
        guard self.settings.hasSupervision else { return }
        for key in self.keys where self.canConverge(key) {
            guard let record = self.chosen(key), !record.isScheduled,
                let behavior = SimulatedJobBehavior(record.job?.spec)
            else { continue }
            let isOnGoodHost = self.holder(of: key).map { behavior.defect(on: $0) == nil } ?? false
            if record.shouldRun, !isOnGoodHost || record.holder?.isReady != true {
                self.checker.fail(.jobFindsHost, "\(key) can run, but is not ready on a good host")
            }
            // Under faults, the good hosts may have been unavailable when the job was abandoned.
            if record.idleReason == .gaveUp, self.settings.isCalm,
                behavior.badHosts.count < JobFailuresByHost.requiredHostCount
            {
                self.checker.fail(
                    .jobFindsHost, "\(key) was abandoned before a good host was tried")
            }
        }
    }
}
