import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The accidents of an operator that give a cluster a second side (I78 to I81, I83 to I85).
///
/// They break the assumptions of the other invariants, which are therefore not checked afterward.
extension Simulation {
    var lease: Duration { self.settings.lease.leaseDuration }

    /// The machines of the voters, without any copies.
    var voters: [Int] {
        (self.chosenConfiguration?.voters ?? []).compactMap { self.indices(of: $0.host).first }
    }

    /// Forms a cluster, causes the accident of this seed, and checks what the hosts make of it.
    mutating func runAccident() {
        self.require("a cluster") { $0.hosts[0].disk.durable.configuration != nil }
        self.startJobs(on: 0)
        let founding = self.hosts[0].disk.durable
        for host in self.hosts.indices.dropFirst() { self.join(host) }
        self.require("all members") { simulation in
            simulation.hosts.indices.allSatisfy { simulation.chosenSession(of: $0)?.isOpen == true }
                && simulation.chosenConfiguration?.voters.count
                    == (simulation.hosts.count < 3 ? 1 : 3)
        }
        self.run(for: self.lease + self.random.duration(upTo: self.lease))
        guard self.violation == nil else { return }
        self.checker.hasSecondSide = true
        switch (self.settings.seed / 4 % 9, self.hosts.count) {
        case (0, 3...): self.reviveLostHosts()
        case (0, _), (1, 2): self.revertSoleVoter()
        case (1, _): self.returnStaleHost()
        case (2, _): self.cloneDisk()
        case (3, _): self.reset(0, to: founding)
        case (5, _): self.loseRefuser()
        case (6, _): self.resetQuickly()
        case (7, _): self.restartBesideAbsentMember()
        case (8, _): self.releaseStandby()
        default: self.reset(self.random.below(self.hosts.count), to: nil)
        }
    }

    mutating func require(_ goal: String, _ condition: (Simulation) -> Bool) {
        guard !self.run(within: max(.seconds(40), self.lease * 6), until: condition) else { return }
        self.checker.fail(.secondSideIsReported, "timed out waiting for \(goal)")
    }

    private mutating func startJobs(on host: Int) {
        for key in self.keys {
            self.perform(.change(key, .declare(JobSpec(command: ["job", "1"]))), on: host)
        }
        self.require("the jobs") { $0.runsJobs(among: Array($0.hosts.indices)) }
    }

    /// Repeats a request until it succeeds.
    mutating func perform(_ request: NodeRequest, on host: Int) {
        for _ in 0..<40 where self.violation == nil {
            if let id = self.request(request, on: host) {
                _ = self.run(within: .seconds(8)) { $0.responses[id] != nil }
                switch self.responses[id] {
                case .changed, .refused(.already, _), .membership(.done), .membership(.restored):
                    return
                default: break
                }
            }
            self.run(for: max(.milliseconds(500), self.lease / 12))
        }
        self.checker.fail(.secondSideIsReported, "cannot \(Self.text(request))")
    }

    mutating func addMachine(named name: HostName, _ disk: SimulatedDisk? = nil) -> Int {
        let host = self.hosts.count
        self.addLinks(ofHostNamed: name)
        self.addHost(host, disk)
        return host
    }

    mutating func powerOn(_ host: Int) {
        self.restartGuard(host, after: .zero)
        self.restartAgent(host, after: .milliseconds(1))
    }

    // MARK: Accidents

    /// Recovers without two voters, possibly gives their names to new hosts, and gives them power again.
    private mutating func reviveLostHosts() {
        var lost = self.voters
        let survivor = lost.remove(at: self.random.below(lost.count))
        for host in lost { self.cutPower(host) }
        self.run(for: self.lease)
        self.perform(.recover(lost: lost.map { self.names[$0] }), on: survivor)
        self.require("the recovery") { $0.health(of: survivor)?.openSession != nil }
        for host in lost where self.random.chance(0.7) {
            let successor = self.addMachine(named: self.names[host])
            self.join(successor)
            self.require("a new host") { $0.health(of: successor)?.openSession != nil }
        }
        for host in lost { self.powerOn(host) }
        self.meet(lost)
        // The lost hosts restart while nobody can repeat the refusal.
        for host in lost {
            for other in self.others(than: lost) {
                self.cut(host, other, for: self.lease * 4)
                self.cut(other, host, for: self.lease * 4)
            }
            self.killAgent(host)
            self.restartAgent(host)
        }
        self.run(for: self.lease * 3.5)
        guard self.runsJobs(among: lost) else { return self.part(from: lost) }
        self.checker.fail(.secondSideIsReported, "a lost host runs jobs although it was refused")
    }

    /// Reverts a host to an old snapshot, or rebuilds it and creates the cluster again.
    private mutating func reset(_ host: Int, to snapshot: DurableAcceptorState?) {
        let keepsQuorum = self.canLose(host)
        self.cutPower(host)
        self.run(for: self.random.duration(upTo: self.lease * 2))
        if let snapshot { self.rollBackDisk(host, snapshot) } else { self.emptyDisk(host) }
        self.powerOn(host)
        if snapshot == nil {
            self.perform(.createCluster(name: Self.clusterName), on: host)
            self.startJobs(on: host)
        }
        self.meet([host])
        // The others report it even if they have no quorum, and run nothing.
        self.requireReports(on: [host])
        if keepsQuorum { self.part(from: [host]) }
    }

