import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The jobs of the simulated application, and the state of those who deploy it.
struct DeploymentWorkload: Sendable {
    private static func key(_ text: String) -> Key {
        guard let key = try? Key(text) else { preconditionFailure("the name is a valid key") }
        return key
    }

    static let pool = (1...4).map { Self.key("web@\($0)") }
    /// A pool that is large enough for its observation to overlap, and that only scripts deploy.
    static let largePool = (1...12).map { Self.key("web@\($0)") }
    /// The pool depends on `migration`, and `worker` on `database`.
    static let (migration, database, worker) = (
        Self.key("migrate"), Self.key("db"), Self.key("worker")
    )
    /// A one-time job that only some releases have.
    static let backfill = Self.key("backfill")
    /// The only job of a second jobs file.
    static let report = Self.key("unrelated")
    static let keys =
        Self.pool + [Self.migration, Self.database, Self.worker, Self.backfill, Self.report]

    /// The releases of the first jobs file, oldest first.
    ///
    /// A job that is missing is pruned.
    var releases: [[Key: JobSpec]] = []
    /// The batches that clients have yet to send, by the nonce of the batch before.
    var laterBatches: [UInt64: DeploymentRequest] = [:]
    /// The result of the latest request.
    var lastResult: DeploymentRequest.Result?
    /// When the next client acts, if it reacts to the previous one.
    var followUpAt: VirtualTime?
}

/// The clients and the final checks of the `deployments` profile (I42 to I45).
extension Simulation {
    /// Advances the clients by one tick.
    mutating func stepDeployments() {
        guard self.settings.hasDeployments, !self.haveFaultsEnded, self.settings.faultPhase > .zero
        else { return }
        guard !self.deployments.releases.isEmpty else { return self.applyRelease(isGood: true) }
        // Most clients start from a working release.
        guard self.checker.deployments.hasDelivered || self.now > .zero + .seconds(10) else {
            return
        }
        let isDue = self.deployments.followUpAt.map { $0 <= self.now } == true
        // Some clients wait for each other, so that their reverts can finish.
        let isPatient = self.settings.seed % 7 < 3
        guard !isPatient || self.checker.deployments.ledger.rows.allSatisfy(\.isSettled),
            isDue || self.occurs(isPatient ? 60 : 10)
        else { return }
        repeat { self.actAsDeployer() } while self.random.chance(0.2)
        self.deployments.followUpAt =
            self.random.chance(0.3) ? self.now + self.random.duration(upTo: .seconds(2)) : nil
    }

    private mutating func actAsDeployer() {
        let host = self.random.below(self.hosts.count)
        let key = self.random.pick(DeploymentWorkload.keys)
        switch self.random.below(30) {
        case 0..<9: self.applyRelease(isGood: self.random.chance(0.5))
        case 9..<11: self.apply(self.deployments.releases[self.deployments.releases.count - 1])
        case 11..<13: self.apply(self.random.pick(self.deployments.releases))
        case 13:
            var (spec, options) = (self.drawService(isGood: true), self.drawOptions(.apply))
            (spec.role, options.revertsOnFailure) = (options.role, false)
            var job = DeploymentRequest.Job(DeploymentWorkload.report, DeploymentTarget(spec))
            job.expectedRevision =
                self.controllers.agents[host]?.cache.keys[job.key]?.record.revisionNumber
            self.deploy([job], options, on: host)
        case 14..<18, 25: self.undo(on: host)
        case 18:
            let jobs = DeploymentWorkload.pool.filter { self.chosen($0)?.job != nil }
            self.deploy(jobs.map { .init($0, .restart) }, self.drawOptions(.restart), on: host)
        case 19: self.sendLater(.change(DeploymentWorkload.migration, .restart), nil, on: host)
        case 20:
            let move = RequestedJobChange.move(to: self.random.pick(self.names))
            self.sendLater(.change(self.random.pick(DeploymentWorkload.pool), move), nil, on: host)
        case 21 where self.settings.plan.majorityLosses == 0:
            let drain = self.random.chance(0.5) ? HostRecord.Drain(until: nil) : nil
            self.request(.drain(self.random.pick(self.names), drain), on: host)
        case 22:
            // The pool has a file of its own, and its migration belongs to another deployment.
            var (spec, options) = (self.drawService(isGood: true), self.drawOptions(.apply))
            (spec.role, spec.dependencies) = (options.role, [DeploymentWorkload.migration])
            options.revertsOnFailure = false
            let jobs = DeploymentWorkload.pool.filter { self.chosen($0)?.job != nil }
            self.deploy(
                DeploymentWorkload.pool.map {
                    .init($0, jobs.contains($0) ? DeploymentTarget(spec) : .delete)
                },
                options, on: host)
        case 26, 27: self.endChild(of: self.random.pick(DeploymentWorkload.pool), code: 1)
        case 28: self.apply(self.deployments.releases[self.deployments.releases.count - 1])
        case 29 where self.checker.deployments.hasInterference: self.dropDatabase(on: host)
        case _ where self.checker.deployments.hasInterference:
            self.sendLater(
                .change(key, self.random.pick([.stop, .start, .start, .remove])), nil, on: host)
        default: break
        }
    }

