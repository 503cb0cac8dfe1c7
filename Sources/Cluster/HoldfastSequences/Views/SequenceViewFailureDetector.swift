import HoldfastCore
import HoldfastPaxos

/// Detects which peers a host can reach, and selects the leader of its sequence view (N9).
///
/// Time is measured in this host's own heartbeats. A host that was suspended has sent none, so it
/// does not consider its peers failed when it resumes.
struct SequenceViewFailureDetector: Hashable, Sendable {
    struct Peer: Hashable, Sendable {
        var incarnation: UInt64
        /// The sequence number of the peer's latest heartbeat.
        var number: UInt64
        var heartbeatCount: UInt64
        /// The hash of the peer's member list.
        var membersHash: UInt64
        /// The latest heartbeat count of this host that the peer has echoed.
        var echoed: UInt64?
        var leader: HostName?
        var promised: Ballot?
    }

    /// The number of heartbeat intervals without an echo after which a peer counts as unreachable.
    static let timeoutHeartbeats: UInt64 = 5

    let host: HostName
    let incarnation: UInt64
    var members: [HostName] = [] {
        didSet { self.membersHash = StableHash.of(self.members.map(\.text).joined(separator: ",")) }
    }
    private(set) var membersHash: UInt64 = 0
    private let initialHeartbeatCount: UInt64
    private(set) var heartbeatCount: UInt64
    private(set) var peers: [HostName: Peer] = [:]

    init(host: HostName, incarnation: UInt64, initialHeartbeatCount: UInt64) {
        self.host = host
        self.incarnation = incarnation
        self.initialHeartbeatCount = initialHeartbeatCount
        self.heartbeatCount = initialHeartbeatCount
    }

    mutating func advance() { self.heartbeatCount += 1 }

    /// Records a peer's heartbeat, unless a newer one has already arrived.
    mutating func record(_ heartbeat: SequenceViewHeartbeat, from host: HostName) {
        // mutant n9ReachableBothWays: self.heartbeatCount
        let echo = heartbeat.echo
        let echoed = echo.flatMap {
            (self.initialHeartbeatCount...self.heartbeatCount).contains($0) ? $0 : nil
        }
        let existing = self.peers[host]
        if let existing, existing.incarnation == heartbeat.incarnation {
            guard heartbeat.number > existing.number else { return }
        } else if let before = existing?.echoed, let echoed, echoed < before {
            // The heartbeat comes from an earlier incarnation of the peer.
            return
        }
        let older = existing?.incarnation == heartbeat.incarnation ? existing?.echoed : nil
        self.peers[host] = Peer(
            incarnation: heartbeat.incarnation, number: heartbeat.number,
            heartbeatCount: heartbeat.heartbeatCount,
            membersHash: heartbeat.membersHash, echoed: echoed ?? older, leader: heartbeat.leader,
            promised: heartbeat.promised)
    }

    /// Returns whether this host and `host` have recently received each other's heartbeats (N9).
    func isReachable(_ host: HostName) -> Bool {
        guard let echoed = self.peers[host]?.echoed else { return false }
        return self.heartbeatCount - echoed <= Self.timeoutHeartbeats
    }

    /// The other hosts that this host can reach, in name order.
    var reachablePeers: [HostName] {
        self.members.filter { $0 != self.host && self.isReachable($0) }
    }

    /// The leader to follow: the first reachable leader in name order, or this host if it sorts
    /// earlier.
    ///
    /// Mutually reachable hosts therefore follow the same leader. A host that reaches only some of
    /// its peers always has a leader, because it can lead itself.
    var leader: HostName? {
        let reachable = self.reachablePeers
        // mutant n9FollowsOnlyLeaders: reachable.first
        let first = reachable.first { self.peers[$0]?.leader == $0 }
        if let first, first < self.host { return first }
        // A host that has just started waits before it leads, because its peers may not have heard
        // it yet.
        let waited = self.heartbeatCount - self.initialHeartbeatCount
        // Hosts that wake together (N13) leave the lead to the first of them.
        if reachable.contains(where: { $0 < self.host && self.peers[$0]?.leader == nil }) {
            return waited > 2 * Self.timeoutHeartbeats ? self.host : nil
        }
        let hasWaited = waited > Self.timeoutHeartbeats
        return hasWaited || reachable.count + 1 == self.members.count ? self.host : nil
    }

    /// This host and the reachable hosts that follow it, in name order.
    var followers: [HostName] {
        self.members.filter { host in
            host == self.host || self.isReachable(host) && self.peers[host]?.leader == self.host
        }
    }

    /// Returns whether `hosts` are all members of the cluster and all have the same member list
    /// (N11).
    func includesAllHosts(_ hosts: [HostName]) -> Bool {
        hosts == self.members
            && hosts.allSatisfy {
                $0 == self.host || self.peers[$0]?.membersHash == self.membersHash
            }
    }

    /// Whether a reachable peer follows another leader.
    ///
    /// Such a peer may receive numbers that this host does not know about. It will follow this host
    /// once it learns that this host leads.
    var hasPeerWithOtherLeader: Bool {
        self.reachablePeers.contains { host in
            guard let leader = self.peers[host]?.leader else { return false }
            return leader != self.host
        }
    }

    /// The highest ballot counter that any peer has reported as promised.
    var highestCounter: UInt64 { self.peers.values.map { $0.promised?.counter ?? 0 }.max() ?? 0 }
}
