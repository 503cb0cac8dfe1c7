package import HoldfastCore
package import HoldfastNode
package import HoldfastPaxos
package import HoldfastRecords

/// The state of a simulated operator that adds, removes and replaces hosts.
struct SimulatedOperator: Sendable {
    /// A host that is in the process of joining the cluster.
    struct PendingJoin: Sendable {
        /// The member that the joining host replaces, if any.
        var replaces: HostName?
        /// The ID of the latest admission request.
        var request: RequestID?
        var requestedAt = VirtualTime.zero

        /// Adjusts the next admission request as the rejection suggests.
        mutating func followHint(_ rejection: MembershipRefusal) {
            switch rejection {
            case .nameTaken(let host): self.replaces = host
            case .unknownHost: self.replaces = nil
            default: break
            }
        }
    }

    /// Whether the operator has stopped sending requests.
    var isFinished = false
    var pendingJoins: [Int: PendingJoin] = [:]
    /// The disks that were removed from their hosts and may return in another machine.
    var lostDisks: [(host: HostName, disk: SimulatedDisk, faults: DiskFaultState)] = []
}

/// The membership workload: hosts join, are removed and are replaced, and the voters change.
///
/// Like a careful human, the operator never destroys a disk that may be needed. A majority of the
/// newest voters always has intact disks (M11).
extension Simulation {
    static let clusterName = "simulated"
    private static let hostLimit = 14
    private static let joinTimeout = Duration.seconds(6)

    // MARK: Initial cluster

    /// The number of voters at the start of the simulation.
    ///
    /// It is odd, and the voters are the first hosts.
    var initialVoterCount: Int {
        let count = self.settings.initialMemberCount ?? self.settings.hostCount
        return count.isMultiple(of: 2) ? count - 1 : count
    }

    /// Forms the cluster as an operator does, with `init`, `join`, and `voters` if there are more
    /// than three.
    mutating func formCluster() {
        let initialMembers = 0..<(self.settings.initialMemberCount ?? self.settings.hostCount)
        let voters = Array(self.names.prefix(self.initialVoterCount))
        for host in initialMembers.dropFirst() { self.join(host) }
        let deadline = self.now + .seconds(30) + self.settings.lease.leaseDuration
        while self.violation == nil, self.now < deadline {
            self.run(for: Self.tickInterval)
            guard initialMembers.allSatisfy({ self.chosenSession(of: $0)?.isOpen == true }) else {
                continue
            }
            if self.hasExternalStore { return }
            if self.chosenConfiguration?.voters.map(\.host) != voters {
                // A host that joined earlier may have taken the voter slot of one of the first
                // three.
                if voters.count > 3 || self.chosenConfiguration?.voters.count == voters.count {
                    self.request(.setVoters(voters.count, voters), on: 0)
                }
            } else if voters.indices.allSatisfy({ self.isServing(self.hosts[$0]) }) {
                return
            }
        }
        self.fail("the hosts did not form a cluster")
    }

    // MARK: Global state

    /// The newest chosen configuration, even if no host knows that it is chosen.
    package var chosenConfiguration: ClusterConfiguration? { self.checker.membership.newest }

    package func chosenHost(_ host: HostName) -> HostRecord? {
        self.checker.registers[.host(host)]?.newest.flatMap { try? HostRecord(bytes: $0.value) }
    }

    func isWitness(_ host: SimulatedHost) -> Bool { self.chosenHost(host.name)?.isWitness == true }

    /// Returns whether a host's data directory is the one that the cluster records for that member.
    func isMember(_ host: SimulatedHost) -> Bool {
        let disk = host.disk.durable
        guard disk.configuration != nil else { return false }
        if let record = self.chosenHost(host.name) {
            return record.isMember && record.acceptor == disk.acceptor
        }
        return self.chosenConfiguration?.voter(host.name)?.acceptor == disk.acceptor
    }

    /// Returns whether a host's data directory votes in the newest chosen configuration.
    func isServing(_ host: SimulatedHost) -> Bool {
        let disk = host.disk.durable
        let voter = MembershipCheckerState.VoterState(
            acceptor: disk.acceptor, configuration: self.chosenConfiguration,
            serving: disk.activeConfiguration?.version ?? 1)
        return disk.configuration != nil && voter.isServing
    }

