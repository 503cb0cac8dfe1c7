package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords

/// A host's request to be admitted to the cluster.
package struct AdmissionRequest: Hashable, Sendable {
    package var host: HostName
    package var acceptor: AcceptorID
    /// The address at which the joining host listens.
    package var address: String
    /// The member that the joining host replaces.
    ///
    /// It may have the same name.
    package var replaces: HostName?
    /// Whether the host asks to be a witness (M18).
    ///
    /// A host that replaces a witness becomes one in any case.
    package var isWitness: Bool

    package init(
        host: HostName, acceptor: AcceptorID, address: String, replaces: HostName? = nil,
        isWitness: Bool = false
    ) {
        self.host = host
        self.acceptor = acceptor
        self.address = address
        self.replaces = replaces
        self.isWitness = isWitness
    }
}

/// The cluster state that an admitted host needs in order to join.
package struct JoinGrant: Hashable, Sendable {
    package var configuration: ClusterConfiguration
    package var members: [Member]

    package init(configuration: ClusterConfiguration, members: [Member]) {
        self.configuration = configuration
        self.members = members
    }
}

/// The result of a request that concerns the cluster's members or voters.
package enum MembershipOutcome: Equatable, Sendable {
    case done(ClusterConfiguration)
    case admitted(JoinGrant)
    case restored
    /// The services that a rebalance moves, or would move in a dry run.
    ///
    /// The list is empty if the cluster is balanced.
    case moves([ServiceRebalancePlan.Move])
    case refused(MembershipRefusal)
    case unknown
    case noQuorum
}

/// The reason why a membership, voter, recovery or rebalance request was rejected.
package enum MembershipRefusal: Hashable, Sendable {
    /// This host is already a member of the named cluster.
    case alreadyMember(of: String)
    case notInCluster
    case unknownHost(HostName)
    /// A member with this name and a different data directory already exists.
    case nameTaken(HostName)
    /// This release cannot decode a record that the request would have to rewrite (P20).
    case unreadableRecord(RegisterID)
    /// The given host is reachable, so it cannot be replaced or declared lost.
    case hostIsAlive(HostName)
    /// The host's data directory was removed from the cluster and can never be readmitted.
    case wasRemoved(HostName)
    /// Too few voters would be reachable without the given host.
    case losesMajority(HostName, down: [HostName], reachable: Int, of: Int)
    /// The last host of a cluster cannot be removed.
    case lastHost(HostName)
    /// The given host is the only one that is not a witness.
    case lastServer(HostName)
    /// The given host is a witness, so it can neither accept jobs nor be the sole voter (M18).
    case isWitness(HostName)
    /// A witness has no use, because the hosts of a cluster on an external store do not vote.
    case needsNoWitness(Engine)
    case tooFewHosts(voters: Int, hosts: Int)
    /// A host that would remain a voter sends messages to this host, but does not respond to it.
    case notResponding(HostName, to: HostName)
    /// The cluster already has `Limits.hostCount` members.
    case tooManyHosts
    /// A concurrent reconfiguration was chosen first.
    case superseded(ClusterConfiguration)
    /// This host has just started, and needs a few seconds to learn which hosts are up.
    case hasJustStarted
    /// The recovery must be started on the given host, so that only one host recovers (R12).
    case recoverOn(HostName)
    /// This host has no rows to recover from.
    ///
    /// `others` lists the hosts that have rows, newest first.
    case hasNoData(others: [HostName])
    /// This host cannot recover because its disk has lost writes (D4).
    ///
    /// `others` lists the hosts that can.
    case amnesic(others: [HostName])
    /// The given host still reaches a majority of the voters.
    case reachesQuorum(HostName)
    /// The given members were not declared lost and do not respond (R12).
    case unreachableMembers([HostName])
    /// A majority responds without the lost hosts, so no recovery is needed.
    case hasMajority(reachable: Int, of: Int)
    /// This host's wall clock cannot provide fencing tokens above all earlier ones (R7).
    case wrongClock(RecoveryCounterBase.ClockError)
    /// The given hosts did not finish prefetching the rows in time.
    case notCaughtUp([HostName])
    /// Another reconfiguration is in progress.
    case busy
    /// An earlier rebalance is in progress, with `remaining` services left to move.
    case rebalancing(remaining: Int)
    /// The request concerns the number of voters, but an external store has exactly one.
    case voterIsAutomatic(Engine)
    /// The given host is the voter, and no other host reaches the external store.
    case noStandby(HostName, Engine)
    /// The external store cannot be used for a new or recovered cluster.
    case store(Engine, StoreHealth.Problem)
    /// The external store has lost nothing, so no recovery is needed.
    case storeIsIntact(Engine)
}
