import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// Checks of the controllers' replies and of the records that they wrote (I21 to I25).
extension Simulation {
    /// The longest time for which `AlertPolicy` delays an alert after an earlier one, with a margin.
    private static let alertDelayMilliseconds: Int64 = 38_000

    /// Checks a controller's reply against all earlier replies (I24, I25).
    mutating func check(
        _ result: ControllerOperationResult, of work: ControllerOperation, on host: Int
    ) {
        switch (work, result) {
        case (.deploy(let request), .deployment(let result, _)):
            self.handle(result, of: request, on: host)
        case (.depart(let departure, _, _), .departure(let outcome)):
            self.finish(departure, outcome, on: host)
        case (.changeWindow(let change), _): self.didChangeWindow(change, result, on: host)
        case (.reserveAddresses(_, let run), _): self.finishReservation(of: run, result, on: host)
        case (.saveRevision(let key, let revision), .done):
            self.statistics.savedRevisions += 1
            self.controllers.revisions[key, default: []].append(revision)
        case (.useInvitation(let id, let guest), .done):
            self.statistics.invitedHosts += 1
            self.controllers.guests[id, default: []].insert(guest.key)
            let count = self.controllers.guests[id]?.count ?? 0
            guard count > ControllerWorkload.maxUses(of: id) else { return }
            self.checker.fail(.invitationLimit, "invitation \(id) has admitted \(count) hosts")
        case (.allocate(let name, let count), .numbers(let range)) where range.count == count:
            self.check(range, of: name, owner: nil)
        case (.hostNumber(let name), .numbers(let range)): self.check(range, of: name, owner: host)
        case (.createInvitation, .done), (.useInvitation, .unknownInvitation),
            (.useInvitation, .invitationRejected), (_, .contention), (_, .failed):
            break
        default: self.checker.fail(.defect, "\(work) has the result \(result)")
        }
    }

    private mutating func check(_ range: ClosedRange<UInt64>, of name: IDSequenceName, owner: Int?)
    {
        self.statistics.agreedNumbers += 1
        for earlier in self.controllers.numbers[name] ?? [] {
            let isSameHostNumber = owner != nil && earlier.owner == owner
            guard earlier.range.overlaps(range) != isSameHostNumber else { continue }
            self.checker.fail(.uniqueNumbers, "\(name) has issued \(earlier.range) and \(range)")
        }
        self.controllers.numbers[name, default: []].append((range, owner))
    }

    /// Checks the chosen records at the end of a simulation, and requires a reply to all work.
    mutating func requireReconciled() {
        self.requireDeparturesEnded()
        guard self.settings.hasControllers, self.violation == nil else { return }
        for key in self.controllers.jobs {
            self.checkAlerts(of: key)
            self.checkRunHistory(of: key)
            self.checkRevisions(of: key)
        }
        for queue in self.workload.queues { self.checkTaskAlerts(of: queue.key) }
        for problem in [ClusterAlerts.Problem.hostDown, .noFailureTolerated] {
            for host in self.names { self.checkAlertSequence(of: problem.key(of: host)) }
        }
        for host in self.hosts.indices {
            guard let id = self.controllers.agents[host]?.pending.keys.min() else { continue }
            self.checker.fail(.liveness, "\(self.names[host]) never replied to work \(id)")
        }
    }

    /// Returns all chosen records of an internal entry, oldest first.
    private func chosenRecords(in bucket: BucketName, _ key: Key) -> [EntryRecord] {
        let versions = self.checker.registers[EntryID(bucket: bucket, key: key).register]?.versions
        return (versions ?? []).compactMap { try? EntryRecord(bytes: $0.value) }
    }

    /// Checks that each alert is sent, and that only new tasks interrupt the alternation of
    /// failures and recoveries (I21).
    ///
    /// - Returns: The chosen states, oldest first.
    @discardableResult
    private mutating func checkAlertSequence(of key: Key) -> [AlertState] {
        let records = self.chosenRecords(in: .alerts, key)
        func state(_ record: EntryRecord) -> AlertState? { record.decodeValue(AlertState.self) }
        for (before, after) in zip(records, records.dropFirst())
        where after.version == before.version + 1 {
            guard let old = state(before), let new = state(after) else { continue }
            if let id = old.unsent {
                let hook = try? Key(ControllerWorkload.hookPrefix + id)
                if new.at != old.at || hook.flatMap(self.chosen) == nil {
                    self.checker.fail(.alerts, "alert \(id) of \(key) was never sent")
                }
            } else if old.isOver == new.isOver, new.tasks == nil {
                self.checker.fail(.alerts, "\(key) repeats an alert: \(old), then \(new)")
            }
        }
        return records.compactMap(state)
    }