    /// Replaces one host while another is down, which then returns and refuses the replacement.
    private mutating func returnStaleHost() {
        let voters = self.voters
        let replaced = self.hosts.indices.first { !voters.contains($0) } ?? voters[0]
        let stale = voters[1]
        self.cutPower(replaced)
        // The voters need the stale host's vote unless a non-voter is replaced.
        if !voters.contains(replaced) { self.cutPower(stale) }
        let successor = self.addMachine(named: self.names[replaced])
        self.join(successor, replacing: self.names[replaced])
        self.require("the replacement") { $0.health(of: successor)?.openSession != nil }
        for other in self.hosts.indices where other != successor {
            self.cut(stale, other, for: self.lease * 3)
            self.cut(other, stale, for: self.lease * 3)
        }
        if self.hosts[stale].node == nil { self.powerOn(stale) }
        self.powerOn(replaced)
        self.watch(for: self.lease * 5, outcasts: [replaced])
        if self.health(of: replaced)?.isRemoved != true {
            self.checker.fail(.secondSideIsReported, "a replaced host does not know it")
        }
        self.part(from: [replaced])
    }

    /// Reverts the voter of two hosts, while its replica is up or returns late.
    private mutating func revertSoleVoter() {
        let snapshot = self.hosts[0].disk.durable
        func write(_ count: Int, _ simulation: inout Simulation) {
            for _ in 0..<count {
                simulation.perform(.change(simulation.keys[0], .restart), on: 0)
                simulation.run(for: .milliseconds(600))
            }
        }
        write(5, &self)
        let isLate = self.random.chance(0.6)
        if isLate { self.cutPower(1) }
        self.cutPower(0)
        self.run(for: .seconds(1))
        self.rollBackDisk(0, snapshot)
        self.powerOn(0)
        if isLate {
            write(20, &self)
            if self.random.chance(0.5) {
                self.killAgent(0)
                self.restartAgent(0)
                write(1, &self)
            }
            self.powerOn(1)
        } else if self.run(
            within: self.lease / 10, until: { $0.health(of: 0)?.status.votingState == .voting })
        {
            self.checker.fail(.rollbackIsDetected, "the voter does not wait for its replica")
        }
        let launches = self.statistics.launches
        self.run(for: self.lease * 2)
        guard case .amnesic = self.health(of: 0)?.status.votingState else {
            return self.checker.fail(.rollbackIsDetected, "the replica misses the rollback")
        }
        if !isLate,
            self.hosts[0].disk.durable.registers != snapshot.registers
                || self.statistics.launches > launches
        {
            self.checker.fail(.rollbackIsDetected, "the voter serves before its disk is checked")
        }
    }

    // MARK: Checks

    func health(of host: Int) -> NodeHealth? {
        self.hosts[host].node?.value.health(at: self.hosts[host].clock.read(at: self.now))
    }

    func runsJobs(among hosts: [Int]) -> Bool {
        hosts.contains { self.hosts[$0].children.values.contains { !$0.isFrozen && !$0.isKilled } }
    }

    private func reportsSplit(_ host: Int) -> Bool {
        self.health(of: host).map {
            $0.isRemoved || !$0.amnesicHosts.isEmpty
                || ![
                    $0.foreignHosts, $0.separateHosts, $0.clonedHosts, $0.hostsSeeingClone,
                    $0.retiredHosts,
                ]
                .allSatisfy(\.isEmpty)
        } ?? false
    }

    func others(than side: [Int]) -> [Int] {
        self.hosts.indices.filter { !side.contains($0) }
    }

    private mutating func requireReports(on side: [Int]) {
        guard
            ![side, self.others(than: side)].allSatisfy({ $0.contains(where: self.reportsSplit) })
        else { return }
        self.checker.fail(
            .secondSideIsReported, "the split from \(side) is not reported on both sides")
    }

    /// Keeps two sides apart for a while, and then checks them from one lease after they meet.
    mutating func meet(_ side: [Int]) {
        let apart = self.random.pick([.zero, self.lease * 4])
        for host in side {
            for other in self.others(than: side) {
                self.cut(host, other, for: apart)
                self.cut(other, host, for: apart)
            }
        }
        // A host needs a moment to start, to dial and to reach its quorum.
        self.watch(for: apart + self.lease + .seconds(apart > .zero ? 0.5 : 1.5), outcasts: side)
        for _ in 0..<12 {
            if self.runsJobs(among: side), self.runsJobs(among: self.others(than: side)) {
                self.requireReports(on: side)
            }
            self.watch(for: self.lease / 4, outcasts: side)
        }
    }

    /// Runs, and requires that no host of the newest side is told to give up its data.
    private mutating func watch(for duration: Duration, outcasts: [Int]) {
        let end = self.now + duration
        while self.violation == nil, self.now < end {
            self.run(for: min(Self.tickInterval, end - self.now))
            for host in self.others(than: outcasts) {
                guard let health = self.health(of: host) else { continue }
                var isAmnesic = false
                if case .amnesic = health.status.votingState { isAmnesic = true }
                guard health.isRemoved || isAmnesic else { continue }
                self.checker.fail(.newestCopyIsKept, "\(self.names[host]) is told to leave")
            }
        }
    }

    /// Turns a side off, after which the other must run its jobs and report nothing.
    mutating func part(from side: [Int]) {
        for host in side { self.cutPower(host) }
        let rest = self.others(than: side)
        self.require("the problem to pass") {
            $0.runsJobs(among: rest) && !rest.contains(where: $0.reportsSplit)
        }
    }
}
