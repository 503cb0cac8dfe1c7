package import HoldfastCore

/// The voters and the lease duration of a cluster.
///
/// Every peer message carries the version of the sender's configuration (M1).
package struct ClusterConfiguration: StoredRecord, Hashable, Sendable {
    /// A voting host, identified by its name and its data directory.
    package struct Voter: Hashable, Sendable {
        package var host: HostName
        /// The data directory that casts the vote.
        ///
        /// Another directory with the same host name does not count as this voter (M4).
        package var acceptor: AcceptorID

        package init(host: HostName, acceptor: AcceptorID) {
            self.host = host
            self.acceptor = acceptor
        }
    }

    /// Describes the cluster from which this cluster was recovered after the loss of a majority
    /// (R1).
    package struct RecoveryOrigin: Hashable, Sendable {
        package var cluster: ClusterID
        /// The hosts that were declared lost.
        ///
        /// None of them may rejoin with the same data directory.
        package var lost: [Voter]
        /// An upper bound on all ballot counters, fencing tokens and session epochs of earlier
        /// clusters (R7).
        package var base: UInt64
        /// The time at which the recovery started, by the latest clock that the recovering host
        /// knew.
        package var time: WallTime

        package init(cluster: ClusterID, lost: [Voter], base: UInt64, time: WallTime) {
            self.base = base
            self.time = time
            self.cluster = cluster
            self.lost = lost
        }
    }

    private struct Fields: Hashable, Sendable {
        var cluster: ClusterID
        var name: String
        var version: UInt64
        var voters: [Voter]
        var leaseDuration: Duration
        var desiredVoterCount: Int
        var longestLeaseDuration: Duration
        var previousVoters: [Voter]
        var origin: RecoveryOrigin?
        var replacementDelay: Duration?
        var engine = Engine.builtin
        var areVotersNamed = false
        var unknownFields = UnknownFields()
    }

    /// The fields, as the only element of an array, which serves as a copy-on-write box.
    ///
    /// The node reads its configuration several times for each message, and each read copies it.
    private var storage: [Fields]

    package var cluster: ClusterID {
        get { self.storage[0].cluster }
        set { self.storage[0].cluster = newValue }
    }
    /// The operator-chosen name of the cluster.
    package var name: String {
        get { self.storage[0].name }
        set { self.storage[0].name = newValue }
    }
    /// The configuration version, which starts at 1 and increases by one with each reconfiguration.
    package var version: UInt64 {
        get { self.storage[0].version }
        set { self.storage[0].version = newValue }
    }
    /// The voters, sorted by host name.
    package var voters: [Voter] {
        get { self.storage[0].voters }
        set { self.storage[0].voters = newValue }
    }
    /// The lease duration (T).
    package var leaseDuration: Duration {
        get { self.storage[0].leaseDuration }
        set { self.storage[0].leaseDuration = newValue }
    }
    /// The number of voters that the cluster should have once it has enough hosts.
    package var desiredVoterCount: Int {
        get { self.storage[0].desiredVoterCount }
        set { self.storage[0].desiredVoterCount = newValue }
    }
    /// An upper bound on the duration of every outstanding lease (M8, M19).
    package var longestLeaseDuration: Duration {
        get { self.storage[0].longestLeaseDuration }
        set { self.storage[0].longestLeaseDuration = newValue }
    }
    /// The voters of the previous version, which are the sources of state transfer (M5).
    ///
    /// Version 1 has none.
    package var previousVoters: [Voter] {
        get { self.storage[0].previousVoters }
        set { self.storage[0].previousVoters = newValue }
    }
    /// The recovery that created this cluster, or `nil` if the cluster was never recovered.
    package var origin: RecoveryOrigin? {
        get { self.storage[0].origin }
        set { self.storage[0].origin = newValue }
    }
    /// How long a voter may be down before a non-voter replaces it (M13).
    ///
    /// If `nil`, voters are never replaced automatically.
    package var replacementDelay: Duration? {
        get { self.storage[0].replacementDelay }
        set { self.storage[0].replacementDelay = newValue }
    }
    package var engine: Engine {
        get { self.storage[0].engine }
        set { self.storage[0].engine = newValue }
    }
    /// Whether an operator has chosen these voters by name, so that no vote moves to another zone (M13).
    package var areVotersNamed: Bool {
        get { self.storage[0].areVotersNamed }
        set { self.storage[0].areVotersNamed = newValue }
    }
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields: UnknownFields {
        get { self.storage[0].unknownFields }
        set { self.storage[0].unknownFields = newValue }
    }

    package static let defaultReplacementDelay = Duration.seconds(300)

    /// Creates a configuration without a predecessor.
    ///
    /// The desired number of voters defaults to the size of `voters`.
    package init(
        cluster: ClusterID, name: String, version: UInt64, voters: [Voter], leaseDuration: Duration,
        desiredVoterCount: Int? = nil
    ) {
        self.storage = [
            Fields(
                cluster: cluster, name: name, version: version, voters: voters,
                leaseDuration: leaseDuration, desiredVoterCount: desiredVoterCount ?? voters.count,
                longestLeaseDuration: leaseDuration, previousVoters: [], origin: nil,
                replacementDelay: Self.defaultReplacementDelay)
        ]
    }

    /// Returns the configuration that `holdfast init` creates, with one voter and a target of
    /// three.
    ///
    /// The cluster ID is a hash of the name, the lease duration and the random identity of the
    /// founder's data directory, so two clusters never share an ID.
    package static func initial(
        name: String, founder: Voter, leaseDuration: Duration
    ) -> ClusterConfiguration {
        let hashInput =
            "\(name);\(leaseDuration.wholeNanoseconds);\(founder.host)=\(founder.acceptor)"
        let cluster = ClusterID(
            high: StableHash.of("cluster-high", hashInput),
            low: StableHash.of("cluster-low", hashInput))
        return ClusterConfiguration(
            cluster: cluster, name: name, version: 1, voters: [founder],
            leaseDuration: leaseDuration, desiredVoterCount: 3)
    }

    /// Returns the successor of this configuration, with the given voters (M1).
    package func next(voters: [Voter], desiredVoterCount: Int) -> ClusterConfiguration {
        var next = self
        next.version += 1
        next.voters = voters.sorted { $0.host < $1.host }
        next.desiredVoterCount = desiredVoterCount
        next.previousVoters = self.voters
        next.areVotersNamed = self.areVotersNamed && next.voters == self.voters
        return next
    }

    /// Returns the successor of this configuration, with the same voters and another lease duration (M19).
    package func next(leaseDuration: Duration) -> ClusterConfiguration {
        var next = self.next(voters: self.voters, desiredVoterCount: self.desiredVoterCount)
        next.leaseDuration = leaseDuration
        // mutant m19BoundCoversBothDurations: leaseDuration
        let longest = max(self.longestLeaseDuration, leaseDuration)
        next.longestLeaseDuration = longest
        return next
    }

    /// Returns the successor of this configuration once every longer lease has ended, or else `nil` (M19).
    ///
    /// `activeTime` is how long the caller has voted with the current lease duration.
    package func nextWithoutLongerLeases(activeFor activeTime: Duration) -> ClusterConfiguration? {
        guard self.longestLeaseDuration > self.leaseDuration,
            // mutant m19LongerLeasesHaveEnded: true
            activeTime >= self.longestLeaseDuration
        else { return nil }
        var next = self.next(leaseDuration: self.leaseDuration)
        next.longestLeaseDuration = self.leaseDuration
        return next
    }

    /// Returns the configuration in which one voter continues alone after the loss of a majority
    /// (R1).
    ///
    /// - Parameters:
    ///   - voter: The recovering host, which has the surviving data.
    ///   - lost: The hosts that were declared lost.
    ///   - nonce: Fresh random bits, so that two recoveries of one cluster create distinct
    ///     clusters.
    ///   - base: An upper bound on the counters of all earlier clusters (R7).
    ///   - time: The time at which the recovery started.
    /// - Returns: The first configuration of the new cluster.
    package func recovered(
        by voter: Voter, without lost: [Voter], nonce: Nonce, base: UInt64, time: WallTime
    ) -> ClusterConfiguration {
        var next = self
        let text = "\(self.cluster) \(voter.acceptor) \(nonce)"
        next.cluster = ClusterID(
            high: StableHash.of("recovered-high", text), low: StableHash.of("recovered-low", text))
        // The lost hosts may have reached later versions.
        next.version += 1000
        next.voters = [voter]
        next.previousVoters = []
        next.areVotersNamed = false
        next.origin = RecoveryOrigin(
            cluster: self.cluster, lost: lost.sorted { $0.host < $1.host }, base: base, time: time)
        return next
    }

    /// Returns whether this configuration directly follows `previous`, with its voters and lease duration (M9).
    package func keepsLeases(of previous: ClusterConfiguration) -> Bool {
        // mutant m9NoVersionIsSkipped: true
        let isNext = self.version == previous.version &+ 1
        // mutant m9SameLeaseDuration: true
        let hasSameDuration = self.leaseDuration == previous.leaseDuration
        return isNext && hasSameDuration && self.cluster == previous.cluster
            && self.voters == previous.voters
    }

    /// Whether this is the first configuration of a recovered or restored cluster.
    package var isRecovered: Bool { self.origin != nil && self.previousVoters.isEmpty }

    package var majority: Int { self.voters.count / 2 + 1 }

    package func voter(_ host: HostName) -> Voter? { self.voters.first { $0.host == host } }

    /// Returns whether an acceptor is a valid source of state transfer for the voters of this
    /// version (M5).
    ///
    /// - Parameters:
    ///   - voter: The acceptor to check.
    ///   - version: The configuration version that the acceptor last activated.
    /// - Returns: `true` if the acceptor votes in this version or voted in the previous one.
    package func isTransferSource(_ voter: Voter, activeVersion version: UInt64) -> Bool {
        // mutant m5SourceHasVoted: self.voters.contains(voter) || self.previousVoters.contains(voter)
        version == self.version && self.voters.contains(voter)
            || version + 1 == self.version && self.previousVoters.contains(voter)
    }
}
