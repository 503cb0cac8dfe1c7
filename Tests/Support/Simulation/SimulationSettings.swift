import HoldfastCore
package import HoldfastPaxos
package import HoldfastSessions

/// The cluster size, timers, workload and fault plan of a simulation.
package struct SimulationSettings: Sendable {
    package var seed: UInt64
    package var hostCount: Int
    /// The number of hosts that are members at the start of the simulation.
    ///
    /// The other hosts join later, and any host may be removed or replaced. With 1, even `init`
    /// runs under faults. With `nil`, all hosts are members and the membership never changes.
    package var initialMemberCount: Int?
    /// Whether the third host joins as a witness (M18).
    ///
    /// It has no effect on an external store.
    package var hasWitness = false
    /// Whether the last host of a cluster on an external store only runs jobs.
    package var hasWorker = false
    package var keyCount: Int
    /// The number of key-value entries that clients put, get and delete.
    package var entryCount = 0
    /// The fraction of client requests that target key-value entries.
    package var entryRequestFraction = 0.4
    /// Whether the clients of all hosts read, create or delete an entry at the same instant.
    var hasRaces = false
    /// The first lease settings, which also bound the latencies of guards and kills.
    package var lease: LeaseSettings
    /// How often per minute an operator configures one to three times the first lease duration (M19).
    package var leaseChanges = 0.0
    package var plan: FaultPlan
    package internal(set) var engine = Engine.builtin
    /// The duration of fault injection, in virtual time.
    package var faultPhase: Duration
    /// The time after the last fault within which the cluster must converge (I12).
    package var convergencePhase: Duration
    /// Whether hosts have a `vmclock` device, with which a guard detects a pause (S8).
    package var hasVMClock = true
    /// Whether the hypervisor provides a generation counter, with which a clone detects that it is
    /// one (M4).
    package var hasGenerationCounter = false
    /// Whether the simulated resource rejects fencing tokens that are lower than one it has seen
    /// (P12).
    package var checksTokens = true
    /// How long processes execute after a suspension before the kernel's overdue kill takes effect.
    package var killDelayAfterResume = Duration.zero
    /// Whether clients apply jobs with schedules.
    package var hasSchedules = false
    /// Whether operators run, pause and stop a chain of schedules, on hosts whose launches queue.
    package var hasOperators = false
    /// Whether clients add tasks to queues, and agents dispatch them.
    package var hasQueues = false
    /// Whether agents run all controllers, and clients give them work.
    package var hasControllers = false
    /// Whether callers connect to the keys of a stored template.
    package var hasStoredTemplate = false
    /// Whether jobs have hooks, probes, dependencies and bad hosts, and clients move them.
    package var hasSupervision = false
    /// Whether jobs have dependencies, and drains and the loss of a host outlast the other faults.
    package var hasDrains = false
    /// Whether all jobs are services of one pool, which drains, moves and balances compete for.
    package var hasPools = false
    /// Whether an accident gives the cluster a second side, instead of the usual workload and checks.
    package var hasAccident = false
    /// Whether the only changes of the members are `join`, `leave` and `remove`.
    package var hasDepartures = false
    /// Whether clients deploy, roll back and restart an application.
    package var hasDeployments = false
    /// Whether clients rename, move and undo the jobs of sets.
    package var hasSets = false
    /// Whether pipelines and operators work on one set with every kind of job, beside the other workloads.
    package var hasBusiness = false
    /// Whether jobs have floating addresses, on links that fail.
    package var hasAddresses = false
    /// Whether the jobs are instances of one template, which need its turn to move (C32).
    package var hasTemplate = true
    /// Whether some lock holders are never killed (G29), and locks are broken (G28).
    package var hasServers = false
    /// Whether hosts are upgraded to a release that writes unknown fields, and rolled back (P20).
    var hasTwoReleases = false
    /// The only key that the later release makes unreadable, if all hosts are rolled back in the end.
    var abandonedKey: Key?
    /// Whether no host or link fails and no host is drained, which permits stricter checks.
    package var isCalm = false
    /// The workload and the only fault of a cluster whose hosts are far apart, if it is one.
    package var distanceScenario: DistanceScenario?
    /// The only host whose wall clock is stepped, by up to decades, if there is one.
    package var hostWithWrongClock: Int?
    /// Whether a scenario depends on wall clocks that agree.
    package var needsSynchronizedClocks = false
    /// Whether clients also request listings of keys.
    package var listsKeys = false
    /// The maximum number of items that a node processes in one step.
    ///
    /// Random simulations lower this limit and `idleLimit`, so that even a few keys exceed them.
    package var stepLimit = 64
    /// The maximum number of idle registers for which a node keeps state.
    package var idleLimit = 4096
    /// The maximum number of keys whose tokens a guard remembers individually.
    package var rememberedKeyCount = Limits.rememberedKeyCount
    /// The number of tombstones at which nodes start a garbage collection.
    ///
    /// No simulation reaches the default.
    package var tombstoneThreshold = 1000
    /// The minimum interval between tombstone collections.
    ///
    /// No simulation runs as long as the default.
    package var tombstoneGCInterval = Duration.seconds(3600)
    /// How long a voter may be down before a non-voter replaces it (M13).
    package var replacementDelay = Duration.seconds(300)
    /// Whether the trace records a line of text for every event.
    package var recordsTrace = false

    package init(
        seed: UInt64, hostCount: Int, keyCount: Int, lease: LeaseSettings, plan: FaultPlan,
        faultPhase: Duration, convergencePhase: Duration
    ) {
        self.seed = seed
        self.hostCount = hostCount
        self.keyCount = keyCount
        self.lease = lease
        self.plan = plan
        self.faultPhase = faultPhase
        self.convergencePhase = convergencePhase
    }

    /// Whether the wall clocks start within a second of each other, instead of two hours.
    ///
    /// Tasks fall due by the median of the clocks, which jumps when a host goes down.
    var hasSynchronizedClocks: Bool {
        self.needsSynchronizedClocks || self.hasQueues || self.hostWithWrongClock != nil
    }

    /// The share of their usual requests that the clients of queues and templates send.
    var clientActivity: Double { self.hasBusiness ? 0.1 : 1 }

    /// Returns settings whose cluster size, timers and faults are derived from `seed`.
    package static func random(seed: UInt64, faultPhase: Duration = .seconds(60)) -> Self {
        var random = SeededRandom(seed: seed ^ 0x5EED_0F_0A11)
        let hostCount = random.pick([1, 2, 3, 3, 3, 3, 4, 5])
        let keyCount = 1 + random.below(5)
        let leaseDuration = random.pick([
            Duration.seconds(1), .seconds(2), .seconds(6), .seconds(6),
        ])
        var settings = SimulationSettings(
            seed: seed, hostCount: hostCount, keyCount: keyCount,
            lease: .defaults(leaseDuration: leaseDuration), plan: .random(&random),
            faultPhase: faultPhase,
            convergencePhase: .seconds(20) + leaseDuration * 5)
        // These settings use separate generators, so that they do not affect the other random
        // choices.
        var entries = SeededRandom(seed: seed ^ 0xE27_1E5)
        settings.entryCount = entries.pick([0, 2, 2, 4])
        var clones = SeededRandom(seed: seed ^ 0xC0_B1E5)
        if clones.chance(0.2) {
            settings.hasGenerationCounter = true
            settings.plan.clones = Double(1 + clones.below(4)) / 2
        }
        var steps = SeededRandom(seed: seed ^ 0x57E9_5)
        settings.stepLimit = steps.pick([1, 2, 3, 64])
        settings.idleLimit = steps.pick([0, 1, 4, 4096])
        if steps.chance(0.25) { settings.rememberedKeyCount = 2 }
        var links = SeededRandom(seed: seed ^ 0xD157_A2CE)
        if links.chance(0.2) {
            settings.plan.distance = min(.milliseconds(150), leaseDuration / 20)
        }
        return settings
    }

    /// Returns these settings on the given engine, with faults of its store that depend on the seed.
    ///
    /// Settings that already have an external store, or that need several voters, stay as they are.
    package func on(_ engine: Engine) -> Self {
        guard self.engine == .builtin, self.distanceScenario == nil, !self.hasTwoReleases,
            self.hostWithWrongClock == nil || !self.hasWitness
        else { return self }
        var settings = self
        settings.engine = engine
        guard engine != .builtin, !self.isCalm, !self.hasDrains, self.plan != .faultFree else {
            return settings
        }
        var random = SeededRandom(seed: self.seed ^ 0x5702E)
        settings.plan.lateCommits = random.pick([0, 0.002, 0.02])
        settings.plan.lostResponses = random.pick([0, 0.002, 0.02])
        settings.plan.staleReads = random.pick([0, 0.05, 0.3])
        settings.plan.storeCuts = random.pick([0, 1, 4])
        settings.plan.storeOutages = random.pick([0, 1, 4])
        settings.plan.storeDelay = random.pick([
            .milliseconds(1), .milliseconds(3), .milliseconds(15),
        ])
        settings.plan.maximumOutageDuration = self.lease.leaseDuration * random.pick([1, 2])
        settings.plan.slowStores = random.pick([0, 0, 2])
        settings.plan.refusedConnections = random.pick([0, 1, 4])
        return settings
    }

    /// The maximum time for a guard to detect a pause and stop its processes (S8).
    ///
    /// It covers the poll interval, a late wake-up and the kill.
    var pauseDetectionLimit: Duration {
        Self.clockPollInterval(self.lease).scaled(by: 1.1) + self.lease.wakeUpLatency
            + self.lease.killDuration
    }

    /// The maximum time to detect a pause for a guard that is stopped, late or blocked.
    ///
    /// The kernel timer or the next poll occurs by the lease deadline, on a clock that may be
    /// slewed.
    var extendedPauseDetectionLimit: Duration { self.lease.leaseDuration.scaled(by: 1.1) }

    /// Returns the interval at which a guard that supervises processes polls the `vmclock` device.
    static func clockPollInterval(_ lease: LeaseSettings) -> Duration {
        max(lease.wakeUpLatency, .milliseconds(10))
    }

    /// Returns settings without faults or clients, from which scenarios start.
    package static func faultFree(seed: UInt64 = 1, hostCount: Int = 3, keyCount: Int = 1) -> Self {
        SimulationSettings(
            seed: seed, hostCount: hostCount, keyCount: keyCount, lease: .defaults(),
            plan: .faultFree, faultPhase: .seconds(0), convergencePhase: .seconds(60))
    }
}
