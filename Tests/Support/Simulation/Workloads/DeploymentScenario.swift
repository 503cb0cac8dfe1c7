import HoldfastControllers
package import HoldfastCore
package import HoldfastNode
package import HoldfastRecords

/// A cluster without random faults or clients, which has a working release and is deployed to by a script.
package struct DeploymentScenario {
    package static let pool = Array(DeploymentWorkload.pool.prefix(3))
    package static let largePool = DeploymentWorkload.largePool
    package static let migration = DeploymentWorkload.migration
    package static let database = DeploymentWorkload.database
    /// A job that the first release does not have.
    package static let newJob = DeploymentWorkload.report
    /// An instance that the first release does not have.
    package static let otherJob = DeploymentWorkload.pool[3]

    package var simulation: Simulation
    /// The options of the following deployments.
    package var options = Deployment.Options(.apply)
    /// The jobs of the first batch, and its deployment, until `commit` sends the second.
    private var opened: (jobs: [DeploymentRequest.Job], number: UInt64?) = ([], nil)

    package init(seed: UInt64) {
        var settings = SimulationSettings.faultFree(seed: seed)
        settings.hasDeployments = true
        settings.isCalm = true
        settings.tombstoneThreshold = 1
        settings.tombstoneGCInterval = .seconds(2)
        self.simulation = Simulation(settings)
        self.simulation.checker.deployments.hasInterference = false
        self.options.minimumHealthyTime =
            self.simulation.checker.deployments.minimumHealthyTime + .seconds(1)
        self.simulation.run(for: .seconds(3))
        self.apply(Self.release(1, of: Self.pool + [Self.migration, Self.database]))
        self.awaitEnd(as: .succeeded)
    }

    /// Returns a version of some jobs, whose runs fail unless `isGood`.
    package static func release(
        _ version: Int, of keys: [Key], isGood: Bool = true, hasHost: Bool = true,
        after dependency: Key? = nil
    ) -> [(Key, DeploymentTarget)] {
        keys.map { key in
            var spec = JobSpec(command: ["job", "\(version)"])
            let isMigration = key == Self.migration
            spec.restart = RestartPolicy(
                condition: isMigration ? .never : .always, delay: .milliseconds(200))
            spec.restart.moveAfter = nil
            spec.stop.grace = .seconds(1)
            spec.environment =
                SimulatedJobBehavior(exitCode: !isGood ? 1 : isMigration ? 0 : nil).environment
            if key.template != nil { spec.dependencies = [Self.migration] }
            if let dependency { spec.dependencies = [dependency] }
            if !hasHost { spec.placement.require = [.init(name: "gpu", value: "yes")] }
            return (key, DeploymentTarget(spec))
        }
    }

    package mutating func apply(_ jobs: [(Key, DeploymentTarget)]) {
        self.send(jobs.map { .init($0, $1) })
    }

    /// Sends the first of two batches.
    package mutating func open(_ targets: [(Key, DeploymentTarget)]) {
        let jobs = targets.map { DeploymentRequest.Job($0, $1) }
        self.send(jobs, isLast: false)
        self.opened = (jobs, self.simulation.checker.deployments.ledger.counter)
    }

    package mutating func commit(_ jobs: [(Key, DeploymentTarget)]) {
        self.send(jobs.map { .init($0, $1) }, continues: true)
    }

    /// Rolls back some jobs and their pools, unless that is refused.
    package mutating func undo(_ keys: Key...) {
        guard let jobs = self.planUndo(keys) else {
            return self.simulation.checker.checkRefusedUndo(of: keys.map(\.group))
        }
        self.sendUndo(jobs)
    }

    private func planUndo(_ keys: [Key]) -> [DeploymentRequest.Job]? {
        guard let cache = self.simulation.controllers.agents[1]?.cache else { return nil }
        return try? RollbackGroup.plan(
            undoing: keys.map(\.group), to: nil, as: self.options.role, cache,
            at: cache.health.clusterTime)
    }

    private mutating func sendUndo(_ jobs: [DeploymentRequest.Job]) {
        let options = self.options
        self.options.kind = .undo
        self.options.revertsOnFailure = false
        self.send(jobs)
        self.options = options
    }

    /// Applies all files of a set with `--prune`, and returns the reason if that is refused.
    package mutating func refusal(
        of jobs: [(Key, DeploymentTarget)], pruning set: String, isLast: Bool = true
    ) -> String? {
        var sets = JobSets([set], declaring: jobs.map(\.0))
        sets.prunes = true
        self.send(jobs.map { .init($0, $1) }, isLast: isLast, sets: sets)
        return self.lastRefusal
    }

    /// Plans an undo now, sends it after the open deployment has succeeded, and returns the reason if it is refused.
    package mutating func refusalOfLateUndo(_ key: Key) -> String? {
        guard let jobs = self.planUndo([key]) else { return nil }
        self.awaitEnd(as: .succeeded)
        self.sendUndo(jobs)
        return self.lastRefusal
    }

    private var lastRefusal: String? {
        if case .refused(let reason)? = self.simulation.deployments.lastResult {
            "\(reason)"
        } else {
            nil
        }
    }

    /// Lets a user stop or delete a job.
    package mutating func interfere(with key: Key, _ change: RequestedJobChange) {
        self.simulation.checker.deployments.hasInterference = true
        self.simulation.request(.change(key, change), on: 0)
    }

    /// Runs for some time, and requires that an instance keeps its run.
    package mutating func expectUnchanged(_ key: Key, for duration: Duration) {
        let token = self.simulation.chosen(key)?.token
        guard self.simulation.run(within: duration, until: { $0.chosen(key)?.token != token })
        else { return }
        self.simulation.checker.fail(.stopsDoNotOverlap, "\(key) was stopped too early")
    }

    /// Requires that a job is not yet created, and that files without it would drop it from its set.
    package mutating func expectDroppedBeforeCreation(_ key: Key, from set: String) {
        guard let cache = self.simulation.controllers.agents[1]?.cache else { return }
        let plan = JobSetPlan(
            DeploymentRequest(self.options, [], nonce: 0), JobSets([set], declaring: []), cache,
            cache.deployments, at: cache.health.clusterTime)
        if self.simulation.chosen(key)?.job == nil, plan.dropped == [key] { return }
        self.simulation.checker.fail(.setIsExact, "the staged job \(key) is not dropped")
    }

    /// Waits until all deployments have ended, and requires that the last one has this state.
    package mutating func awaitEnd(as state: Deployment.State) {
        let hasEnded = self.simulation.run(within: .seconds(90)) {
            $0.checker.deployments.ledger.rows.allSatisfy(\.isSettled)
        }
        self.simulation.run(for: .seconds(1))
        let row = self.simulation.checker.deployments.ledger.rows.last(where: \.isCommitted)
        guard self.simulation.violation == nil, !hasEnded || row?.state != state else { return }
        self.simulation.checker.fail(
            hasEnded ? .successIsTrue : .deploymentsEnd,
            "expected the state \(state), but \(row?.summary ?? "there is no deployment")")
    }

    /// Sends a batch to the second host, and waits for the reply.
    private mutating func send(
        _ jobs: [DeploymentRequest.Job], isLast: Bool = true, continues: Bool = false,
        sets: JobSets? = nil
    ) {
        var request = DeploymentRequest(self.options, jobs, nonce: self.simulation.random.next())
        request.isLast = isLast
        request.continues = continues ? self.opened.number : nil
        request.sets = sets
        self.simulation.checker.deployments.requests[request.nonce] =
            (continues ? self.opened.jobs : []) + jobs
        self.simulation.deployments.lastResult = nil
        self.simulation.submit(.deploy(request), on: 1)
        _ = self.simulation.run(within: .seconds(30)) { $0.deployments.lastResult != nil }
    }
}