    /// Returns whether the cluster keeps its quorum if a host's disk is permanently lost.
    package func canLose(_ host: Int) -> Bool {
        guard let configuration = self.chosenConfiguration else { return false }
        if self.hasExternalStore {
            return self.store.head?.state != .uploading && self.hasStandby(besides: host)
        }
        let voters = self.hosts.filter { self.isServing($0) && !self.isReplaced($0) }
        let remaining = voters.count { $0.index != host }
        // A proposed reconfiguration may also need the disk.
        let acceptor = self.hosts[host].disk.durable.acceptor
        guard
            !self.checker.proposedSuccessors.contains(where: { next in
                next.voters.contains { $0.acceptor == acceptor }
            })
        else { return false }
        // A reconfiguration that is still being prepared relies on hosts that responded a second
        // ago.
        let isNeededNext = self.hosts.compactMap { $0.node?.value.preparedConfiguration }.contains {
            next in
            let others = next.voters.count { voter in
                voter.acceptor != acceptor
                    && self.hosts.contains { $0.disk.durable.acceptor == voter.acceptor }
            }
            return next.version > configuration.version && others < next.majority
        }
        return !isNeededNext && remaining >= configuration.majority
    }

    /// Returns whether another host has replaced this one or is about to, after which no peer
    /// contacts it.
    private func isReplaced(_ host: SimulatedHost) -> Bool {
        let record = self.chosenHost(host.name)
        return record.map { $0.acceptor != host.disk.durable.acceptor } ?? false
            || self.membershipOperator.pendingJoins.contains {
                $0.key != host.index && $0.value.replaces == host.name
            }
    }

    // MARK: Operator actions

    mutating func stepMembership() {
        guard !self.membershipOperator.isFinished, !self.recovery.isBusy else { return }
        if self.chosenConfiguration == nil {
            self.request(.createCluster(name: Self.clusterName), on: 0)
        }
        for host in self.membershipOperator.pendingJoins.keys.sorted() { self.stepJoin(host) }
        guard !self.haveFaultsEnded else { return self.rejoinRemainingHosts() }
        for _ in 0..<self.drawCount(self.plan.memberChanges) { self.changeMembers() }
    }

    /// Performs the next step of a host's join, or retries the previous step.
    private mutating func stepJoin(_ host: Int) {
        guard var pending = self.membershipOperator.pendingJoins[host] else { return }
        guard self.hosts[host].disk.durable.configuration == nil else {
            self.statistics.admissions += 1
            self.membershipOperator.pendingJoins[host] = nil
            return
        }
        let response = pending.request.flatMap { self.responses[$0] }
        if case .membership(.admitted(let grant)) = response {
            self.request(.join(grant), on: host)
        }
        guard
            pending.request == nil || response != nil
                || self.now - pending.requestedAt > Self.joinTimeout
        else { return }
        if case .membership(.refused(let rejection)) = response { pending.followHint(rejection) }
        let members = self.originalHosts.filter { $0.disk.durable.configuration != nil }
        guard !members.isEmpty, self.canReplace(pending.replaces) else { return }
        pending.requestedAt = self.now
        pending.request = self.request(
            .admit(
                AdmissionRequest(
                    host: self.names[host], acceptor: self.hosts[host].disk.durable.acceptor,
                    address: "\(self.names[host]):7000", replaces: pending.replaces,
                    isWitness: self.settings.hasWitness && !self.hasExternalStore && host == 2)),
            on: self.random.pick(members).index)
        self.membershipOperator.pendingJoins[host] = pending
    }

    /// Returns whether the cluster can do without the vote of `host`, which is lost when the host
    /// is replaced.
    private func canReplace(_ host: HostName?) -> Bool {
        guard let host else { return true }
        return self.indices(of: host).allSatisfy(self.canLose(_:))
    }

