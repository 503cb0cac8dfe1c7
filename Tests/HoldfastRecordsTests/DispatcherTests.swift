import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Dispatchers of a queue (C11)")
struct DispatcherTests {
    /// Three dispatchers at once, each with records of any age, whose steps come late, twice or never.
    private final class World {
        private struct Host {
            var dispatcher: Dispatcher
            var index = TaskIndex()
            var entries: [EntryID: EntryRecord] = [:]
            var slots: [Key: KeyRecord] = [:]
        }

        let names: [TaskName]
        var entries: [EntryID: EntryRecord] = [:]
        /// By the command, which each addition has for itself.
        var runs: [String: [Token]] = [:]
        var succeeded: Set<String> = []
        private let queue: Declaration
        private let keys: [Key]
        private let session: SessionID
        private let now = WallTime(milliseconds: 0)
        private let nonce = Nonce(high: 1, low: 1)
        private var random: Randomness
        private var slots: [Key: KeyRecord] = [:]
        private var hosts: [Host]
        private var flying: [(host: Int, step: Dispatcher.Step)] = []

        init(seed: UInt64) throws {
            let name = try Key("q")
            var (spec, policy) = (JobSpec(command: QueuePolicy.noCommand), QueuePolicy())
            (policy.atOnce, policy.retries, policy.delay) = (2, 1000, .zero)
            (policy.lostRetries, policy.lostDelay) = (1000, .zero)
            spec.queue = policy
            self.queue = Declaration(spec: spec, generation: 1, isWanted: true, isTransient: false)
            self.names = try ["a", "b", "c"].compactMap { TaskName(try Key($0), in: name) }
            self.keys = [1, 2].compactMap { SlotTask.key(of: $0, in: name) }
            self.session = SessionID(host: try HostName("h1"), epoch: 1)
            self.hosts = Array(repeating: Host(dispatcher: Dispatcher(name)), count: 3)
            self.random = Randomness(seed: seed)
        }

        private func pick(_ count: Int) -> Int { Int(self.random.next() % UInt64(count)) }

        func step(isCalm: Bool) {
            let (host, name, key) = (
                isCalm ? 0 : self.pick(3), self.names[self.pick(3)], self.keys[self.pick(2)]
            )
            switch self.pick(10) {
            case 0, 1:
                let before = self.hosts[host].entries[name.entry]?.task
                self.hosts[host].index.note(name.id, before: before, self.entries[name.entry]?.task)
                self.hosts[host].entries[name.entry] = self.entries[name.entry]
            case 2: self.hosts[host].slots[key] = self.slots[key]
            case 3, 4: self.dispatch(host)
            case 5, 6, 7: self.deliver(isCalm: isCalm)
            case 8: self.work(key, isCalm: isCalm)
            default: if !isCalm { self.use(name) }
            }
        }

        private func dispatch(_ number: Int) {
            let host = self.hosts[number]
            let known = Dispatcher.Knowledge(
                queue: self.queue, index: host.index,
                hosts: [.init(host: self.session.host, labels: [])], entry: { host.entries[$0] },
                slot: { host.slots[$0] })
            self.flying += self.hosts[number].dispatcher.steps(known, at: self.now).map {
                (number, $0)
            }
        }

        private func deliver(isCalm: Bool) {
            guard !self.flying.isEmpty else { return }
            let place = self.pick(self.flying.count)
            let (host, step) = self.flying[place]
            if isCalm || self.pick(4) > 0 { self.flying.remove(at: place) }
            self.hosts[host].dispatcher.end(step)
            guard isCalm || self.pick(8) > 0 else { return }
            switch step.action {
            case .write(let task, let token, _):
                if self.entries[step.task.entry]?.token == token { self.write(task, step.task) }
            case .hand(let key, let spec): self.change(key, .run(spec, request: self.nonce))
            case .read: self.hosts[host].dispatcher.found(self.entries[step.task.entry], by: step)
            }
        }

        private func write(_ task: QueuedTask?, _ name: TaskName) {
            if let task, task.phase == .done {
                #expect(self.succeeded.contains(task.command[0]), "done, and never run")
            }
            self.entries[name.entry, default: EntryRecord()].token += 1
            self.entries[name.entry]?.value = task?.bytes
        }

        /// Each register counts its ballots for itself.
        private func change(_ key: Key, _ change: KeyChange, counter: UInt64 = 1) {
            switch change.apply(to: self.slots[key], counter: counter, isClosed: { _ in false }) {
            case .write(let record): self.slots[key] = try? KeyRecord(bytes: record.bytes)
            case .needsCounter(let above): self.change(key, change, counter: above + 1)
            case .keep: break
            }
        }

        private func work(_ key: Key, isCalm: Bool) {
            guard let record = self.slots[key], let command = record.job?.spec.command[0] else {
                return
            }
            if record.holder != nil {
                let causes: [Ending.Cause] = [.itself, .itself, .stopped, .timedOut, .fenced]
                let cause = causes[isCalm ? 0 : self.pick(5)]
                if cause == .itself { self.succeeded.insert(command) }
                return self.change(
                    key,
                    .vacate(
                        nonce: self.nonce,
                        .init(how: .exited(code: 0), cause: cause, at: self.now, ran: .zero)))
            }
            let meddling: [KeyChange] = [
                .start(request: self.nonce, at: self.now),
                .restart(request: self.nonce, at: self.now), .remove(request: self.nonce),
                .stop(request: self.nonce),
            ]
            if !isCalm, self.pick(4) == 0 { self.change(key, meddling[self.pick(4)]) }
            self.change(key, .claim(session: self.session, nonce: self.nonce, at: self.now))
            guard let token = self.slots[key]?.holdings.first else { return }
            #expect(
                self.slots.values.count { $0.holder != nil && $0.task?.id == record.task?.id } == 1,
                "two at once")
            #expect(!self.succeeded.contains(command) && token > self.runs[command]?.last ?? 0)
            self.runs[command, default: []].append(token)
        }

        private func use(_ name: TaskName) {
            guard var task = self.entries[name.entry]?.task, task.phase != .done else {
                return self.write(
                    QueuedTask(command: ["\(self.random.next())"], added: self.now), name)
            }
            guard self.pick(10) == 0 else { return }
            guard let assignment = task.assignment else { return self.write(nil, name) }
            task.phase = .assigned(assignment, isDropped: true)
            self.write(task, name)
        }
    }

    @Test(
        "no task runs twice at once, after its success or under a lower token; and each gets done")
    func worlds() throws {
        var count = 0
        for seed in UInt64(1)...40 {
            let world = try World(seed: seed)
            for step in 0..<4000 { world.step(isCalm: step > 3000) }
            #expect(
                world.entries.values.allSatisfy { $0.task?.phase ?? .done == .done }, "seed \(seed)"
            )
            count += world.succeeded.count
        }
        #expect(count > 400)
    }
}
