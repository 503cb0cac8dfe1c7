import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// The invariant checker's record of all tasks that clients added, and of the processes that ran
/// them.
struct TaskCheckerState: Sendable {
    struct TrackedTask: Sendable {
        let name: QueuedTaskID
        let policy: QueuePolicy
        let isPoison: Bool
        var isAcknowledged = false
        var mayBeDeleted = false
        /// The number of manual retries by clients.
        ///
        /// Each one resets the task's limits on runs.
        var retryCount = 0
        /// The runs that executed for this task, in order.
        var runs: [RunID] = []
        var dependencies: [Dependency] = []
    }

    /// A task that a client named as a dependency (C28).
    struct Dependency: Sendable {
        let name: QueuedTaskID
        /// The runs of earlier tasks with the same name, whose success does not count.
        let earlierRuns: Set<RunID>
        /// Whether the task had yet to succeed when the client read it.
        let isStored: Bool
    }

    /// A launch that an agent requested for a task.
    struct Launch: Sendable {
        let task: Int
        /// The task's `retryCount` when the launch was requested.
        let retryCount: Int
    }

    /// All tasks, indexed by task number.
    ///
    /// A task's command ends with its number.
    var all: [TrackedTask] = []
    var launches: [RunID: Launch] = [:]
    /// The chosen outcome of each run of a queue slot.
    var outcomes: [RunID: RunOutcome] = [:]

    static func number(_ command: [String]) -> Int {
        guard let number = command.last.flatMap({ Int($0) }) else {
            preconditionFailure("the command of a simulated task ends with its number")
        }
        return number
    }

    /// Adds a task and returns its number.
    mutating func add(_ name: QueuedTaskID, _ policy: QueuePolicy, isPoison: Bool) -> Int {
        self.all.append(TrackedTask(name: name, policy: policy, isPoison: isPoison))
        return self.all.count - 1
    }

    mutating func recordLaunchRequest(_ name: RunID, _ spec: JobSpec) {
        guard spec.task != nil else { return }
        let number = Self.number(spec.command)
        self.launches[name] = Launch(task: number, retryCount: self.all[number].retryCount)
    }

    mutating func recordChosen(_ key: String, _ record: KeyRecord) {
        guard record.task != nil, let last = record.lastOutcome else { return }
        // A recovered cluster may record a run as lost whose real end was chosen before.
        let run = RunID(key: key, token: last.token)
        self.outcomes[run] = self.outcomes[run] ?? last
    }
}

/// Checks of the runs of queued tasks (I17).
///
/// They count the processes that actually executed, and do not trust the counters in a
/// `QueuedTask`.
extension InvariantChecker {
    /// Checks that the queue's policy allows another run, given the task's earlier runs.
    mutating func checkTaskLaunch(_ name: RunID, _ launch: TaskCheckerState.Launch) {
        let task = self.tasks.all[launch.task]
        self.tasks.all[launch.task].runs.append(name)
        let earlier = task.runs.filter { self.tasks.launches[$0]?.retryCount == launch.retryCount }
        var (failures, losses) = (0, 0)
        var reason: String?
        for run in earlier {
            let result = self.tasks.outcomes[run]
            if result?.status == .succeeded {
                reason = "\(run) succeeded"
            } else if result?.status == .failed || result?.cause == .stopped {
                failures += 1
            } else if result?.cause != .hostShutdown {
                losses += 1
            }
        }
        if failures > task.policy.retries { reason = "it failed \(failures) times" }
        if losses > task.policy.lostRetries { reason = "it was lost \(losses) times" }
        if task.policy.delivery == .atMostOnce, let first = earlier.first {
            reason = "it may run at most once and ran as \(first)"
        }
        for dependency in task.dependencies {
            let runs = self.tasks.all.filter { $0.name == dependency.name }.flatMap(\.runs)
            let isMet = runs.contains {
                !dependency.earlierRuns.contains($0)
                    && self.tasks.outcomes[$0]?.status == .succeeded
            }
            if !isMet { reason = "its dependency \(dependency.name.id) has not succeeded" }
        }
        guard let reason else { return }
        self.fail(.queuePolicy, "task \(launch.task) runs as \(name), although \(reason)")
    }

    /// Checks a launched or thawed task against the other executing tasks of its queue.
    mutating func checkTaskExecution(_ name: RunID) {
        guard let launch = self.tasks.launches[name] else { return }
        let task = self.tasks.all[launch.task]
        let others = self.executing.values.joined().map(\.name).filter { other in
            other != name
                && self.tasks.launches[other].map { self.tasks.all[$0.task].name.queue }
                    == task.name.queue
        }.sorted()
        if let other = others.first(where: { self.tasks.launches[$0]?.task == launch.task }) {
            self.fail(.queuePolicy, "task \(launch.task) executes as \(other) and as \(name)")
        }
        if others.count >= task.policy.concurrency {
            self.fail(.queuePolicy, "\(name) exceeds concurrency of \(task.name.queue): \(others)")
        }
        if let newer = task.runs.first(where: { $0 != name && $0.token >= name.token }) {
            self.fail(.tokensIncrease, "task \(launch.task) executes as \(name) after \(newer)")
        }
    }

    mutating func requireSuccess(of number: Int, _ state: String) {
        let runs = self.tasks.all[number].runs
        guard !runs.contains(where: { self.tasks.outcomes[$0]?.status == .succeeded }) else {
            return
        }
        self.fail(.queuePolicy, "task \(number) \(state), but none of its runs succeeded: \(runs)")
    }
}
