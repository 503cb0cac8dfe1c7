package import HoldfastCore

/// Who votes, and under which lease; every message carries its version (M1).
package struct ClusterConfiguration: Hashable, Sendable {
    package struct Voter: Hashable, Sendable {
        package var host: HostName
        /// The data directory that votes: another one under the same name does not (M4).
        package var acceptor: AcceptorID

        package init(host: HostName, acceptor: AcceptorID) {
            self.host = host
            self.acceptor = acceptor
        }
    }

    /// The cluster that goes on in this one, after its majority was lost (R1).
    package struct Origin: Hashable, Sendable {
        package var cluster: ClusterID
        /// Hosts that were given up: none of them may come back with this data directory.
        package var lost: [Voter]
        /// Every ballot counter, token and session epoch of earlier clusters is below this (R7).
        package var base: UInt64
        /// When the recovery began, by the latest clock that the recovering host knew.
        package var time: WallTime

        package init(cluster: ClusterID, lost: [Voter], base: UInt64, time: WallTime) {
            self.base = base
            self.time = time
            self.cluster = cluster
            self.lost = lost
        }
    }

    package var cluster: ClusterID
    /// What the operator calls it.
    package var name: String
    /// Rises by one with every change of the voters, from 1 on.
    package var version: UInt64
    /// Sorted by host.
    package var voters: [Voter]
    /// T.
    package var term: Duration
    /// How many voters the cluster is to have, as soon as it has as many hosts.
    package var seats: Int
    /// The greatest T that this cluster ever had: a lease may last for so long (M8).
    package var longest: Duration
    /// The voters of the version before, who have the rows (M5); none in version 1.
    package var before: [Voter]
    /// `nil`: the cluster was never recovered.
    package var origin: Origin?
    /// How long a voter may be down before a spare host takes its vote (M13); `nil`: indefinitely.
    package var replacementDelay: Duration? = Self.defaultReplacementDelay

    package static let defaultReplacementDelay = Duration.seconds(300)

    /// The first configuration of a cluster, by default with the seats that it fills.
    package init(
        cluster: ClusterID, name: String, version: UInt64, voters: [Voter], term: Duration,
        seats: Int? = nil
    ) {
        self.cluster = cluster
        self.name = name
        self.version = version
        self.voters = voters
        self.term = term
        self.seats = seats ?? voters.count
        self.longest = term
        self.before = []
    }

    /// The configuration that `holdfast init` creates: one voter, and seats for three.
    ///
    /// The cluster's identity is a hash of its name, its lease term and the random identity of the
    /// founder's data directory, so two clusters never share one.
    package static func first(
        name: String, founder: Voter, term: Duration
    ) -> ClusterConfiguration {
        let whole = "\(name);\(term.wholeNanoseconds);\(founder.host)=\(founder.acceptor)"
        let cluster = ClusterID(
            high: StableHash.of("cluster-high", whole), low: StableHash.of("cluster-low", whole))
        return ClusterConfiguration(
            cluster: cluster, name: name, version: 1, voters: [founder], term: term, seats: 3)
    }

    /// The configuration that follows this one, with these voters (M1).
    package func next(voters: [Voter], seats: Int) -> ClusterConfiguration {
        var next = self
        next.version += 1
        next.voters = voters.sorted { $0.host < $1.host }
        next.seats = seats
        next.before = self.voters
        return next
    }

    /// The configuration with which one voter goes on alone, after a majority was lost (R1).
    ///
    /// - Parameters:
    ///   - voter: Who has what is left.
    ///   - lost: The hosts that were given up.
    ///   - nonce: Fresh random bits: two recoveries of one cluster are two clusters.
    ///   - base: See `Origin.base`.
    ///   - time: See `Origin.time`.
    /// - Returns: The first configuration of the new cluster.
    package func recovered(
        by voter: Voter, without lost: [Voter], nonce: Nonce, base: UInt64, time: WallTime
    ) -> ClusterConfiguration {
        var next = self
        let text = "\(self.cluster) \(voter.acceptor) \(nonce)"
        next.cluster = ClusterID(
            high: StableHash.of("recovered-high", text), low: StableHash.of("recovered-low", text))
        // The lost ones may have had newer versions.
        next.version += 1000
        next.voters = [voter]
        next.before = []
        next.origin = Origin(
            cluster: self.cluster, lost: lost.sorted { $0.host < $1.host }, base: base, time: time)
        return next
    }

    /// Whether this is the first configuration of a recovered or restored cluster.
    package var isRecovered: Bool { self.origin != nil && self.before.isEmpty }

    package var majority: Int { self.voters.count / 2 + 1 }

    package func voter(_ host: HostName) -> Voter? { self.voters.first { $0.host == host } }

    /// Whether an acceptor has rows for the voters of this version (M5).
    ///
    /// - Parameters:
    ///   - voter: The acceptor.
    ///   - version: The one that it began with last.
    /// - Returns: Whether it votes under this version, or did so under the one before.
    package func isSource(_ voter: Voter, serving version: UInt64) -> Bool {
        // mutant m5SourceHasVoted: self.voters.contains(voter) || self.before.contains(voter)
        version == self.version && self.voters.contains(voter)
            || version + 1 == self.version && self.before.contains(voter)
    }
}
