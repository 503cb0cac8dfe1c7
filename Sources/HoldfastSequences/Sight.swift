import HoldfastCore
import HoldfastPaxos

/// Whom a host sees, and whom it follows.
///
/// Time is counted in beats: a host that stood still doesn't take the others for gone when it wakes,
/// since it has not called them meanwhile.
struct Sight: Hashable, Sendable {
    struct Peer: Hashable, Sendable {
        var life: UInt64
        /// Of the newest hello.
        var number: UInt64
        var beat: UInt64
        /// Of its list of members.
        var membersHash: UInt64
        /// The newest beat of this host that it has heard.
        var echoed: UInt64?
        var leader: HostName?
        var promised: Ballot?
    }

    /// How many beats may go by until an answer to one is missed.
    static let timeout: UInt64 = 5

    let host: HostName
    let life: UInt64
    var members: [HostName] = [] {
        didSet { self.membersHash = StableHash.of(self.members.map(\.text).joined(separator: ",")) }
    }
    private(set) var membersHash: UInt64 = 0
    private let firstBeat: UInt64
    private(set) var beat: UInt64
    private(set) var peers: [HostName: Peer] = [:]

    init(host: HostName, life: UInt64, firstBeat: UInt64) {
        self.host = host
        self.life = life
        self.firstBeat = firstBeat
        self.beat = firstBeat
    }

    mutating func nextBeat() { self.beat += 1 }

    /// Takes in what another host says, unless it has said something newer.
    mutating func hear(_ hello: Hello, from host: HostName) {
        // mutant n9BothWays: self.beat
        let echo = hello.echoes.first { $0.host == self.host }?.beat
        let echoed = echo.flatMap { (self.firstBeat...self.beat).contains($0) ? $0 : nil }
        let known = self.peers[host]
        if let known, known.life == hello.life {
            guard hello.number > known.number else { return }
        } else if let before = known?.echoed, let echoed, echoed < before {
            // From an earlier run of its process.
            return
        }
        let older = known?.life == hello.life ? known?.echoed : nil
        self.peers[host] = Peer(
            life: hello.life, number: hello.number, beat: hello.beat,
            membersHash: hello.members, echoed: echoed ?? older, leader: hello.leader,
            promised: hello.promised)
    }

    var echoes: [Hello.Echo] {
        self.members.compactMap { host in
            self.peers[host].map { Hello.Echo(host: host, beat: $0.beat) }
        }
    }

    /// Whether this host hears another one and is heard by it (N9).
    func sees(_ host: HostName) -> Bool {
        guard let echoed = self.peers[host]?.echoed else { return false }
        return self.beat - echoed <= Self.timeout
    }

    /// The other hosts that it sees, in order.
    var visible: [HostName] { self.members.filter { $0 != self.host && self.sees($0) } }

    /// Whom to follow: the first of the hosts that lead, if this one doesn't come before it.
    ///
    /// So hosts that see each other follow one, and one that sees only a part of them is never
    /// without a leader: it leads itself.
    var leader: HostName? {
        let visible = self.visible
        // mutant n9LeaderLeads: visible.first
        let first = visible.first { self.peers[$0]?.leader == $0 }
        if let first, first < self.host { return first }
        // Who has just started may not have been heard yet.
        let hasWaited = self.beat - self.firstBeat > Self.timeout
        return hasWaited || visible.count + 1 == self.members.count ? self.host : nil
    }

    /// The hosts that follow this one, and itself, in order.
    var followers: [HostName] {
        self.members.filter { host in
            host == self.host || self.sees(host) && self.peers[host]?.leader == self.host
        }
    }

    /// Whether these are all hosts of the cluster, and each of them thinks so (N11).
    func isWhole(_ hosts: [HostName]) -> Bool {
        hosts == self.members
            && hosts.allSatisfy {
                $0 == self.host || self.peers[$0]?.membersHash == self.membersHash
            }
    }

    /// Whether a host that it sees follows another one: it may be given numbers of which this one
    /// doesn't know, and will follow this one as soon as it has heard that it leads.
    var hasStrangers: Bool {
        self.visible.contains { host in
            guard let leader = self.peers[host]?.leader else { return false }
            return leader != self.host
        }
    }

    /// The highest counter of a ballot that any host has promised.
    var highestCounter: UInt64 { self.peers.values.map { $0.promised?.counter ?? 0 }.max() ?? 0 }
}
