import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The pipelines and operators of the `together` profile.
extension Simulation {
    private typealias Role = BusinessWorkload.Role
    private typealias Times = BusinessWorkload.Times

    mutating func stepBusiness() {
        guard self.settings.hasBusiness, self.plan != .faultFree || self.haveFaultsEnded else {
            return
        }
        self.checkCalendar()
        self.stepWindow()
        guard !self.haveFaultsEnded else { return self.endDrains() }
        let host = self.random.below(self.hosts.count)
        guard self.business.calendar.records[BusinessWorkload.migration]?.job != nil else {
            if self.occurs(60) { self.applyBusiness(self.firstRelease(), isPlain: true, on: host) }
            return
        }
        let isPatient = self.settings.seed % 7 < 5
        let isQuiet = self.checker.deployments.ledger.rows.allSatisfy(\.isSettled)
        if isQuiet || !isPatient, self.occurs(18) { self.deployBusiness(on: host) }
        if self.occurs(15) { self.operateBusiness(on: host) }
    }

    private mutating func endDrains() {
        for name in self.names where self.chosenHost(name)?.drain != nil && self.random.chance(0.25)
        {
            self.request(.drain(name, nil), on: self.random.below(self.hosts.count))
        }
    }

    // MARK: Releases

    private mutating func scheduledJob(_ times: Times) -> JobSpec {
        self.uniqueCounter += 1
        var schedule = self.drawSchedule()
        schedule.rule = times.rule
        schedule.timeout = nil
        schedule.retries.delay = self.random.pick([.milliseconds(500), .seconds(6)])
        schedule.retries.maximumDelay = schedule.retries.delay
        if self.random.chance(0.7) { schedule.missed = MissedTickPolicy() }
        if schedule.onLost == .hold { schedule.onLost = .skip }
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"], schedule: schedule)
        spec.stop.grace = .seconds(1)
        return spec
    }

    private mutating func unscheduledJob(_ type: JobType, isGood: Bool = true) -> JobSpec {
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"])
        spec.type = type
        spec.restart = RestartPolicy(
            condition: type == .once ? .onHostLoss : .always, delay: .seconds(1))
        spec.restart.moveAfter = nil
        spec.stop.grace = .seconds(1)
        spec.environment =
            SimulatedJobBehavior(exitCode: !isGood ? 1 : type == .once ? 0 : nil).environment
        return spec
    }

    private mutating func drawTimes(of role: Role) -> Times {
        role == .sync
            ? Times(seconds: self.random.pick([2, 5, 10]), offset: 0)
            : Times(seconds: self.random.pick([10, 10, 20]), offset: self.random.pick([0, 0, 5]))
    }

    private mutating func firstRelease() -> [Key: JobSpec] {
        let chain = self.drawTimes(of: .dump)
        var release = [
            Role.sync.keys[0]: self.scheduledJob(self.drawTimes(of: .sync)),
            Role.dump.keys[0]: self.scheduledJob(chain),
            Role.upload.keys[0]: self.scheduledJob(chain),
            Role.api.keys[0]: self.unscheduledJob(.service),
            BusinessWorkload.migration: self.unscheduledJob(.once),
        ]
        let instance = self.unscheduledJob(.service)
        for key in BusinessWorkload.pool { release[key] = instance }
        return release
    }

    /// Makes one change to the jobs file.
    private mutating func edit(_ release: inout [Key: JobSpec]) {
        func name(of role: Role) -> Key { role.keys.first { release[$0] != nil } ?? role.keys[0] }
        let role = self.random.pick(Role.allCases)
        switch self.random.below(16) {
        case 0..<6:
            let old = name(of: role)
            release[role.keys[old == role.keys[0] ? 1 : 0]] = release.removeValue(forKey: old)
        case 6, 7: release[name(of: .sync)] = self.scheduledJob(self.drawTimes(of: .sync))
        case 8, 9:
            let times = self.drawTimes(of: .dump)
            release[name(of: .dump)] = self.scheduledJob(times)
            release[name(of: .upload)] = self.scheduledJob(times)
        case 10: release[name(of: .upload)] = self.scheduledJob(self.drawTimes(of: .upload))
        case 11:
            release[name(of: .sync)] = self.random.chance(0.5) ? nil : self.unscheduledJob(.service)
        case 12, 13:
            release[BusinessWorkload.migration] = self.unscheduledJob(.once)
        default:
            let instance = self.unscheduledJob(.service)
            for key in BusinessWorkload.pool { release[key] = instance }
        }
    }

