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
    /// A counter that increases whenever the member list may have changed.
    private(set) var revision: UInt64 = 0
    /// Whether the member list has changed since the node last persisted it.
    var hasChanged = false
    /// The names of the members.
    private(set) var hosts: [HostName] = []
    /// The names of the members that never run a job (M18).
    private(set) var witnesses: Set<HostName> = []
    /// The members whose session is known to be open, except for witnesses, sorted by name.
    private(set) var liveHosts: [PlacementOrder.Candidate] = []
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
    /// Whether the newest version is known to have the voters and the lease duration of its predecessor (M9).
    private var keepsLeases = false
    /// Whether this agent has voted in the predecessor, and `keepsLeases` holds.
    private(set) var hasLeaseTimers = false

    init(settings: NodeSettings, restoring durable: DurableAcceptorState) {
        self.settings = settings
        self.acceptor = durable.acceptor
        let stored = Result {
            (
                try durable.configuration.map { try ClusterConfiguration(bytes: $0) },
                try durable.members.map { try Member.list(bytes: $0) } ?? []
            )
        }
        switch stored {
        case .success(let (configuration, members)):
            (self.configuration, self.members, self.isReadable) = (configuration, members, true)
        case .failure: (self.configuration, self.members, self.isReadable) = (nil, [], false)
        }
        self.activateMembers()
    }

    // MARK: Members

    /// Updates the member list from the learned host and session records.
    ///
    /// - Parameters:
    ///   - hosts: The hosts whose records have changed. The voters are always updated.
    ///   - learner: The chosen records.
    ///   - isReconfiguring: Whether the previous voters may still be asked for their rows (M11).
    mutating func update(_ hosts: [HostName], from learner: Learner, isReconfiguring: Bool) {
        for host in hosts where self.records[host] != learner.hosts[host]?.record {
            self.records[host] = learner.hosts[host]?.record
            self.revision += 1
        }
        let hasChanged = self.updateMembers(hosts, isReconfiguring: isReconfiguring) {
            learner.sessions[$0]?.record.details
        }
        if hasChanged { self.hasChanged = true }
    }

    /// Updates the entries of some hosts and of all voters, and returns whether a member changed.
    ///
    /// A joining host learns one record at a time, so the work must not depend on the other hosts.
    @discardableResult
    private mutating func updateMembers(
        _ hosts: [HostName], isReconfiguring: Bool = true,
        details: (HostName) -> SessionHostMetadata? = { _ in nil }
    ) -> Bool {
        guard let configuration = self.configuration else { return false }
        let lost = configuration.origin?.lost ?? []
        let leaving =
            configuration.voters + (isReconfiguring ? configuration.previousVoters : []) + lost
        let voters = (configuration.voters + configuration.previousVoters + lost).map(\.host)
        let wasEmpty = self.members.isEmpty
        var hasChanged = false
        for host in hosts + voters {
            let index = self.members.position(of: host, by: \.host)
            let before = self.members.dropFirst(index).first.flatMap { $0.host == host ? $0 : nil }
            var member = self.member(host, before: before, leaving: leaving, isFirst: wasEmpty)
            let details = details(host)
            if let known = before, known.acceptor == member?.acceptor {
                if self.records[host] == nil { member?.isWitness = known.isWitness }
                if details == nil, !known.address.isEmpty { member?.address = known.address }
            }
            if let details, !details.address.isEmpty { member?.address = details.address }
            let mayRunJobs = member?.isWitness == false && self.records[host]?.isMember != false
            self.setLive(host, mayRunJobs ? details : nil)
            guard member != before else { continue }
            hasChanged = true
            let range = index..<index + (before == nil ? 0 : 1)
            self.members.replaceSubrange(range, with: member.map { [$0] } ?? [])
            self.hosts.replaceSubrange(range, with: member.map { [$0.host] } ?? [])
            self.acceptors[host] = member?.acceptor
            self.witnesses.remove(host)
            if member?.isWitness == true { self.witnesses.insert(host) }
        }
        if hasChanged { self.revision += 1 }
        return hasChanged
    }

    /// Returns a host's entry according to its record and the configuration.
    private func member(
        _ host: HostName, before: Member?, leaving: [ClusterConfiguration.Voter], isFirst: Bool
    ) -> Member? {
        let record = self.records[host]
        func member(_ voter: ClusterConfiguration.Voter, isLeaving: Bool) -> Member {
            // Falls back to the previous entry until the host's record is learned.
            let key =
                record?.acceptor == voter.acceptor
                ? record?.key : before?.acceptor == voter.acceptor ? before?.key : nil
            return Member(
                host: host, acceptor: voter.acceptor, key: key, address: "", isLeaving: isLeaving)
        }
        var result: Member?
        if let record, record.isMember {
            result = Member(
                host: host, acceptor: record.acceptor, key: record.key, address: record.address)
        } else if record == nil, let voter = self.configuration?.voter(host) {
            // A voter may have been replaced. A host that kept using the old data directory would
            // never learn that.
            result = member(voter, isLeaving: false)
        } else if record == nil, let before {
            // A previous member remains a member until its record is learned.
            result = before
        } else if let voter = leaving.first(where: { $0.host == host }) {
            // After a restart no record is known, but the stored list has every member.
            result = member(voter, isLeaving: record != nil || !isFirst)
        }
        if let record { result?.isWitness = record.isWitness }
        return result
    }

    private mutating func setLive(_ host: HostName, _ details: SessionHostMetadata?) {
        let index = self.liveHosts.position(of: host, by: \.host)
        let count = self.liveHosts.dropFirst(index).first?.host == host ? 1 : 0
        let labels = details?.labels.map { Label(name: $0.name, value: $0.value) }
        self.liveHosts.replaceSubrange(
            index..<index + count, with: labels.map { [.init(host: host, labels: $0)] } ?? [])
    }

    /// Sets the member list that the cluster sent to this host when it joined.
    mutating func setMembers(_ members: [Member]) {
        self.members = members.sorted { $0.host < $1.host }
        guard self.configuration != nil else { return }
        self.indexMembers()
        self.hasChanged = true
    }

    /// Derives the other collections from a new member list.
    private mutating func indexMembers() {
        self.members.sort { $0.host < $1.host }
        self.hosts = self.members.map(\.host)
        self.witnesses = Set(self.members.filter(\.isWitness).map(\.host))
        let acceptors = Dictionary(self.members.map { ($0.host, $0.acceptor) }) { $1 }
        self.acceptors = acceptors
        self.liveHosts.removeAll { acceptors[$0.host] == nil }
        self.revision += 1
    }

    /// Adds the voters to the stored or granted list, once the first configuration is in effect.
    private mutating func activateMembers() {
        guard self.configuration != nil else { return }
        self.indexMembers()
        self.updateMembers(Array(self.records.keys))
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
        let member = self.members.dropFirst(self.members.position(of: host, by: \.host)).first
        return isVoter || member?.host == host && member?.acceptor == acceptor ? .member : .unknown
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
    mutating func adopt(
        _ configuration: ClusterConfiguration, onceWritten number: UInt64, wasVoting: Bool = false
    ) {
        invariant(
            configuration.cluster != self.configuration?.cluster
                || configuration.version > self.newestVersion,
            "M3: a host adopts only newer configurations of its cluster")
        let previous = self.writing?.configuration ?? self.configuration
        self.keepsLeases = previous.map(configuration.keepsLeases(of:)) ?? false
        self.hasLeaseTimers = self.keepsLeases && wasVoting
        self.writing = (configuration, number)
    }

    /// Returns whether heartbeats of `version` and of the current version renew the same leases (M9).
    func sharesLeases(with version: UInt64) -> Bool {
        self.keepsLeases && version <= self.newestVersion
            && min(version, self.configuration?.version ?? 0) >= self.newestVersion - 1
    }

    /// Applies the pending configuration if it is durable after write `number`, and returns whether
    /// it was applied.
    mutating func didWrite(through number: UInt64) -> Bool {
        guard let writing = self.writing, writing.number <= number else { return false }
        if !self.hasSwitchedEarly { self.switchConfiguration(to: writing.configuration) }
        self.writing = nil
        return true
    }

    /// Whether the configuration that is being persisted is already in effect (D6).
    var hasSwitchedEarly: Bool {
        self.isSealing && self.writing?.configuration == self.configuration
    }

    /// Applies a pending configuration of the same cluster before it is durable, and returns whether there was one.
    ///
    /// `isSealing` stays true, so this host neither votes nor serves rows under it yet.
    mutating func switchEarly() -> Bool {
        guard let next = self.writing?.configuration, next.cluster == self.configuration?.cluster,
            !self.hasSwitchedEarly
        else { return false }
        self.switchConfiguration(to: next)
        return true
    }

    private mutating func switchConfiguration(to next: ClusterConfiguration) {
        let isFirst = self.configuration == nil
        self.previousVersion = self.configuration?.version ?? 0
        self.configuration = next
        self.revision += 1
        // For later configurations, the caller invokes `update`, which reports the changes.
        if isFirst { self.activateMembers() }
    }
}

extension Array {
    /// Returns the index of the first element that does not precede `host`, in a sorted array.
    fileprivate func position(of host: HostName, by name: (Element) -> HostName) -> Int {
        self.dropSortedPrefix { name($0) < host }.startIndex
    }
}
