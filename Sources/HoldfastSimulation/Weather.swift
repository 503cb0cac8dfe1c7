import HoldfastCore

/// Kinds of short worlds, each hard on one part of the protocol.
package enum Weather: String, CaseIterable, Sendable {
    /// A random world, as the seed gives it.
    case mixed
    /// Many users and few keys, over a network that loses, repeats and delays.
    case crowd
    /// Agents that die and come back within milliseconds, in a crowd.
    case crashes
    /// Hosts that lose each other for a while, in one direction or both.
    case partitions
    /// Guards that die, stop, leave and lose their agents, with children that disobey.
    case guards
    /// Disks that step back while their agents are down, in a small crowd.
    case forgetful
    /// Schedules of seconds, hosts that die or lose each other, and wall clocks that are set.
    case schedules
    /// Users who bind entries, while agents crash and hosts lose each other.
    case entries
    /// Many processes that want locks, while hosts and agents come and go.
    case locks
    /// Tasks in queues with several dispatchers, while hosts, guards and agents die.
    case queues
    /// Hosts that join, are removed and replaced, and other hosts that vote, among all other faults.
    case members
    /// Backups, and majorities that are lost, after which an operator recovers or restores.
    case recovery
    /// Partitions, and children that a kill doesn't end in time: promises are broken.
    case undying

    package func settings(seed: UInt64) -> WorldSettings {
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
        case .entries:
            var settings = Self.short(seed, keys: 1, Self.entries(_:))
            settings.entryCount = 3
            settings.entryShare = 0.8
            return settings
        case .locks: return Self.short(seed, keys: 1, Self.locks(_:))
        case .queues:
            var settings = Self.short(seed, keys: 1, Self.queues(_:))
            settings.hasQueues = true
            return settings
        case .members: return Self.members(seed)
        case .recovery: return Self.recovery(seed)
        case .undying:
            var settings = Self.short(seed, keys: 1, Self.partitions(_:))
            settings.plan.undying = 1
            return settings
        }
    }

    private static func short(
        _ seed: UInt64, keys: Int, _ change: (inout FaultPlan) -> Void
    ) -> WorldSettings {
        var settings = WorldSettings.calm(
            seed: seed, hostCount: seed % 4 == 0 ? 5 : 3, keyCount: keys)
        settings.lease = .defaults(term: .seconds(2))
        settings.faultPhase = .seconds(30)
        settings.quietPhase = .seconds(30)
        change(&settings.plan)
        return settings
    }

    /// Every other world has the faults that its seed stands for; but no disk forgets, because
    /// others are lost for good.
    private static func members(_ seed: UInt64) -> WorldSettings {
        var settings = Self.short(seed, keys: 2, Self.members(_:))
        if seed % 2 == 0 {
            var random = Randomness(seed: seed ^ 0x3E_3BE5)
            settings.plan = .random(&random)
            settings.plan.forgetsNothing()
            settings.lease = .defaults(term: random.pick([.seconds(1), .seconds(2), .seconds(6)]))
            settings.quietPhase = .seconds(20) + settings.lease.term * 5
            settings.stepLimit = random.pick([1, 2, 64])
            settings.idleLimit = random.pick([0, 4, 4096])
        }
        settings.plan.memberChanges = seed % 3 == 0 ? 2 : 0.7
        settings.hostCount = 3 + Int(seed % 5)
        settings.founderCount = seed % 4 == 0 ? 3 : 1
        settings.entryCount = seed % 5 == 0 ? 8 : 3
        settings.replacementDelay = .seconds(1 + seed % 7)
        settings.sweepCount = 3
        settings.sweepInterval = .seconds(4)
        return settings
    }

    /// Three worlds of four have schedules and queues; the fourth has clocks that differ by hours.
    private static func recovery(_ seed: UInt64) -> WorldSettings {
        var settings = Self.short(seed, keys: 3, Self.recovery(_:))
        if seed % 3 == 0 {
            var random = Randomness(seed: seed ^ 0x2EC_0FE2)
            settings.plan = .random(&random)
            settings.plan.forgetsNothing()
            // R8 relies on the wall clocks.
            (settings.plan.wallSteps, settings.plan.slews) = (0, 0)
            (settings.plan.suspensions, settings.plan.pauses) = (0, 0)
        }
        settings.plan.majorityLosses = 20
        settings.plan.backups = 60
        settings.plan.memberChanges = seed % 5 == 0 ? 0.3 : 0
        settings.hostCount = [3, 4, 3, 5, 2, 4, 6][Int(seed % 7)]
        settings.founderCount = settings.hostCount
        settings.hasQueues = seed % 4 != 3
        settings.hasSchedules = settings.hasQueues && seed % 2 == 0
        settings.entryCount = 3
        settings.stepLimit = seed % 2 == 0 ? 64 : 1
        settings.faultPhase = .seconds(45)
        settings.quietPhase = .seconds(45)
        return settings
    }

    private static func recovery(_ plan: inout FaultPlan) {
        plan.loss = 0.01
        plan.repetition = 0.03
        plan.lateness = 0.01
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(10)
        plan.isolations = 0.5
        plan.partialCuts = 1
        plan.cutLength = .seconds(4)
        plan.agentCrashes = 3
        plan.agentHangs = 0.5
        plan.hangLength = .seconds(3)
        plan.guardDisconnections = 1
        plan.powerCuts = 0.5
        plan.restartDelay = .milliseconds(500)
        plan.shortLives = 0.3
        plan.life = .seconds(2)
        plan.requests = 4
        plan.lockers = 1
    }

    private static func members(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.repetition = 0.05
        plan.lateness = 0.02
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(5)
        plan.isolations = 2
        plan.partialCuts = 2
        plan.cutLength = .seconds(5)
        plan.agentCrashes = 4
        plan.agentHangs = 2
        plan.hangLength = .seconds(10)
        plan.powerCuts = 2
        plan.diskStalls = 1
        plan.stallLength = .seconds(3)
        plan.restartDelay = .seconds(2)
        plan.requests = 6
        plan.lockers = 1
    }

    private static func crowd(_ plan: inout FaultPlan) {
        plan.loss = 0.1
        plan.repetition = 0.1
        plan.lateness = 0.03
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(60)
        plan.syncDelay = .milliseconds(20)
        plan.shortLives = 0.5
        plan.life = .seconds(1)
        plan.requests = 4
    }

    private static func crashes(_ plan: inout FaultPlan) {
        Self.crowd(&plan)
        plan.repetition = 0
        plan.agentCrashes = 40
        plan.restartDelay = .milliseconds(20)
    }

    private static func partitions(_ plan: inout FaultPlan) {
        plan.loss = 0.05
        plan.lateness = 0.03
        plan.longDelay = .seconds(4)
        plan.delay = .milliseconds(5)
        plan.oneWayCuts = 6
        plan.partialCuts = 6
        plan.isolations = 4
        plan.cutLength = .seconds(5)
        plan.agentCrashes = 6
        plan.restartDelay = .milliseconds(200)
        plan.requests = 1
    }

    private static func guards(_ plan: inout FaultPlan) {
        plan.isolations = 4
        plan.cutLength = .seconds(4)
        plan.agentHangs = 3
        plan.agentCrashes = 3
        plan.hangLength = .seconds(4)
        plan.guardDisconnections = 6
        plan.guardKills = 4
        plan.guardStops = 4
        plan.departures = 4
        plan.restartDelay = .milliseconds(500)
        plan.stubbornness = 0.5
        plan.shortLives = 0.5
        plan.life = .seconds(2)
        plan.impossibleLaunches = 0.1
        plan.requests = 2
    }

    private static func locks(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.repetition = 0.05
        plan.lateness = 0.02
        plan.longDelay = .seconds(3)
        plan.delay = .milliseconds(5)
        plan.isolations = 3
        plan.oneWayCuts = 3
        plan.cutLength = .seconds(5)
        plan.agentCrashes = 5
        plan.agentHangs = 2
        plan.guardDisconnections = 3
        plan.guardKills = 2
        plan.guardStops = 2
        plan.powerCuts = 1
        plan.departures = 1
        plan.hangLength = .seconds(4)
        plan.restartDelay = .milliseconds(500)
        plan.stubbornness = 0.3
        plan.lockers = 5
    }

    private static func schedules(_ plan: inout FaultPlan) {
        plan.loss = 0.03
        plan.repetition = 0.03
        plan.delay = .milliseconds(10)
        plan.isolations = 4
        plan.oneWayCuts = 2
        plan.cutLength = .seconds(6)
        plan.agentCrashes = 4
        plan.guardKills = 3
        plan.powerCuts = 3
        plan.guardDisconnections = 2
        plan.departures = 1
        plan.restartDelay = .seconds(3)
        plan.wallSteps = 2
        plan.stubbornness = 0.2
        plan.requests = 1
    }

    private static func queues(_ plan: inout FaultPlan) {
        plan.loss = 0.02
        plan.repetition = 0.03
        plan.lateness = 0.01
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(5)
        plan.isolations = 1.5
        plan.partialCuts = 2
        plan.cutLength = .seconds(4)
        plan.agentCrashes = 3
        plan.agentHangs = 1
        plan.hangLength = .seconds(3)
        plan.guardKills = 1
        plan.guardDisconnections = 1
        plan.powerCuts = 0.5
        plan.departures = 1.5
        plan.restartDelay = .milliseconds(500)
        plan.stubbornness = 0.1
        plan.impossibleLaunches = 0.03
        plan.failures = 0.3
        plan.requests = 0.3
    }

    private static func forgetful(_ plan: inout FaultPlan) {
        plan.loss = 0.02
        plan.agentCrashes = 2
        plan.powerCuts = 2
        plan.restoredDisks = 3
        plan.lostTails = 3
        plan.restartDelay = .milliseconds(500)
        plan.shortLives = 0.5
        plan.life = .seconds(2)
        plan.requests = 3
    }

    private static func entries(_ plan: inout FaultPlan) {
        plan.loss = 0.05
        plan.repetition = 0.05
        plan.lateness = 0.03
        plan.longDelay = .seconds(2)
        plan.delay = .milliseconds(20)
        plan.isolations = 3
        plan.partialCuts = 3
        plan.cutLength = .seconds(5)
        plan.agentCrashes = 6
        plan.guardKills = 2
        plan.restartDelay = .milliseconds(500)
        plan.shortLives = 0.5
        plan.life = .seconds(2)
        plan.requests = 6
    }
}