    /// Deletes the worker's dependency, and applies a bad release that no longer needs it.
    private mutating func dropDatabase(on host: Int) {
        guard var release = self.deployments.releases.last else { return }
        self.sendLater(.change(DeploymentWorkload.database, .remove), nil, on: host)
        release[DeploymentWorkload.database] = nil
        release[DeploymentWorkload.worker] = self.drawService(isGood: true)
        release[DeploymentWorkload.backfill] = self.drawService(isGood: false)
        release[DeploymentWorkload.backfill]?.dependencies = [DeploymentWorkload.worker]
        self.apply(release)
    }

    private mutating func drawService(isGood: Bool) -> JobSpec {
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"])
        spec.restart = RestartPolicy(
            condition: .always, delay: .milliseconds(200), maximumDelay: .seconds(4))
        (spec.restart.moveAfter, spec.stop.grace) = (self.random.pick([1, 2]), .seconds(1))
        let isEverywhere = self.random.chance(0.7)
        var behavior = SimulatedJobBehavior(
            on: isGood
                ? [] : self.hosts.indices.filter { _ in isEverywhere || self.random.chance(0.4) })
        repeat {
            self.drawPlan(&spec, &behavior)
        } while exchange(&behavior.exitCode, with: nil) != nil
        (spec.environment, spec.successCodes) = (
            behavior.environment, JobSpec(command: ["job"]).successCodes
        )
        if self.uniqueCounter % 3 == 0 {
            spec.type = .service
            spec.restart.condition = .onFailure
        }
        if !isGood, self.random.chance(0.1) {
            spec.placement.require = [.init(name: "gpu", value: "yes")]
        }
        return spec
    }

    private mutating func drawMigration(isGood: Bool) -> JobSpec {
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"])
        (spec.restart, spec.stop.grace) = (RestartPolicy(condition: .never), .seconds(1))
        if self.uniqueCounter % 3 == 0 {
            spec.type = .once
            spec.restart.condition = isGood ? .onFailure : .onHostLoss
        }
        spec.environment = SimulatedJobBehavior(exitCode: isGood ? 0 : 1).environment
        return spec
    }

    /// Changes some jobs of the latest release, or all of them, and applies the result.
    private mutating func applyRelease(isGood: Bool, changesAll: Bool = false) {
        var release = changesAll ? [:] : self.deployments.releases.last ?? [:]
        let (isNew, defect) = (release.isEmpty, isGood ? -1 : self.random.below(5))
        if isNew || defect == 0 || self.random.chance(0.4) {
            release[DeploymentWorkload.migration] = self.drawMigration(isGood: defect != 0)
        }
        if isNew || defect == 1 || self.random.chance(0.3) {
            release[DeploymentWorkload.database] = self.drawService(isGood: defect != 1)
        }
        if isNew || self.random.chance(0.4) {
            release[DeploymentWorkload.worker] = self.drawService(isGood: true)
            release[DeploymentWorkload.worker]?.dependencies = [DeploymentWorkload.database]
        }
        if self.random.chance(0.3) {
            release[DeploymentWorkload.backfill] =
                self.random.chance(0.5) ? self.drawMigration(isGood: true) : nil
        }
        var instance = release[DeploymentWorkload.pool[0]]
        if isNew || defect >= 2 || self.random.chance(0.7) {
            instance = self.drawService(isGood: defect < 2)
            instance?.dependencies = [DeploymentWorkload.migration]
        }
        let count = isNew || self.random.chance(0.3) ? 2 + self.random.below(3) : nil
        for (index, key) in DeploymentWorkload.pool.enumerated() {
            release[key] = count.map { index < $0 } ?? (release[key] != nil) ? instance : nil
        }
        self.deployments.releases.append(release)
        self.apply(release)
    }