    private mutating func changeMembers() {
        let host = self.random.below(self.hosts.count)
        switch self.settings.hasDepartures ? 3 + self.random.below(4) : self.random.below(16) {
        case 0..<5:
            self.join(host, replacing: self.random.chance(0.3) ? self.random.pick(self.names) : nil)
        case 5..<7:
            self.statistics.removals += 1
            self.drawDeparture(of: host)
        case 7 where self.random.chance(0.3):
            let delay = self.random.pick([nil, Duration.seconds(1), .seconds(3)])
            self.request(.setReplacementDelay(delay), on: host)
        case 7..<12: self.changeVoters(on: host)
        case 12 where self.random.chance(0.3):
            self.request(.rebalance(isDryRun: false), on: self.random.below(self.hosts.count))
        case 12:
            let drain = self.random.pick([nil, HostRecord.Drain(until: nil)])
            self.request(
                .drain(self.names[host], drain), on: self.random.below(self.hosts.count))
        case 13..<15:
            guard self.canLose(host) else { return }
            self.loseDisk(host)
            // The machine may rejoin under its name, or another host may replace it.
            if self.random.chance(0.7) { self.join(host, replacing: self.names[host]) }
        default: self.returnLostDisk()
        }
    }

    /// Starts the join of a host that is not in a cluster.
    package mutating func join(_ host: Int, replacing replaced: HostName? = nil) {
        guard self.hosts[host].disk.durable.configuration == nil,
            self.membershipOperator.pendingJoins[host] == nil
        else { return }
        self.membershipOperator.pendingJoins[host] = SimulatedOperator.PendingJoin(
            replaces: replaced)
    }

    /// Asks `member` to admit a data directory as `host`, without making that directory enter the
    /// cluster.
    ///
    /// - Returns: The ID of the request, or `nil` if the member's agent is not running.
    @discardableResult
    package mutating func admit(
        _ directory: AcceptorID, as host: Int, isReplacement: Bool, on member: Int
    ) -> RequestID? {
        let name = self.names[host]
        let admission = AdmissionRequest(
            host: name, acceptor: directory, address: "\(name):7000",
            replaces: isReplacement ? name : nil)
        return self.request(.admit(admission), on: member)
    }

    /// Requests a random number or set of voters.
    ///
    /// The set occasionally includes a host that is not a member.
    private mutating func changeVoters(on host: Int) {
        var names = Set(self.hosts.filter(self.isMember).map(\.name)).sorted()
        if names.isEmpty || self.random.chance(0.1) { names = Set(self.names).sorted() }
        let voterCount = self.random.pick([1, 3, 3, 5, 7].filter { $0 <= names.count })
        while names.count > voterCount { names.remove(at: self.random.below(names.count)) }
        self.request(.setVoters(voterCount, self.random.chance(0.3) ? [] : names), on: host)
    }

    /// Replaces a host's disk with an empty one.
    package mutating func loseDisk(_ host: Int) {
        self.statistics.lostDisks += 1
        // The guard rejects an agent with a different data directory, so it must restart too.
        self.cutPower(host)
        if self.hosts[host].disk.durable.configuration != nil {
            self.membershipOperator.lostDisks.append(
                (self.names[host], self.hosts[host].disk, self.hosts[host].diskFaults))
        }
        self.emptyDisk(host)
        self.restartAll(host)
    }

    /// Starts a new machine with a lost disk, under the disk's original host name.
    package mutating func returnLostDisk() {
        guard !self.membershipOperator.lostDisks.isEmpty, self.hosts.count < Self.hostLimit else {
            return
        }
        let (name, disk, faults) = self.membershipOperator.lostDisks.remove(
            at: self.random.below(self.membershipOperator.lostDisks.count))
        self.statistics.returnedDisks += 1
        let host = self.hosts.count
        self.addLinks(ofHostNamed: name)
        self.addHost(host, disk)
        self.hosts[host].diskFaults = faults
        self.log(host, "host", "starts with an old disk")
    }

    /// Starts a join for every host that is not in a cluster, after the faults have ended.
    private mutating func rejoinRemainingHosts() {
        for host in self.originalHosts where host.node != nil {
            // Without membership changes, only a disk that was rolled back to before `join`
            // rejoins.
            if self.settings.initialMemberCount != nil || self.isInCluster(host) {
                self.join(host.index)
            }
        }
    }
}
