import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Runs short tasks on a three-host cluster, and counts their ballots (C22).
@Suite("Staged tasks")
struct QueueBallotTests {
    /// A cluster whose host `a` dispatches one queue every few milliseconds.
    private struct Harness {
        private struct Write: Hashable {
            var register: RegisterID
            var ballot: Ballot
        }

        var cluster: TestCluster
        /// The IDs of the tasks that do not exit.
        var endless: Set<String> = []
        private let queue = key("q")
        private let host = name("a")
        private let slots: [Key]
        private var names: [QueuedTaskID] = []
        private var dispatcher = QueueDispatcher(key("q"))
        private var inFlight: [(id: RequestID, step: QueueDispatcher.Step)] = []
        private var writes: Set<Write> = []

        /// Creates a queue whose tasks have the IDs 10, 11 and so on.
        init(concurrency: UInt16, taskCount: Int, on host: String? = nil) throws {
            self.cluster = try TestCluster.serving()
            self.slots = (1...concurrency).compactMap { TaskAttempt.key(of: $0, in: key("q")) }
            for host in TestCluster.names {
                self.cluster.hosts[host]?.guardProcess?.runDuration = .milliseconds(5)
            }
            var spec = JobSpec(command: QueuePolicy.placeholderCommand)
            spec.queue = QueuePolicy()
            spec.queue?.concurrency = concurrency
            spec.placement.require = host.map { [Label(name: "host", value: $0)] } ?? []
            _ = self.cluster.perform(.change(self.queue, .declare(spec)), at: self.host)
            let now = self.cluster.currentTime.wall
            for number in 10..<10 + taskCount {
                let name = try #require(QueuedTaskID(key("\(number)"), in: self.queue))
                self.names.append(name)
                _ = self.write(QueuedTask(command: ["/bin/true"], added: now), name, if: .absent)
            }
            self.cluster.run(for: .milliseconds(50))
        }

        private var cache: Learner { self.cluster.hosts[self.host]?.node?.value.cache ?? Learner() }
        var tasks: [QueuedTask] {
            self.names.compactMap { self.cache.entries[$0.entry]?.record.task }
        }
        var doneCount: Int { self.tasks.count { $0.phase == .done } }
        /// The number of ballots that have changed a slot or a task since the tasks were added.
        var ballotCount: Int { self.writes.count - self.names.count }

        /// The IDs of the launched tasks, in order.
        var launched: [String] { self.cluster.launches.compactMap { self.task(of: $0.name) } }

        private func task(of run: RunID) -> String? {
            self.cluster.environments[run]?.first { $0.hasPrefix("HOLDFAST_TASK=") }
                .map { String($0.suffix(2)) }
        }

        private mutating func write(
            _ task: QueuedTask?, _ name: QueuedTaskID, if condition: EntryCondition
        ) -> RequestID {
            let now = self.cluster.currentTime.wall
            let put = task.map { EntryPut(value: $0.bytes, condition: condition, at: now) }
            return self.cluster.submit(
                .changeEntry(
                    name.entry,
                    put.map { .put($0) } ?? .delete(EntryDeletion(condition: condition, at: now)),
                    within: nil), at: self.host)
        }

        mutating func change(_ change: RequestedJobChange) {
            _ = self.cluster.perform(.change(self.queue, change), at: self.host)
            self.cluster.run(for: .milliseconds(5))
        }

        /// Deletes the task with the given position in the queue.
        mutating func delete(_ index: Int) throws {
            let entry = try #require(self.cache.entries[self.names[index].entry]?.record)
            _ = self.write(entry.task?.deleted, self.names[index], if: .token(entry.token))
            self.cluster.run(for: .milliseconds(20))
        }

        /// Runs the queue in steps of 10 ms until `condition` holds or `stepCount` steps are over.
        mutating func run(stepCount: Int = 200, until condition: (Self) -> Bool = { _ in false }) {
            let registers = self.slots.map(RegisterID.key) + self.names.map(\.entry.register)
            for _ in 0..<stepCount where !condition(self) {
                self.dispatch()
                for slot in self.slots {
                    for host in self.cluster.runners(of: slot) {
                        let task = self.cluster.liveRun(of: slot, on: host).flatMap(self.task)
                        if self.endless.contains(task ?? "") { continue }
                        self.cluster.exit(slot, on: host, code: 0)
                    }
                }
                // A ballot takes at least 3 ms, so none is missed.
                for _ in 0..<5 {
                    for register in registers {
                        guard let ballot = self.cache.ballot(of: register) else { continue }
                        self.writes.insert(Write(register: register, ballot: ballot))
                    }
                    self.cluster.run(for: .milliseconds(2))
                }
            }
        }

