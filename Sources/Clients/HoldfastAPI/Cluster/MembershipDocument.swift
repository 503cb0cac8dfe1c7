/// The members and voters of the cluster, returned after a membership change.
public struct MembershipDocument: Codable, Hashable, Sendable {
    /// The name of the cluster.
    ///
    /// It is empty if this host is not in a cluster.
    public var cluster: String
    /// The names of all members, sorted.
    public var hosts: [String]
    /// The names of the voters, sorted.
    public var voters: [String]
    /// The number of voters that the cluster will have once it has enough hosts.
    public var desiredVoterCount: Int
    /// The number of seconds that a voter may be down before a non-voter replaces it.
    ///
    /// It is absent if replacement is disabled.
    public var replaceAfter: Double?
    /// A short, human-readable description of the change.
    public var summary: String
    /// A warning that is present if one more host failure would stop the cluster.
    public var warning: String?
    /// The records that a recovery has put on hold, based on the data of all surviving hosts.
    public var holds: [RecoveryHoldDocument]?

    package init(
        cluster: String, hosts: [String], voters: [String], desiredVoterCount: Int, summary: String
    ) {
        self.cluster = cluster
        self.hosts = hosts
        self.voters = voters
        self.desiredVoterCount = desiredVoterCount
        self.summary = summary
    }

    enum CodingKeys: String, CodingKey {
        case cluster, hosts, voters
        case desiredVoterCount = "desired_voters"
        case summary, warning, holds
        case replaceAfter = "replace_after"
    }
}

/// The job moves that a rebalance makes to spread jobs evenly across the hosts.
public struct RebalancePlanDocument: Codable, Hashable, Sendable {
    /// The move of one job to another host.
    public struct Move: Codable, Hashable, Sendable {
        /// The key of the job.
        public var key: String
        /// The host that runs the job now.
        public var from: String
        /// The host that will run the job.
        public var to: String

        package init(key: String, from: String, to: String) {
            self.key = key
            self.from = from
            self.to = to
        }
    }

    /// The jobs to move.
    ///
    /// The list is empty if the cluster is already balanced.
    public var moves: [Move]

    package init(moves: [Move]) { self.moves = moves }
}