    private mutating func drawOptions(_ kind: Deployment.Kind) -> Deployment.Options {
        var options = Deployment.Options(kind)
        options.minimumHealthyTime = self.checker.deployments.minimumHealthyTime
        guard !self.haveFaultsEnded, self.checker.deployments.hasDelivered else { return options }
        options.revertsOnFailure = kind == .apply && self.random.chance(0.5)
        options.role = self.random.chance(0.2) ? .operator : .administrator
        options.timeout = self.random.chance(0.15) ? .seconds(2) : nil
        return options
    }

    private mutating func apply(_ release: [Key: JobSpec]) {
        let options = self.drawOptions(.apply)
        let jobs = DeploymentWorkload.keys.filter { $0 != DeploymentWorkload.report }.map { key in
            guard var spec = release[key] else { return DeploymentRequest.Job(key, .delete) }
            spec.role = options.role
            return DeploymentRequest.Job(key, DeploymentTarget(spec))
        }
        let host = self.random.below(self.hosts.count)
        guard !self.haveFaultsEnded, self.random.chance(0.25) else {
            return self.deploy(jobs, options, on: host)
        }
        let split = self.random.below(jobs.count)
        var first = DeploymentRequest(options, Array(jobs[..<split]), nonce: self.random.next())
        first.isLast = false
        // Some clients die before their second batch.
        if self.random.chance(0.9) {
            self.deployments.laterBatches[first.nonce] = DeploymentRequest(
                options, Array(jobs[split...]), nonce: self.random.next())
            self.checker.deployments.requests[
                self.deployments.laterBatches[first.nonce]?.nonce ?? 0] = jobs
        }
        self.submit(.deploy(first), on: host)
    }

    /// Plans an `undo` of the pool and another job, if the host's cache is as current as quorum reads make it.
    private mutating func undo(on host: Int) {
        guard let cache = self.controllers.agents[host]?.cache, cache.isComplete,
            cache.deployments == self.checker.deployments.ledger,
            DeploymentWorkload.keys.allSatisfy({
                let entry = RevisionHistory.entry(of: $0)
                return cache.keys[$0]?.record.mark == self.chosen($0)?.mark
                    && cache.entries[entry]?.record.token == self.chosenEntry(entry)?.token
            })
        else { return }
        let options = self.drawOptions(.undo)
        let pool = DeploymentWorkload.pool[0]
        let other = self.random.pick([DeploymentWorkload.migration, DeploymentWorkload.database])
        let name = self.random.chance(0.1) ? pool : pool.group
        let named = self.random.pick([[name], [other], [name, other], [other, name]])
        let saved = RevisionHistory(
            in: cache.entries[RevisionHistory.entry(of: named[0] == name ? pool : other)]?.record)
        let number =
            self.random.chance(0.2)
            ? saved.revisions.dropFirst(self.random.below(3)).first?.number : nil
        guard
            let jobs = try? RollbackGroup.plan(
                undoing: named, to: number, as: options.role, cache, at: cache.health.clusterTime)
        else {
            if number == nil { self.checker.checkRefusedUndo(of: named) }
            return
        }
        let request = DeploymentRequest(options, jobs, nonce: self.random.next())
        if number != nil {
            self.checker.deployments.rollbacks.chosenNonces.insert(request.nonce)
            // The revision of another job names a moment, at which the pool may have been mixed.
            let mayMix = named.contains(pool) || named == [other, name]
            if mayMix { self.checker.deployments.rollbacks.hasOddInstance = true }
        }
        self.deploy(request, on: host)
    }

    private mutating func deploy(_ request: DeploymentRequest, on host: Int) {
        self.checker.deployments.requests[request.nonce] = request.jobs
        self.log(host, "client", "starts \(request.options.kind) with \(request.options)")
        self.submit(.deploy(request), on: host)
    }