    private mutating func deployBusiness(on host: Int) {
        guard self.random.chance(0.85) else { return self.undoSync(on: host) }
        var release = self.business.release
        repeat { self.edit(&release) } while self.random.chance(0.5)
        self.business.release = release
        if self.random.chance(0.3) {
            let isService = self.random.chance(0.7)
            let api = Role.api.keys.first { release[$0] != nil } ?? Role.api.keys[0]
            release[isService ? api : BusinessWorkload.migration] = self.unscheduledJob(
                isService ? .service : .once, isGood: false)
        }
        self.applyBusiness(release, on: host)
    }

    private mutating func businessOptions(_ kind: Deployment.Kind) -> Deployment.Options {
        var options = Deployment.Options(kind)
        options.minimumHealthyTime = .seconds(1)
        options.skipsTicks = self.random.chance(0.4)
        return options
    }

    private mutating func applyBusiness(
        _ release: [Key: JobSpec], isPlain: Bool = false, on host: Int
    ) {
        if isPlain { self.business.release = release }
        var options = self.businessOptions(.apply)
        options.revertsOnFailure = !isPlain && self.random.chance(0.6)
        let jobs = release.sorted { $0.key < $1.key }.map { key, spec in
            var spec = spec
            if Role(of: key) == .upload {
                spec.dependencies = Role.dump.keys.filter { release[$0] != nil }
            }
            return DeploymentRequest.Job(key, DeploymentTarget(spec, set: BusinessWorkload.set))
        }
        var request = DeploymentRequest(options, jobs, nonce: self.random.next())
        request.sets = JobSets([BusinessWorkload.set], declaring: release.keys)
        request.sets?.prunes = true
        self.submitBusiness(request, on: host)
    }

    private mutating func undoSync(on host: Int) {
        guard let cache = self.controllers.agents[host]?.cache, cache.isComplete,
            let jobs = try? RollbackGroup.plan(
                undoing: [self.random.pick(Role.sync.keys)], to: nil, as: .administrator, cache,
                at: cache.health.clusterTime)
        else { return }
        self.submitBusiness(
            DeploymentRequest(self.businessOptions(.undo), jobs, nonce: self.random.next()),
            on: host)
    }

    private mutating func submitBusiness(_ request: DeploymentRequest, on host: Int) {
        self.log(host, "client", "starts \(request.options) of \(request.jobs.map(\.key))")
        self.submit(.deploy(request), on: host)
    }

    // MARK: By name

    private mutating func operateBusiness(on host: Int) {
        let role = self.random.pick(Role.scheduled)
        let records = self.business.calendar.records
        guard let key = role.keys.first(where: { records[$0]?.job != nil }) else { return }
        switch self.random.below(16) {
        case 0..<7: self.request(.change(key, .schedule(self.drawManualRun(key))), on: host)
        case 7 where self.settings.seed % 3 != 0:
            self.business.suspendedAt[role] = self.now
            let pause = RequestedJobChange.schedule(.pause(for: nil, note: ""))
            self.request(.change(key, self.random.pick([pause, .stop])), on: host)
        case 8..<12:
            for key in Role.scheduled.flatMap(\.keys) where records[key]?.isSuspendedByName == true
            {
                self.free(key, on: host)
            }
        case 12: self.free(key, on: host)
        default:
            let name = self.names[1 + self.random.below(self.names.count - 1)]
            self.request(.drain(name, self.random.chance(0.5) ? .init(until: nil) : nil), on: host)
        }
    }

    private mutating func free(_ key: Key, on host: Int) {
        self.business.freedAt[key] = self.now
        self.request(.change(key, .schedule(.resume)), on: host)
        self.request(.change(key, .start), on: host)
    }

    /// Requires that the deployments end, that the window closes, and that every schedule then continues.
    mutating func requireWorkingBusiness() {
        guard self.settings.hasBusiness, self.violation == nil, self.hasQuorum,
            self.awaitDeployments()
        else { return }
        if !self.run(within: .seconds(120), until: { $0.business.window.openedAt == nil }) {
            self.checker.fail(.windowKeepsOwnState, "the window cannot be closed")
        }
        self.run(for: .seconds(10))
        for key in BusinessWorkload.keys {
            guard let record = self.chosen(key), !record.isSuspendedByName else { continue }
            if record.isStoppedByWindow || record.isPaused(at: self.clusterTime) {
                self.checker.fail(.windowKeepsOwnState, "\(key) has not left its window")
            } else if let problem = self.tickConvergenceProblem(key, record) {
                self.checker.fail(.dueWorkRuns, problem)
            }
        }
        self.statistics.deployments = self.checker.deployments.committed.count
        self.statistics.reverts = self.checker.deployments.ledger.rows.count {
            $0.isReverted == true
        }
    }
}

extension KeyRecord {
    var isSuspendedByName: Bool {
        self.ownPause.map { $0.until == nil } == true
            || (self.job?.isStoppedByUser == true && !self.isStoppedByWindow)
    }
}
