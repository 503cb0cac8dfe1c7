import HoldfastCore
import HoldfastRecords
import Testing

@Suite("The steps of a deployment (C33 to C37)")
struct DeploymentStepTests {
    /// A job's record, which changes only as it does in a cluster.
    private struct Job {
        var record = KeyRecord()
        var isInstance = false
        private var counter: UInt64 = 0
        private static let time = WallTime(milliseconds: 1000)

        var nonce: Nonce { Nonce(high: 0, low: self.counter) }
        var phase: DeploymentMark.Phase? { self.record.mark?.attempt.phase }
        var command: String? { self.record.job?.spec.command.first }

        @discardableResult
        mutating func apply(_ change: KeyRecordChange) throws -> KeyRecordChange.Refusal? {
            switch change.apply(to: self.record, counter: self.counter, isClosed: { _ in false }) {
            case .write(let next): self.record = try KeyRecord(bytes: next.bytes)
            case .keep(let refusal): return refusal
            case .needsCounter: Issue.record("the counter is too low")
            }
            return nil
        }

        @discardableResult
        mutating func step(
            _ number: UInt64, isRevert: Bool = false, _ action: DeploymentStep.Action
        )
            throws -> KeyRecordChange.Refusal?
        {
            try self.apply(
                .deploy(DeploymentStep(number, isRevert: isRevert, action), at: Self.time))
        }

        @discardableResult
        mutating func stage(
            _ number: UInt64, _ target: DeploymentTarget, isOwnerCommitted: Bool = true,
            ifRevision: UInt64? = nil
        ) throws -> KeyRecordChange.Refusal? {
            var staging = DeploymentStep.MarkParameters()
            (staging.owner, staging.isOwnerCommitted) = (self.record.fence, isOwnerCommitted)
            (staging.isInstance, staging.expectedRevision) = (self.isInstance, ifRevision)
            return try self.step(number, .stage(target, staging))
        }

        mutating func deploy(
            _ number: UInt64, _ spec: JobSpec, set: String? = nil
        ) throws {
            try self.stage(number, DeploymentTarget(spec, set: set))
            try self.step(number, .promote(.init()))
        }

        mutating func start(on host: String = "h1", isReady: Bool = true) throws {
            self.counter += 1
            let session = SessionID(host: try HostName(host), epoch: 1)
            try self.apply(.claim(session: session, nonce: self.nonce, at: Self.time))
            try self.apply(
                .started(nonce: self.nonce, processID: 2, at: Self.time, isReady: isReady))
        }

        mutating func end(
            _ cause: RunOutcome.Cause, _ termination: RunOutcome.Termination = .exited(code: 1),
            at time: Int64 = 1000
        ) throws {
            var report = KeyRecordChange.ExitReport(
                termination: termination, cause: cause, endedAt: WallTime(milliseconds: time),
                duration: .seconds(1))
            report.hasUntriedHost = true
            try self.apply(.free(nonce: self.nonce, report))
        }
    }

    private let one = JobSpec(command: ["one"])
    private let two = JobSpec(command: ["two"])
    private let three = JobSpec(command: ["three"])

    private static func migration(_ name: String) -> JobSpec {
        JobSpec(command: [name], restart: RestartPolicy(condition: .never))
    }

    @Test("A change or a deletion that names another revision is refused")
    func expectedRevision() throws {
        var job = Job()
        try job.deploy(1, self.one, set: "a")
        #expect(try job.stage(2, DeploymentTarget(self.two), ifRevision: 0) == .conflict)
        #expect(try job.apply(.remove(request: job.nonce, revision: 2)) == .conflict)
        try job.deploy(2, self.two)
        #expect(job.record.revisionNumber == 2 && job.record.job?.revision?.set == "a")
        #expect(try job.apply(.remove(request: job.nonce, revision: 2)) == nil)
        try job.deploy(3, self.one)
        #expect(job.record.revisionNumber == 3)
    }

    @Test("A move to another set changes nothing but the revision")
    func moveBetweenSets() throws {
        var job = Job()
        try job.deploy(1, self.one, set: "a")
        try job.step(1, .close(isCommitted: true))
        (job.record.idleReason, job.record.restarts, job.record.delay) = (.gaveUp, 3, .seconds(4))
        var expected = job.record
        try job.deploy(2, self.one, set: "b")
        expected.job?.revision?.number = 2
        expected.job?.revision?.set = "b"
        expected.mark = job.record.mark
        #expect(job.record == expected)
    }

