import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// What the invariant checker knows about deployments, from the clients' requests and the chosen records.
struct DeploymentCheckerState: Sendable {
    /// One job in one deployment, or in its revert.
    struct Step: Hashable, Sendable {
        let key: Key
        let number: UInt64
        let isRevert: Bool
    }

    var isEnabled = false
    /// Whether users stop and delete jobs, which may interrupt a migration or leave a pool incomplete.
    var hasInterference = false
    /// Whether no fault delays a request, so that nothing happens long after its cause has ended.
    var isCalm = false
    var minimumHealthyTime = Duration.seconds(1)
    var pool = PoolCheckerState(isCalm: false)
    /// The jobs of each deployment, by the nonce of its last batch.
    var requests: [UInt64: [DeploymentRequest.Job]] = [:]
    var refusedNonces: Set<UInt64> = []

    var ledger = DeploymentLedger(in: nil)
    var committed: Set<UInt64> = []
    /// The highest number of a deployment from before the latest recovery.
    var lostNumber: UInt64 = 0
    var records: [Key: KeyRecord] = [:]
    /// The latest committed deployment that names each job.
    var latest: [Key: UInt64] = [:]
    /// Since when the present run of each job has been ready.
    var readySince: [Key: VirtualTime] = [:]
    /// The commands of each job under which a run has worked or succeeded.
    var provenCommands: [Key: Set<[String]>] = [:]
    /// The command of each job's latest successful run.
    var lastSuccesses: [Key: [String]] = [:]
    /// The command of each migration that a rollback has replaced after its success, until the next run.
    var rolledBackSuccesses: [Key: [String]] = [:]
    var succeededSteps: Set<Step> = []
    /// When a changed job has first failed in each deployment.
    var failedAt: [UInt64: VirtualTime] = [:]
    var hasDelivered = false
    var rollbacks = RollbackCheckerState()

    /// Forgets what the recovered cluster may have lost.
    mutating func reset() {
        self.lostNumber = max(self.lostNumber, self.ledger.counter)
        self.ledger = DeploymentLedger(in: nil)
        self.records = [:]
        self.latest = [:]
        self.rolledBackSuccesses = [:]
        self.rollbacks = RollbackCheckerState()
        self.hasInterference = true
    }
}

/// Checks of deployments (I42 to I44).
extension InvariantChecker {
    /// Records that a client was told that its deployment changes nothing.
    mutating func recordRefusal(of nonce: UInt64) {
        self.deployments.refusedNonces.insert(nonce)
        guard
            let row = self.deployments.ledger.rows.first(where: {
                $0.nonce == nonce && $0.isCommitted
            })
        else { return }
        self.fail(.laterDeploymentWins, "deployment \(row.number) was refused, but is committed")
    }

    // MARK: The ledger

    mutating func checkLedger(_ entry: EntryRecord) {
        guard self.deployments.isEnabled else { return }
        let ledger = DeploymentLedger(in: entry)
        let before = exchange(&self.deployments.ledger, with: ledger)
        // A full ledger drops its oldest settled rows.
        for old in before.rows where !old.isSettled || ledger.rows.count < 128 {
            guard let row = ledger[old.number], row.state.rawValue >= old.state.rawValue,
                old.isOpen || row.state == old.state, row.startedAt == old.startedAt
            else {
                return self.fail(.laterDeploymentWins, "the ledger has lost that \(old.summary)")
            }
        }
        for row in ledger.rows
        where row.number > self.deployments.lostNumber && row != before[row.number] {
            let old = before[row.number]
            let jobs = self.deployments.requests[row.nonce] ?? []
            if row.isCommitted, self.deployments.committed.insert(row.number).inserted {
                self.checkCommit(of: row, jobs)
                self.checkRollbacks(atCommitOf: row, jobs)
            }
            if row.isCommitted, row.options.kind != .restart,
                ledger[row.successor]?.options.kind == .restart
            {
                self.fail(.laterDeploymentWins, "a restart has superseded deployment \(row.number)")
            }
            if row.state != old?.state, old?.state != .pruning,
                row.state == .pruning || row.state == .succeeded
            {
                self.checkDelivery(by: row, jobs)
            }
            if !row.isOpen, old?.isOpen != false, row.isCommitted { self.checkEnd(of: row, jobs) }
        }
    }

    private mutating func checkCommit(of row: Deployment, _ jobs: [DeploymentRequest.Job]) {
        if self.deployments.refusedNonces.contains(row.nonce) { self.recordRefusal(of: row.nonce) }
        for job in jobs {
            self.deployments.latest[job.key] = max(
                self.deployments.latest[job.key] ?? 0, row.number)
            guard let expected = job.expectedRevision,
                let record = self.deployments.records[job.key],
                record.job != nil, record.mark?.isPending == true, record.fence == row.number,
                record.revisionNumber != expected
            else { continue }
            self.fail(
                .revisions,
                "deployment \(row.number) expects \(job.key) at \(expected), not \(record.revisionNumber)"
            )
        }
    }