    private mutating func deploy(
        _ jobs: [DeploymentRequest.Job], _ options: Deployment.Options, on host: Int
    ) {
        guard !jobs.isEmpty else { return }
        self.deploy(DeploymentRequest(options, jobs, nonce: self.random.next()), on: host)
    }

    /// Checks the reply to a batch, and sends the next one.
    mutating func handle(
        _ result: DeploymentRequest.Result, of request: DeploymentRequest, on host: Int
    ) {
        self.deployments.lastResult = result
        let next = self.deployments.laterBatches.removeValue(forKey: request.nonce)
        switch result {
        case .staged(let row, let effects):
            self.checkDrops(effects, of: request)
            guard var next else { return }
            next.continues = row.number
            // A later deployment deletes a job, whose record can be collected before this one names it.
            if self.settings.hasDeployments, !self.haveFaultsEnded, self.random.chance(0.4) {
                self.deploy(
                    [.init(DeploymentWorkload.backfill, .delete)], self.drawOptions(.apply),
                    on: host)
            }
            self.queue.add(
                .controllerEvent(
                    host, incarnation: self.hosts[host].agentIncarnation, .submit(.deploy(next))),
                at: self.now + self.random.duration(upTo: .seconds(self.random.pick([1, 8]))))
        case .refused: self.checker.recordRefusal(of: request.nonce)
        case .unknown, .planned: break
        }
    }

    /// Gives a migration the time to meet the next deployment.
    mutating func startDeployedJob(_ host: Int, _ name: RunID) {
        let keys =
            [DeploymentWorkload.migration, DeploymentWorkload.backfill, BusinessWorkload.migration]
            + SetWorkload.migrations
        guard self.settings.hasDeployments || self.settings.hasSets || self.settings.hasBusiness,
            keys.contains(where: { $0.text == name.key })
        else { return }
        self.hosts[host].children[name]?.remainingLifetime = self.random.duration(upTo: .seconds(3))
    }

    /// Requires that all deployments end, and that a good release then succeeds without any repair (I45).
    mutating func requireEndedDeployments() {
        guard self.settings.hasDeployments, self.violation == nil, self.hasQuorum else { return }
        for name in self.names where self.chosenHost(name)?.drain != nil {
            self.request(.drain(name, nil), on: self.random.below(self.hosts.count))
        }
        guard self.awaitDeployments() else { return }
        for key in DeploymentWorkload.keys where self.chosen(key)?.job?.isWanted == false {
            self.sendLater(.change(key, .start), nil, on: 0)
        }
        self.run(for: .seconds(6))
        self.deployments.lastResult = nil
        self.applyRelease(isGood: true, changesAll: true)
        _ = self.run(within: .seconds(30)) { $0.deployments.lastResult != nil }
        guard self.violation == nil else { return }
        guard case .staged(let row, _)? = self.deployments.lastResult else {
            // A recovery may have left the host outside the cluster.
            guard !self.checker.recovery.isEnabled else { return }
            return self.checker.fail(
                .deploymentsEnd,
                "a good release has the result \(String(describing: self.deployments.lastResult))")
        }
        guard self.awaitDeployments(), let last = self.checker.deployments.ledger[row.number] else {
            return
        }
        if last.state != .succeeded {
            self.checker.fail(.deploymentsEnd, "a good release: \(last.summary)")
        }
        self.statistics.deployments = self.checker.deployments.committed.count
        self.statistics.reverts = self.checker.deployments.ledger.rows.count {
            $0.isReverted == true
        }
    }

    mutating func awaitDeployments() -> Bool {
        func problem(_ simulation: Simulation) -> String? {
            simulation.checker.deployments.ledger.rows.first { !$0.isSettled }?.summary
                ?? (DeploymentWorkload.keys + SetWorkload.keys + BusinessWorkload.keys).first {
                    simulation.chosen($0)?.hasLooseMark == true
                }
                .map { "\($0) still has the mark \(simulation.chosen($0)?.fence ?? 0)" }
        }
        // Late requests arrive first. Staging, a failure and its revert can then time out in turn.
        self.run(for: .seconds(self.deployments.lastResult == nil ? 10 : 1))
        for _ in 0..<240 where self.violation == nil && problem(self) != nil {
            self.run(for: .seconds(1))
        }
        if let problem = problem(self) { self.checker.fail(.deploymentsEnd, problem) }
        return self.violation == nil
    }
}
