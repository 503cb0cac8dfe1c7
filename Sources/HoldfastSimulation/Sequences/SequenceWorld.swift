import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// Hosts that give numbers, in virtual time, from one seed.
package struct SequenceWorld: Sendable {
    enum Event: Sendable {
        case deliver([UInt8], from: Int, to: Int)
        case wake(Int, life: Int)
        case sync(Int, life: Int)
        case start(Int)
        case use(Int)
        case read(Int, SequenceName)
        case acknowledge(Int, SequenceName, UInt64)
        case fault(Fault)
        case mend(Int)
        case recovered(Int)
    }

    enum Fault: Sendable {
        case split, oneWayCut, restart, fullDisk, slowDisk, lostDisk
    }

    struct Host: Sendable {
        var name: HostName
        var core: SequenceHost?
        var disk = SimulatedSequenceDisk()
        /// One more with each start.
        var life = 0
        var wakesAt: VirtualTime?
        var isSyncing = false
    }

    package let settings: SequenceWorldSettings
    package private(set) var now = VirtualTime.zero
    package internal(set) var violation: Violation?
    package internal(set) var figures = SequenceFigures()
    package internal(set) var transcript: Transcript

    var hosts: [Host]
    var random: Randomness
    var queue = EventQueue<Event>()
    var users: SequenceUsers
    /// By sender and receiver.
    private(set) var isCut: [[Bool]]
    private(set) var wasCut = false
    /// Whether the last agent to die did so before all hosts had met again.
    private(set) var deathsOverlap = false
    /// When anything last changed from outside.
    private(set) var disturbed = VirtualTime.zero
    /// Since when a host sees no other one, and nothing else is wrong with it.
    private(set) var aloneSince: [VirtualTime?]
    private(set) var isOver = false

    package init(_ settings: SequenceWorldSettings) {
        self.settings = settings
        self.random = Randomness(seed: settings.seed)
        self.transcript = Transcript(keepsLines: settings.keepsTranscript)
        let names = (0..<settings.hostCount).compactMap { try? HostName("h\($0)") }
        self.hosts = names.map { Host(name: $0) }
        self.isCut = Array(
            repeating: Array(repeating: false, count: names.count), count: names.count)
        self.aloneSince = Array(repeating: nil, count: names.count)
        self.users = SequenceUsers(hostCount: names.count, sequenceCount: settings.sequenceCount)
        for host in names.indices {
            self.queue.add(.start(host), at: .zero + self.random.upTo(.milliseconds(50)))
            self.queue.add(.use(host), at: .zero + self.random.upTo(settings.thinking * 2))
        }
        for fault in [Fault.split, .oneWayCut, .restart, .fullDisk, .slowDisk, .lostDisk] {
            self.planNext(fault)
        }
    }

    /// Lives through all faults, then through the calm after them, and judges the end.
    package mutating func runToEnd() {
        self.run(until: .zero + self.settings.faultPhase)
        self.calmDown()
        let end = self.now + .seconds(30)
        while self.violation == nil, self.now < end, self.disorder != nil {
            self.run(until: self.now + .milliseconds(100))
        }
        if let disorder = self.disorder { self.fail(disorder.rule, disorder.text) }
        self.figures.worstSettling = self.now - self.disturbed
        self.figures.virtualTime = self.now - .zero
        // Programs hear of the last renumberings.
        self.run(until: self.now + .milliseconds(200))
        self.judgeEnd()
    }

    package mutating func run(until end: VirtualTime) {
        while self.violation == nil, let time = self.queue.nextTime, time <= end,
            let next = self.queue.popFirst()
        {
            self.now = next.time
            self.figures.events += 1
            self.take(next.event)
        }
        self.now = max(self.now, end)
    }

    mutating func fail(_ rule: Violation.Rule, _ text: String) {
        guard self.violation == nil else { return }
        self.violation = Violation(rule, at: self.now, text)
        self.note(nil, "world", "BROKEN \(rule.rawValue): \(text)")
    }

    mutating func note(_ host: Int?, _ subject: StaticString, _ text: @autoclosure () -> String) {
        self.transcript.note(self.now, host.map { self.hosts[$0].name }, subject, text())
    }

    private mutating func take(_ event: Event) {
        self.transcript.mix(UInt64(bitPattern: self.now.nanoseconds))
        switch event {
        case .deliver(let bytes, let from, let to):
            guard !self.isCut[from][to] else { return }
            self.transcript.mix(UInt64(bytes.count))
            self.step(to, .received(bytes, from: self.hosts[from].name))
        case .wake(let host, let life):
            guard self.hosts[host].life == life, self.hosts[host].wakesAt == self.now else {
                return
            }
            self.hosts[host].wakesAt = nil
            self.step(host, .woke)
        case .sync(let host, let life):
            guard self.hosts[host].life == life else { return }
            self.sync(host)
        case .start(let host): self.start(host)
        case .use(let host): self.use(host)
        case .read(let host, let name): self.read(host, name)
        case .acknowledge(let host, let name, let position):
            self.acknowledge(host, name, position)
        case .fault(let fault):
            self.strike(fault)
            self.planNext(fault)
        case .mend(let host): self.mend(host)
        case .recovered(let host): self.disturb(host)
        }
    }

    // MARK: Hosts

    func clock() -> Now {
        let nanoseconds = self.now.nanoseconds + 1_000_000_000
        return Now(
            moment: Moment(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds),
            wall: WallTime(milliseconds: 1_700_000_000_000 + nanoseconds / 1_000_000))
    }

    private mutating func start(_ host: Int) {
        guard self.hosts[host].core == nil else { return }
        let memory: SequenceMemory
        do {
            memory = try SequenceMemory(rows: self.hosts[host].disk.memory)
        } catch {
            return self.fail(.defect, "a store can't be read: \(error)")
        }
        self.hosts[host].life += 1
        self.hosts[host].core = SequenceHost(
            host: self.hosts[host].name, memory: memory,
            randomness: Randomness(seed: self.random.next()), now: self.clock())
        self.note(host, "agent", "starts")
        self.disturb(host)
        self.step(host, .members(self.hosts.map(\.name)))
        self.readAll(on: host)
    }

    /// Whether all hosts are in one open view.
    private var haveAllMet: Bool {
        guard let view = self.hosts[0].core?.openView else { return false }
        return view.hosts.count == self.hosts.count
            && self.hosts.allSatisfy { $0.core?.openView?.ballot == view.ballot }
    }

    /// The process dies; of what it wrote last, a part may be durable.
    mutating func kill(_ host: Int) {
        guard self.hosts[host].core != nil else { return }
        self.note(host, "agent", "dies")
        self.deathsOverlap = !self.haveAllMet
        self.hosts[host].core = nil
        self.disturb(host)
        self.hosts[host].life += 1
        self.hosts[host].wakesAt = nil
        self.hosts[host].isSyncing = false
        for _ in 0..<self.random.below(self.hosts[host].disk.pending.count + 1)
        where !self.hosts[host].disk.isFull {
            self.hosts[host].disk.commitFirst()
        }
        self.hosts[host].disk.dropPending()
        self.users.died(host)
        self.figures.restarts += 1
        let pause = self.random.pick([Duration.milliseconds(1), .milliseconds(300), .seconds(2)])
        self.queue.add(.start(host), at: self.now + pause)
    }

    mutating func step(_ host: Int, _ event: SequenceEvent) {
        guard self.hosts[host].core != nil else { return }
        let clock = self.clock()
        let before = self.hosts[host].core?.openView
        let effects = self.hosts[host].core?.receive(event, at: clock) ?? []
        if self.transcript.keepsLines { self.noteView(of: host, unless: before?.ballot) }
        for effect in effects { self.carryOut(effect, of: host) }
        if !self.isOver, self.random.chance(self.settings.deathAfterStep) {
            return self.kill(host)
        }
        guard let wait = self.hosts[host].core?.nextWakeUp(after: clock) else { return }
        let wakesAt = self.now + wait
        guard self.hosts[host].wakesAt != wakesAt else { return }
        self.hosts[host].wakesAt = wakesAt
        self.queue.add(.wake(host, life: self.hosts[host].life), at: wakesAt)
    }

    private mutating func noteView(of host: Int, unless ballot: Ballot?) {
        let view = self.hosts[host].core?.openView
        guard view?.ballot != ballot else { return }
        let names = view?.hosts.map(\.text).joined(separator: " ")
        self.note(host, "view", names.map { "of \($0)" } ?? "is over")
    }

    private mutating func carryOut(_ effect: SequenceEffect, of host: Int) {
        switch effect {
        case .write(let writes, let number):
            self.hosts[host].disk.submit(writes, number)
            self.planSync(host)
        case .send(let bytes, let name):
            guard let to = self.hosts.firstIndex(where: { $0.name == name }) else {
                return self.fail(.defect, "a message to nobody")
            }
            self.send(bytes, from: host, to: to)
        case .answer(let id, let result): self.answered(id, result, by: host)
        case .renumbered(let name): self.readRenumberings(host, name)
        }
    }

    private mutating func planSync(_ host: Int) {
        guard !self.hosts[host].isSyncing, !self.hosts[host].disk.pending.isEmpty else { return }
        self.hosts[host].isSyncing = true
        let latency = self.random.upTo(self.hosts[host].disk.latency * 2)
        self.queue.add(.sync(host, life: self.hosts[host].life), at: self.now + latency)
    }

    private mutating func sync(_ host: Int) {
        self.hosts[host].isSyncing = false
        guard let first = self.hosts[host].disk.pending.first else { return }
        if self.hosts[host].disk.isFull {
            let last = self.hosts[host].disk.pending.last?.number ?? first.number
            self.hosts[host].disk.dropPending()
            self.figures.failedWrites += 1
            return self.step(host, .writeFailed(through: last))
        }
        self.hosts[host].disk.commitFirst()
        self.planSync(host)
        self.step(host, .wrote(through: first.number))
    }

    // MARK: Links

    private mutating func send(_ bytes: [UInt8], from: Int, to: Int) {
        self.figures.messages += 1
        self.figures.longestMessage = max(self.figures.longestMessage, bytes.count)
        let settings = self.settings
        guard !self.isCut[from][to] else { return }
        if !self.isOver, self.random.chance(settings.loss) { return }
        let copies = !self.isOver && self.random.chance(settings.repetition) ? 2 : 1
        for _ in 0..<copies {
            let isLate = !self.isOver && self.random.chance(settings.lateness)
            let delay = self.random.upTo(isLate ? .seconds(4) : settings.delay)
            self.queue.add(.deliver(bytes, from: from, to: to), at: self.now + delay)
        }
    }

    /// Something changed that hosts have to find out.
    ///
    /// - Parameter host: The one with which something was wrong until now.
    mutating func disturb(_ host: Int? = nil) {
        self.disturbed = self.now
        for index in self.hosts.indices {
            let isAlone = self.hosts.indices.allSatisfy { other in
                other == index || self.isCut[index][other] || self.isCut[other][index]
            }
            let isWell =
                self.hosts[index].core != nil
                && self.now >= self.hosts[index].disk.troubledUntil
            guard isAlone, isWell else {
                self.aloneSince[index] = nil
                continue
            }
            if self.aloneSince[index] == nil || index == host { self.aloneSince[index] = self.now }
        }
    }

    /// Nothing that one host says reaches another one any more.
    package mutating func cut(from: Int, to: Int) {
        self.isCut[from][to] = true
        self.wasCut = true
        self.disturb()
    }

    /// Leaves only links between hosts of the same side.
    mutating func split(_ sides: [Int]) {
        self.note(nil, "net", "sides: \(sides)")
        for from in self.hosts.indices {
            for to in self.hosts.indices { self.isCut[from][to] = sides[from] != sides[to] }
        }
        self.disturb()
    }

    /// The disk of a host takes nothing any more, until the calm.
    package mutating func fillDisk(of host: Int) {
        self.hosts[host].disk.isFull = true
        self.disturb()
    }

    /// From now on there is no fault and no new request.
    mutating func calmDown() {
        self.isOver = true
        self.split(self.hosts.map { _ in 0 })
        for host in self.hosts.indices {
            self.readAll(on: host)
            self.hosts[host].disk.isFull = false
            self.hosts[host].disk.latency = SimulatedSequenceDisk.quick
        }
    }
}

extension SequenceWorld {
    mutating func count(_ field: WritableKeyPath<SequenceFigures, Int>, _ more: Int = 1) {
        self.figures[keyPath: field] += more
    }

    mutating func worstLoneAnswer(_ wait: Duration) {
        self.figures.worstLoneAnswer = max(self.figures.worstLoneAnswer, wait)
    }
}
