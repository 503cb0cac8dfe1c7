import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// The accidents in which a member refuses a host, or is absent while that host restarts (I83 to I85).
extension Simulation {
    /// Starts a copy of a running host's disk, and possibly takes its refusers away for a while.
    mutating func cloneDisk() {
        // Only the copy of a sole voter needs no other host.
        let original = self.random.chance(0.5) ? 0 : self.random.below(self.hosts.count)
        let members = self.others(than: [original])
        let copy = self.addMachine(
            named: self.names[original], SimulatedDisk(holding: self.hosts[original].disk.durable))
        if self.random.chance(0.5) {
            self.meet([copy])
            self.requireStopped(copy, for: self.lease)
        } else {
            let isRefused = self.run(within: self.lease) { simulation in
                members.contains { simulation.isRefused(copy, by: $0) }
            }
            guard isRefused else { return self.part(from: [copy]) }
            self.run(for: .milliseconds(100) + self.random.duration(upTo: self.lease / 6))
        }
        if self.random.chance(0.7) {
            for host in members { self.cutPower(host) }
            self.requireStopped(copy, for: self.lease * 2)
            if self.random.chance(0.5) {
                self.cutPower(copy)
                self.powerOn(copy)
            }
            self.requireStopped(copy, for: self.lease * 3)
            self.cutPower(copy)
            for host in members { self.powerOn(host) }
        }
        self.part(from: [copy])
    }

    /// Resets a machine, loses a member that has just refused it, and takes the way out.
    mutating func loseRefuser() {
        let host = self.random.below(self.hosts.count)
        let others = self.voters.filter { $0 != host }
        let refuser = others.isEmpty ? 1 : self.random.pick(others)
        self.cutPower(host)
        self.powerOn(host)
        _ = self.run(within: self.lease) { $0.isRefused(host, by: refuser) }
        self.run(for: .milliseconds(100))
        self.cutPower(refuser)
        guard self.isRefused(host, by: refuser) else { return }
        self.requireStopped(host, for: self.lease * 4)
        let rest = self.others(than: [host, refuser])
        if let other = rest.first(where: { self.health(of: $0)?.status.quorum.isAvailable == true })
        {
            self.perform(.remove(self.names[refuser]), on: other)
        } else {
            let voter = self.voters.contains(host) ? host : self.voters.first(where: rest.contains)
            self.perform(.recover(lost: [self.names[refuser]]), on: voter ?? host)
        }
        self.require("the refused host to continue") {
            $0.health(of: host)?.openSession != nil
        }
    }

    /// Resets a machine several times, each time as soon as it is connected again (I84).
    mutating func resetQuickly() {
        let host = self.random.below(self.hosts.count)
        let peer = self.voters.first { $0 != host } ?? 1
        for _ in 0..<4 {
            self.cutPower(host)
            self.powerOn(host)
            let pause = self.random.duration(upTo: self.lease / 12)
            self.require("the connection") {
                $0.reportsClone || $0.hosts[host].node != nil && $0.isConnected(host, to: peer)
            }
            guard !self.reportsClone, !self.run(within: pause, until: \.reportsClone) else {
                return self.checker.fail(.cloneIsProven, "a reset is reported as a clone")
            }
        }
        self.part(from: [])
    }

    /// Restarts an agent just in time, while as many members are down as the quorum allows (I85).
    mutating func restartBesideAbsentMember() {
        let host = self.random.pick(self.voters)
        let absent = self.random.pick(self.others(than: [host]))
        self.cutPower(absent)
        self.run(for: self.lease * 3 + self.random.duration(upTo: self.lease))
        self.require("the failover") { $0.health(of: host)?.status.quorum.isAvailable == true }
        self.killAgent(host)
        self.run(for: self.random.duration(upTo: self.lease / 3))
        self.restartAgent(host)
        self.require("the agent") { $0.hosts[host].connection != nil }
        // A new connection and the first heartbeat take a few round trips.
        let limit = self.settings.plan.delay * 8 + .milliseconds(60)
        let isServing = self.run(within: limit) {
            $0.health(of: host)?.status.votingState == .voting
                && ($0.voters.count > 1 || $0.health(of: host)?.status.quorum.renewsLeases == true)
        }
        guard !isServing else { return }
        self.checker.fail(.restartDoesNotWait, "\(self.names[host]) waits for an absent member")
    }

    private func isRefused(_ host: Int, by member: Int) -> Bool {
        self.connections?.attempts[.init(dialer: host, receiver: member)]?.isAccepted == false
    }

    private mutating func requireStopped(_ host: Int, for duration: Duration) {
        // A copy that was out of reach at first keeps its session, with frozen jobs.
        let sessions = [nil, self.health(of: host)?.openSession]
        let isActive = self.run(within: duration) {
            $0.runsJobs(among: [host]) || !sessions.contains($0.health(of: host)?.openSession)
        }
        guard isActive else { return }
        self.checker.fail(.refusedHostStaysStopped, "a host continues although it was refused")
    }

    private var reportsClone: Bool {
        self.hosts.indices.compactMap(self.health).contains {
            !$0.clonedHosts.isEmpty || !$0.hostsSeeingClone.isEmpty
        }
    }
}
