import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastPaxos

@testable import HoldfastControllers
@testable import HoldfastRecords

/// Samples of entry records, and of the values that Holdfast stores in its internal buckets.
extension RecordSamples {
    func entries() throws -> [EncodedSample] {
        var bound = EntryRecord()
        (bound.token, bound.version, bound.fence) = (1 << 40, 9, 11)
        bound.value = [0, 255, 10]
        bound.bindings = EntryLifetimeBindings(
            process: EntryBoundProcess(
                session: self.session,
                identity: ProcessIdentity(bootID: self.identifier, processID: 4321, startTicks: 99)),
            host: self.session, key: EntryBoundKeyHolding(key: self.key, token: 13),
            timeToLive: .seconds(3600))
        bound.modifiedAt = self.time(0)
        bound.recentRequests = [self.nonce, self.identifier]
        var records = [("empty", EntryRecord()), ("bound", bound)]
        for end in EntryDeletionCause.allCases {
            var record = EntryRecord()
            record.deletionCause = end
            records.append(("ended-\(end)", record))
        }
        return records.map { EncodedSample($0, $1, $1.bytes, EntryRecord.init(bytes:)) }
    }

    func tasks() throws -> [EncodedSample] {
        let assignment = QueuedTask.Assignment(slot: 2, turn: 3, entryToken: 4)
        let minimal = QueuedTask(command: ["/bin/true"], added: self.time(0))
        var assigned = QueuedTask(
            command: ["/bin/convert", "a.png"],
            environment: [EnvironmentVariable(name: "A", value: "b")], directory: "/srv",
            priority: -5, added: self.time(0), delay: .seconds(30))
        assigned.phase = .assigned(assignment, isDeleted: true)
        (assigned.assignedHost, assigned.isStaged) = (self.runOutcome().session.host, true)
        (assigned.failureCount, assigned.attemptCount) = (1, 2)
        assigned.attempts = [QueuedTask.Attempt(assignment: assignment, outcome: self.runOutcome())]
        var running = minimal
        running.phase = .assigned(assignment, isDeleted: false)
        var tasks = [("assigned", assigned), ("again", minimal.replacing(running) ?? running)]
        for phase in [QueuedTask.Phase.waiting, .done, .failed, .held] {
            var task = minimal
            task.phase = phase
            tasks.append(("\(phase)", task))
        }
        return tasks.map { EncodedSample($0, $1, $1.bytes, QueuedTask.init(bytes:)) }
    }

    func permitLogs() -> [EncodedSample] {
        var log = PermitLog()
        log.take(3, RateLimit(count: 100, period: .seconds(60)), at: self.time(0))
        return [EncodedSample("permit-log", log, log.bytes, PermitLog.init(bytes:))]
    }

    func restoreHolds() -> [EncodedSample] {
        var bounded = RestoreHold(addresses: [])
        (bounded.longestLease, bounded.above) = (.seconds(180), 7)
        return [
            ("held", RestoreHold(addresses: ["10.0.0.1:7411", "b:7411"])),
            ("released", RestoreHold(addresses: [], endedAt: self.time(0))), ("bounded", bounded),
        ].map { EncodedSample($0, $1, $1.bytes, RestoreHold.init(bytes:)) }
    }

    func windows() -> [EncodedSample] {
        let pause = SchedulePause(since: self.time(1), until: self.time(2), note: "upgrade")
        return [("closed", WindowEntry()), ("open", WindowEntry(pause: pause, stops: true))]
            .map { EncodedSample($0, $1, $1.bytes, WindowEntry.init(bytes:)) }
    }

    func uncheckedPeers() -> [EncodedSample] {
        let peers = UncheckedPeers(limits: [self.host: 4], commitNumber: 9)
        return [EncodedSample("unchecked-peers", peers, peers.bytes, UncheckedPeers.init(bytes:))]
    }

    func provenRemoval() -> [EncodedSample] {
        let samples: [(String, [HostName: StoredRefusals.Reason])] = [
            ("proven-removal", [self.host: .lost]), ("clone", [self.host: .cloned]),
        ]
        return samples.compactMap { name, reasons in
            StoredRefusals(cluster: self.identifier, reasons).map {
                EncodedSample(name, $0, $0.bytes, StoredRefusals.init(bytes:))
            }
        }
    }

    func runHistories() throws -> [EncodedSample] {
        var runs = RunHistoryRecord()
        runs.add([self.runOutcome(token: 5), self.runOutcome(.lost, token: 6)])
        var ticks = runs
        ticks.add(ticks: [TickOutcome(self.time(1), .skipped(.overlap))])
        return [("empty", RunHistoryRecord()), ("two-runs", runs), ("ticks", ticks)].map {
            EncodedSample($0, $1, $1.bytes, RunHistoryRecord.init(bytes:))
        }
    }

