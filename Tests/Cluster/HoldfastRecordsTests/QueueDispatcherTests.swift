import HoldfastCore
import HoldfastRecords
import TestSupport
import Testing

@Suite("Queue dispatchers (C11)")
struct QueueDispatcherTests {
    /// Simulates three concurrent dispatchers with arbitrarily stale records.
    ///
    /// Their steps can be delayed, duplicated or lost.
    private final class QueueSimulation {
        private struct Host {
            var dispatcher: QueueDispatcher
            var index = TaskIndex()
            var entries: [EntryID: EntryRecord] = [:]
            var slots: [Key: KeyRecord] = [:]
        }

        let names: [QueuedTaskID]
        var entries: [EntryID: EntryRecord] = [:]
        /// The fencing tokens of each task's runs, keyed by the command, which is unique to each
        /// added task.
        var runs: [String: [Token]] = [:]
        var succeeded: Set<String> = []
        private let queue: JobDefinition
        private let keys: [Key]
        private let session: SessionID
        private let now = WallTime(milliseconds: 0)
        private let nonce = Nonce(high: 1, low: 1)
        private var random: SeededRandom
        private var slots: [Key: KeyRecord] = [:]
        private var hosts: [Host]
        private var inFlight: [(host: Int, step: QueueDispatcher.Step)] = []

        init(seed: UInt64) throws {
            let name = try Key("q")
            var (spec, policy) = (JobSpec(command: QueuePolicy.placeholderCommand), QueuePolicy())
            (policy.concurrency, policy.retries, policy.delay) = (2, 1000, .zero)
            (policy.lostRetries, policy.lostDelay) = (1000, .zero)
            spec.queue = policy
            self.queue = JobDefinition(
                spec: spec, generation: 1, isWanted: true, isTransient: false)
            self.names = try ["a", "b", "c"].compactMap { QueuedTaskID(try Key($0), in: name) }
            self.keys = [1, 2].compactMap { TaskAttempt.key(of: $0, in: name) }
            self.session = SessionID(host: try HostName("h1"), epoch: 1)
            self.hosts = Array(repeating: Host(dispatcher: QueueDispatcher(name)), count: 3)
            self.random = SeededRandom(seed: seed)
        }

        private func pick(_ count: Int) -> Int { Int(self.random.next() % UInt64(count)) }

        func step(isFaultFree: Bool) {
            let (host, name, key) = (
                isFaultFree ? 0 : self.pick(3), self.names[self.pick(3)], self.keys[self.pick(2)]
            )
            switch self.pick(10) {
            case 0, 1:
                let before = self.hosts[host].entries[name.entry]?.task
                self.hosts[host].index.update(
                    name.id, before: before, self.entries[name.entry]?.task)
                self.hosts[host].entries[name.entry] = self.entries[name.entry]
            case 2: self.hosts[host].slots[key] = self.slots[key]
            case 3, 4: self.dispatch(host)
            case 5, 6, 7: self.deliver(isFaultFree: isFaultFree)
            case 8: self.runSlot(key, isFaultFree: isFaultFree)
            default: if !isFaultFree { self.addOrDeleteTask(name) }
            }
        }

        private func dispatch(_ number: Int) {
            let host = self.hosts[number]
            let snapshot = QueueDispatcher.Snapshot(
                queue: self.queue, index: host.index,
                hosts: [.init(host: self.session.host, labels: [])], entry: { host.entries[$0] },
                slot: { host.slots[$0] })
            self.inFlight += self.hosts[number].dispatcher.steps(snapshot, at: self.now).map {
                (number, $0)
            }
        }

        private func deliver(isFaultFree: Bool) {
            guard !self.inFlight.isEmpty else { return }
            let index = self.pick(self.inFlight.count)
            let (host, step) = self.inFlight[index]
            if isFaultFree || self.pick(4) > 0 { self.inFlight.remove(at: index) }
            self.hosts[host].dispatcher.finish(step)
            guard isFaultFree || self.pick(8) > 0 else { return }
            switch step.action {
            case .write(let task, let token, _):
                if self.entries[step.task.entry]?.token == token { self.write(task, step.task) }
            case .run(let key, let spec): self.change(key, .run(spec, request: self.nonce))
            case .reserve: Issue.record("a queue without a rate limit takes no permits")
            case .release: Issue.record("no task has a dependency")
            case .read:
                self.hosts[host].dispatcher.handleReadResult(
                    self.entries[step.task.entry], for: step)
            }
        }

        private func write(_ task: QueuedTask?, _ name: QueuedTaskID) {
            if let task, task.phase == .done {
                #expect(self.succeeded.contains(task.command[0]), "done, and never run")
            }
            self.entries[name.entry, default: EntryRecord()].token += 1
            self.entries[name.entry]?.value = task?.bytes
        }

