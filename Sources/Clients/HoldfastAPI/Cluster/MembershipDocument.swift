/// The members and voters of the cluster, returned after a membership change.
package struct MembershipDocument: Codable, Hashable, Sendable {
    /// The name of the cluster.
    ///
    /// It is empty if this host is not in a cluster.
    package var cluster: String
    /// The names of all members, sorted.
    package var hosts: [String]
    /// The names of the voters, sorted.
    package var voters: [String]
    /// The number of voters that the cluster will have once it has enough hosts.
    package var desiredVoterCount: Int
    /// The number of seconds that a voter may be down before a non-voter replaces it.
    ///
    /// It is absent if replacement is disabled.
    package var replaceAfter: Double?
    /// A short, human-readable description of the change.
    package var summary: String
    /// A warning that is present if one more host failure would stop the cluster.
    package var warning: String?
    /// The records that a recovery has put on hold, based on the data of all surviving hosts.
    package var holds: [RecoveryHoldDocument]?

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
package struct RebalancePlanDocument: Codable, Hashable, Sendable {
    /// The move of one job to another host.
    package struct Move: Codable, Hashable, Sendable {
        /// The key of the job.
        package var key: String
        /// The host that runs the job now.
        package var from: String
        /// The host that will run the job.
        package var to: String

        package init(key: String, from: String, to: String) {
            self.key = key
            self.from = from
            self.to = to
        }
    }

    /// The jobs to move.
    ///
    /// The list is empty if the cluster is already balanced.
    package var moves: [Move]

    package init(moves: [Move]) { self.moves = moves }
}
