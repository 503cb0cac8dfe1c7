package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// The settings that a node is started with.
package struct NodeSettings: Sendable {
    package var host: HostName
    /// 64 random bits that identify this agent process.
    ///
    /// They form the second part of its ballots (P2).
    package var incarnation: UInt64
    package var labels: [Label]
    /// The address at which this agent listens, which it publishes in its session record.
    package var address: String
    /// The software version of this agent, which it publishes in its session record.
    package var release = ""
    /// The time zone of this machine unless it is UTC, which the agent publishes in its session record.
    package var timeZone: String?
    /// The user of jobs that specify none, for error messages.
    package var defaultJobUser: String?
    /// The lease settings of the host configuration.
    let configuredLease: LeaseSettings
    /// The configured lease settings, scaled to the cluster's lease duration (M19).
    package private(set) var lease: LeaseSettings
    /// The engine that the driver can reach, on which this host also creates a cluster.
    package var engine = Engine.builtin
    /// The maximum duration of a user request.
    ///
    /// A request that times out reports no quorum or an unknown outcome.
    package var requestTimeout: Duration = .seconds(5)
    /// The maximum number of keys or timers that one step processes.
    ///
    /// The next step processes the rest.
    ///
    /// A full step takes one or two milliseconds, and can delay a heartbeat by that much.
    package var stepLimit = 64
    /// The maximum number of idle registers for which the proposer keeps prepared ballots and
    /// counters (P6, P7).
    ///
    /// The acceptor keeps up to twice as many promises for registers that have no record (P3).
    package var idleRegisterLimit = 4096
    package var lockQuota = LockQuota()
    /// Whether a guard that runs as root takes jobs only if it has cgroups (G33).
    package var needsCgroupsForJobs = false
    /// Whether a process that is already running gets a lock only if it gets a cgroup (G33).
    package var needsCgroupsForLocks = false
    /// The number of tombstones above which a garbage collection is due (X1).
    ///
    /// `tombstoneGCInterval` is the minimum time between collections, unless there are thousands.
    package var tombstoneGCThreshold = 1000
    package var tombstoneGCInterval = Duration.seconds(3600)
    /// The voter replacement delay of a cluster that this host creates (M13).
    package var initialReplacementDelay = ClusterConfiguration.defaultReplacementDelay
    /// The generation of the virtual machine that this host runs in, or `nil` if clones cannot be
    /// detected.
    package var vmGeneration: VMGeneration?

    package init(
        host: HostName, incarnation: UInt64, labels: [Label], address: String,
        lease: LeaseSettings
    ) {
        self.host = host
        self.incarnation = incarnation
        self.labels = labels
        self.address = address
        self.configuredLease = lease
        self.lease = lease
    }

    mutating func useLeaseDuration(of configuration: ClusterConfiguration) {
        self.lease = self.configuredLease.scaled(to: configuration.leaseDuration)
    }
}