        /// Applies `change` to a slot's record.
        ///
        /// Each register has its own ballot counter.
        private func change(_ key: Key, _ change: KeyRecordChange, counter: UInt64 = 1) {
            switch change.apply(to: self.slots[key], counter: counter, isClosed: { _ in false }) {
            case .write(let record): self.slots[key] = try? KeyRecord(bytes: record.bytes)
            case .needsCounter(let above): self.change(key, change, counter: above + 1)
            case .keep: break
            }
        }

        private func runSlot(_ key: Key, isFaultFree: Bool) {
            guard let record = self.slots[key], let command = record.job?.spec.command[0] else {
                return
            }
            if record.holder != nil {
                let causes: [RunOutcome.Cause] = [
                    .spontaneous, .spontaneous, .stopped, .timedOut, .fenced,
                ]
                let cause = causes[isFaultFree ? 0 : self.pick(5)]
                if cause == .spontaneous { self.succeeded.insert(command) }
                return self.change(
                    key,
                    .free(
                        nonce: self.nonce,
                        .init(
                            termination: .exited(code: 0), cause: cause, endedAt: self.now,
                            duration: .zero)))
            }
            let operatorChanges: [KeyRecordChange] = [
                .start(request: self.nonce, at: self.now),
                .restart(request: self.nonce, at: self.now), .remove(request: self.nonce),
                .stop(request: self.nonce),
            ]
            if !isFaultFree, self.pick(4) == 0 { self.change(key, operatorChanges[self.pick(4)]) }
            self.change(key, .claim(session: self.session, nonce: self.nonce, at: self.now))
            guard let token = self.slots[key]?.holderTokens.first else { return }
            #expect(
                self.slots.values.count { $0.holder != nil && $0.task?.id == record.task?.id } == 1,
                "concurrent runs of one task")
            #expect(!self.succeeded.contains(command) && token > self.runs[command]?.last ?? 0)
            self.runs[command, default: []].append(token)
        }

        private func addOrDeleteTask(_ name: QueuedTaskID) {
            guard var task = self.entries[name.entry]?.task, task.phase != .done else {
                return self.write(
                    QueuedTask(command: ["\(self.random.next())"], added: self.now), name)
            }
            guard self.pick(10) == 0 else { return }
            guard let assignment = task.assignment else { return self.write(nil, name) }
            task.phase = .assigned(assignment, isDeleted: true)
            self.write(task, name)
        }
    }

    @Test(
        "Every task completes and never runs concurrently, after success or with a lower token")
    func randomSimulations() throws {
        var count = 0
        let (seedCount, minimumCount) = ReleaseGate.isRunning ? (40, 400) : (8, 70)
        for seed in 1...UInt64(seedCount) {
            let simulation = try QueueSimulation(seed: seed)
            for step in 0..<4000 { simulation.step(isFaultFree: step > 3000) }
            #expect(
                simulation.entries.values.allSatisfy { $0.task?.phase ?? .done == .done },
                "seed \(seed)"
            )
            count += simulation.succeeded.count
        }
        #expect(count > minimumCount)
    }

    @Test("The dispatcher discards the outcome of a task that was garbage collected")
    func collectedTaskIsDiscarded() throws {
        let (queue, host, now) = (try Key("q"), try HostName("h1"), WallTime(milliseconds: 0))
        let old = try #require(QueuedTaskID(try Key("old"), in: queue))
        let new = try #require(QueuedTaskID(try Key("new"), in: queue))
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        spec.queue = QueuePolicy()
        var task = QueuedTask(command: ["task"], added: now)
        task.phase = .assigned(.init(slot: 1, turn: 1, entryToken: 1), isDeleted: false)
        var slot = KeyRecord()
        slot.job = task.attempt(old, in: spec, preferring: nil).map {
            JobDefinition(spec: $0, generation: 1, isWanted: false, isTransient: true)
        }
        slot.lastOutcome = RunOutcome(
            token: 5, session: SessionID(host: host, epoch: 1), termination: .exited(code: 0),
            cause: .spontaneous, endedAt: now, duration: .zero)
        var dispatcher = QueueDispatcher(queue)
        func actions(for task: QueuedTask) -> [QueueDispatcher.Step.Action] {
            var (index, entry) = (TaskIndex(), EntryRecord())
            index.update(new.id, before: nil, task)
            entry.value = task.bytes
            var snapshot = QueueDispatcher.Snapshot(
                queue: JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false),
                index: index, hosts: [.init(host: host, labels: [])],
                entry: { [entry] in $0 == new.entry ? entry : nil }, slot: { [slot] _ in slot })
            snapshot.voters = [host]
            let steps = dispatcher.steps(snapshot, at: now)
            for step in steps {
                dispatcher.handleReadResult(nil, for: step)
                dispatcher.finish(step)
            }
            return steps.map(\.action)
        }
        guard
            case .write(let assigned?, _, _)? = actions(for: .init(command: ["task"], added: now))
                .last,
            case .run(_, let job)? = actions(for: assigned).first
        else {
            Issue.record("the dispatcher did not hand the task to its slot")
            return
        }
        #expect(job.task?.recordedThrough == 1)
    }
}
