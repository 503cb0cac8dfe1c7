import HoldfastCore

/// A predefined mix of faults and workload that stresses one part of the protocol.
///
/// The raw values are the arguments of `holdfast-simulate --profile`.
package enum FaultProfile: String, CaseIterable, Sendable {
    /// A random mix of faults that is derived from the seed.
    case mixed
    /// Many clients contend for one key, and the network loses, duplicates and delays messages.
    case crowd
    /// The faults of `crowd`, with agents that crash and restart within milliseconds.
    case crashes
    /// Temporary one-way and two-way network partitions.
    case partitions
    /// Guards die, stop, shut down and lose their agents, and job processes ignore signals.
    case guards
    /// Disks are rolled back while their agents are down, under a moderate client load.
    case forgetful
    /// Jobs tick every few seconds, while hosts crash, links fail and wall clocks are stepped.
    case schedules
    /// Operators run a chain of schedules by hand and open maintenance windows, during long outages.
    case ticks
    /// Two pipelines rename, move, split, retry and undo the jobs of their sets.
    case sets
    /// Every feature at once: sets, schedules, chains, windows, queues, pools, templates, drains, restores and releases.
    case together
    /// Clients write bound entries, while agents crash and the network is partitioned.
    case entries
    /// Many processes contend for locks, while hosts and agents fail and restart.
    case locks
    /// Several dispatchers run queued tasks, while hosts, guards and agents die.
    case queues
    /// The faults of `queues`, while all controllers run and clients give them conflicting work.
    case controllers
    /// Jobs have hooks, probes, dependencies and bad hosts, while clients move them and hosts fail.
    case supervision
    /// Hosts join, are removed and are replaced, and the voters change, in addition to other
    /// faults.
    case members
    /// An operator takes backups, and recovers or restores the cluster after it loses a majority.
    case recovery
    /// An external store is slow, is down or loses its last commits, in a cluster without other faults.
    case stores
    /// An external store is often down, while hosts are partitioned, restart and become standbys.
    case outages
    /// Healthy hosts are up to 150 ms apart on narrow links, while clients share keys and write bursts.
    case distance
    /// One wall clock of two servers, or of two with a witness, is wrong, while agents restart.
    case clocks
    /// Most hosts are drained and one is off, while jobs with dependencies and tasks are due.
    case drains
    /// Drains, moves and balances compete for a pool whose instances fail on some hosts.
    case pools
    /// Good and bad releases are deployed and rolled back at once, while hosts fail or the cluster is recovered.
    case deployments
    /// Jobs have floating addresses on links that flap, alone or while jobs change and hosts fail.
    case addresses
    /// The faults of `locks`, while some holders are never killed, and an operator breaks locks.
    case servers
    /// An operator changes the lease duration, while hosts are partitioned and agents restart.
    case durations
    /// Hosts are upgraded and rolled back, while the later release writes unknown fields into all records.
    case releases
    /// All hosts race to create deleted entries and locks, while tombstones are collected every second.
    case collections
    /// Callers connect to the keys of a stored template that an operator changes, with the faults of `queues`.
    case templates
    /// A host is reverted, cloned, rebuilt, revived or restored, so that the cluster has a second side.
    case twins
    /// Voters, non-voters and witnesses keep leaving and joining, on both kinds of engine.
    case departures
    /// Partitions, with kills that take effect too late.
    ///
    /// This breaks an assumption, so violations are expected.
    case undying

    package func settings(seed: UInt64) -> SimulationSettings {
        switch self {
        case .mixed: return .random(seed: seed)
        case .crowd: return Self.short(seed, keys: 1, Self.crowd(_:))
        case .crashes: return Self.short(seed, keys: 1, Self.crashes(_:))
        case .partitions: return Self.short(seed, keys: 2, Self.partitions(_:))
        case .guards: return Self.short(seed, keys: 2, Self.guards(_:))
        case .forgetful: return Self.short(seed, keys: 2, Self.forgetful(_:))
        case .schedules:
            var settings = Self.short(seed, keys: 2, Self.schedules(_:))
            settings.hasSchedules = true
            settings.listsKeys = seed % 4 == 0
            return settings
        case .ticks:
            var settings = Self.short(seed, keys: 3, Self.ticks(_:))
            (settings.hasOperators, settings.hasTemplate) = (true, false)
            (settings.needsSynchronizedClocks, settings.lease) = (true, .defaults())
            (settings.faultPhase, settings.convergencePhase) = (.seconds(260), .seconds(70))
            return settings
        case .entries:
            var settings = Self.short(seed, keys: 1, Self.entries(_:))
            settings.entryCount = 3
            settings.entryRequestFraction = 0.8
            return settings
        case .locks: return Self.short(seed, keys: 1, Self.locks(_:))
        case .servers:
            var settings = Self.short(seed, keys: 1, Self.locks(_:))
            settings.hasServers = true
            return settings
        case .queues:
            var settings = Self.short(seed, keys: 1, Self.queues(_:))
            settings.hasQueues = true
            return settings
        case .controllers:
            var settings = Self.short(seed, keys: 1, Self.queues(_:))
            (settings.hasQueues, settings.hasControllers) = (true, true)
            // Alerts to one recipient are 30 seconds apart.
            (settings.faultPhase, settings.convergencePhase) = (.seconds(40), .seconds(50))
            return settings
        case .templates:
            var settings = Self.short(seed, keys: 1, Self.queues(_:))
            (settings.hasStoredTemplate, settings.convergencePhase) = (true, .seconds(45))
            (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(4))
            // The last of four hosts is a non-voter.
            if seed % 2 == 1 { settings.hostCount = 4 }
            return settings
        case .supervision: return Self.supervision(seed)
        case .members: return Self.members(seed)
        case .departures:
            var settings = Self.members(seed)
            (settings.hasDepartures, settings.initialMemberCount) = (true, settings.hostCount)
            (settings.plan.memberChanges, settings.hasWitness) = (0.7, seed % 3 == 1)
            if seed % 3 == 2 { settings.engine = .etcd }
            return settings
        case .recovery: return Self.recovery(seed)
        case .stores: return Self.stores(seed)
        case .outages: return Self.outages(seed)
        case .distance: return Self.distance(seed)
        case .clocks: return Self.clocks(seed)
        case .drains: return Self.drains(seed)
        case .pools:
            var settings = Self.supervision(seed)
            (settings.hasPools, settings.hasSchedules, settings.keyCount) = (
                true, false, 2 + Int(seed % 5) / 2
            )
            (settings.hasWitness, settings.faultPhase) = (seed % 8 == 1, .seconds(50))
            settings.plan.requests = seed % 7 < 3 ? 0.5 : 1.5
            settings.hasTemplate = seed % 11 < 8
            return settings
        case .deployments: return Self.deployments(seed)
        case .sets:
            var settings = Self.short(
                seed, keys: 1, seed % 3 == 0 ? { _ in } : Self.supervision(_:))
            (settings.faultPhase, settings.convergencePhase) = (.seconds(30), .seconds(10))
            (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(2))
            (settings.hasSets, settings.plan.ignoredStopSignals) = (true, 0.5)
            if seed % 9 == 4 { (settings.plan.loss, settings.plan.agentCrashes) = (0.1, 10) }
            return settings
        case .together: return Self.together(seed)
        case .addresses: return Self.addresses(seed)
        case .durations: return Self.durations(seed)
        case .releases: return Self.releases(seed)
        case .collections: return Self.collections(seed)
        case .twins:
            var settings = SimulationSettings.faultFree(
                seed: seed, hostCount: [2, 3, 3, 4][Int(seed % 4)], keyCount: 2)
            let term = seed % 13 == 0 ? 600 : seed % 5 < 2 ? 2 : 6
            settings.lease = .defaults(leaseDuration: .seconds(term))
            (settings.hasAccident, settings.initialMemberCount) = (true, 1)
            (settings.needsSynchronizedClocks, settings.plan.longDelay) = (true, .seconds(2))
            settings.plan.delay = .milliseconds(seed % 7 < 3 ? 30 : 2)
            settings.plan.duplication = seed % 11 < 4 ? 0.02 : 0
            return settings
        case .undying:
            var settings = Self.short(seed, keys: 1, Self.partitions(_:))
            settings.plan.slowKills = 1
            return settings
        }
    }

    private static func short(
        _ seed: UInt64, keys: Int, _ change: (inout FaultPlan) -> Void
    ) -> SimulationSettings {
        var settings = SimulationSettings.faultFree(
            seed: seed, hostCount: seed % 4 == 0 ? 5 : 3, keyCount: keys)
        settings.lease = .defaults(leaseDuration: .seconds(2))
        settings.faultPhase = .seconds(30)
        settings.convergencePhase = .seconds(30)
        change(&settings.plan)
        return settings
    }

    /// Returns the settings of the `together` profile.
    ///
    /// Every third seed has no faults but those of its tasks, and every tenth has restores or two releases.
    private static func together(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 1) { plan in
            plan.failedExits = 0.15
            guard seed % 3 != 0 else { return }
            (plan.loss, plan.duplication, plan.delay) = (0.01, 0.02, .milliseconds(10))
            (plan.longDelays, plan.longDelay) = (0.003, .seconds(2))
            (plan.isolations, plan.maximumCutDuration) = (0.7, .seconds(8))
            (plan.agentCrashes, plan.guardDisconnections) = (1.2, 0.3)
            (plan.powerCuts, plan.shutdowns, plan.restartDelay) = (0.5, 0.2, .seconds(10))
        }
        settings.hostCount = seed % 4 == 0 ? 4 : 3
        settings.lease = .defaults()
        settings.hasBusiness = true
        settings.hasQueues = true
        // The checks of a template's keys assume that no record is lost.
        settings.hasStoredTemplate = seed % 10 != 7
        settings.hasTwoReleases = seed % 10 == 4
        settings.faultPhase = .seconds(seed % 10 == 7 ? 100 : 50)
        settings.convergencePhase = .seconds(seed % 10 == 7 ? 45 : seed % 3 == 0 ? 10 : 25)
        (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(20))
        if seed % 10 == 7 {
            (settings.plan.majorityLosses, settings.plan.backups) = (2, 6)
            settings.initialMemberCount = settings.hostCount
        }
        return settings
    }

    private static func addresses(_ seed: UInt64) -> SimulationSettings {
        let isCalm = seed % 3 == 0
        var settings = Self.short(
            seed, keys: 2, isCalm ? { $0.ignoredStopSignals = 1 } : Self.supervision(_:))
        (settings.hasAddresses, settings.isCalm, settings.faultPhase) = (true, isCalm, .seconds(60))
        settings.lease = .defaults(leaseDuration: .seconds(seed % 5 < 2 ? 4 : 6))
        settings.convergencePhase = .seconds(40)
        guard !isCalm else { return settings }
        (settings.plan.requests, settings.plan.powerCuts, settings.plan.isolations) = (0.7, 0.5, 2)
        (settings.plan.maximumCutDuration, settings.plan.guardStops) = (
            .seconds(9), seed % 3 == 1 ? 1 : 0
        )
        return settings
    }

    private static func releases(_ seed: UInt64) -> SimulationSettings {
        let bases: [Self] = [
            .entries, .queues, .controllers, .schedules, .locks, .crowd, .partitions,
        ]
        let base = bases[Int(seed % 7)]
        var settings = base.settings(seed: seed)
        settings.hasTwoReleases = true
        if base == .partitions { settings.abandonedKey = Simulation.key(0) }
        if base == .entries {
            (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(4))
        }
        return settings
    }

    /// Returns the settings of the `collections` profile.
    ///
    /// Restarts, cuts and lost announcements make the voters collect different tombstones.
    private static func collections(_ seed: UInt64) -> SimulationSettings {
        var random = SeededRandom(seed: seed ^ 0xC011_EC7)
        var settings = Self.short(seed, keys: 2) { plan in
            (plan.requests, plan.lockRequests) = (4, random.pick([0.3, 2]))
            (plan.delay, plan.loss) = (
                .milliseconds(random.pick([5, 40])), random.pick([0, 0.05])
            )
            (plan.duplication, plan.longDelays, plan.longDelay) = (0.02, 0.02, .seconds(1))
            (plan.agentCrashes, plan.restartDelay) = (6, .milliseconds(random.pick([20, 1500])))
            (plan.isolations, plan.partialCuts, plan.maximumCutDuration) = (2, 2, .seconds(3))
        }
        if seed % 4 == 2 { settings.hostCount = 4 }
        (settings.entryCount, settings.entryRequestFraction, settings.hasRaces) = (
            random.pick([8, 24]), 0.9, true
        )
        (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(1))
        (settings.stepLimit, settings.idleLimit) = (random.pick([1, 64]), random.pick([1, 4096]))
        settings.rememberedKeyCount = 1
        return settings
    }

    private static func durations(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3) { plan in
            (plan.isolations, plan.oneWayCuts, plan.agentCrashes) = (1.5, 2, 3)
            (plan.maximumCutDuration, plan.restartDelay) = (.seconds(7), .milliseconds(200))
            (plan.requests, plan.lockRequests) = (2, 1)
        }
        settings.leaseChanges = 10
        (settings.faultPhase, settings.convergencePhase) = (.seconds(60), .seconds(50))
        return settings
    }

    private static func stores(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3) { plan in
            (plan.storeEpisodes, plan.laggingPromotions, plan.backups) = (30, 10, 20)
            (plan.requests, plan.lockRequests) = (8, 1)
            (plan.spontaneousExits, plan.maximumLifetime) = (0.3, .seconds(4))
        }
        settings.engine = .etcd
        settings.hostCount = [2, 3, 5][Int(seed % 3)]
        settings.entryCount = 3
        (settings.faultPhase, settings.convergencePhase) = (.seconds(45), .seconds(45))
        return settings
    }

    private static func outages(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3, Self.partitions(_:))
        (settings.engine, settings.hostCount) = (.etcd, [2, 3, 4][Int(seed % 3)])
        settings.plan.maximumOutageDuration = settings.lease.leaseDuration * 4
        (settings.plan.storeOutages, settings.plan.storeCuts) = (10, 4)
        (settings.plan.oneWayCuts, settings.plan.partialCuts, settings.plan.agentCrashes) = (
            2, 2, 2
        )
        (settings.plan.lateCommits, settings.plan.lostResponses) = (0.01, 0.01)
        (settings.plan.standbyChanges, settings.plan.staleReads) = (8, 0.05)
        (settings.plan.powerCuts, settings.plan.lockRequests) = (1, 1)
        return settings
    }

    private static func distance(_ seed: UInt64) -> SimulationSettings {
        var random = SeededRandom(seed: seed ^ 0xD157_A2CE)
        var settings = Self.short(seed, keys: 2) { plan in
            plan.distance = .milliseconds(random.pick([5, 20, 80, 150, 150]))
            (plan.requests, plan.lockRequests) = (4, 1)
            (plan.spontaneousExits, plan.maximumLifetime) = (0.3, .seconds(4))
        }
        settings.distanceScenario = DistanceScenario.allCases[Int(seed % 5)]
        (settings.lease, settings.entryCount) = (.defaults(), 2)
        settings.hasWitness = random.chance(0.5)
        // The last host is a non-voter.
        if settings.hostCount == 3, random.chance(0.3) { settings.hostCount = 4 }
        return settings
    }

    private static func clocks(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 2) { $0.requests = 1 }
        settings.hasWitness = seed % 2 == 0
        settings.hostCount = settings.hasWitness ? 3 : 2
        settings.hostWithWrongClock = Int(seed / 2) % settings.hostCount
        (settings.hasSchedules, settings.isCalm) = (seed % 5 != 0, true)
        settings.faultPhase = .seconds(45)
        return settings
    }

    private static func drains(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3) { plan in
            (plan.requests, plan.lockRequests) = (1, 0.3)
            (plan.spontaneousExits, plan.maximumLifetime) = (0.3, .seconds(4))
        }
        settings.hostCount = [3, 3, 4, 5][Int(seed % 4)]
        settings.hasWitness = seed % 4 == 1
        (settings.hasDrains, settings.hasSchedules, settings.hasQueues) = (
            true, true, seed % 3 == 0
        )
        (settings.needsSynchronizedClocks, settings.faultPhase) = (true, .seconds(20))
        return settings
    }

    /// Returns the settings of the `supervision` profile.
    ///
    /// Every third seed has no faults but the jobs' own, and every fifth has schedules.
    private static func supervision(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3, seed % 3 == 0 ? { _ in } : Self.supervision(_:))
        (settings.hasSupervision, settings.isCalm) = (true, seed % 3 == 0)
        settings.hasSchedules = seed % 5 == 0
        settings.stepLimit = seed % 7 == 0 ? 1 : 64
        settings.plan.requests = 0.8
        // A job may fail slowly, several times on each of four hosts, and so may its dependencies.
        settings.convergencePhase = .seconds(settings.hostCount > 3 ? 150 : 75)
        return settings
    }

    private static func deployments(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 1, seed % 3 == 0 ? { _ in } : Self.supervision(_:))
        (settings.isCalm, settings.hasWitness) = (seed % 3 == 0, seed % 8 == 1)
        (settings.faultPhase, settings.convergencePhase) = (.seconds(60), .seconds(10))
        (settings.tombstoneThreshold, settings.tombstoneGCInterval) = (1, .seconds(2))
        if seed % 9 == 4 { (settings.plan.loss, settings.plan.agentCrashes) = (0.1, 10) }
        if seed % 9 == 7 {
            settings = Self.recovery(seed)
            (settings.hasQueues, settings.hasSchedules, settings.plan.majorityLosses) = (
                false, false, 6
            )
        }
        settings.hasDeployments = true
        return settings
    }

    private static func supervision(_ plan: inout FaultPlan) {
        plan.loss = 0.02
        plan.duplication = 0.03
        plan.longDelays = 0.01
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(5)
        plan.isolations = 4
        plan.partialCuts = 2
        plan.maximumCutDuration = .seconds(4)
        plan.agentCrashes = 3
        plan.agentHangs = 4
        plan.maximumHangDuration = .seconds(3)
        plan.guardKills = 1
        plan.guardStops = 1
        plan.guardDisconnections = 3
        plan.shutdowns = 1
        plan.restartDelay = .milliseconds(500)
        plan.ignoredStopSignals = 0.2
        plan.spontaneousExits = 0.1
        plan.maximumLifetime = .seconds(3)
    }

    /// Returns the settings of the `members` profile.
    ///
    /// Even seeds use a random fault plan. That plan has no disk rollbacks, because this profile
    /// already loses disks permanently.
    private static func members(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 2, Self.members(_:))
        if seed % 2 == 0 {
            var random = SeededRandom(seed: seed ^ 0x3E_3BE5)
            settings.plan = .random(&random)
            settings.plan.disableDataLoss()
            settings.lease = .defaults(
                leaseDuration: random.pick([.seconds(1), .seconds(2), .seconds(6)]))
            settings.convergencePhase = .seconds(20) + settings.lease.leaseDuration * 5
            settings.stepLimit = random.pick([1, 2, 64])
            settings.idleLimit = random.pick([0, 4, 4096])
        }
        settings.plan.memberChanges = seed % 3 == 0 ? 2 : 0.7
        settings.hostCount = 3 + Int(seed % 5)
        settings.initialMemberCount = seed % 4 == 0 ? 3 : 1
        settings.entryCount = seed % 5 == 0 ? 8 : 3
        settings.replacementDelay = .seconds(1 + seed % 7)
        settings.tombstoneThreshold = 3
        settings.tombstoneGCInterval = .seconds(4)
        return settings
    }

    /// Returns the settings of the `recovery` profile.
    ///
    /// Three of four seeds have queues, and two of those also have schedules. The fourth has clocks
    /// that differ by hours.
    private static func recovery(_ seed: UInt64) -> SimulationSettings {
        var settings = Self.short(seed, keys: 3, Self.recovery(_:))
        if seed % 3 == 0 {
            var random = SeededRandom(seed: seed ^ 0x2EC_0FE2)
            settings.plan = .random(&random)
            settings.plan.disableDataLoss()
            // R8 relies on the wall clocks.
            (settings.plan.wallClockSteps, settings.plan.slews) = (0, 0)
            (settings.plan.suspensions, settings.plan.pauses) = (0, 0)
        }
        settings.plan.majorityLosses = 20
        settings.plan.backups = 60
        settings.plan.memberChanges = seed % 5 == 0 ? 0.3 : 0
        settings.hostCount = [3, 4, 3, 5, 2, 4, 6][Int(seed % 7)]
        settings.initialMemberCount = settings.hostCount
        settings.hasQueues = seed % 4 != 3
        settings.hasSchedules = settings.hasQueues && seed % 2 == 0
        settings.entryCount = 3
        settings.stepLimit = seed % 2 == 0 ? 64 : 1
        settings.faultPhase = .seconds(45)
        settings.convergencePhase = .seconds(45)
        return settings
    }

    private static func recovery(_ plan: inout FaultPlan) {
        plan.loss = 0.01
        plan.duplication = 0.03
        plan.longDelays = 0.01
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(10)
        plan.isolations = 0.5
        plan.partialCuts = 1
        plan.maximumCutDuration = .seconds(4)
        plan.agentCrashes = 3
        plan.agentHangs = 0.5
        plan.maximumHangDuration = .seconds(3)
        plan.guardDisconnections = 1
        plan.powerCuts = 0.5
        plan.restartDelay = .milliseconds(500)
        plan.spontaneousExits = 0.3
        plan.maximumLifetime = .seconds(2)
        plan.requests = 4
        plan.lockRequests = 1
    }

    private static func members(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.duplication = 0.05
        plan.longDelays = 0.02
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(5)
        plan.isolations = 2
        plan.partialCuts = 2
        plan.maximumCutDuration = .seconds(5)
        plan.agentCrashes = 4
        plan.agentHangs = 2
        plan.maximumHangDuration = .seconds(10)
        plan.powerCuts = 2
        plan.diskStalls = 1
        plan.maximumStallDuration = .seconds(3)
        plan.restartDelay = .seconds(2)
        plan.requests = 6
        plan.lockRequests = 1
    }

    private static func crowd(_ plan: inout FaultPlan) {
        plan.loss = 0.1
        plan.duplication = 0.1
        plan.longDelays = 0.03
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(60)
        plan.syncDelay = .milliseconds(20)
        plan.spontaneousExits = 0.5
        plan.maximumLifetime = .seconds(1)
        plan.requests = 4
    }

    private static func crashes(_ plan: inout FaultPlan) {
        Self.crowd(&plan)
        plan.duplication = 0
        plan.agentCrashes = 40
        plan.restartDelay = .milliseconds(20)
    }

    private static func partitions(_ plan: inout FaultPlan) {
        plan.loss = 0.05
        plan.longDelays = 0.03
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(5)
        plan.oneWayCuts = 6
        plan.partialCuts = 6
        plan.isolations = 4
        plan.maximumCutDuration = .seconds(5)
        plan.agentCrashes = 6
        plan.restartDelay = .milliseconds(200)
        plan.requests = 1
    }

    private static func guards(_ plan: inout FaultPlan) {
        plan.isolations = 4
        plan.maximumCutDuration = .seconds(4)
        plan.agentHangs = 3
        plan.agentCrashes = 3
        plan.maximumHangDuration = .seconds(4)
        plan.guardDisconnections = 6
        plan.guardKills = 4
        plan.guardStops = 4
        plan.shutdowns = 4
        plan.restartDelay = .milliseconds(500)
        plan.ignoredStopSignals = 0.5
        plan.spontaneousExits = 0.5
        plan.maximumLifetime = .seconds(2)
        plan.failedPreparations = 0.1
        plan.requests = 2
    }

    private static func locks(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.duplication = 0.05
        plan.longDelays = 0.02
        plan.longDelay = .seconds(3)
        plan.delay = .milliseconds(5)
        plan.isolations = 3
        plan.oneWayCuts = 3
        plan.maximumCutDuration = .seconds(5)
        plan.agentCrashes = 5
        plan.agentHangs = 2
        plan.guardDisconnections = 3
        plan.guardKills = 2
        plan.guardStops = 2
        plan.powerCuts = 1
        plan.shutdowns = 1
        plan.maximumHangDuration = .seconds(4)
        plan.restartDelay = .milliseconds(500)
        plan.ignoredStopSignals = 0.3
        plan.lockRequests = 5
    }

    private static func schedules(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.duplication = 0.03
        plan.delay = .milliseconds(10)
        plan.isolations = 4
        plan.oneWayCuts = 2
        plan.maximumCutDuration = .seconds(6)
        plan.agentCrashes = 4
        plan.guardKills = 3
        plan.powerCuts = 3
        plan.guardDisconnections = 2
        plan.shutdowns = 1
        plan.restartDelay = .seconds(3)
        plan.wallClockSteps = 2
        plan.ignoredStopSignals = 0.2
        plan.requests = 1
    }

    private static func ticks(_ plan: inout FaultPlan) {
        (plan.loss, plan.duplication, plan.delay) = (0.01, 0.01, .milliseconds(10))
        (plan.isolations, plan.maximumCutDuration) = (0.1, .seconds(20))
        (plan.agentCrashes, plan.guardDisconnections) = (0.1, 0.2)
        (plan.powerCuts, plan.shutdowns, plan.restartDelay) = (0.1, 0.1, .seconds(60))
        (plan.failedExits, plan.failedLaunches, plan.requests) = (0.15, 0.03, 0.12)
    }

    private static func queues(_ plan: inout FaultPlan) {
        plan.loss = 0.02
        plan.duplication = 0.03
        plan.longDelays = 0.01
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(5)
        plan.isolations = 1.5
        plan.partialCuts = 2
        plan.maximumCutDuration = .seconds(4)
        plan.agentCrashes = 3
        plan.agentHangs = 1
        plan.maximumHangDuration = .seconds(3)
        plan.guardKills = 1
        plan.guardDisconnections = 1
        plan.powerCuts = 0.5
        plan.shutdowns = 1.5
        plan.restartDelay = .milliseconds(500)
        plan.ignoredStopSignals = 0.1
        plan.failedPreparations = 0.03
        plan.failedExits = 0.3
        plan.requests = 0.3
    }

    private static func forgetful(_ plan: inout FaultPlan) {
        plan.loss = 0.02
        plan.agentCrashes = 2
        plan.powerCuts = 2
        plan.diskRollbacks = 3
        plan.lostTails = 3
        plan.restartDelay = .milliseconds(500)
        plan.spontaneousExits = 0.5
        plan.maximumLifetime = .seconds(2)
        plan.requests = 3
    }

    private static func entries(_ plan: inout FaultPlan) {
        plan.loss = 0.05
        plan.duplication = 0.05
        plan.longDelays = 0.03
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(20)
        plan.isolations = 3
        plan.partialCuts = 3
        plan.maximumCutDuration = .seconds(5)
        plan.agentCrashes = 6
        plan.guardKills = 2
        plan.restartDelay = .milliseconds(500)
        plan.spontaneousExits = 0.5
        plan.maximumLifetime = .seconds(2)
        plan.requests = 6
    }
}