    /// Checks that no failure of a task is reported twice, and that none remains unreported (I21).
    private mutating func checkTaskAlerts(of queue: Key) {
        let states = self.checkAlertSequence(of: queue)
        // The text of a failure names the task and the token of its run.
        var messages: [String: Int64] = [:]
        for state in states {
            guard let batch = state.tasks else { continue }
            for text in ["\(state.reason) (run \(state.token) on \(state.host ?? ""))"]
                + batch.others
            where messages.updateValue(state.at, forKey: text) ?? state.at != state.at {
                self.checker.fail(.alerts, "\(queue) repeats an alert: \(text)")
            }
        }
        for name in self.workload.names where name.queue == queue {
            guard let entry = self.chosenEntry(name.entry), let alert = entry.task?.alert(name.id),
                let host = alert.host
            else { continue }
            let since = max(entry.modifiedAt.milliseconds, states.last?.at ?? 0)
            guard self.clusterTime.milliseconds - since > Self.alertDelayMilliseconds,
                messages["\(alert.text) (run \(alert.token) on \(host))"] == nil
            else { continue }
            self.checker.fail(.alerts, "\(queue) has no alert for its failure: \(alert.text)")
        }
    }

    /// Checks the sequence of a job's alerts, and that the last one is current (I21).
    private mutating func checkAlerts(of key: Key) {
        let (now, last) = (self.clusterTime, self.checkAlertSequence(of: key).last)
        guard let record = self.chosen(key), record.job != nil else { return }
        let ageMilliseconds = last.map { now.milliseconds - $0.at } ?? .max
        guard ageMilliseconds > Self.alertDelayMilliseconds else { return }
        if let id = last?.unsent {
            self.checker.fail(.alerts, "alert \(id) of \(key) is still not sent")
        } else if let alert = record.alert(at: now), last?.isOver != false {
            self.checker.fail(.alerts, "\(key) has no alert for its failure: \(alert.text)")
        } else if record.isHealthy(at: now), let last, !last.isOver, last.relapses ?? 0 < 2 {
            self.checker.fail(.alerts, "\(key) has recovered, but its alert remains")
        }
    }

    /// Checks that the history has only real runs, each once, and loses none of them (I22).
    private mutating func checkRunHistory(of key: Key) {
        let records = (self.checker.registers[.key(key)]?.versions ?? []).compactMap {
            try? KeyRecord(bytes: $0.value)
        }
        let outcomes = Set(records.compactMap(\.lastOutcome))
        let deletedThrough = records.last { $0.job == nil }?.token ?? 0
        var previous: [RunOutcome] = []
        for entry in self.chosenRecords(in: .runs, key) {
            guard let runs = entry.value.map({ try? RunHistoryRecord(bytes: $0).runs }) ?? [] else {
                return self.checker.fail(
                    .runHistory, "the history of \(key) is too long or corrupt")
            }
            if !zip(runs, runs.dropFirst()).allSatisfy({ $0.token < $1.token }) {
                self.checker.fail(.runHistory, "the history of \(key) has a duplicate")
            }
            if let run = runs.first(where: { !outcomes.contains($0) }) {
                self.checker.fail(.runHistory, "\(key)#\(run.token) did not end as recorded")
            }
            if let run = previous.first(where: { $0.token > deletedThrough && !runs.contains($0) })
            {
                self.checker.fail(.runHistory, "\(key)#\(run.token) was lost from the history")
            }
            previous = runs
        }
        self.statistics.recordedRuns += previous.count
        // An outcome is lost if all agents that learned it crash, so only a final run is required.
        let quietMilliseconds =
            (self.now - self.faultsEndedAt - Self.finalRunDelay).inSeconds * 1000
        guard let last = records.last?.lastOutcome, records.last?.job != nil,
            !previous.contains(last),
            Double(self.clusterTime.milliseconds - last.endedAt.milliseconds) < quietMilliseconds
        else { return }
        self.checker.fail(.runHistory, "\(key)#\(last.token) is missing from the history")
    }

    /// Checks that a saved revision is displaced only by newer ones (I23).
    private mutating func checkRevisions(of key: Key) {
        func accounts(_ list: [JobRevision], for revision: JobRevision) -> Bool {
            // One place may be taken by an older revision, if that was saved last.
            list.contains(revision)
                || list.count == RevisionHistory.limit
                    && list.count { $0.number > revision.number } >= RevisionHistory.limit - 1
        }
        let lists = self.chosenRecords(in: .jobRevisions, key).map {
            RevisionHistory(in: $0).revisions
        }
        for (old, new) in zip(lists, lists.dropFirst())
        where !old.allSatisfy({ accounts(new, for: $0) }) {
            self.checker.fail(.revisions, "the revisions of \(key) change from \(old) to \(new)")
        }
        for saved in self.controllers.revisions[key] ?? []
        where !lists.contains(where: { accounts($0, for: saved) }) {
            self.checker.fail(.revisions, "\(saved) of \(key) was reported as saved, but is lost")
        }
    }
}
