import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The configuration of the cluster that this host belongs to, and the members of that cluster.
struct Membership: Sendable {
    /// What somebody is who speaks for a host of the cluster (M4).
    enum Standing: Equatable, Sendable {
        case member
        /// It votes until another voter has its seat, and does nothing else any more.
        case leaving
        /// By the cluster's time.
        case removed(WallTime)
        case stranger
    }

    private let settings: NodeSettings
    /// The data directory of this host, as a voter.
    let acceptor: AcceptorID
    private(set) var configuration: ClusterConfiguration?
    /// Everybody who belongs to the cluster or still votes in it, this host included, by name.
    private(set) var members: [Member]
    /// The names of the members.
    private(set) var hosts: [HostName] = []
    private var acceptors: [HostName: AcceptorID] = [:]
    /// What is known to be chosen about hosts.
    private var records: [HostName: HostRecord] = [:]
    /// Whether this version understands the configuration that the disk holds.
    let isReadable: Bool

    /// The configuration that is being written; it counts once it is durable.
    private var writing: (configuration: ClusterConfiguration, number: UInt64)?
    /// The version that was known before the present one.
    private var lastVersion: UInt64 = 0

    init(settings: NodeSettings, restoring durable: DurableState) {
        self.settings = settings
        self.acceptor = durable.acceptor
        self.configuration = durable.configuration.flatMap {
            try? ClusterConfiguration(bytes: $0)
        }
        self.isReadable = durable.configuration == nil || self.configuration != nil
        self.members = durable.members.flatMap { try? Member.list(bytes: $0) } ?? []
        self.listMembers([:])
    }

    /// Why this host must not go on with the configuration that its disk holds.
    var failure: NodeFailure? {
        guard let configuration = self.configuration else { return nil }
        // Voters wait for T before they give a host up; with another one it would run on (S7).
        guard configuration.term == self.settings.lease.term else {
            return .changedConfiguration("lease.term was \(configuration.term.inSeconds) s")
        }
        return nil
    }

    // MARK: Members

    /// Takes in what is known of hosts.
    ///
    /// - Parameters:
    ///   - records: Of hosts, as far as they are known to be chosen.
    ///   - sessions: The newest of each host.
    ///   - isChanging: Whether the voters before may still be asked for their rows (M11).
    /// - Returns: What to write down, if the members are others than before.
    mutating func learn(
        _ records: [HostName: HostRecord], _ sessions: [HostName: SessionRecord],
        isChanging: Bool
    ) -> [DurableWrite] {
        self.records = records
        let before = self.members
        self.listMembers(
            sessions.compactMapValues { $0.details?.address }, isChanging: isChanging)
        guard self.members != before, self.configuration != nil else { return [] }
        return [.members(Member.bytes(of: self.members))]
    }

    private mutating func listMembers(
        _ addresses: [HostName: String], isChanging: Bool = true
    ) {
        guard let configuration = self.configuration else { return }
        let before = Dictionary(uniqueKeysWithValues: self.members.map { ($0.host, $0) })
        // What is known of a host until its record is.
        func key(of voter: ClusterConfiguration.Voter) -> Identifier128? {
            if let record = self.records[voter.host], record.acceptor == voter.acceptor {
                return record.key
            }
            return before[voter.host].flatMap { $0.acceptor == voter.acceptor ? $0.key : nil }
        }
        // Until its record is known, who belonged to the cluster before still does.
        var members = before.filter { self.records[$0.key] == nil }
        for (host, record) in self.records where record.isMember {
            members[host] = Member(
                host: host, acceptor: record.acceptor, key: record.key, address: record.address)
        }
        // A voter may have been replaced since: whoever went on with the old one would never hear of it.
        for voter in configuration.voters where self.records[voter.host] == nil {
            members[voter.host] = Member(
                host: voter.host, acceptor: voter.acceptor, key: key(of: voter), address: "")
        }
        let leaving =
            configuration.voters + (isChanging ? configuration.before : [])
            + (configuration.origin?.lost ?? [])
        for voter in leaving where members[voter.host] == nil {
            members[voter.host] = Member(
                host: voter.host, acceptor: voter.acceptor, key: key(of: voter), address: "",
                // After a restart no record is known, but the stored list has every member.
                isLeaving: self.records[voter.host] != nil || !before.isEmpty)
        }
        for (host, member) in members {
            let known = before[host].flatMap { $0.acceptor == member.acceptor ? $0.address : nil }
            guard let address = addresses[host] ?? known, !address.isEmpty else { continue }
            members[host]?.address = address
        }
        self.members = members.values.sorted { $0.host < $1.host }
        self.hosts = self.members.map(\.host)
        self.acceptors = members.mapValues(\.acceptor)
    }

    /// Takes the members that the cluster has named to a host that enters it.
    mutating func enter(_ members: [Member]) {
        self.members = members.sorted { $0.host < $1.host }
    }

    /// Whether this host has begun to enter a cluster, which is not on disk yet.
    var isEntering: Bool { self.configuration == nil && self.writing != nil }

    /// What a host is that speaks with this data directory.
    func standing(of host: HostName, _ acceptor: AcceptorID) -> Standing {
        let votes = self.configuration?.voter(host)?.acceptor == acceptor
        if let record = self.records[host] {
            if record.acceptor == acceptor, record.isMember { return .member }
            return votes ? .leaving : .removed(record.since)
        }
        let isKnown = votes || self.members.contains { $0.host == host && $0.acceptor == acceptor }
        return isKnown ? .member : .stranger
    }

    /// Whether this very data directory was removed, or lost with a majority, and has no vote left.
    func isGivenUp(_ host: HostName, _ acceptor: AcceptorID) -> Bool {
        let seat = ClusterConfiguration.Voter(host: host, acceptor: acceptor)
        guard let configuration = self.configuration, !configuration.voters.contains(seat) else {
            return false
        }
        if configuration.origin?.lost.contains(seat) == true { return true }
        return self.records[host].map { $0.acceptor == acceptor && !$0.isMember } ?? false
    }

    /// The record of a host, if it is known.
    func record(of host: HostName) -> HostRecord? { self.records[host] }

    /// The data directory that speaks for a host.
    func acceptor(of host: HostName) -> AcceptorID? { self.acceptors[host] }

    // MARK: The next configuration

    /// Whether deleted records may have been forgotten since this host last knew the newest version:
    /// only a change to the same voters leaves any out (X1).
    var mayHaveSwept: Bool {
        guard let configuration = self.configuration else { return false }
        return configuration.before == configuration.voters || configuration.before.isEmpty
            || configuration.version > self.lastVersion + 1
    }

    /// The newest version that this host knows, also while it is being written down.
    var newestVersion: UInt64 {
        max(self.configuration?.version ?? 0, self.writing?.configuration.version ?? 0)
    }

    /// Whether a newer configuration is being written down: the one before counts no longer (M4).
    var isSealing: Bool { self.configuration != nil && self.writing != nil }

    /// Has a configuration count once this write is durable.
    mutating func adopt(_ configuration: ClusterConfiguration, onceWritten number: UInt64) {
        self.writing = (configuration, number)
    }

    /// - Returns: Whether this host belongs to the cluster from now on.
    mutating func didWrite(through number: UInt64) -> Bool {
        guard let writing = self.writing, writing.number <= number else { return false }
        self.writing = nil
        let isFirst = self.configuration == nil
        self.lastVersion = self.configuration?.version ?? 0
        self.configuration = writing.configuration
        // Later ones are followed by `learn`, which tells what has changed.
        if isFirst { self.listMembers([:]) }
        return true
    }
}
