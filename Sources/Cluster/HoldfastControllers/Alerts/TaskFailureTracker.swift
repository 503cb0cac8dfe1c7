import HoldfastCore
import HoldfastRecords

/// Remembers the task failures of each queue until they are reported (C24).
///
/// Every voter does so. A task that is retried or deleted before its alert is therefore still
/// reported, even after a failover.
struct TaskFailureTracker: Sendable {
    /// The entries of failed tasks that were learned since the last evaluation, by queue.
    private var learned: [Key: [(QueuedTaskID, EntryRecord)]] = [:]
    /// The unreported failures, oldest first, of each queue whose tasks were scanned.
    private var unreported: [Key: [TaskFailure]] = [:]

    mutating func observe(_ name: QueuedTaskID, _ record: EntryRecord) {
        guard let phase = record.task?.phase, phase == .failed || phase == .held else { return }
        self.learned[name.queue, default: []].append((name, record))
    }

    /// Forgets a queue whose tasks are no longer observed, so that they are scanned if it returns.
    mutating func remove(_ queue: Key) {
        (self.learned[queue], self.unreported[queue]) = (nil, nil)
    }

    /// Forgets the failures of all other queues.
    ///
    /// The next evaluation of such a queue finds the tasks that are still failed or held.
    mutating func retain(_ queues: Set<Key>) {
        self.learned = self.learned.filter { queues.contains($0.key) }
        self.unreported = self.unreported.filter { queues.contains($0.key) }
    }

    /// Returns the failures of a queue that its stored alert state does not cover, oldest first.
    mutating func failures(
        of queue: Key, _ cache: ClusterCache, _ settings: ControllerManager.Settings,
        at time: WallTime
    ) -> [TaskFailure] {
        var entries = self.learned.removeValue(forKey: queue) ?? []
        if self.unreported[queue] == nil {
            for id in cache.tasks[queue]?.failedOrHeldIDs ?? [] {
                guard let name = QueuedTaskID(id, in: queue),
                    let record = cache.entries[name.entry]?.record
                else { continue }
                entries.append((name, record))
            }
        }
        var failures = self.unreported.removeValue(forKey: queue) ?? []
        for (name, record) in entries {
            guard let task = record.task, let id = TaskFailure.ID(task, entryToken: record.token),
                let alert = task.alert(name.id)
            else { continue }
            failures.append(
                TaskFailure(
                    id: id, task: name.id, alert: settings.explainTask(alert, name), seenAt: time))
        }
        if !failures.isEmpty {
            let reported = cache.alerts.states[queue]?.reportedTasks ?? ReportedTaskFailures()
            let isReported = reported.membershipTest
            var seen: [TaskFailure.ID: Set<Key>] = [:]
            failures.removeAll {
                // mutant c24TaskIsReportedOnce: false
                let isKnown = isReported($0.id)
                return isKnown || !seen[$0.id, default: []].insert($0.task).inserted
            }
        }
        self.unreported[queue] = failures
        return failures
    }
}