    /// Checks that every job has its target, and that each changed service has worked under it.
    private mutating func checkDelivery(by row: Deployment, _ jobs: [DeploymentRequest.Job]) {
        self.deployments.hasDelivered = true
        guard row.options.kind != .restart else { return }
        for job in jobs {
            let record = self.deployments.records[job.key] ?? KeyRecord()
            guard let spec = job.target.spec, record.fence <= row.number else { continue }
            guard record.job != nil || !self.deployments.hasInterference else { continue }
            if record.job?.spec.command != spec.command {
                self.fail(.successIsTrue, "\(row.summary), but \(job.key) lacks its definition")
            }
            guard !self.deployments.hasInterference, !spec.isDeclaredMigration,
                record.fence == row.number,
                record.mark?.attempt.change != .keep, record.mark?.attempt.note == nil
            else { continue }
            self.noteUptime(of: job.key)
            if self.deployments.provenCommands[job.key]?.contains(spec.command) != true {
                self.fail(.successIsTrue, "\(row.summary), but \(job.key) has never worked")
            }
        }
    }

    /// Checks that the right jobs were deleted.
    private mutating func checkEnd(of row: Deployment, _ jobs: [DeploymentRequest.Job]) {
        self.checkRollbacks(atEndOf: row)
        for key in DeploymentWorkload.keys
        where row.isReverted == true && !self.deployments.hasInterference {
            guard let mark = self.deployments.records[key]?.mark, mark.number == row.number,
                mark.attempt.change == .delete, mark.reverted?.change != .create,
                key.template == nil
            else { continue }
            self.fail(.successIsTrue, "\(row.summary), and has deleted the existing job \(key)")
        }
        for job in jobs where row.state == .succeeded && job.target.action == .delete {
            guard let record = self.deployments.records[job.key], record.fence <= row.number,
                record.job != nil, record.mark?.attempt.phase != .blocked
            else { continue }
            self.fail(.successIsTrue, "\(row.summary), but \(job.key) still exists")
        }
    }

    // MARK: The jobs

    private mutating func noteUptime(of key: Key) {
        guard let since = self.deployments.readySince[key],
            let command = self.deployments.records[key]?.job?.spec.command
        else { return }
        self.noteReadyTime(self.now - since, of: key, command)
        // Clocks drift, so the limit is a little below the minimum healthy time.
        guard self.now - since >= self.deployments.minimumHealthyTime * 9 / 10 else { return }
        self.deployments.provenCommands[key, default: []].insert(command)
    }

    mutating func checkDeployment(of name: String, _ record: KeyRecord) {
        guard self.deployments.isEnabled,
            let key = DeploymentWorkload.keys.first(where: { $0.text == name })
                ?? DeploymentWorkload.largePool.first(where: { $0.text == name })
        else { return }
        self.noteUptime(of: key)
        let known = self.deployments.records.updateValue(record, forKey: key)
        let before = known ?? KeyRecord()
        let isSameRun = before.isServing && before.token == record.token
        self.deployments.readySince[key] =
            !record.isServing ? nil : isSameRun ? self.deployments.readySince[key] : self.now
        if let last = record.lastOutcome, last.status == .succeeded,
            last.token > record.definitionToken,
            let command = record.job?.spec.command
        {
            self.deployments.provenCommands[key, default: []].insert(command)
            self.deployments.lastSuccesses[key] = command
        }
        if before.job == nil || before.token > before.definitionToken || before.shouldRun {
            self.deployments.rolledBackSuccesses[key] = nil
        }
        if key.template != nil, !self.deployments.hasInterference,
            let problem = self.deployments.pool.observe(name, record, at: self.now)
        {
            self.fail(.stopsDoNotOverlap, problem)
        }
        guard let mark = record.mark, known != nil || self.deployments.lostNumber == 0 else {
            return
        }
        self.checkRollbacks(of: key, from: before, to: record)
        let step = DeploymentCheckerState.Step(
            key: key, number: mark.number, isRevert: mark.isRevert)
        if mark.attempt.phase == .succeeded || mark.attempt.hasRelapsed {
            self.deployments.succeededSteps.insert(step)
        }
        if mark.attempt.phase == .failed, mark.attempt.change != .keep, !mark.isRevert {
            self.deployments.failedAt[mark.number] =
                self.deployments.failedAt[mark.number] ?? self.now
        }
        if before.fence != record.fence, before.mark?.isClosed == false,
            self.deployments.ledger[before.fence]?.isOpen == true || before.fence > record.fence
        {
            self.fail(
                .laterDeploymentWins,
                "deployment \(record.fence) has taken \(key) from \(before.fence)")
        }
        let isChanged =
            record.job?.spec != before.job?.spec || record.job?.generation != before.job?.generation
        guard isChanged else { return }
        if !self.deployments.hasInterference, before.job?.spec.isDeclaredMigration == true,
            before.shouldRun,
            before.holder != nil, before.holder?.nonce == record.holder?.nonce,
            record.job?.generation != before.job?.generation
        {
            self.fail(.deploymentIsHarmless, "the migration \(key) is interrupted")
        }
        // One chosen record can include several changes. These checks need one that only a deployment has made.
        guard record.lastRequest == before.lastRequest else { return }
        if mark.number < self.deployments.latest[key] ?? 0 {
            self.fail(
                .laterDeploymentWins,
                "deployment \(mark.number) changes \(key) after the commit of a later one")
        }
        guard before.fence == mark.number, before.mark?.isRevert == mark.isRevert else { return }
        self.checkChange(of: key, from: before, to: record, mark)
    }

