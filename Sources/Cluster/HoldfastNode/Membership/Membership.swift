import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The configuration and the members of the cluster that this host belongs to.
struct Membership: Sendable {
    /// The membership status of a data directory that sends messages under a host name (M4).
    enum Status: Equatable, Sendable {
        case member
        /// The host was removed.
        ///
        /// It continues to vote until another host takes its slot, and does nothing else.
        case leaving
        /// The host was removed at the given cluster time.
        case removed(WallTime)
        case unknown
    }

    private let settings: NodeSettings
    /// The ID of the local data directory, which identifies this host as a voter.
    let acceptor: AcceptorID
    private(set) var configuration: ClusterConfiguration?
    /// All hosts that are members or still vote, including this host, sorted by name.
    private(set) var members: [Member]
    /// A counter that increases whenever the member list is rebuilt.
    private(set) var revision: UInt64 = 0
    /// The names of the members.
    private(set) var hosts: [HostName] = []
    /// The names of the members that never run a job (M18).
    private(set) var witnesses: Set<HostName> = []
    private var acceptors: [HostName: AcceptorID] = [:]
    /// The chosen host records that this host has learned.
    private var records: [HostName: HostRecord] = [:]
    /// Whether this release can decode the stored configuration.
    let isReadable: Bool

    /// The configuration that is being persisted.
    ///
    /// It takes effect once the write is durable.
    private var writing: (configuration: ClusterConfiguration, number: UInt64)?
    /// The configuration version that this host knew before the current one.
    private var previousVersion: UInt64 = 0

    init(settings: NodeSettings, restoring durable: DurableAcceptorState) {
        self.settings = settings
        self.acceptor = durable.acceptor
        self.configuration = durable.configuration.flatMap {
            try? ClusterConfiguration(bytes: $0)
        }
        self.isReadable = durable.configuration == nil || self.configuration != nil
        self.members = durable.members.flatMap { try? Member.list(bytes: $0) } ?? []
        self.rebuildMembers([:])
    }

    /// The reason why this host must not run with its stored configuration, if there is one.
    var failure: FatalNodeError? {
        guard let configuration = self.configuration else { return nil }
        // Voters wait for the lease duration T before they expire a session. A host with a
        // different T could keep running after that (S7).
        guard configuration.leaseDuration == self.settings.lease.leaseDuration else {
            return .changedConfiguration(
                "lease.term was \(configuration.leaseDuration.inSeconds) s")
        }
        return nil
    }

    // MARK: Members

    /// Updates the member list from the learned host and session records.
    ///
    /// - Parameters:
    ///   - records: The host records that are known to be chosen.
    ///   - sessions: The newest session record of each host.
    ///   - isReconfiguring: Whether the previous voters may still be asked for their rows (M11).
    /// - Returns: The write that persists the member list, if the list has changed.
    mutating func update(
        _ records: [HostName: HostRecord], _ sessions: [HostName: SessionRecord],
        isReconfiguring: Bool
    ) -> [DurableAcceptorWrite] {
        self.records = records
        let before = self.members
        self.rebuildMembers(
            sessions.compactMapValues { $0.details?.address }, isReconfiguring: isReconfiguring)
        guard self.members != before, self.configuration != nil else { return [] }
        return [.members(Member.bytes(of: self.members))]
    }

    private mutating func rebuildMembers(
        _ addresses: [HostName: String], isReconfiguring: Bool = true
    ) {
        guard let configuration = self.configuration else { return }
        let before = Dictionary(self.members.map { ($0.host, $0) }) { first, _ in first }
        // Falls back to the previous member list until the host's record is learned.
        func key(of voter: ClusterConfiguration.Voter) -> Identifier128? {
            if let record = self.records[voter.host], record.acceptor == voter.acceptor {
                return record.key
            }
            return before[voter.host].flatMap { $0.acceptor == voter.acceptor ? $0.key : nil }
        }
        // A previous member remains a member until its record is learned.
        var members = before.filter { self.records[$0.key] == nil }
        for (host, record) in self.records where record.isMember {
            members[host] = Member(
                host: host, acceptor: record.acceptor, key: record.key, address: record.address)
        }
        // A voter may have been replaced. A host that kept using the old data directory would never
        // learn that.
        for voter in configuration.voters where self.records[voter.host] == nil {
            members[voter.host] = Member(
                host: voter.host, acceptor: voter.acceptor, key: key(of: voter), address: "")
        }
        let leaving =
            configuration.voters + (isReconfiguring ? configuration.previousVoters : [])
            + (configuration.origin?.lost ?? [])
        for voter in leaving where members[voter.host] == nil {
            members[voter.host] = Member(
                host: voter.host, acceptor: voter.acceptor, key: key(of: voter), address: "",
                // After a restart no record is known, but the stored list has every member.
                isLeaving: self.records[voter.host] != nil || !before.isEmpty)
        }
        for (host, member) in members {
            let known = before[host].flatMap { $0.acceptor == member.acceptor ? $0 : nil }
            members[host]?.isWitness = self.records[host]?.isWitness ?? known?.isWitness ?? false
            guard let address = addresses[host] ?? known?.address, !address.isEmpty else {
                continue
            }
            members[host]?.address = address
        }
        self.members = members.values.sorted { $0.host < $1.host }
        self.revision += 1
        self.hosts = self.members.map(\.host)
        self.witnesses = Set(self.members.filter(\.isWitness).map(\.host))
        self.acceptors = members.mapValues(\.acceptor)
    }

