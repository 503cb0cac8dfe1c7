package import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The commands `leave`, `leave --destroy` and `remove`, and the checks of their outcomes (M22).
extension Simulation {
    /// Runs a command on a host, sometimes together with another one or with a fault of the guard.
    mutating func drawDeparture(of host: Int) {
        let leaves = self.random.chance(self.settings.hasDepartures ? 0.8 : 0.5)
        let caller = leaves ? host : self.random.below(self.hosts.count)
        self.depart(leaves ? .leave : .remove(self.names[host]), on: caller)
        let other: Departure? = self.random.pick([
            nil, nil, nil, .leave, .destroy(Self.clusterName), .destroy("other"),
            .remove(self.random.pick(self.names)),
        ])
        if let other {
            self.depart(other, on: caller, after: self.random.duration(upTo: .seconds(1)))
        }
        switch self.random.below(8) {
        // The host that inherits a vote leaves while it prepares for that.
        case 2..<5:
            let heir = self.random.below(self.hosts.count)
            self.depart(.leave, on: heir, after: self.random.duration(upTo: .milliseconds(1200)))
        case 0: self.disconnectGuard(caller)
        case 1:
            self.stopGuard(
                caller, for: self.random.duration(upTo: self.settings.lease.leaseDuration))
        default: break
        }
    }

    package mutating func depart(
        _ departure: Departure, on host: Int, after delay: Duration = .zero
    ) {
        self.log(host, "client", "runs \(departure) in \(delay)")
        let bytes = (0..<16).map { _ in UInt8(self.random.below(256)) }
        let work = ControllerOperation.depart(departure, revocation: bytes, isRemoved: false)
        self.queue.add(
            .controllerEvent(host, incarnation: self.hosts[host].agentIncarnation, .submit(work)),
            at: self.now + delay)
    }

    /// Checks an outcome, and lets an agent that has left restart a moment later (I82).
    mutating func finish(_ departure: Departure, _ outcome: Departure.Outcome, on host: Int) {
        let name = self.names[host]
        switch (outcome, departure) {
        case (.removed, .remove(let removed)):
            let versions = self.checker.registers[.host(removed)]?.versions ?? []
            let isRemoved = versions.contains {
                (try? HostRecord(bytes: $0.value))?.isMember == false
            }
            // The successor of a replaced host can have its name.
            if !isRemoved, removed != name || self.isMember(self.hosts[host]) {
                self.checker.fail(.departureIsComplete, "\(removed) was never removed")
            }
        case (.left(let disposal), _):
            self.statistics.departures += 1
            if self.hosts[host].connection != nil, self.hosts[host].guardProcess?.liveCount ?? 0 > 0
            {
                self.checker.fail(.departureIsComplete, "\(name) has left, and still has a process")
            }
            if disposal == .delete, self.isMember(self.hosts[host]) || self.isNeeded(host) {
                self.checker.fail(
                    .departureIsComplete,
                    "\(name) deletes data that \(self.chosenConfiguration.map { "\($0)" } ?? "") needs"
                )
            }
            // The other checks assume that the cluster lasts, so the disk refuses to end it.
            let isEmptied =
                disposal == .delete || !self.isMember(self.hosts[host]) && !self.isNeeded(host)
            self.queue.add(
                .controllerEvent(
                    host, incarnation: self.hosts[host].agentIncarnation,
                    .restart(isEmptied: isEmptied)),
                at: self.now + .milliseconds(100))
        default: break
        }
    }

    /// Returns whether the newest voters have no majority without the rows of a host.
    private func isNeeded(_ host: Int) -> Bool {
        guard let configuration = self.chosenConfiguration else { return false }
        let voter = ClusterConfiguration.Voter(
            host: self.names[host], acceptor: self.hosts[host].disk.durable.acceptor)
        if configuration.voters.contains(voter) { return true }
        return !self.hasExternalStore && configuration.previousVoters.contains(voter)
            && self.checker.membership.servedBeforeLoss != configuration
            && self.hosts.count(where: self.isServing) < configuration.majority
    }

    /// Checks that an agent that gives up leaving has asked its present guard to retire the session.
    mutating func checkRelease(on host: Int) {
        let machine = self.hosts[host]
        guard !machine.isHung, machine.connection != nil,
            case .serving(let epoch, _)? = machine.node?.value.status(
                at: machine.clock.read(at: self.now)
            ).session,
            machine.lastRetirement.map({ $0 != (machine.connectionCount, epoch) }) ?? true
        else { return }
        self.checker.fail(
            .departureIsComplete, "\(machine.name) has not tried to release its session")
    }

    /// Restarts an agent that has left, while its guard keeps running.
    mutating func restartAfterLeaving(_ host: Int, isEmptied: Bool) {
        self.killAgent(host)
        if isEmptied { self.emptyDisk(host) }
        if self.hosts[host].isGuardStopped {
            self.hosts[host].absentGuard = self.hosts[host].guardIncarnation
        }
        self.restartAgent(host)
    }

    /// Requires an outcome of every command, however long the guard or the quorum was away (I82).
    mutating func requireDeparturesEnded() {
        for (host, agent) in self.controllers.agents.sorted(by: { $0.key < $1.key }) {
            if self.settings.hasDepartures, self.violation == nil, self.isMember(self.hosts[host]),
                self.chosenSession(of: host)?.isOpen != true,
                agent.cache.health.status.quorum.isAvailable
            {
                self.checker.fail(
                    .departureIsComplete, "\(self.names[host]) has stayed without a session")
            }
            for case .depart(let departure, _, _) in agent.pending.values
            where self.violation == nil {
                self.checker.fail(
                    .departureIsComplete, "\(departure) never ends on \(self.names[host])")
            }
        }
    }
}
