import HoldfastCore
import HoldfastRecords

/// Hands the tasks that are assigned to this host to their slots, and claims the slots (C22).
///
/// If this host does not take a task, the dispatcher hands it to the slot or withdraws it.
extension Node {
    /// Indexes a task whose entry has changed, and takes it if its slot is idle.
    mutating func didLearnTask(_ entry: EntryID, _ record: EntryRecord) {
        self.assignedTasks.remove(entry)
        guard let task = record.task, task.assignedHost == self.settings.host, !task.isDeleted,
            let assignment = task.assignment, let name = QueuedTaskID(entry),
            let slot = TaskAttempt.key(of: assignment.slot, in: name.queue)
        else { return }
        self.assignedTasks.insert(name, in: slot, turn: assignment.turn)
        self.takeTask(in: slot)
    }

    /// Takes the next task of a slot that is idle or has never been used.
    mutating func takeTask(in slot: Key) {
        guard self.runs[slot] == nil, self.runs.claim(of: slot) == nil, self.mayLaunch else {
            return
        }
        let record = self.learner.keys[slot]?.record ?? KeyRecord()
        guard record.isIdleSlot || !record.isInUse, let spec = self.nextTask(in: slot, record)
        else { return }
        self.claimWithoutDelay(slot, for: spec)
    }

    /// Frees the slot of a task, together with other slots if its next task is staged.
    mutating func didEndTask(_ end: TaskEndBatch.End) {
        self.taskEnds.didEnd(end.slot)
        self.taskEnds.append(end)
        let nextTurn = (self.learner.keys[end.slot]?.record.lastTurn ?? 0) + 1
        guard end.exit.duration < TaskEndBatch.maximumDuration, self.mayLaunch,
            self.assignedTasks.task(in: end.slot, turn: nextTurn) != nil,
            self.taskEnds.expectsMore(at: self.now.clocks)
        else { return self.freeEndedTasks() }
        self.outbox.setTimer(.taskEnds, within: TaskEndBatch.maximumDelay)
    }

    mutating func freeEndedTasks() {
        self.outbox.timers.cancel(.taskEnds)
        for end in self.taskEnds.removeEnds() {
            self.free(end.slot, end.token, end.nonce, end.exit)
        }
    }

    /// Returns the job for the next turn of an idle slot, if this host should run it.
    ///
    /// A task is returned only once, so a failed claim is not repeated in a loop.
    mutating func nextTask(in slot: Key, _ record: KeyRecord) -> JobSpec? {
        let host = self.settings.host
        guard let name = self.assignedTasks.task(in: slot, turn: record.lastTurn + 1),
            let task = self.learner.entries[name.entry]?.record.task,
            !task.isStaged || record.continuingHost == host,
            let queueRecord = self.learner.keys[name.queue]?.record, let queue = queueRecord.job,
            let policy = queue.spec.queue, !task.isStaged || policy.rateLimit == nil,
            task.assignment?.slot ?? .max <= policy.concurrency, queue.spec.dependencies.isEmpty,
            self.matchesLocalHost(queue.spec.placement)
        else { return nil }
        // mutant c22StoppedQueueStartsNothing: true
        guard queue.isWanted else { return nil }
        guard self.acceptsWork(among: self.candidates(for: queue.spec.placement)) else {
            return nil
        }
        // mutant c26HostObeysPause: true
        guard !queueRecord.isQueuePaused(at: self.wall) else { return nil }
        self.assignedTasks.remove(name.entry)
        var spec = task.attempt(
            name, in: queue.spec, preferring: queue.spec.placement.prefer.isEmpty ? host : nil)
        spec?.task?.acknowledgeRuns(of: record) { turn in
            QueuedTaskID(turn.id, in: name.queue).flatMap { self.learner.entries[$0.entry] }?
                .record.hasLeft(turn.assignment) == true
        } isUnreadable: { [unreadable = self.learner.unreadable] turn in
            QueuedTaskID(turn.id, in: name.queue).map { unreadable.contains($0.entry.register) }
                == true
        }
        return spec
    }
}
