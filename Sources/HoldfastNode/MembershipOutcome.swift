package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords

/// A host that asks to belong to the cluster.
package struct Admission: Hashable, Sendable {
    package var host: HostName
    package var acceptor: AcceptorID
    /// Where it listens.
    package var address: String
    /// The host whose place it takes, which may have the same name.
    package var replaces: HostName?

    package init(
        host: HostName, acceptor: AcceptorID, address: String, replaces: HostName? = nil
    ) {
        self.host = host
        self.acceptor = acceptor
        self.address = address
        self.replaces = replaces
    }
}

/// What a host that joins must know.
package struct Welcome: Hashable, Sendable {
    package var configuration: ClusterConfiguration
    package var members: [Member]

    package init(configuration: ClusterConfiguration, members: [Member]) {
        self.configuration = configuration
        self.members = members
    }
}

/// What became of a question about hosts and votes.
package enum MembershipOutcome: Equatable, Sendable {
    case done(ClusterConfiguration)
    case welcome(Welcome)
    case restored
    /// The services that move to other hosts, or would; none: every host has its share.
    case moves([BalancePlan.Move])
    case refused(MembershipRefusal)
    case unknown
    case noQuorum
}

/// Why hosts and votes stay as they are.
package enum MembershipRefusal: Hashable, Sendable {
    /// This host belongs to this cluster already.
    case belongs(to: String)
    case inNoCluster
    case unknownHost(HostName)
    /// A host of this name, with another data directory, belongs to the cluster.
    case nameTaken(HostName)
    /// It has an earlier release, which could not read the change.
    case isOld(HostName)
    /// It is heard, and so can't be replaced.
    case isAlive(HostName)
    /// This data directory was removed, and is out of date for good.
    case wasRemoved(HostName)
    /// Without the host too few votes would answer.
    case losesMajority(HostName, away: [HostName], have: Int, of: Int)
    /// The last host can't be removed.
    case lastHost(HostName)
    case tooFewHosts(seats: Int, hosts: Int)
    /// The cluster already has `Limits.hostCount` members.
    case tooManyHosts
    /// Another change came first.
    case overtaken(ClusterConfiguration)
    /// This host doesn't know yet who is up; it does in some seconds.
    case hasJustStarted
    /// The recovery must run on this other host, so that no two hosts recover (R12).
    case recoverOn(HostName)
    /// This host has no rows to recover from; `others` have some, the newest first.
    case hasNoData(others: [HostName])
    /// This host's disk has lost writes (D4), so it cannot recover; `others` can.
    case hasForgotten(others: [HostName])
    /// This other host still reaches a majority of the voters.
    case reachesQuorum(HostName)
    /// These members were not named as lost, and do not answer (R12).
    case isSilent([HostName])
    /// A majority answers without the lost ones: nothing needs to be given up.
    case hasMajority(have: Int, of: Int)
    /// The wall clock of this host cannot provide tokens above all earlier ones (R7).
    case wrongClock(RecoveryBase.ClockError)
    /// These hosts have not copied everything in time.
    case notAhead([HostName])
    /// A change of the votes is under way.
    case busy
    /// An earlier `balance` is under way, with so many services to go.
    case balancing(left: Int)
}
