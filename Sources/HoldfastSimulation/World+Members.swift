package import HoldfastCore
package import HoldfastNode
package import HoldfastPaxos
package import HoldfastRecords

/// Sees to the hosts of a cluster as its people do: lets them in, removes and replaces them.
struct Steward: Sendable {
    /// A host that is to join.
    struct Joiner: Sendable {
        /// The host whose place it takes.
        var replaces: HostName?
        /// The question whose answer lets it in, and when it was asked.
        var question: RequestID?
        var asked = VirtualTime.zero

        /// Does what a refusal suggests.
        mutating func take(_ refusal: MembershipRefusal) {
            switch refusal {
            case .nameTaken(let host): self.replaces = host
            case .unknownHost: self.replaces = nil
            default: break
            }
        }
    }

    /// Whether nothing more is to be asked.
    var isOver = false
    var joiners: [Int: Joiner] = [:]
    /// Disks that were lost, with the name of their host.
    var lost: [(host: HostName, disk: SimulatedDisk, trouble: DiskTrouble)] = []
}

/// Hosts that join, are removed and replaced, and votes that go from some to others.
///
/// As people must, the steward wipes no disk that may be needed: a majority of the newest voters
/// always has one that is sound (M11).
extension World {
    static let clusterName = "simulated"
    private static let hostLimit = 14
    private static let timeout = Duration.seconds(6)

    // MARK: The initial cluster

    /// The number of hosts that vote when the world begins: the first ones, and an odd number.
    var initialVoterCount: Int {
        let count = self.settings.founderCount ?? self.settings.hostCount
        return count.isMultiple(of: 2) ? count - 1 : count
    }

    /// Forms the cluster as an operator does: `init`, `join`, and `voters` for more than three.
    mutating func formCluster() {
        let founders = 0..<(self.settings.founderCount ?? self.settings.hostCount)
        let voters = Array(self.names.prefix(self.initialVoterCount))
        for host in founders.dropFirst() { self.join(host) }
        let deadline = self.now + .seconds(30) + self.settings.lease.term
        while self.violation == nil, self.now < deadline {
            self.run(for: Self.tickLength)
            guard founders.allSatisfy({ self.chosenSession(of: $0)?.isOpen == true }) else {
                continue
            }
            if self.chosenConfiguration?.voters.map(\.host) != voters {
                // A host that joined earlier may have taken the seat of one of the first three.
                if voters.count > 3 || self.chosenConfiguration?.voters.count == voters.count {
                    self.request(.seats(voters.count, voters), on: 0)
                }
            } else if voters.indices.allSatisfy({ self.isServing(self.hosts[$0]) }) {
                return
            }
        }
        self.fail("the hosts did not form a cluster")
    }

    // MARK: What an onlooker knows

    /// The newest configuration that is chosen, which no host may know.
    package var chosenConfiguration: ClusterConfiguration? { self.checker.votes.newest }

    package func chosenHost(_ host: HostName) -> HostRecord? {
        self.checker.registers[.host(host)]?.newest.flatMap { try? HostRecord(bytes: $0.value) }
    }

    /// Whether the disk of a host speaks for a member.
    func isMember(_ host: SimulatedHost) -> Bool {
        let disk = host.disk.durable
        guard disk.configuration != nil else { return false }
        if let record = self.chosenHost(host.name) {
            return record.isMember && record.acceptor == disk.acceptor
        }
        return self.chosenConfiguration?.voter(host.name)?.acceptor == disk.acceptor
    }

    /// Whether the disk of a host votes under the newest chosen configuration.
    func isServing(_ host: SimulatedHost) -> Bool {
        let disk = host.disk.durable
        let seat = VoteWatch.Seat(
            acceptor: disk.acceptor, configuration: self.chosenConfiguration,
            serving: disk.serving?.version ?? 1)
        return disk.configuration != nil && seat.isServing
    }

    /// Whether the cluster goes on if the disk of a host is gone for good.
    package func canLose(_ host: Int) -> Bool {
        guard let configuration = self.chosenConfiguration else { return false }
        let voters = self.hosts.filter { self.isServing($0) && !self.isReplaced($0) }
        let left = voters.count { $0.index != host }
        // A change that is under way may need it as well.
        let acceptor = self.hosts[host].disk.durable.acceptor
        guard
            !self.checker.proposedSuccessors.contains(where: { next in
                next.voters.contains { $0.acceptor == acceptor }
            })
        else { return false }
        // One that is still prepared is proposed on the word of hosts that were there a second ago.
        let isNeededNext = self.hosts.compactMap(\.node?.preparedConfiguration).contains { next in
            let others = next.voters.count { voter in
                voter.acceptor != acceptor
                    && self.hosts.contains { $0.disk.durable.acceptor == voter.acceptor }
            }
            return next.version > configuration.version && others < next.majority
        }
        return !isNeededNext && left >= configuration.majority
    }

    /// Whether another host has taken the place of this one, or is about to: then nobody reaches it
    /// any more.
    private func isReplaced(_ host: SimulatedHost) -> Bool {
        let record = self.chosenHost(host.name)
        return record.map { $0.acceptor != host.disk.durable.acceptor } ?? false
            || self.steward.joiners.contains {
                $0.key != host.index && $0.value.replaces == host.name
            }
    }

    // MARK: What people do

    mutating func tendMembers() {
        guard !self.steward.isOver, !self.recovery.isBusy else { return }
        if self.chosenConfiguration == nil { self.request(.found(name: Self.clusterName), on: 0) }
        for host in self.steward.joiners.keys.sorted() { self.tend(host) }
        guard !self.isQuiet else { return self.askBackIn() }
        for _ in 0..<self.drawCount(self.plan.memberChanges) { self.changeMembers() }
    }

