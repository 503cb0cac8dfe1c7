import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// The connections between agents, for simulations in which a handshake can be refused.
struct SimulatedConnections: Sendable {
    struct Link: Hashable, Sendable {
        let dialer: Int
        let receiver: Int
    }

    struct Attempt: Sendable {
        /// The incarnations of both agents.
        let incarnations: [UInt64]
        let time: VirtualTime
        let isAccepted: Bool
    }

    /// A peer's name, as one agent process knows it.
    struct Name: Hashable, Sendable {
        let process: UInt64
        let peer: HostName
    }

    var claims: [Name: PeerNameClaim] = [:]
    /// The processes that have ended without closing their connections.
    var vanished: Set<UInt64> = []
    /// The latest handshake on each link.
    var attempts: [Link: Attempt] = [:]
    /// The machine at whose address the peers expect each data directory.
    var homes: [AcceptorID: Int] = [:]
}

/// Delivers messages only after a handshake, which follows `handleHello` in `PeerNetwork.swift` (M20, M21).
extension Simulation {
    private static let redialInterval = Duration.milliseconds(500)

    /// Lets every agent dial the members to which it is not connected.
    mutating func dialMembers() {
        for host in self.hosts.indices where self.connections != nil {
            let directory = self.hosts[host].disk.durable.acceptor
            if self.connections?.homes[directory] == nil {
                self.connections?.homes[directory] = host
            }
            guard let node = self.hosts[host].node else { continue }
            for name in node.value.standingPeers?.sorted() ?? node.value.hosts
            where name != self.names[host] {
                _ = self.connect(host, to: name)
            }
        }
    }

    /// Returns the machine to which a host is connected under a name, after a handshake if one is due.
    mutating func connect(_ dialer: Int, to name: HostName) -> Int? {
        guard let member = self.member(name, of: dialer) else { return nil }
        // A hello tells its receiver the sender's address.
        let caller = self.indices(of: name).first { self.isConnected($0, to: dialer) }
        guard let receiver = caller ?? self.connections?.homes[member.acceptor] else { return nil }
        if self.isConnected(dialer, to: receiver) { return receiver }
        let link = SimulatedConnections.Link(dialer: dialer, receiver: receiver)
        let incarnations = [dialer, receiver].map { self.hosts[$0].agentIncarnation }
        let isDue = self.connections?.attempts[link].map {
            $0.isAccepted || $0.incarnations != incarnations
                || self.now - $0.time >= Self.redialInterval
        }
        guard isDue ?? true, self.hosts[receiver].node != nil, self.isReachable(dialer, receiver)
        else { return nil }
        let isAccepted = self.shakeHands(dialer, receiver, expecting: member)
        self.connections?.attempts[link] = .init(
            incarnations: incarnations, time: self.now, isAccepted: isAccepted)
        return isAccepted ? receiver : nil
    }

    /// Records that a frame of a connected host arrives, unless the link is cut.
    mutating func recordFrame(from dialer: Int, to receiver: Int) {
        guard self.isReachable(dialer, receiver) else { return }
        let (name, now) = (self.name(of: dialer, at: receiver), self.now - .zero)
        self.connections?.claims[name]?.didReceiveFrame(atNanoseconds: now.wholeNanoseconds)
    }

    /// Leaves the connections of an agent open at its peers, as a loss of power does.
    mutating func abandonConnections(of host: Int) {
        let process = self.process(on: host)
        self.connections?.vanished.insert(process)
    }

    private func process(on host: Int) -> UInt64 {
        UInt64(host) << 32 | self.hosts[host].agentIncarnation
    }

    private func name(of dialer: Int, at receiver: Int) -> SimulatedConnections.Name {
        .init(process: self.process(on: receiver), peer: self.names[dialer])
    }

    private mutating func admit(_ dialer: Int, at receiver: Int) -> PeerNameClaim.Verdict {
        let name = self.name(of: dialer, at: receiver)
        var claim = self.connections?.claims[name] ?? PeerNameClaim()
        if let holder = claim.holder, self.connections?.vanished.contains(holder) == false,
            !self.isConnected(Int(holder >> 32), to: receiver)
        {
            claim.didClose()
        }
        let verdict = claim.admit(
            self.process(on: dialer), silence: self.settings.lease.heartbeatInterval * 3,
            atNanoseconds: (self.now - .zero).wholeNanoseconds)
        self.connections?.claims[name] = claim
        return verdict
    }

    private func member(_ name: HostName, of host: Int) -> Member? {
        self.hosts[host].node?.value.members.first { $0.host == name }
    }

    private func knows(_ host: Int, _ other: Int) -> Bool {
        self.member(self.names[other], of: host)?.acceptor
            == self.hosts[other].disk.durable.acceptor
    }

    private func isReachable(_ first: Int, _ second: Int) -> Bool {
        [(first, second), (second, first)].allSatisfy {
            self.cutUntil[$0 * self.names.count + $1] <= self.now
        }
    }

    func isConnected(_ dialer: Int, to receiver: Int) -> Bool {
        guard let attempt = self.connections?.attempts[.init(dialer: dialer, receiver: receiver)]
        else { return false }
        return attempt.isAccepted
            && attempt.incarnations == [dialer, receiver].map { self.hosts[$0].agentIncarnation }
            && self.connections?.claims[self.name(of: dialer, at: receiver)]?.holder
                == self.process(on: dialer)
            && self.knows(dialer, receiver) && self.knows(receiver, dialer)
    }

    private mutating func shakeHands(_ dialer: Int, _ receiver: Int, expecting member: Member)
        -> Bool
    {
        guard let local = self.hosts[dialer].node?.value.clusterSummary,
            let node = self.hosts[receiver].node
        else { return false }
        let (name, directory) = (self.names[dialer], self.hosts[dialer].disk.durable.acceptor)
        let hasKey = self.hosts[receiver].disk.durable.acceptor == member.acceptor
        let refusal: HandshakeEvent.Refusal
        if !self.knows(receiver, dialer) {
            refusal = node.value.hasRetired(directory, of: name) ? .removed : .unknown
        } else if !hasKey {
            return false
        } else {
            switch self.admit(dialer, at: receiver) {
            case .accepted:
                self.report(.accepted(by: member.host), to: dialer)
                return true
            case .inUse: refusal = .nameInUse
            case .cloned: refusal = .cloned
            }
        }
        self.statistics.refusedHandshakes += 1
        self.log(dialer, "net", "is refused by \(member.host): \(refusal)")
        let remote = node.value.clusterSummary(for: local)
        if remote != nil { self.report(.refusedDialer(refusal, name, local), to: receiver) }
        self.report(.refused(hasKey ? refusal : .unknown, by: member.host, remote), to: dialer)
        return false
    }

    private mutating func report(_ event: HandshakeEvent, to host: Int) {
        self.queue.add(
            .agentReceives(host, incarnation: self.hosts[host].agentIncarnation, .handshake(event)),
            at: self.now + .microseconds(100))
    }
}