    func invitations() throws -> [EncodedSample] {
        let unused = InvitationRecord(
            verifier: Array(1...32), maxUses: 2,
            expiresAt: self.time(600))
        var used = unused
        (used.host, used.replaces) = (self.host, self.otherHost)
        used.admittedHosts = [
            .init(key: self.identifier, host: self.host, admittedAt: self.time(1))
        ]
        return [("unused", unused), ("used", used)].map {
            EncodedSample($0, $1, $1.bytes, InvitationRecord.init(bytes:))
        }
    }

    /// Returns samples of the values that the agent stores as JSON.
    func jsonValues() throws -> [EncodedSample] {
        var reported = ReportedTaskFailures()
        reported.add([.init(slot: 2, turn: 7)])
        let alert = AlertState(
            kind: 1, token: 5, host: "h1", reason: "exited 3", at: self.time(0).milliseconds,
            count: 2, isOver: true, unsent: "timeout", relapses: 3,
            tasks: .init(slot: 2, count: 3, others: ["task 'b' failed"]), reportedTasks: reported,
            launchFailure: .directory, failedToStart: true, isDeleted: true)
        // The setters of this type are private.
        let numbers = try JSON.decode(
            AgreedSequenceRecord.self,
            from: Array(#"{"last":9,"owners":{"h1":{"given":4,"own":2,"write":7}}}"#.utf8))
        return [
            EncodedSample("alarm", try JSON.encode(alert)),
            EncodedSample("turn", try JSON.encode(PoolTurn(try Key("web@1"), token: 7, move: 2))),
            EncodedSample("silence", try JSON.encode(AlertSilence(until: self.time(1), note: "n"))),
            EncodedSample("host-problems", try JSON.encode([HostProblem(.diskFull, "full")])),
            EncodedSample("agreed-numbers", numbers.value),
            EncodedSample("agreed-bounds", AgreedSequenceRecord(start: 5, maximum: 9).value),
            EncodedSample("free-sequence", EntryRecord.freeSequenceMarker),
        ]
    }

    func revisionHistories() -> [EncodedSample] {
        var history = RevisionHistory(in: nil)
        var spec = JobSpec(command: ["/bin/true"])
        history.save(
            JobRevision(
                .init(number: 1, set: nil, appliedAt: self.time(1)), status: .failed, spec: spec),
            keeping: 0)
        spec.role = .operator
        var revision = JobRevision(
            .init(number: 2, set: "shop", appliedAt: self.time(2)), status: .good, spec: spec)
        (revision.isComplete, revision.prunedBy, revision.info.lineage.replaced) = (true, 7, 1)
        history.save(revision, keeping: 0)
        let first = EncodedSample("revisions", history.bytes)
        (revision.prunedBy, revision.deletion) = (0, RollbackPoint(at: 15))
        history.save(revision, keeping: 0)
        let deleted = EncodedSample("deleted-revision", history.bytes)
        revision.savedState.pause = SchedulePause(since: self.time(3), until: nil, note: "audit")
        revision.savedState.isStopped = true
        revision.savedState.lastSuccessAt = self.time(4)
        history.save(revision, keeping: 0)
        return [first, deleted, EncodedSample("deleted-while-suspended", history.bytes)]
    }

    func ledgers() -> [EncodedSample] {
        var (ledger, options) = (DeploymentLedger(in: nil), Deployment.Options(.apply))
        ledger.open(options, nonce: 8, above: 0, at: self.time(1))
        (options.revertsOnFailure, options.timeout, options.role) = (true, .seconds(9), .operator)
        ledger.open(options, nonce: 9, above: 0, at: self.time(2))
        ledger[2]?.enter(.reverting, because: "web@1 failed", at: self.time(3))
        ledger[2]?.culprit = try? Key("web@1")
        ledger[2]?.subject = "web@"
        ledger[2]?.waitsFor = "web@1 to start"
        var pruning = ledger
        pruning[1]?.prunes = true
        pruning[1]?.isReplacing = true
        var retiming = ledger
        retiming[1]?.endsSchedules = true
        retiming[1]?.options.skipsTicks = true
        return [
            EncodedSample("deployments", ledger.bytes), EncodedSample("pruning", pruning.bytes),
            EncodedSample("ending-schedules", retiming.bytes),
        ]
    }
}