    /// Has a host that joins take the next step, or the last one again.
    private mutating func tend(_ host: Int) {
        guard var joiner = self.steward.joiners[host] else { return }
        guard self.hosts[host].disk.durable.configuration == nil else {
            self.figures.admissions += 1
            self.steward.joiners[host] = nil
            return
        }
        let answer = joiner.question.flatMap { self.answers[$0] }
        if case .membership(.welcome(let welcome)) = answer {
            self.request(.enter(welcome), on: host)
        }
        guard joiner.question == nil || answer != nil || self.now - joiner.asked > Self.timeout
        else { return }
        if case .membership(.refused(let refusal)) = answer { joiner.take(refusal) }
        let members = self.originals.filter { $0.disk.durable.configuration != nil }
        guard !members.isEmpty, self.mayTakePlace(of: joiner.replaces) else { return }
        joiner.asked = self.now
        joiner.question = self.request(
            .admit(
                Admission(
                    host: self.names[host], acceptor: self.hosts[host].disk.durable.acceptor,
                    address: "\(self.names[host]):7000", replaces: joiner.replaces)),
            on: self.random.pick(members).index)
        self.steward.joiners[host] = joiner
    }

    /// Whether the vote of a host is not needed, which it has no more once it is replaced.
    private func mayTakePlace(of host: HostName?) -> Bool {
        guard let host else { return true }
        return self.indices(of: host).allSatisfy(self.canLose(_:))
    }

    private mutating func changeMembers() {
        let host = self.random.below(self.hosts.count)
        switch self.random.below(16) {
        case 0..<5:
            self.join(host, replacing: self.random.chance(0.3) ? self.random.pick(self.names) : nil)
        case 5..<7:
            self.figures.removals += 1
            self.request(.remove(self.names[host]), on: self.random.below(self.hosts.count))
        case 7 where self.random.chance(0.3):
            let delay = self.random.pick([nil, Duration.seconds(1), .seconds(3)])
            self.request(.replacementDelay(delay), on: host)
        case 7..<12: self.changeVotes(on: host)
        case 12 where self.random.chance(0.3):
            self.request(.balance(isTrial: false), on: self.random.below(self.hosts.count))
        case 12:
            let drain = self.random.pick([nil, HostRecord.Drain(until: nil)])
            self.request(
                .drain(self.names[host], drain), on: self.random.below(self.hosts.count))
        case 13..<15:
            guard self.canLose(host) else { return }
            self.loseDisk(host)
            // The machine may come back under its name, or another one takes its place.
            if self.random.chance(0.7) { self.join(host, replacing: self.names[host]) }
        default: self.findDisk()
        }
    }

    /// Has a host join that is in no cluster.
    package mutating func join(_ host: Int, replacing replaced: HostName? = nil) {
        guard self.hosts[host].disk.durable.configuration == nil,
            self.steward.joiners[host] == nil
        else { return }
        self.steward.joiners[host] = Steward.Joiner(replaces: replaced)
    }

    /// Asks `member` to admit a data directory as `host`; the directory does not enter the cluster.
    ///
    /// - Returns: The number of the request; `nil` if no agent listens.
    @discardableResult
    package mutating func admit(
        _ directory: AcceptorID, as host: Int, isReplacement: Bool, on member: Int
    ) -> RequestID? {
        let name = self.names[host]
        let admission = Admission(
            host: name, acceptor: directory, address: "\(name):7000",
            replaces: isReplacement ? name : nil)
        return self.request(.admit(admission), on: member)
    }

    /// Has another number of hosts vote, or others; now and then one that doesn't belong here.
    private mutating func changeVotes(on host: Int) {
        var names = Set(self.hosts.filter(self.isMember).map(\.name)).sorted()
        if names.isEmpty || self.random.chance(0.1) { names = Set(self.names).sorted() }
        let seats = self.random.pick([1, 3, 3, 5, 7].filter { $0 <= names.count })
        while names.count > seats { names.remove(at: self.random.below(names.count)) }
        self.request(.seats(seats, self.random.chance(0.3) ? [] : names), on: host)
    }

    /// Replaces the disk of a host by an empty one.
    package mutating func loseDisk(_ host: Int) {
        self.figures.lostDisks += 1
        // The guard obeys no agent with another disk, so it has to end as well.
        self.cutPower(host)
        if self.hosts[host].disk.durable.configuration != nil {
            self.steward.lost.append(
                (self.names[host], self.hosts[host].disk, self.hosts[host].diskTrouble))
        }
        self.emptyDisk(host)
        self.restartAll(host)
    }

    /// Has a lost disk come back in another machine, under the name that it had.
    package mutating func findDisk() {
        guard !self.steward.lost.isEmpty, self.hosts.count < Self.hostLimit else { return }
        let (name, disk, trouble) = self.steward.lost.remove(
            at: self.random.below(self.steward.lost.count))
        self.figures.foundDisks += 1
        let host = self.hosts.count
        self.addLinks(ofHostNamed: name)
        self.addHost(host, disk)
        self.hosts[host].diskTrouble = trouble
        self.note(host, "host", "begins with an old disk")
    }

    /// Has everybody join who is in no cluster, once nothing else goes wrong.
    private mutating func askBackIn() {
        for host in self.originals where host.node != nil {
            // Without membership changes, only a disk that was restored to before `join` returns.
            if self.settings.founderCount != nil || self.belongs(host) { self.join(host.index) }
        }
    }
}