    @Test("A staged job is no tombstone, and refuses locks and 'run' until it is deleted")
    func stagedCreation() throws {
        var job = Job()
        try job.stage(1, DeploymentTarget(self.one))
        #expect(job.record.awaitsCreation && !job.record.isEmpty)
        #expect(try job.apply(.run(self.two, request: job.nonce)) == .deploying)
        #expect(try job.apply(.remove(request: job.nonce)) == nil && job.record.isEmpty)
        #expect(try job.step(1, .promote(.init())) == .already)
    }

    @Test("A step of an earlier deployment, or from before the revert, changes nothing")
    func lateSteps() throws {
        var job = Job()
        try job.deploy(1, self.one)
        try job.stage(2, DeploymentTarget(self.two))
        try job.stage(3, DeploymentTarget(self.three))
        #expect(try job.step(2, .promote(.init())) == .already)
        #expect(try job.stage(2, DeploymentTarget(self.two)) == .conflict)
        try job.step(3, .promote(.init()))
        try job.step(3, .revert(DeploymentTarget(self.one)))
        #expect(try job.step(3, .promote(.init())) == .already && job.command == "three")
        try job.step(3, isRevert: true, .promote(.init()))
        #expect(
            try job.step(3, .revert(DeploymentTarget(self.two))) == .already && job.command == "one"
        )
    }

    @Test("A ready instance waits for the turn of its run, and a user's stop survives")
    func turn() throws {
        var job = Job()
        job.isInstance = true
        try job.deploy(1, self.one)
        try job.start()
        try job.deploy(2, self.two)
        #expect(job.phase == .waiting && job.command == "one")
        #expect(try job.step(2, .takeTurn(job.record.token - 1)) == .already)
        #expect(
            try job.apply(.restart(request: job.nonce, at: WallTime(milliseconds: 0))) == .deploying
        )
        try job.apply(.stop(request: job.nonce))
        try job.step(2, .promote(.init()))
        #expect(job.command == "two" && !job.record.shouldRun)
    }

    @Test("A restart that has not reached a job does not start it after a user's stop")
    func stoppedBeforeRestart() throws {
        var job = Job()
        try job.deploy(1, self.one)
        try job.stage(2, .restart)
        try job.apply(.stop(request: job.nonce))
        try job.step(2, .promote(.init()))
        #expect(job.phase == .succeeded && !job.record.shouldRun)
    }

    @Test(
        "A running migration is not replaced, pruned, restarted or moved", arguments: [false, true])
    func runningMigration(restartsOnFailure: Bool) throws {
        var job = Job()
        var spec = Self.migration("one")
        let promotion = DeploymentStep.Promotion()
        if restartsOnFailure {
            spec.restart.condition = .onFailure
            spec.type = .once
        }
        try job.stage(1, DeploymentTarget(spec))
        try job.step(1, .promote(promotion))
        try job.start()
        try job.step(1, .close(isCommitted: true))
        #expect(
            try job.apply(.restart(request: job.nonce, at: WallTime(milliseconds: 0))) == .migrating
        )
        #expect(!job.record.isMovable)
        for (number, target) in zip(UInt64(2)..., [DeploymentTarget(self.two), .restart, .delete]) {
            try job.stage(number, target)
            #expect(try job.step(number, .promote(promotion)) == .running)
        }
        try job.end(.spontaneous, .exited(code: 0))
        #expect(try job.step(4, .promote(promotion)) == nil && job.record.job == nil)
    }

    @Test("Only a rollback skips a migration, and it claims no success that there was not")
    func restoredMigration() throws {
        for (isRestoration, isComplete) in [(false, false), (true, true), (true, false)] {
            var (job, target) = (Job(), DeploymentTarget(Self.migration("one")))
            (target.isRestoration, target.isComplete) = (isRestoration, isComplete)
            try job.deploy(1, Self.migration("two"))
            try job.stage(2, target)
            try job.step(2, .promote(.init()))
            #expect(job.record.shouldRun == !isRestoration)
            #expect(job.record.isComplete == (isRestoration && isComplete))
        }
    }

    @Test(
        "A retry after a rollback skips the migration that has succeeded, and any other work runs",
        arguments: ["one", "two", "three"])
    func retryAfterRollback(work: String) throws {
        var job = Job()
        for (number, name) in zip(UInt64(1)..., ["one", "two"]) {
            try job.deploy(number, Self.migration(name))
            try job.start()
            try job.end(.spontaneous, .exited(code: 0), at: Int64(number))
        }
        var target = DeploymentTarget(Self.migration("zero"))
        target.isRestoration = true
        target.isComplete = true
        try job.stage(3, target)
        try job.step(3, .promote(.init()))
        try job.deploy(4, Self.migration(work))
        #expect(job.record.shouldRun == (work != "two") && job.record.isComplete == (work == "two"))
    }

    @Test("C45: 'type' restarts and repeats nothing, and a service replaces its own endless run")
    func addedType() throws {
        var job = Job()
        var spec = Self.migration("one")
        try job.deploy(1, spec)
        try job.start()
        spec.type = .once
        try job.deploy(2, spec)
        #expect(job.record.job?.spec.type == .once && job.record.runsMigration)
        spec.type = .service
        spec.restart.condition = .always
        try job.deploy(3, spec)
        #expect(job.record.kind == .service)
    }

    @Test(
        "C45: A service that succeeds at once fails its deployment, unless its delay says that it is a loop",
        arguments: [1, 2])
    func loop(delay: Int) throws {
        var job = Job()
        var spec = self.one
        spec.restart.delay = .seconds(delay)
        try job.deploy(1, spec)
        try job.start()
        try job.end(.spontaneous, .exited(code: 0))
        #expect(job.record.shouldRun == (delay == 2) && job.record.hasFailedAsLoop == (delay == 1))
    }

    @Test(
        "C46: A state directory must exist once a run has used it, until the job is deleted or pinned elsewhere"
    )
    func usedState() throws {
        func spec(_ names: [String], on host: String = "h1") -> JobSpec {
            var spec = JobSpec(
                command: ["one"], placement: Placement(require: [Label(name: "host", value: host)]))
            spec.plan[.state] = names
            return spec
        }
        var job = Job()
        var required: [String]? {
            job.record.job.map { job.record.withUsedState($0.spec).usedStateDirectories }
        }
        try job.deploy(1, spec(["a"]))
        try job.start(isReady: false)
        try job.end(.spontaneous, .launchFailed(step: 1, errorNumber: 2))
        #expect(required == [])
        try job.start()
        #expect(required == ["a"])
        try job.deploy(2, spec(["a", "b"]))
        try job.end(.stopped)
        #expect(required == ["a"])
        try job.deploy(3, spec(["a"], on: "h2"))
        try job.deploy(4, spec(["a"]))
        #expect(required == [])
        try job.start(isReady: false)
        try job.end(.spontaneous)
        #expect(required == ["a"])
        try job.apply(.remove(request: job.nonce))
        try job.deploy(5, spec(["a"]))
        #expect(required == [])
    }

    @Test("A job that a revert leaves alone cannot make that revert fail")
    func crashDuringRevert() throws {
        var job = Job()
        try job.deploy(1, self.one)
        try job.start()
        try job.stage(2, DeploymentTarget(self.two))
        try job.step(2, .revert(DeploymentTarget(self.one)))
        try job.step(2, isRevert: true, .promote(.init()))
        try job.end(.spontaneous)
        #expect(job.phase == .succeeded && job.record.mark?.attempt.hasRelapsed == false)
    }

    @Test(
        "A rollback restores an operator's role, and a job that it has not reached is behind")
    func restoredRole() throws {
        var (job, spec) = (Job(), self.one)
        spec.role = .operator
        try job.deploy(1, spec)
        let revision = JobRevision(of: job.record, tasks: nil, at: WallTime(milliseconds: 0))
        let target = try #require(revision?.restoration(as: .administrator))
        try job.deploy(2, self.one)
        try job.stage(3, target)
        try job.stage(4, target)
        #expect(job.record.mark?.isBehind == true)
        try job.step(4, .promote(.init()))
        #expect(job.record.job?.spec.role == .operator)
    }

    @Test("Only a committed change of a sound job moves its rollback point")
    func rollbackPoint() throws {
        var job = Job()
        var base: UInt64? { job.record.rollbackPoint.map { $0.base / 2 } }
        func pass(_ number: UInt64, _ spec: JobSpec) throws {
            try job.deploy(number, spec)
            try job.apply(
                .deploy(.judge(job.record, .succeeded, nil), at: WallTime(milliseconds: 0)))
        }
        try pass(1, self.one)
        try job.deploy(2, self.two)
        // The watch is cut short, and applying the same definition again proves nothing.
        try job.deploy(3, self.two)
        try pass(4, self.three)
        #expect(base == 2)
        try job.stage(5, DeploymentTarget(self.one))
        try job.stage(6, .restart, isOwnerCommitted: false)
        #expect(base == 2 && job.record.mark?.isBehind == false)
        try job.stage(7, DeploymentTarget(self.one))
        try job.stage(8, .restart)
        try job.step(8, .promote(.init()))
        #expect(base == 7 && job.record.mark?.isBehind == true)
        try pass(9, self.two)
        #expect(base == 7 && job.record.mark?.isBehind == false)
        try pass(10, self.one)
        #expect(base == 10)
    }

    @Test("Reverted failures do not displace the earlier good revisions")
    func needlessRevisions() {
        var history = RevisionHistory(in: nil)
        for number in UInt64(1)...40 {
            var info = JobRevisionInfo(
                number: number, set: nil, appliedAt: WallTime(milliseconds: 0))
            info.lineage.release = number
            let hasFailed = number > 2 && number % 2 == 1
            let spec = JobSpec(command: ["job", "\(hasFailed ? number : min(number, 2))"])
            history.save(
                JobRevision(info, status: hasFailed ? .failed : .good, spec: spec),
                keeping: 2 * number)
        }
        #expect(history.revisions.map(\.number) == Array((33...40).reversed()) + [2, 1])
    }

    @Test("A failure to start is tried on another host, but a crash fails the change")
    func failedRuns() throws {
        var job = Job()
        try job.deploy(1, self.one)
        try job.start(isReady: false)
        try job.end(.spontaneous, .launchFailed(step: 1, errorNumber: 2))
        #expect(job.phase == .started && job.record.mark?.attempt.failedRun != nil)
        try job.start(on: "h2")
        try job.end(.spontaneous)
        #expect(job.phase == .failed)
    }

    @Test("A job that never becomes ready fails on its second host")
    func slowFailures() throws {
        var (job, spec) = (Job(), self.one)
        spec.plan.ready = ReadinessCheck(waitsForNotification: true)
        try job.deploy(1, spec)
        for (host, phase) in [
            ("h1", DeploymentMark.Phase.started), ("h1", .started), ("h2", .failed),
        ] {
            try job.start(on: host, isReady: false)
            try job.end(.notReady)
            #expect(job.phase == phase)
        }
    }

    @Test("The third lost run fails the change, and a verdict about an ended run is ignored")
    func interruptions() throws {
        var job = Job()
        try job.deploy(1, self.one)
        for phase in [DeploymentMark.Phase.started, .started, .failed] {
            try job.start()
            let verdict = DeploymentStep.judge(job.record, .succeeded, nil)
            try job.end(.fenced)
            try job.apply(.deploy(verdict, at: WallTime(milliseconds: 0)))
            #expect(job.phase == phase)
        }
    }

    @Test(
        "The rollback point and the newest revision are kept, whatever their size",
        arguments: [1, 20_000, 90_000])
    func savedRevisions(size: Int) throws {
        var history = RevisionHistory(in: nil)
        for number in UInt64(1)...15 {
            var info = JobRevisionInfo(
                number: number, set: nil, appliedAt: WallTime(milliseconds: 0))
            info.lineage.release = number
            let spec = JobSpec(command: ["job\(number)", String(repeating: "x", count: size)])
            history.save(JobRevision(info, status: .good, spec: spec), keeping: 4)
        }
        let kept = try RevisionHistory(bytes: history.bytes).revisions
        let others: [UInt64] = size == 1 ? Array((7...14).reversed()) : size == 20_000 ? [14] : []
        #expect(kept.map(\.number) == [15] + others + [1] && kept.allSatisfy { $0.spec != nil })
    }

    @Test("The ledger keeps every open deployment within the size of an entry")
    func fullLedger() throws {
        var ledger = DeploymentLedger(in: nil)
        let (time, text) = (WallTime(milliseconds: 0), String(repeating: "x", count: 300))
        for nonce in UInt64(0)..<400 {
            ledger.open(.init(.apply), nonce: nonce, above: 0, at: time)
            if nonce < 200 { ledger[ledger.counter]?.enter(.succeeded, at: time) }
            if nonce == 199 { ledger = try DeploymentLedger(bytes: ledger.bytes) }
        }
        #expect(ledger.rows.first?.number == 73)
        for row in ledger.rows { ledger[row.number]?.failure = text }
        for row in ledger.rows { ledger[row.number]?.waitsFor = text }
        #expect(!ledger.hasRoom && ledger.bytes.count <= Limits.entryBytes)
        #expect(try DeploymentLedger(bytes: ledger.bytes).rows.count(where: \.isOpen) == 200)
    }
}