    private mutating func checkChange(
        of key: Key, from before: KeyRecord, to record: KeyRecord, _ mark: DeploymentMark
    ) {
        let name = "deployment \(mark.number)"
        guard mark.number > self.deployments.lostNumber else {
            return self.fail(.noRepeatAfterRecovery, "\(name) changes \(key) after a recovery")
        }
        guard let row = self.deployments.ledger[mark.number], row.isCommitted,
            before.mark?.isClosed == false
        else {
            return self.fail(
                .laterDeploymentWins, "\(name) changes \(key) before its commit or after its end")
        }
        if before.revisionNumber > 0, record.revisionNumber != before.revisionNumber,
            self.deployments.lostNumber == 0
        {
            let entry = self.registers[RevisionHistory.entry(of: key).register]?.newest
            if RevisionHistory(in: entry.flatMap { try? EntryRecord(bytes: $0.value) })[
                before.revisionNumber] == nil
            {
                self.fail(
                    .revisions, "\(name) has not saved revision \(before.revisionNumber) of \(key)")
            }
        }
        guard let spec = record.job?.spec, spec != before.job?.spec else { return }
        // No simulated host has a required label. A controller may not know yet of a run that has just started.
        if self.deployments.isCalm, !spec.placement.require.isEmpty, before.isServing,
            before.restarts == 0
        {
            self.fail(.deploymentIsHarmless, "\(name) stops \(key), which no host can run now")
        }
        if spec.role > row.options.role {
            self.fail(.deploymentIsHarmless, "\(name) raises the role of \(key)")
        }
        let isRollback = row.options.kind == .undo || mark.isRevert
        if spec.isDeclaredMigration, spec.command != before.job?.spec.command {
            self.checkRun(ofMigration: key, from: before, to: record, isRollback: isRollback, name)
        }
        guard before.job != nil, !isRollback else { return }
        if self.deployments.isCalm, row.isLaunched,
            let time = self.deployments.failedAt[mark.number],
            self.now - time > .milliseconds(200)
        {
            self.fail(.successIsTrue, "\(name) changes \(key) after a failure")
        }
        for dependency in spec.dependencies where !self.deployments.hasInterference {
            guard let other = self.deployments.records[dependency], other.fence <= mark.number,
                let command = other.job?.spec.command
            else { continue }
            let isProven =
                other.job?.spec.isDeclaredMigration == true
                ? self.deployments.provenCommands[dependency]?.contains(command) == true
                    || other.mark?.isRevert == true
                : other.fence < mark.number
                    || self.deployments.succeededSteps.contains(
                        .init(key: dependency, number: mark.number, isRevert: false))
            if !isProven {
                self.fail(
                    .successIsTrue, "\(name) changes \(key) before \(dependency) has succeeded")
            }
        }
    }

    /// Checks that changed work runs, unless a rollback restores it, or its success has just been rolled back.
    private mutating func checkRun(
        ofMigration key: Key, from before: KeyRecord, to record: KeyRecord, isRollback: Bool,
        _ name: String
    ) {
        let command = record.job?.spec.command
        let mustSkip = isRollback || self.deployments.rolledBackSuccesses[key] == command
        let maySkip =
            mustSkip
            || (before.lastOutcome == nil && self.deployments.lastSuccesses[key] == command)
        if isRollback, before.isComplete, before.lastOutcome?.status == .succeeded {
            self.deployments.rolledBackSuccesses[key] = before.job?.spec.command
        }
        let runs = record.shouldRun || record.token > before.token
        guard record.job?.isWanted == true, runs ? mustSkip : !maySkip else { return }
        self.fail(
            .deploymentIsHarmless, "\(name) \(runs ? "repeats" : "skips") the migration \(key)")
    }
}

extension JobSpec {
    /// Whether the job's own fields make it a migration, as its user would read them (C45).
    fileprivate var isDeclaredMigration: Bool {
        self.type == .once || (self.type == nil && self.restart.condition == .never)
    }
}