        private mutating func dispatch() {
            for (id, step) in self.inFlight where self.cluster.responses[id] != nil {
                self.dispatcher.finish(step)
            }
            self.inFlight.removeAll { [cluster] in cluster.responses[$0.id] != nil }
            let cache = self.cache
            var index = TaskIndex()
            for name in self.names {
                index.update(name.id, before: nil, cache.entries[name.entry]?.record.task)
            }
            var snapshot = QueueDispatcher.Snapshot(
                queue: cache.keys[self.queue]?.record.job, index: index,
                hosts: self.cluster.hosts[self.host]?.node?.value.candidates ?? [],
                entry: { cache.entries[$0]?.record }, slot: { cache.keys[$0]?.record })
            snapshot.voters = Set(TestCluster.names)
            snapshot.isPaused =
                cache.keys[self.queue]?.record.isQueuePaused(at: self.cluster.currentTime.wall)
                == true
            for step in self.dispatcher.steps(snapshot, at: self.cluster.currentTime.wall) {
                let id =
                    switch step.action {
                    case .write(let task, let token, _):
                        self.write(task, step.task, if: .token(token))
                    case .release(let task, let token):
                        self.write(task, step.task, if: .token(token))
                    case .run(let slot, let spec):
                        self.cluster.submit(.change(slot, .run(spec)), at: self.host)
                    case .read, .reserve:
                        self.cluster.submit(.readEntry(step.task.entry, within: nil), at: self.host)
                    }
                self.inFlight.append((id, step))
            }
        }
    }

    @Test("A short task costs three ballots, and one slot runs its tasks in order")
    func threeBallots() throws {
        var queue = try Harness(concurrency: 1, taskCount: 14)
        queue.run { $0.doneCount == 14 }
        #expect(queue.launched == (10..<24).map { "\($0)" })
        #expect(queue.tasks.allSatisfy { $0.phase == .done && $0.attemptCount == 1 })
        // The first and the last run end in a ballot of their own.
        #expect(queue.ballotCount == 3 * 14 + 2)
    }

    @Test(
        "The tasks behind a long one move to another slot, and the long one is recorded as started")
    func longTaskBlocksNobody() throws {
        var queue = try Harness(concurrency: 2, taskCount: 10)
        queue.endless = ["12"]
        queue.run { $0.doneCount == 9 }
        #expect(queue.launched.sorted() == (10..<20).map { "\($0)" } && queue.doneCount == 9)
        let number = try #require(queue.tasks[2].assignment?.slot)
        let slot = try #require(
            queue.cluster.cachedRecord(key(".queue/q/\(number)"), on: name("a")))
        #expect(slot.holder?.isReady == true && slot.task?.skippedThrough != 0)
    }

    @Test("The end of a short task waits for the host's other tasks, for at most 10 ms")
    func endsAreGrouped() throws {
        var queue = try Harness(concurrency: 2, taskCount: 14, on: "a")
        queue.endless = Set((12..<24).map { "\($0)" })
        queue.run { $0.tasks.filter(\.isStaged).count == 10 }
        let (host, slots) = (name("a"), [key(".queue/q/1"), key(".queue/q/2")])
        var cluster = queue.cluster
        /// Ends the tasks of both slots 4 ms apart, or only the first, and returns the time until
        /// the next launch.
        func millisecondsToLaunch(endsBoth: Bool) -> Int64 {
            _ = cluster.run(
                until: { cluster in slots.allSatisfy { cluster.runners(of: $0) == [host] } },
                within: .seconds(1))
            let (start, count) = (cluster.nowNanoseconds, cluster.launches.count)
            cluster.exit(slots[0], on: host, code: 0)
            cluster.run(for: .milliseconds(4))
            if endsBoth { cluster.exit(slots[1], on: host, code: 0) }
            _ = cluster.run(until: { $0.launches.count > count }, within: .seconds(1))
            return (cluster.nowNanoseconds - start) / 1_000_000
        }
        _ = millisecondsToLaunch(endsBoth: true)
        cluster.run(for: .milliseconds(30))
        // An exit report, a ballot and a launch take 5 ms. Old tasks are not waited for.
        #expect(millisecondsToLaunch(endsBoth: true) == 5)
        #expect(millisecondsToLaunch(endsBoth: true) == 4 + 5)
        #expect(millisecondsToLaunch(endsBoth: false) == 10 + 5)
    }

    @Test("Staged tasks wait for the end of a timed pause, and the running task finishes")
    func timedPause() throws {
        var queue = try Harness(concurrency: 1, taskCount: 6)
        queue.endless = ["11"]
        queue.run { $0.launched.count == 2 }
        try #require(queue.tasks[2].isStaged)
        let now = queue.cluster.currentTime.wall
        let end = WallTime(milliseconds: now.milliseconds + 500)
        queue.change(.pauseQueue(SchedulePause(since: now, until: end, note: "")))
        queue.endless = []
        queue.run(stepCount: 40)
        #expect(queue.launched.count == 2 && queue.doneCount == 2)
        queue.run { $0.doneCount == 6 }
        #expect(queue.launched == (10..<16).map { "\($0)" })
    }

    @Test("Staged tasks do not start after a stop or a delete, and keep their order")
    func stopAndDrop() throws {
        var queue = try Harness(concurrency: 1, taskCount: 6)
        queue.endless = ["11", "13"]
        queue.run { $0.launched.count == 2 }
        try #require(queue.tasks[2].isStaged)
        queue.change(.stop)
        queue.endless = ["13"]
        queue.run(stepCount: 10)
        #expect(queue.launched.count == 2 && queue.tasks[2...].allSatisfy { $0.phase == .waiting })
        queue.change(.start)
        queue.run { $0.launched.count == 4 }
        try #require(queue.tasks[4].isStaged)
        try queue.delete(4)
        queue.endless = []
        queue.run { $0.doneCount == 5 }
        #expect(queue.launched == ["10", "11", "12", "13", "15"] && queue.tasks.count == 5)
    }
}