    /// Sets the member list that the cluster sent to this host when it joined.
    mutating func setMembers(_ members: [Member]) {
        self.members = members.sorted { $0.host < $1.host }
    }

    /// Whether this host is joining a cluster whose configuration is not durable yet.
    var isJoining: Bool { self.configuration == nil && self.writing != nil }

    /// Returns the membership status of the given data directory under the name `host`.
    func status(of host: HostName, _ acceptor: AcceptorID) -> Status {
        let isVoter = self.configuration?.voter(host)?.acceptor == acceptor
        if let record = self.records[host] {
            if record.acceptor == acceptor, record.isMember { return .member }
            return isVoter ? .leaving : .removed(record.since)
        }
        let isKnown =
            isVoter || self.members.contains { $0.host == host && $0.acceptor == acceptor }
        return isKnown ? .member : .unknown
    }

    /// Returns whether this data directory has no vote and was removed, or was declared lost in a
    /// recovery.
    func isPermanentlyRemoved(_ host: HostName, _ acceptor: AcceptorID) -> Bool {
        let voterSlot = ClusterConfiguration.Voter(host: host, acceptor: acceptor)
        guard let configuration = self.configuration, !configuration.voters.contains(voterSlot)
        else {
            return false
        }
        if configuration.origin?.lost.contains(voterSlot) == true { return true }
        return self.records[host].map { $0.acceptor == acceptor && !$0.isMember } ?? false
    }

    /// Returns the chosen record of a host, if this host has learned it.
    func record(of host: HostName) -> HostRecord? { self.records[host] }

    /// Returns the data directory that represents a host.
    func acceptor(of host: HostName) -> AcceptorID? { self.acceptors[host] }

    // MARK: The next configuration

    /// Whether tombstones may have been collected since the previous version that this host knew.
    ///
    /// Only a reconfiguration to the same voters collects them (X1).
    var mayHaveCollectedTombstones: Bool {
        guard let configuration = self.configuration else { return false }
        return configuration.previousVoters == configuration.voters
            || configuration.previousVoters.isEmpty
            || configuration.version > self.previousVersion + 1
    }

    /// The newest configuration version that this host knows, including one that is not durable
    /// yet.
    var newestVersion: UInt64 {
        max(self.configuration?.version ?? 0, self.writing?.configuration.version ?? 0)
    }

    /// Whether a newer configuration is being persisted.
    ///
    /// This host no longer responds under the current one (M4).
    var isSealing: Bool { self.configuration != nil && self.writing != nil }

    /// Makes a configuration take effect once write `number` is durable.
    mutating func adopt(_ configuration: ClusterConfiguration, onceWritten number: UInt64) {
        invariant(
            configuration.cluster != self.configuration?.cluster
                || configuration.version > self.newestVersion,
            "M3: a host adopts only newer configurations of its cluster")
        self.writing = (configuration, number)
    }

    /// Applies the pending configuration if it is durable after write `number`, and returns whether
    /// it was applied.
    mutating func didWrite(through number: UInt64) -> Bool {
        guard let writing = self.writing, writing.number <= number else { return false }
        self.writing = nil
        let isFirst = self.configuration == nil
        self.previousVersion = self.configuration?.version ?? 0
        self.configuration = writing.configuration
        // For later configurations, the caller invokes `update`, which reports the changes.
        if isFirst { self.rebuildMembers([:]) }
        return true
    }
}
