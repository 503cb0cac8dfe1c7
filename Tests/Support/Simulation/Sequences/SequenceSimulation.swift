import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// A deterministic simulation of sequence number allocation, which runs production `IDSequenceStateMachine`
/// state machines in virtual time.
package struct SequenceSimulation: Sendable {
    enum Event: Sendable {
        case deliver([UInt8], from: Int, to: Int)
        case wake(Int, incarnation: Int)
        case sync(Int, incarnation: Int)
        case start(Int)
        case request(Int)
        case read(Int, IDSequenceName)
        case acknowledge(Int, IDSequenceName, UInt64)
        case fault(Fault)
        case repairDisk(Int)
        case recovered(Int)
    }

    enum Fault: Sendable {
        case partition, oneWayCut, restart, fullDisk, slowDisk, lostDisk
    }

    struct Host: Sendable {
        var name: HostName
        var core: IDSequenceStateMachine?
        var disk = SimulatedSequenceDisk()
        /// A counter that changes with every start and crash, and invalidates the host's scheduled
        /// events.
        var incarnation = 0
        var wakesAt: VirtualTime?
        var isSyncing = false
    }

    package let settings: SequenceSimulationSettings
    package private(set) var now = VirtualTime.zero
    package internal(set) var violation: Violation?
    package internal(set) var statistics = SequenceStatistics()
    package internal(set) var trace: SimulationTrace

    var hosts: [Host]
    var random: SeededRandom
    var queue = EventQueue<Event>()
    var clients: SimulatedSequenceClients
    /// Whether each link is cut, indexed by sender and then receiver.
    private(set) var isCut: [[Bool]]
    private(set) var wasCut = false
    /// Whether the latest agent crash occurred before all hosts had rejoined one view.
    private(set) var crashesOverlap = false
    /// The time of the latest fault or repair.
    private(set) var lastDisruption = VirtualTime.zero
    /// For each host, the time since which it has been isolated and otherwise healthy.
    private(set) var isolatedSince: [VirtualTime?]
    private(set) var haveFaultsEnded = false

    package init(_ settings: SequenceSimulationSettings) {
        self.settings = settings
        self.random = SeededRandom(seed: settings.seed)
        self.trace = SimulationTrace(recordsLines: settings.recordsTrace)
        let names = (0..<settings.hostCount).compactMap { try? HostName("h\($0)") }
        self.hosts = names.map { Host(name: $0) }
        self.isCut = Array(
            repeating: Array(repeating: false, count: names.count), count: names.count)
        self.isolatedSince = Array(repeating: nil, count: names.count)
        self.clients = SimulatedSequenceClients(
            hostCount: names.count, sequenceCount: settings.sequenceCount)
        for host in names.indices {
            self.queue.add(.start(host), at: .zero + self.random.duration(upTo: .milliseconds(50)))
            self.queue.add(
                .request(host),
                at: .zero + settings.idlePhase + self.random.duration(upTo: settings.thinkTime * 2))
        }
        for fault in [Fault.partition, .oneWayCut, .restart, .fullDisk, .slowDisk, .lostDisk] {
            self.scheduleNext(fault)
        }
    }

    /// Runs the fault phase, waits for the hosts to converge, and checks the final state.
    package mutating func runToEnd() {
        self.run(until: .zero + self.settings.faultPhase)
        self.endFaults()
        let end = self.now + .seconds(30)
        while self.violation == nil, self.now < end, self.convergenceProblem != nil {
            self.run(until: self.now + .milliseconds(100))
        }
        if let problem = self.convergenceProblem { self.fail(problem.rule, problem.text) }
        self.statistics.worstConvergence = self.now - self.lastDisruption
        self.statistics.virtualTime = self.now - .zero
        // Let the clients receive the last renumberings.
        self.run(until: self.now + .milliseconds(200))
        self.checkFinalOwnership()
    }

    package mutating func run(until end: VirtualTime) {
        while self.violation == nil, let time = self.queue.nextTime, time <= end,
            let next = self.queue.popFirst()
        {
            self.now = next.time
            self.statistics.events += 1
            self.handle(next.event)
        }
        self.now = max(self.now, end)
    }

    mutating func fail(_ rule: Violation.Rule, _ text: String) {
        guard self.violation == nil else { return }
        self.violation = Violation(rule, at: self.now, text)
        self.log(nil, "sim", "VIOLATED \(rule.rawValue): \(text)")
    }

    mutating func log(_ host: Int?, _ subject: StaticString, _ text: @autoclosure () -> String) {
        self.trace.log(self.now, host.map { self.hosts[$0].name }, subject, text())
    }

    private mutating func handle(_ event: Event) {
        self.trace.mix(UInt64(bitPattern: self.now.nanoseconds))
        switch event {
        case .deliver(let bytes, let from, let to):
            guard !self.isCut[from][to] else { return }
            self.trace.mix(UInt64(bytes.count))
            self.step(to, .received(bytes, from: self.hosts[from].name))
        case .wake(let host, let incarnation):
            guard self.hosts[host].incarnation == incarnation, self.hosts[host].wakesAt == self.now
            else {
                return
            }
            self.hosts[host].wakesAt = nil
            self.step(host, .timerFired)
        case .sync(let host, let incarnation):
            guard self.hosts[host].incarnation == incarnation else { return }
            self.sync(host)
        case .start(let host): self.start(host)
        case .request(let host): self.sendRandomRequest(host)
        case .read(let host, let name): self.readRenumberings(host, name)
        case .acknowledge(let host, let name, let position):
            self.acknowledge(host, name, position)
        case .fault(let fault):
            self.inject(fault)
            self.scheduleNext(fault)
        case .repairDisk(let host): self.repairDisk(host)
        case .recovered(let host): self.recordDisruption(host)
        }
    }

    // MARK: Hosts

    func clock() -> EventTime {
        let nanoseconds = self.now.nanoseconds + 1_000_000_000
        return EventTime(
            clocks: ClockReading(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds),
            wall: WallTime(milliseconds: 1_700_000_000_000 + nanoseconds / 1_000_000))
    }

    private mutating func start(_ host: Int) {
        guard self.hosts[host].core == nil else { return }
        let stored: StoredIDSequenceState
        do {
            stored = try StoredIDSequenceState(rows: self.hosts[host].disk.sortedRows)
        } catch {
            return self.fail(.defect, "a store can't be read: \(error)")
        }
        self.hosts[host].incarnation += 1
        self.hosts[host].core = IDSequenceStateMachine(
            host: self.hosts[host].name, stored: stored,
            randomness: SeededRandom(seed: self.random.next()), now: self.clock())
        self.log(host, "agent", "starts")
        self.recordDisruption(host)
        self.step(host, .members(self.hosts.map(\.name)))
        self.scheduleRenumberingReads(on: host)
    }

    /// Whether all hosts are members of the same open view.
    private var areAllInOneView: Bool {
        guard let view = self.hosts[0].core?.openView else { return false }
        return view.hosts.count == self.hosts.count
            && self.hosts.allSatisfy { $0.core?.openView?.ballot == view.ballot }
    }

    /// Kills a host's agent.
    ///
    /// A random prefix of its pending writes becomes durable.
    mutating func kill(_ host: Int) {
        guard self.hosts[host].core != nil else { return }
        self.log(host, "agent", "dies")
        self.crashesOverlap = !self.areAllInOneView
        self.hosts[host].core = nil
        self.recordDisruption(host)
        self.hosts[host].incarnation += 1
        self.hosts[host].wakesAt = nil
        self.hosts[host].isSyncing = false
        for _ in 0..<self.random.below(self.hosts[host].disk.pending.count + 1)
        where !self.hosts[host].disk.isFull {
            self.hosts[host].disk.commitFirst()
        }
        self.hosts[host].disk.dropPending()
        self.clients.dropRequests(to: host)
        self.statistics.restarts += 1
        let delay = self.random.pick([Duration.milliseconds(1), .milliseconds(300), .seconds(2)])
        self.queue.add(.start(host), at: self.now + delay)
    }

    mutating func step(_ host: Int, _ event: IDSequenceEvent) {
        guard self.hosts[host].core != nil else { return }
        let clock = self.clock()
        let before = self.hosts[host].core?.openView
        let effects = self.hosts[host].core?.receive(event, at: clock) ?? []
        if self.trace.recordsLines { self.logView(of: host, unless: before?.ballot) }
        for effect in effects { self.execute(effect, of: host) }
        if !self.haveFaultsEnded, self.random.chance(self.settings.crashAfterStep) {
            return self.kill(host)
        }
        guard let wait = self.hosts[host].core?.nextWakeUp(after: clock) else { return }
        let wakesAt = self.now + wait
        guard self.hosts[host].wakesAt != wakesAt else { return }
        self.hosts[host].wakesAt = wakesAt
        self.queue.add(.wake(host, incarnation: self.hosts[host].incarnation), at: wakesAt)
    }

    private mutating func logView(of host: Int, unless ballot: Ballot?) {
        let view = self.hosts[host].core?.openView
        guard view?.ballot != ballot else { return }
        let names = view?.hosts.map(\.text).joined(separator: " ")
        self.log(host, "view", names.map { "of \($0)" } ?? "ends")
    }

    private mutating func execute(_ effect: IDSequenceEffect, of host: Int) {
        switch effect {
        case .write(let writes, let number):
            self.hosts[host].disk.submit(writes, number)
            self.scheduleSync(host)
        case .send(let bytes, let name):
            guard let to = self.hosts.firstIndex(where: { $0.name == name }) else {
                return self.fail(.defect, "a message to an unknown host")
            }
            self.send(bytes, from: host, to: to)
        case .respond(let id, let result): self.handleResponse(id, result, by: host)
        case .renumbered(let name): self.scheduleRenumberingRead(host, name)
        }
    }

    private mutating func scheduleSync(_ host: Int) {
        guard !self.hosts[host].isSyncing, !self.hosts[host].disk.pending.isEmpty else { return }
        self.hosts[host].isSyncing = true
        let latency = self.random.duration(upTo: self.hosts[host].disk.latency * 2)
        self.queue.add(
            .sync(host, incarnation: self.hosts[host].incarnation), at: self.now + latency)
    }

    private mutating func sync(_ host: Int) {
        self.hosts[host].isSyncing = false
        guard let first = self.hosts[host].disk.pending.first else { return }
        if self.hosts[host].disk.isFull {
            let last = self.hosts[host].disk.pending.last?.number ?? first.number
            self.hosts[host].disk.dropPending()
            self.statistics.failedWrites += 1
            return self.step(host, .writeFailed(through: last))
        }
        self.hosts[host].disk.commitFirst()
        self.scheduleSync(host)
        self.step(host, .wrote(through: first.number))
    }

    // MARK: Links

    private mutating func send(_ bytes: [UInt8], from: Int, to: Int) {
        self.statistics.messages += 1
        self.statistics.longestMessage = max(self.statistics.longestMessage, bytes.count)
        let settings = self.settings
        guard !self.isCut[from][to] else { return }
        if !self.haveFaultsEnded, self.random.chance(settings.loss) { return }
        let copies = !self.haveFaultsEnded && self.random.chance(settings.duplication) ? 2 : 1
        for _ in 0..<copies {
            let isLate = !self.haveFaultsEnded && self.random.chance(settings.longDelays)
            let delay = self.random.duration(upTo: isLate ? .seconds(4) : settings.delay)
            self.queue.add(.deliver(bytes, from: from, to: to), at: self.now + delay)
        }
    }

    /// Records a fault or repair that the hosts need time to detect.
    ///
    /// - Parameter host: The host whose own state changed, if any. Its isolation is measured from
    ///   now.
    mutating func recordDisruption(_ host: Int? = nil) {
        self.lastDisruption = self.now
        for index in self.hosts.indices {
            let isIsolated = self.hosts.indices.allSatisfy { other in
                other == index || self.isCut[index][other] || self.isCut[other][index]
            }
            let isHealthy =
                self.hosts[index].core != nil
                && self.now >= self.hosts[index].disk.degradedUntil
            guard isIsolated, isHealthy else {
                self.isolatedSince[index] = nil
                continue
            }
            if self.isolatedSince[index] == nil || index == host {
                self.isolatedSince[index] = self.now
            }
        }
    }

    /// Cuts the link from one host to another, in that direction only.
    package mutating func cut(from: Int, to: Int) {
        self.isCut[from][to] = true
        self.wasCut = true
        self.recordDisruption()
    }

    /// Partitions the hosts, so that only those with the same value in `sides` can communicate.
    mutating func partition(_ sides: [Int]) {
        self.log(nil, "net", "sides: \(sides)")
        for from in self.hosts.indices {
            for to in self.hosts.indices { self.isCut[from][to] = sides[from] != sides[to] }
        }
        self.recordDisruption()
    }

    /// Makes a host's disk reject all writes until the fault phase ends.
    package mutating func fillDisk(of host: Int) {
        self.hosts[host].disk.isFull = true
        self.recordDisruption()
    }

    /// Ends the fault phase.
    ///
    /// No further faults or allocation requests occur.
    mutating func endFaults() {
        self.haveFaultsEnded = true
        self.partition(self.hosts.map { _ in 0 })
        for host in self.hosts.indices {
            self.scheduleRenumberingReads(on: host)
            self.hosts[host].disk.isFull = false
            self.hosts[host].disk.latency = SimulatedSequenceDisk.normalLatency
        }
    }
}

extension SequenceSimulation {
    mutating func increment(_ field: WritableKeyPath<SequenceStatistics, Int>, _ amount: Int = 1) {
        self.statistics[keyPath: field] += amount
    }

    mutating func recordIsolatedLatency(_ wait: Duration) {
        self.statistics.worstIsolatedLatency = max(self.statistics.worstIsolatedLatency, wait)
    }
}
