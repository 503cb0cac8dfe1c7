import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The observations with which the simulator checks pauses (C26) and rate limits (C27).
struct QueuePacingState: Sendable {
    /// For each queue whose indefinite pause every cache shows, the first task added since then.
    var pauses: [Key: (pause: SchedulePause, firstTask: Int)] = [:]
    /// The recent launch times of the tasks of each queue that has a rate limit.
    var launches: [Key: [VirtualTime]] = [:]
    /// The recent differences between the hosts' cluster times and the true time.
    var clockOffsets: [(time: VirtualTime, milliseconds: Int64)] = []
}

/// Checks that tasks start only as their queue's pause and rate limit allow (I17).
extension Simulation {
    /// Records the pauses that all hosts know, and the hosts' clocks.
    mutating func observePacing() {
        // The caches of `ControllerManager` are not visible here.
        for queue in self.workload.queues
        where self.workload.hasPauses && !self.settings.hasControllers {
            let views =
                self.hosts.compactMap(\.node).map {
                    $0.value.cache.keys[queue.key]?.record.queuePause
                }
                + self.workload.agents.values.filter(\.isRival).map {
                    $0.keys[queue.key]?.queuePause
                }
            guard let pause = self.chosen(queue.key)?.queuePause, pause.until == nil,
                views.allSatisfy({ $0 == pause })
            else {
                self.workload.pacing.pauses[queue.key] = nil
                continue
            }
            if self.workload.pacing.pauses[queue.key]?.pause != pause {
                self.workload.pacing.pauses[queue.key] = (pause, self.checker.tasks.all.count)
            }
        }
        guard let period = self.workload.queues.first?.policy.rateLimit?.period else { return }
        let now = self.now
        let offsets = self.hosts.indices.compactMap { self.clusterTime(on: $0) }.map {
            (time: now, milliseconds: $0.milliseconds - now.nanoseconds / 1_000_000)
        }
        self.workload.pacing.clockOffsets.removeAll { $0.time + period < now }
        self.workload.pacing.clockOffsets += offsets
    }

    /// Checks the launch of the task with the given number.
    mutating func checkPacing(ofTask number: Int) {
        self.observePacing()
        let (task, now) = (self.checker.tasks.all[number], self.now)
        let queue = task.name.queue
        if let paused = self.workload.pacing.pauses[queue], number >= paused.firstTask {
            self.checker.fail(.queuePolicy, "task \(number) starts while \(queue) is paused")
        }
        guard let limit = task.policy.rateLimit else { return }
        let launches =
            (self.workload.pacing.launches[queue] ?? []).filter { $0 + limit.period > now } + [now]
        self.workload.pacing.launches[queue] = launches
        // The period is measured in cluster time, on which the hosts may disagree.
        let offsets = self.workload.pacing.clockOffsets.map(\.milliseconds)
        let window = limit.period - .milliseconds((offsets.max() ?? 0) - (offsets.min() ?? 0) + 10)
        let count = launches.count { $0 + window > now }
        // Each slot may start one task late, whose permit belongs to an earlier period.
        if count > Int(limit.count) + Int(task.policy.concurrency) {
            self.checker.fail(
                .queuePolicy, "\(queue) starts \(count) tasks in \(window), despite \(limit)")
        }
    }
}
