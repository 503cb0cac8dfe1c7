import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@Suite("Alert controller")
struct AlertControllerTests {
    /// Three voters whose controllers share one set of records, and the messages that they send.
    private struct Voters {
        let hosts = ["h1", "h2", "h3"].compactMap { try? HostName($0) }
        var messages: [AlertPolicy.Message] = []
        /// The number of requests after which the first voter crashes.
        var requestsUntilCrash = Int.max
        private var agents: [(cache: ClusterCache, manager: ControllerManager)] = []
        private var keys: [Key: KeyRecord] = [:]
        private var entries: [EntryID: EntryRecord] = [:]
        private var down: Set<HostName> = []
        private var second: Int64 = 1000
        private var counter: UInt64 = 0

        private var now: EventTime {
            let time = self.second * 1_000_000_000
            return EventTime(
                clocks: ClockReading(boot: time, monotonic: time, raw: time),
                wall: WallTime(milliseconds: self.second * 1000))
        }

        /// Each message as the reasons of its updates, with a `+` before a recovery.
        var reasons: [[String]] {
            self.messages.map {
                $0.updates.map { ($0.state.isOver ? "+" : "") + $0.state.reason }
            }
        }

        /// The names of the tasks in each message that reports any.
        var tasks: [[Substring]] {
            self.messages.compactMap { message in
                let state = message.updates[0].state
                return state.tasks.map {
                    ([state.reason] + $0.others).map { $0.split(separator: "'")[1] }
                }
            }
        }

        init(voterCount: Int = 3) {
            let id = Identifier128(high: 1, low: 1)
            for host in self.hosts {
                let node = Node(
                    settings: NodeSettings(
                        host: host, incarnation: 1, labels: [], address: "", lease: .defaults()),
                    durable: DurableAcceptorState(acceptor: id),
                    randomness: SeededRandom(seed: 1), now: self.now)
                var cache = ClusterCache(host: host, health: node.health(at: self.now))
                cache.members = self.hosts.map { Member(host: $0, acceptor: id, address: "") }
                cache.health.status.configuration = ClusterConfiguration(
                    cluster: id, name: "c", version: 1,
                    voters: self.hosts.prefix(voterCount).map { .init(host: $0, acceptor: id) },
                    leaseDuration: .seconds(6))
                cache.health.status.quorum = .init(reachable: 3, required: 2, total: 3)
                cache.health.status.peers = self.hosts.map {
                    .init(host: $0, sinceLastMessage: .zero)
                }
                cache.health.isCacheComplete = true
                cache.health.knowsClusterTime = true
                cache.health.openSession = SessionID(host: host, epoch: 1)
                let manager = ControllerManager(
                    .init(hookPrefix: "alerts/"),
                    randomness: SeededRandom(seed: 1))
                self.agents.append((cache, manager))
            }
            for host in self.hosts.indices { self.set(host, isUp: true) }
        }

        private mutating func learn(_ update: Learner.Update) {
            for index in self.agents.indices {
                self.agents[index].cache.learn(update)
                self.agents[index].manager.observe(update)
            }
        }

        private func chosen<Record>(_ record: Record) -> Learner.Chosen<Record> {
            .init(
                record: record, ballot: Ballot(counter: 1, incarnation: 1),
                learnedAt: self.now.clocks)
        }

        mutating func set(_ host: Int, isUp: Bool) {
            let name = self.hosts[host]
            if isUp { self.down.remove(name) } else { self.down.insert(name) }
            let details = SessionHostMetadata(labels: [], address: "", leaseDuration: .seconds(6))
            let record = SessionRecord(
                epoch: 1, nonce: Nonce(high: 1, low: 1),
                phase: isUp ? .open(details) : .closed(.expired))
            self.learn(.session(name, before: nil, now: self.chosen(record)))
        }

        mutating func change(_ key: Key, _ body: (inout KeyRecord) -> Void) {
            let before = self.keys[key]
            var record = before ?? KeyRecord()
            body(&record)
            self.keys[key] = record
            self.learn(.key(key, before: before, now: self.chosen(record)))
        }

        mutating func declare(_ key: Key, _ change: (inout JobSpec) -> Void = { _ in }) {
            var spec = JobSpec(command: ["/a"])
            spec.alertHooks = AlertHooks(onFailure: ["/page"], onRecovery: ["/resolve"])
            change(&spec)
            self.change(key) {
                $0.job = JobDefinition(
                    spec: spec, generation: 1, isWanted: true, isTransient: false)
            }
        }

        mutating func write(_ entry: EntryID, _ value: [UInt8]?) {
            var record = EntryRecord()
            self.counter += 1
            record.token = self.counter
            record.value = value
            let before = self.entries.updateValue(record, forKey: entry)
            self.learn(.entry(entry, before: before, now: self.chosen(record)))
        }

        private mutating func failure() -> RunOutcome {
            self.counter += 1
            return RunOutcome(
                token: self.counter, session: SessionID(host: self.hosts[2], epoch: 1),
                termination: .exited(code: 1), cause: .spontaneous, endedAt: self.now.wall,
                duration: .zero)
        }

        mutating func fail(_ key: Key) {
            let outcome = self.failure()
            self.change(key) {
                $0.token = outcome.token
                $0.lastOutcome = outcome
                $0.idleReason = .finished
            }
        }

        mutating func fail(task id: String, in queue: Key) throws {
            let outcome = self.failure()
            var task = QueuedTask(command: ["/a"], added: self.now.wall)
            task.phase = .assigned(
                .init(slot: 1, turn: outcome.token, entryToken: 1), isDeleted: false)
            self.write(
                try #require(QueuedTaskID(try Key(id), in: queue)).entry,
                task.afterAssignment(outcome, QueuePolicy(), at: self.now.wall)?.bytes)
        }

        mutating func drop(task id: String, in queue: Key) throws {
            self.write(try #require(QueuedTaskID(try Key(id), in: queue)).entry, nil)
        }

        mutating func silence(_ key: Key, seconds: Int64) throws {
            let end = WallTime(milliseconds: (self.second + seconds) * 1000)
            self.write(
                EntryID(bucket: .silences, key: key),
                try JSON.encode(AlertSilence(until: end, note: "")))
        }

        mutating func report(_ problems: [HostProblem], on host: Int) {
            self.agents[host].manager.submit(.reportProblems(self.hosts[host], problems), id: 1)
        }

        mutating func run(_ seconds: Int) {
            for _ in 0..<seconds {
                self.second += 1
                for host in self.hosts.indices where !self.down.contains(self.hosts[host]) {
                    self.agents[host].cache.health.at = self.now
                    self.agents[host].cache.health.clusterTime = self.now.wall
                    for _ in 0..<3 { self.reconcile(host) }
                }
            }
        }

        private mutating func reconcile(_ host: Int) {
            let cache = self.agents[host].cache
            let now = self.now
            guard self.agents[host].manager.nextWakeUp(after: now) == .zero else { return }
            for effect in self.agents[host].manager.reconcile(cache, at: now) {
                if host == 0, self.requestsUntilCrash == 0 { return self.set(0, isUp: false) }
                self.requestsUntilCrash -= 1
                switch effect {
                case .send(let id, .changeEntry(let entry, .put(let put), _)):
                    let current = self.entries[entry].flatMap { $0.hasValue ? $0.token : nil }
                    #expect(put.condition == current.map(EntryCondition.token) ?? .absent)
                    self.write(entry, put.value)
                    self.agents[host].manager.receive(
                        .entry(self.entries[entry], nil), for: id, at: now)
                case .runAlertHook(let id, let key, let message):
                    self.messages.append(message)
                    self.declare(key) { $0.alertHooks = AlertHooks() }
                    self.agents[host].manager.receive(
                        .changed(.init(self.keys[key])), for: id, at: now)
                default: break
                }
            }
        }
    }

    private let (job, queue): (Key, Key)
    private var voters = Voters()

    init() throws {
        self.job = try Key("job")
        self.queue = try Key("pay")
        self.voters.declare(self.queue) { $0.queue = QueuePolicy() }
    }

    // MARK: Tasks

    @Test("Each failed task is reported once, whenever the sender crashes", arguments: 0...7)
    mutating func eachTaskOnce(requests: Int) throws {
        self.voters.requestsUntilCrash = requests
        for id in ["a", "b"] { try self.voters.fail(task: id, in: self.queue) }
        self.voters.run(10)
        for id in ["c", "d"] { try self.voters.fail(task: id, in: self.queue) }
        self.voters.run(2)
        try self.voters.drop(task: "c", in: self.queue)
        self.voters.run(100)
        #expect(self.voters.tasks == [["a", "b"], ["c", "d"]] && self.voters.messages.count == 2)
    }

    @Test("A task that fails again is reported again, and an empty queue recovers")
    mutating func taskFailsAgain() throws {
        for _ in 0..<2 {
            try self.voters.fail(task: "a", in: self.queue)
            self.voters.run(40)
        }
        try self.voters.drop(task: "a", in: self.queue)
        self.voters.run(10)
        #expect(self.voters.tasks == [["a"], ["a"]] && self.voters.reasons.last == ["+recovered"])
    }

    @Test("A flood of failed tasks is counted in one message, whose state fits in an entry")
    mutating func flood() throws {
        let count = ReportedTaskFailures.capacity + 100
        for id in 0..<count { try self.voters.fail(task: "\(id)", in: self.queue) }
        self.voters.run(5)
        // A silence makes the voters scan the tasks again.
        try self.voters.silence(self.queue, seconds: 3)
        try self.voters.fail(task: "last", in: self.queue)
        self.voters.run(40)
        let states = self.voters.messages.map(\.updates[0].state)
        #expect(states.map(\.tasks?.count) == [count, 1])
        #expect(try states.allSatisfy { try JSON.encode($0).count < Limits.entryBytes / 2 })
    }

    // MARK: Silences and pauses

    @Test("Only the failures that outlast a silence are reported")
    mutating func silence() throws {
        try self.voters.silence(self.queue, seconds: 100)
        for id in ["a", "b"] { try self.voters.fail(task: id, in: self.queue) }
        self.voters.run(50)
        try self.voters.drop(task: "a", in: self.queue)
        self.voters.run(49)
        #expect(self.voters.messages.isEmpty)
        self.voters.run(100)
        #expect(self.voters.tasks == [["b"]] && self.voters.messages.count == 1)
    }

    @Test("A task that fails while its queue is paused is reported when the queue resumes")
    mutating func pausedQueue() throws {
        self.voters.change(self.queue) {
            $0.queuePause = SchedulePause(since: WallTime(milliseconds: 0), until: nil, note: "")
        }
        try self.voters.fail(task: "a", in: self.queue)
        self.voters.run(70)
        #expect(self.voters.messages.isEmpty)
        self.voters.change(self.queue) { $0.queuePause = nil }
        self.voters.run(10)
        #expect(self.voters.tasks == [["a"]])
    }

    @Test("The end of a silence repeats a reported failure once")
    mutating func reminderAfterSilence() throws {
        self.voters.declare(self.job)
        self.voters.fail(self.job)
        self.voters.run(40)
        try self.voters.silence(self.job, seconds: 20)
        self.voters.run(19)
        #expect(self.voters.messages.count == 1)
        self.voters.run(100)
        #expect(self.voters.messages.count == 2)
    }

    @Test("A paused job is not overdue, and its interval starts again at the end of the pause")
    mutating func pause() {
        let start = WallTime(milliseconds: 1_000_000)
        self.voters.declare(self.job) {
            $0.schedule = .init(.cron(["0 0 1 1 *"]))
            $0.alertHooks.expectedEvery = .seconds(20)
        }
        self.voters.change(self.job) {
            $0.schedule = ScheduleState(since: start)
            $0.schedule?.pause = SchedulePause(
                since: start, until: WallTime(milliseconds: 1_060_000), note: "")
        }
        self.voters.run(80)
        #expect(self.voters.messages.isEmpty)
        self.voters.run(10)
        #expect(self.voters.reasons == [["no successful run for more than 20s"]])
    }

    @Test("Stopping or deleting a job resolves its alert", arguments: ["stopped", "deleted"])
    mutating func resolution(reason: String) {
        for _ in 0..<2 {
            self.voters.declare(self.job)
            self.voters.fail(self.job)
            self.voters.run(35)
            self.voters.change(self.job) {
                if reason == "stopped" { $0.job?.isWanted = false } else { $0.job = nil }
            }
            self.voters.run(5)
        }
        let pair = [["exited with status 1"], ["+" + reason]]
        #expect(self.voters.reasons == pair + pair)
    }

    // MARK: Cluster alerts

    private mutating func declareClusterAlerts() {
        self.voters.declare(ClusterAlerts.key) { $0.alertHooks.clusterDelay = .seconds(20) }
    }

    @Test("A host that stays down is reported once, and so is its return", arguments: [0, 2])
    mutating func hostDown(host: Int) {
        self.declareClusterAlerts()
        for seconds in [15, 100] {
            self.voters.set(host, isUp: false)
            self.voters.run(seconds)
            self.voters.set(host, isUp: true)
            self.voters.run(10)
        }
        let name = self.voters.hosts[host]
        let problems = [
            "host \(name) is down",
            "no further host failure is tolerated while \(name) cannot vote",
        ]
        #expect(self.voters.reasons == [problems, ["+recovered", "+recovered"]])
    }

    @Test("A problem that a host reports can be silenced alone, and ends with its report")
    mutating func hostProblems() throws {
        self.declareClusterAlerts()
        let slowDisk = ClusterAlerts.Problem.diskSlow.key(of: self.voters.hosts[1])
        try self.voters.silence(slowDisk, seconds: 1000)
        self.voters.report([HostProblem(.diskFull, "full"), HostProblem(.diskSlow, "slow")], on: 1)
        self.voters.run(60)
        self.voters.report([], on: 1)
        self.voters.run(10)
        #expect(self.voters.reasons == [["on h2, full"], ["+recovered"]])
    }

    @Test("A problem whose text keeps changing is reported after the delay")
    mutating func changingText() {
        self.declareClusterAlerts()
        for free in [3, 2, 1] {
            self.voters.report([HostProblem(.diskFull, "\(free) MiB free")], on: 1)
            self.voters.run(10)
        }
        #expect(self.voters.reasons == [["on h2, 1 MiB free"]])
    }

    @Test("Fewer than three voters raise no alert about failure tolerance", arguments: [1, 2])
    mutating func smallCluster(voterCount: Int) {
        self.voters = Voters(voterCount: voterCount)
        self.declareClusterAlerts()
        self.voters.set(2, isUp: false)
        self.voters.run(30)
        #expect(self.voters.reasons == [["host h3 is down"]])
    }

    @Test("A task that fails while its queue is briefly deleted is reported")
    mutating func brieflyDeletedQueue() throws {
        self.voters.run(5)
        self.voters.change(self.queue) { $0.job = nil }
        try self.voters.fail(task: "a", in: self.queue)
        self.voters.declare(self.queue) { $0.queue = QueuePolicy() }
        self.voters.run(40)
        #expect(self.voters.tasks == [["a"]])
    }
}
